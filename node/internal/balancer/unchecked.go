package balancer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/node/internal/event"
)

// skipped is why a check of a real server is not made.
type skipped struct {
	why   string
	since time.Duration
}

func (s *Services) skip(c *check, ev event.ProbeResult) {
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
func (s *Services) unchecked() (out []event.Condition) {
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
		out = append(out, event.Condition{Kind: event.EventCheckDisabled, Subject: path, SinceAt: p.since,
			Text: fmt.Sprintf("%s; the real servers that it checks %s (checks: %d)", p.why, effect,
				p.checks),
			Todo: event.StartRemedy(p.why)})
	}
	slices.SortFunc(out, func(a, b event.Condition) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

// silent tells once that nobody answers a check that judges its server only by what it is told,
// and once that it is over.
func (s *Services) silent(c *check, ev event.ProbeResult) {
	if ev.Silent == c.silent || ev.Skipped {
		return
	}
	c.silent = ev.Silent
	en := event.Entry{Instance: c.service.name, Event: event.EventCheckHeard}
	if ev.Silent {
		en.Event, en.Warn = event.EventCheckSilent, true
	}
	en.Detail = fmt.Sprintf("%s: %s %s", c.service.servers[c.server].name(), about(c.cfg), ev.Detail)
	s.report(en)
}
