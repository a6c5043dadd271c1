package elector

import (
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// maxVerdictDetail keeps a status with a reason for each route small.
const maxVerdictDetail = 200

// verdicts are the results of the scripts that the bgp block tracks, for the checker worker. A script that was
// edited keeps its verdict until it has a new one, so that a reload withdraws no route.
type verdicts struct {
	scripts   []string
	list      []event.Verdict
	recovered bool // list is the previous worker's, and no configuration has been applied since
}

func (v *verdicts) index(script string) int {
	return slices.IndexFunc(v.list, func(x event.Verdict) bool { return x.Script == script })
}

// configureVerdicts runs after the scripts' trackers are configured. After a restart they continue from the
// verdicts that are still current, so that init_fail does not apply again, and fall and rise do.
func (e *Elector) configureVerdicts(c *config.Config) {
	v := &e.verdicts
	v.scripts = nil
	for _, t := range c.Cluster.RouteTracks() {
		v.scripts = append(v.scripts, t.Name)
	}
	before := len(v.list)
	v.list = slices.DeleteFunc(v.list, func(x event.Verdict) bool { return !slices.Contains(v.scripts, x.Script) })
	for _, x := range v.list {
		if t := e.tracker(vrrp.TrackScript, x.Script); v.recovered && t != nil && e.now < x.Until {
			t.Resume(x.Passes, x.Detail)
			t.judged = true
		}
	}
	if v.recovered = false; len(v.list) != before {
		e.emit(event.ScriptVerdicts{List: slices.Clone(v.list)})
	}
}

// noteVerdict publishes a script's verdict when it changes, and renews it at most once a second. A script that
// can no longer be run says nothing about the service, so its verdict is left to expire.
func (e *Elector) noteVerdict(ev event.ScriptResult) {
	v := &e.verdicts
	if !slices.Contains(v.scripts, ev.Script) {
		return
	}
	t, k := e.tracker(vrrp.TrackScript, ev.Script), v.index(ev.Script)
	if t == nil || !t.judged {
		return
	}
	// One that has never run as it is now configured counts as failed.
	if (ev.Disabled || ev.Skipped) && !t.script.Primary.V && k >= 0 && t.pushed == 0 {
		return
	}
	next := event.Verdict{Script: ev.Script, Passes: t.Health() == vrrp.HealthGood,
		Until: e.now + event.VerdictLifetime(t.script)}
	if d := t.Detail(); !next.Passes {
		next.Detail = strings.ToValidUTF8(d[:min(len(d), maxVerdictDetail)], "")
	}
	switch {
	case k < 0:
		v.list = append(v.list, next)
	case v.list[k].Passes == next.Passes && (next.Until-v.list[k].Until).Abs() < time.Second:
		return
	default:
		v.list[k] = next
	}
	e.emit(event.ScriptVerdicts{List: slices.Clone(v.list)})
}
