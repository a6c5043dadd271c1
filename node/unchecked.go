package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// skipped is why a check of a real server is not made.
type skipped struct {
	why   string
	since time.Duration
}

func (s *Services) skip(c *check, ev ProbeResult) {
	switch {
	case !ev.Skipped && c.skipped != nil:
		c.skipped = nil
		s.skipped--
	case ev.Skipped && c.skipped == nil:
		c.skipped = &skipped{ev.Detail, s.now}
		s.skipped++
	}
}

// unchecked tells of programs of MISC_CHECKs that this host cannot start, and of other checks that
// it does not let read their files.
func (s *Services) unchecked() (out []Condition) {
	type program struct {
		skipped
		checks int
		reads  bool // it is none
	}
	if s.skipped == 0 {
		return nil
	}
	found := map[string]program{}
	for _, v := range s.services {
		for _, r := range v.servers {
			for _, c := range r.checks {
				if c.skipped == nil {
					continue
				}
				path := c.cfg.Kind
				if c.cfg.Misc != nil {
					path = c.cfg.Misc.Command.Argv[0]
				}
				p, known := found[path]
				p.reads = c.cfg.Misc == nil
				if !known || c.skipped.since < p.since {
					p.skipped = *c.skipped
				}
				p.checks++
				found[path] = p
			}
		}
	}
	for path, p := range found {
		effect := "stay in service even if they fail"
		if p.reads {
			effect = "keep their last state"
		}
		out = append(out, Condition{Kind: EventCheckDisabled, Subject: path, SinceAt: p.since,
			Text: fmt.Sprintf("%s; the real servers that it checks %s (checks: %d)", p.why, effect,
				p.checks),
			Todo: startable(p.why)})
	}
	slices.SortFunc(out, func(a, b Condition) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

// PolicyLacks stands before the line of the script policy that would let a program run, in the
// detail of a result.
const PolicyLacks = "; missing policy line: "

// PolicyBroken stands behind the name of a script policy that says nothing.
const PolicyBroken = " cannot be used, so nothing is allowed: "

// startable is what helps where a program cannot be started, and why says so.
func startable(why string) string {
	return cmp.Or(PolicyLine(why), "install it") +
		"; it then takes effect automatically. Alternatively, remove it from the configuration"
}

// PolicyLine is the remedy where the script policy refuses a program; empty: something else is
// wrong.
func PolicyLine(why string) string {
	if _, line, ok := strings.Cut(why, PolicyLacks); ok {
		return "to allow the program, root must add this line to the policy file: " + line
	}
	if file, _, ok := strings.Cut(why, PolicyBroken); ok {
		return "as root, fix " + file[strings.LastIndexByte(file, ' ')+1:]
	}
	return ""
}

// silent tells once that nobody answers a check that judges its server only by what it is told,
// and once that it is over.
func (s *Services) silent(c *check, ev ProbeResult) {
	if ev.Silent == c.silent || ev.Skipped {
		return
	}
	c.silent = ev.Silent
	en := Entry{Instance: c.service.name, Event: EventCheckHeard}
	if ev.Silent {
		en.Event, en.Warn = EventCheckSilent, true
	}
	en.Detail = fmt.Sprintf("%s: %s %s", c.service.servers[c.server].name(), about(c.cfg), ev.Detail)
	s.report(en)
}
