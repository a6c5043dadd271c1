package api

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"quorate/internal/program/control"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/node/doctor"
)

// Examinations are what several directors found wrong with their hosts.
type Examinations struct {
	Reports []doctor.Report   `json:"reports"`
	Silent  map[string]string `json:"silent,omitempty"` // directors that did not answer, with the reason
}

// doctorPath is what a director finds on its own host.
const doctorPath = "/api/v1/node/doctor"

// Examine has directors look at their hosts: the named one, or with an empty name all.
func (c *Client) Examine(ctx context.Context, name string) (*Examinations, error) {
	v, err := get[*Examinations](ctx, c, "/api/v1/doctor?"+url.Values{"node": {name}}.Encode())
	if err == nil {
		return v, nil
	}
	return askAlone(ctx, c, err, name, control.Question{Examine: true}, MergeExaminations)
}

// ExamineOwn has the director that is called look at its host.
func (c *Client) ExamineOwn(ctx context.Context) (*Examinations, error) {
	r, err := get[doctor.Report](ctx, c, doctorPath)
	if err == nil {
		return &Examinations{Reports: []doctor.Report{r}}, nil
	}
	return askAlone(ctx, c, err, "", control.Question{Examine: true}, MergeExaminations)
}

// MergeExaminations puts those together that have answered.
func MergeExaminations(answers []Answer[doctor.Report]) (all Examinations) {
	for _, a := range answers {
		if a.Err != nil {
			if all.Silent == nil {
				all.Silent = map[string]string{}
			}
			all.Silent[a.Node] = AsError(a.Err).Message
			continue
		}
		a.Got.Host = a.Node
		all.Reports = append(all.Reports, a.Got)
	}
	return all
}

// examined replaces the advice to run clusterctl doctor, for a reader who has just done that.
func examined(c node.Condition, r *doctor.Report) string {
	if c.Case != node.CaseFirewall {
		return c.Todo
	}
	if slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool { return strings.HasSuffix(f.Check, "-filter") }) {
		return "fix the firewall rules, see above"
	}
	return "doctor found no firewall rule on this host that drops these packets, so the cause may be " +
		"elsewhere. Check the switch port, then check all directors: clusterctl doctor --all"
}

// AddConditions puts what status knows to be wrong with a director into a report.
func AddConditions(r *doctor.Report, list []node.Condition) {
	for _, c := range list {
		f := doctor.Finding{Check: string(c.Kind), Harm: doctor.Warning, Found: c.Text, Note: examined(c, r),
			Why: "also shown by clusterctl status"}
		if c.Kind == node.EventPathProbe && c.Critical {
			f.Note = "run clusterctl doctor on the VIP's owner, and check that the service listens on the VIP"
		}
		if c.Case == fitness.ClientsConnect { // it answers another director's finding
			continue
		}
		if c.Subject != "" {
			f.Found = c.Subject + ": " + f.Found
		}
		switch {
		case c.Critical, c.Expired:
			f.Harm = doctor.Critical
		case c.Remark:
			f.Harm = doctor.Remark
		}
		// two of the doctor's own look at the same
		if c.Kind == node.EventVRRPOtherDaemon &&
			slices.ContainsFunc(r.Findings, func(o doctor.Finding) bool { return o.Check == "other-vrrp" }) {
			continue
		}
		if slices.ContainsFunc(list, func(o node.Condition) bool { // its remedy would mislead
			return o.Subject == c.Subject && slices.Contains(problem.Lookup(problem.Code(o.Kind)).Explains, problem.Code(c.Kind))
		}) {
			continue
		}
		// Both workers may report the same, and the report has fresh versions of the background findings.
		rechecked := c.Kind == node.EventPathFinding &&
			slices.ContainsFunc(doctor.Checks(), func(k doctor.Check) bool { return k.Name == string(c.Case) })
		if slices.Contains(r.Findings, f) || rechecked {
			continue
		}
		r.Findings = append(r.Findings, f)
	}
	r.Sort()
}
