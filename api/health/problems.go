package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// The vocabulary of problems. docs/reference/problems.md lists the values.
type (
	Code   = problem.Code
	Key    = problem.Key
	Impact = problem.Impact
	Cause  = problem.Cause
	Remedy = problem.Remedy
)

// Problem is one thing that is not as it should be and what to do about it. Text, Detail and Todo are for
// people; programs use the other fields.
type Problem struct {
	Verdict Verdict `json:"severity"` // HEALTHY for a mere remark
	Subject string  `json:"subject"`  // a node, an instance, a service
	Text    string  `json:"text"`
	Todo    string  `json:"todo,omitempty"`
	// the directors that say so of themselves; their names stand before what Text says
	On []string `json:"on,omitempty"`
	// Kind is the kind of the condition that those directors report, or the event that matches a BGP problem.
	Kind node.EventKind `json:"-"`

	Code     Code     `json:"code,omitempty"`
	Case     string   `json:"case,omitempty"`     // see Key
	Director string   `json:"director,omitempty"` // the director that has the problem, if On is empty
	Detail   string   `json:"detail,omitempty"`   // Text without Subject and On
	Impact   Impact   `json:"impact,omitempty"`
	Cause    Cause    `json:"cause,omitzero"`
	Remedies []Remedy `json:"remedies,omitempty"` // the commands in Todo that can be run as they are
	// ExplainedBy is set for a consequence of the nearest preceding problem with that code.
	ExplainedBy Code `json:"explained_by,omitempty"`
}

// Keys returns the identity of the problem, once for each director that reports it.
func (p Problem) Keys() (keys []Key) {
	if len(p.On) == 0 {
		return []Key{{Code: p.Code, Case: p.Case, Subject: p.Subject, Director: p.Director}}
	}
	for _, name := range p.On {
		k := Key{Code: p.Code, Case: p.Case, Subject: p.Subject, Director: name}
		if p.Code == Code(node.EventVRRPOtherDaemon) {
			k.Case = "" // it only selects the remedy
		}
		if p.Subject == strings.Join(p.On, ", ") {
			k.Subject = name
		}
		keys = append(keys, k)
	}
	return keys
}

// Concerns reports whether a director has the problem.
func (p Problem) Concerns(director string) bool {
	return director != "" && (p.Director == director || slices.Contains(p.On, director))
}

// note adds a problem. The result is valid until the next one is added.
func (s *Status) note(v Verdict, code Code, subject, text, todo string) *Problem {
	s.Problems = append(s.Problems, Problem{Verdict: v, Code: code, Subject: subject, Text: text, Todo: todo,
		Detail: strings.TrimPrefix(text, subject+": ")})
	return &s.Problems[len(s.Problems)-1]
}

// of attributes the problem to a director.
func (p *Problem) of(director string, reasons ...problem.Reason) *Problem {
	if p.Director = director; len(reasons) > 0 {
		p.Cause = problem.Because(director, reasons...)
	}
	return p
}

func (p *Problem) as(which string) *Problem {
	p.Case = which
	return p
}

// fix adds a remedy. on is empty if any director can run it.
func (p *Problem) fix(on string, command ...string) *Problem {
	p.Remedies = append(p.Remedies, Remedy{On: on, Command: command})
	return p
}

func (v Verdict) rank() int { return slices.Index([]Verdict{Healthy, Degraded, Critical}, v) }

// rankProblems puts the worst problems first, each followed by its consequences, and sets the verdict.
func (s *Status) rankProblems() {
	all := s.Problems
	slices.SortStableFunc(all, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(b.Verdict.rank(), a.Verdict.rank()),
			api.CompareBool(b.isFullTable(), a.isFullTable()),
			api.CompareBool(s.isOwnLoss(b), s.isOwnLoss(a)),
			api.CompareBool(s.isOwnAddress(b), s.isOwnAddress(a)))
	})
	byCode := map[Code][]int{}
	for k := range all {
		p := &all[k]
		p.Impact = map[Verdict]Impact{Healthy: problem.NoImpact, Degraded: problem.Lookup(p.Code).Impact,
			Critical: problem.Clients}[p.Verdict]
		if p.Kind == node.EventCertificateExpiry { // critical as a missed deadline; an outage is a problem of its own
			p.Impact = problem.Lookup(p.Code).Impact
		}
		byCode[p.Code] = append(byCode[p.Code], k)
	}
	consequences := map[int][]Problem{}
	for k, cause := range all {
		for _, code := range s.consequencesOf(cause) {
			for _, at := range byCode[code] {
				if p := &all[at]; all[k].ExplainedBy == "" && p.ExplainedBy == "" && consequences[at] == nil &&
					s.explains(cause, *p) {
					p.ExplainedBy = cause.Code
					consequences[k] = append(consequences[k], *p)
				}
			}
		}
	}
	s.Problems, s.Verdict = make([]Problem, 0, len(all)), Healthy
	for k, p := range all {
		if p.ExplainedBy == "" {
			s.Problems = append(append(s.Problems, p), consequences[k]...)
		}
	}
	if len(all) > 0 {
		s.Verdict = s.Problems[0].Verdict
	}
}

// explains reports whether two problems are related closely enough for problem.Spec.Explains. A problem is
// never folded under a milder one.
func (s *Status) explains(cause, p Problem) bool {
	if cause.Verdict == Healthy || cause.Verdict.rank() < p.Verdict.rank() {
		return false
	}
	if cause.isFullTable() && !slices.Contains(problem.Lookup(cause.Code).Explains, p.Code) {
		return p.followsFullTable(cause)
	}
	sameSubject := cause.Subject == s.Cluster || cause.Subject == p.Subject
	ofDirector := p.Concerns(cause.Subject) || p.Cause.Director == cause.Subject
	return s.isOwnLoss(cause) || sameSubject || ofDirector || s.servedBy(p.Subject, cause.Subject) ||
		s.decidedBy(cause.Subject, p)
}

// servedBy reports whether an address and port belongs to an instance or service.
func (s *Status) servedBy(endpoint, subject string) bool {
	ap, err := netip.ParseAddrPort(endpoint)
	return err == nil && (subject == "tcp "+endpoint || slices.ContainsFunc(s.VIPs, func(l VIPLine) bool {
		a, _ := VIPAddr(l.VIP)
		return l.Instance == subject && a == ap.Addr()
	}))
}

// Grouped joins problems that several subjects have in the same words, so that one line tells them.
func Grouped(all []Problem) []Problem {
	const most = 4 // subjects that are named
	var out []Problem
	subjects := map[int][]string{} // by place in out
	at := map[string]int{}         // by what is said of the subject
	for _, p := range all {
		said := cmp.Or(p.Detail, strings.TrimPrefix(p.Text, p.Subject+": "))
		ofSubject := p.Text == p.Subject+": "+said
		key := fmt.Sprint(p.Verdict, "|", said, "|", p.Todo, "|", p.ExplainedBy)
		k, again := at[key]
		if !again || !ofSubject {
			k, out = len(out), append(out, p)
		}
		if ofSubject {
			at[key] = k
			names := append(subjects[k], p.Subject)
			subjects[k] = names
			out[k].Subject = strings.Join(names[:min(len(names), most)], ", ")
			if n := len(names) - most; n > 0 {
				out[k].Subject += fmt.Sprintf(" and %d more", n)
			}
			out[k].Text = out[k].Subject + ": " + said
		}
	}
	for k := range out { // an arrow stands before what to do, and no name may pass for that
		out[k].Text = strings.ReplaceAll(out[k].Text, "->", "- >")
	}
	return out
}
