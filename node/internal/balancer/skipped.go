package balancer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/checker"
	"quorate/node/internal/event"
)

// skip says why this host cannot run a check: a MISC_CHECK's program cannot be started, or another
// kind of check may not read its files, or lacks its source address, port or interface.
type skip struct {
	why    string
	policy checker.Refusal
	since  time.Duration
}

func (cs *checks) updateSkipped(c *check, ev event.ProbeResult) {
	switch {
	case !ev.Skipped && c.skipped != nil:
		c.skipped = nil
		cs.skipped--
	case ev.Skipped && c.skipped == nil:
		c.skipped = &skip{ev.Detail, ev.Refusal, cs.out.now}
		cs.skipped++
	}
}

// skippedConditions returns one condition for each program or kind of check that is skipped.
func (cs *checks) skippedConditions(services []*service) (out []event.Condition) {
	if cs.skipped == 0 {
		return nil
	}
	type group struct {
		skip    // the oldest
		effect  string
		checks  int
		program bool
	}
	groups := map[string]group{}
	for c := range checksOf(services...) {
		if c.skipped == nil {
			continue
		}
		subject, effect := c.cfg.Kind, "keep their last state"
		if c.cfg.Misc != nil {
			subject, effect = c.cfg.Misc.Command.Name(), "stay in service even if they fail"
		}
		g, seen := groups[subject]
		if !seen || c.skipped.since < g.since {
			g.skip = *c.skipped
		}
		groups[subject] = group{g.skip, effect, g.checks + 1, c.cfg.Misc != nil}
	}
	for _, subject := range slices.Sorted(maps.Keys(groups)) {
		g := groups[subject]
		why := strings.TrimSuffix(g.why, event.PolicyLacks+g.policy.Line) // the remedy quotes the missing line
		todo := event.RemedyToStart(g.policy)
		if !g.program && g.policy == (checker.Refusal{}) {
			todo = "correct bindto, bind_port or bind_if, or free this host's sockets; if bindto is a VIP, add " +
				"ha_suspend to the virtual_server"
		}
		out = append(out, event.Condition{Kind: event.EventCheckDisabled, Subject: subject, SinceAt: g.since,
			Text: fmt.Sprintf("%s cannot run, so the affected real servers %s. Cause: %s",
				event.Plural(g.checks, "check"), g.effect, strings.TrimPrefix(why, "cannot be started: ")),
			Todo: todo})
	}
	return out
}

// updateSilent logs when a check that acts only on replies stops getting them, and when they resume.
func (cs *checks) updateSilent(c *check, ev event.ProbeResult) {
	if ev.Silent == c.silent || ev.Skipped {
		return
	}
	c.silent = ev.Silent
	en := c.entry(event.EventCheckHeard, ev.Detail)
	if ev.Silent {
		en.Event, en.Warn = event.EventCheckSilent, true
	}
	cs.out.Report(en)
}
