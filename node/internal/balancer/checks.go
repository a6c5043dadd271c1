package balancer

import (
	"container/heap"
	"fmt"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node/internal/balancer/reconcile"
	"quorate/node/internal/event"
)

// checks schedules the health checks and passes their verdicts to the pools.
type checks struct {
	reach          map[*service]bool // see watchReach
	scriptsStopped bool              // see event.Suspended

	out      *outbox
	pools    *pools
	timers   timers
	peers    peers
	down     reconcile.DownChecks // before the first configuration, the previous worker's
	total    int
	skipped  int
	watching bool // the last WatchTrackers was not empty
}

// remove forgets the checks of removed services.
func (cs *checks) remove(d *diff) {
	for _, v := range d.removed {
		cs.total -= len(v.checks)
		for c := range checksOf(v) {
			if c.skipped != nil {
				cs.skipped--
			}
			cs.unlistDown(c)
			if c.timer >= 0 && !d.renumbered { // the heap is still in order
				heap.Remove(&cs.timers, int(c.timer))
			}
			c.timer = -1
		}
	}
	if d.renumbered {
		cs.timers.rebuild()
	}
}

// inherit makes c continue where an identical check of the previous configuration is.
func (cs *checks) inherit(c, was *check) {
	c.m, c.shared, c.skipped = was.m, was.shared, was.skipped
	c.started, c.startedDown, c.passed, c.silent, c.paused = true, was.startedDown, was.passed, was.silent, was.paused
	if c.skipped != nil {
		cs.skipped++
	}
	r, old := c.server(), was.server()
	r.detail = old.detail
	if why, fails := old.failures[c.index]; fails {
		r.setFailure(c.index, why)
	}
}

// prepare chooses the initial state of a new or edited check. was is the check that it replaces, or
// nil, and serverUp says whether the server is known to be up.
func (cs *checks) prepare(c, was *check, serverUp bool) pendingStart {
	r := c.server()
	r.hasFailed = false
	if cs.isListedDown(c) || was != nil && !was.opinion().Up {
		c.startedDown, r.detail = true, wasDown
	}
	p := pendingStart{check: c, initial: checker.Opinion{Up: serverUp}, doubted: was != nil && !was.passed}
	if serverUp && was != nil && was.cfg.Kind == c.cfg.Kind {
		p.initial = was.opinion()
	}
	return p
}

// start spreads the first probes over each check's interval or warmup, to avoid a burst.
func (cs *checks) start(list []pendingStart) {
	cs.timers.reserve(len(list))
	for k, c := range list {
		spread := c.cfg.DelayLoop.V
		if c.cfg.Warmup.Set {
			spread = c.cfg.Warmup.V
		}
		if c.awaited {
			spread = min(spread, time.Duration(len(list))*time.Millisecond)
		}
		c.m.Init(checker.Config{
			DelayLoop: c.cfg.DelayLoop.V, Retry: c.cfg.Retry.V, DelayBeforeRetry: c.cfg.DelayBeforeRetry.V,
			Alpha: c.cfg.Alpha.V || c.startedDown, Told: c.cfg.Told(), Before: c.initial,
			Offset: c.firstDelay(cs.out.now, spread*time.Duration(k)/time.Duration(len(list))),
		})
		c.started = true
		if c.paused = cs.suspends(c.check) && !c.cfg.Told(); !c.paused {
			c.m.Step(cs.out.now, checker.Start{})
		}
	}
}

// watchTrackers subscribes to the files of FILE_CHECKs and the sessions of BFD_CHECKs.
func (cs *checks) watchTrackers(cfg *config.Config, services []*service) {
	if len(cfg.TrackFiles)+len(cfg.BFDs) == 0 && !cs.watching {
		return
	}
	files, sessions := map[string]bool{}, map[string]bool{}
	for c := range checksOf(services...) {
		if c.cfg.File != nil {
			files[c.cfg.File.TrackFile.V] = true
		}
		sessions[c.cfg.BFD.V] = true
	}
	var watch event.WatchTrackers
	for _, t := range cfg.TrackFiles {
		if files[t.Name] {
			watch.Files = append(watch.Files, t)
		}
	}
	for _, b := range cfg.BFDs {
		if sessions[b.Name] {
			watch.BFDs = append(watch.BFDs, b)
		}
	}
	if n := len(watch.Files) + len(watch.BFDs); n > 0 || cs.watching {
		cs.watching = n > 0
		cs.out.Emit(watch)
	}
}

// fileChanged feeds FILE_CHECKs. Without a weight, any number but 0 takes the server out. With one,
// number times weight is added to the server's weight (as documented for keepalived 2.2.7).
func (cs *checks) fileChanged(services []*service, ev event.FileNumber) {
	for c := range checksOf(services...) {
		f := c.cfg.File
		if f == nil || f.TrackFile.V != ev.File {
			continue
		}
		res := checker.Result{OK: true, Detail: fmt.Sprintf("%s contains %d", ev.File, ev.Number)}
		n := ev.Number * f.Weight.V
		if f.Reverse {
			n = -n
		}
		switch {
		case f.Weight.V == 0:
			res.OK = (ev.Number == 0) != f.Reverse
		case n != 0:
			res.Weight = checker.Weight{Adds: true, N: n}
		}
		c.m.Step(cs.out.now, res)
		cs.settle(c)
	}
}

// sessionChanged feeds BFD_CHECKs.
func (cs *checks) sessionChanged(services []*service, ev event.BFDSession) {
	for c := range checksOf(services...) {
		if c.cfg.BFD.V == ev.Name {
			c.m.Step(cs.out.now, checker.Result{OK: ev.Up, Detail: ev.Name + ": " + ev.Why})
			cs.settle(c)
		}
	}
}

func (cs *checks) probeResult(c *check, ev event.ProbeResult) {
	c.passed = ev.OK || ev.Skipped
	switch {
	case ev.OK:
		c.editedIn = 0
	case c.editedIn != 0:
		ev.Detail += fmt.Sprintf("; the check was edited in generation %d and has not passed since",
			c.editedIn)
	}
	r := c.server()
	if !ev.Skipped && !ev.Silent {
		r.took, r.checkedAt = ev.Took, cs.out.now
		if !ev.OK {
			r.misses++
			r.unsure = false
		}
	}
	unexplained := r.detail == NotChecked || r.detail == wasDown && c.startedDown
	staysDown := !c.m.Up() && !ev.OK && !ev.Silent // perhaps for another reason
	if sh := c.shared; sh != nil {                 // the deciding vote explains the verdict, until something changes
		staysDown = staysDown && !sh.verdict.Up && ev.Detail != sh.detail
	}
	if unexplained || staysDown || ev.Skipped || c.skipped != nil {
		r.explain(c, ev.Detail, ev.Skipped && !ev.Silent || c.m.Up())
	}
	cs.updateSkipped(c, ev)
	cs.updateSilent(c, ev)
	if c.shared != nil {
		c.shared.detail = ev.Detail
	}
	wasUp, ran := c.m.Up(), c.m.Ran()
	c.m.Step(cs.out.now, ev.Result)
	cs.recheck(c)
	if !wasUp && !ran && c.m.Ran() && !c.passed && !c.startedDown && c.shared == nil {
		// An alpha check that fails its first probe has no change of verdict to log the reason with.
		cs.reportVerdict(c, checker.Verdict{Detail: ev.Detail})
	}
	if !ev.OK && wasUp == c.m.Up() && c.cfg.LogAllFailures.V {
		cs.out.Report(c.entry(event.EventCheckFailed, ev.Detail))
	}
	cs.settle(c)
}

func (cs *checks) tick() {
	for len(cs.timers) > 0 && cs.timers[0].at <= cs.out.now {
		c := cs.timers[0].check
		c.m.Step(cs.out.now, checker.Tick{})
		cs.settle(c)
	}
}

// refresh pauses or resumes the checks of some services after a change to them or to the cluster.
func (cs *checks) refresh(services ...*service) {
	for c := range checksOf(services...) {
		cs.updatePause(c)
		cs.settle(c)
	}
}

// suspends reports whether a check must not run on this director.
func (cs *checks) suspends(c *check) bool {
	return c.service.suspended || cs.scriptsStopped && c.cfg.Misc != nil
}

// updatePause pauses a check while its service is suspended or enough peers run it, and resumes it
// afterwards. It reports whether it did either.
func (cs *checks) updatePause(c *check) bool {
	pause := !c.cfg.Told() && (cs.suspends(c) || c.leftToPeers())
	if pause == c.paused {
		return false
	}
	c.paused = pause
	switch {
	case pause:
		c.m.Step(cs.out.now, checker.Pause{})
	case c.shared != nil:
		// Stagger the checks taken over from a dead director, all within a delay_loop of its death.
		window := max(0, c.cfg.DelayLoop.V-beatsValid*cs.peers.beat) / 2
		c.m.Step(cs.out.now, checker.Resume{Opinion: c.shared.verdict,
			Offset: time.Duration(c.shared.id>>32) * (window >> 20) >> 12})
	default:
		c.m.Step(cs.out.now, checker.Start{})
	}
	return true
}

// settle carries out the actions of a check's machine. It must follow each step of that machine.
func (cs *checks) settle(c *check) {
	for _, a := range c.m.Ready() {
		switch a := a.(type) {
		case checker.Probe:
			cs.out.Emit(c.probe())
		case checker.Verdict:
			if c.shared == nil { // otherwise it is only a vote
				c.server().explain(c, a.Detail, a.Up)
				cs.reportVerdict(c, a)
				cs.pools.setVerdict(c, a.Up)
			}
		}
	}
	cs.timers.update(c)
	if c.shared != nil {
		cs.vote(c)
	}
	cs.updateDown(c)
	cs.pools.admit(c)
}

func (cs *checks) reportVerdict(c *check, v checker.Verdict) {
	en := c.entry(event.EventCheckUp, v.Detail)
	en.To = "up"
	switch {
	case !v.Up:
		en.Event, en.To, en.Warn = event.EventCheckDown, "down", true
		if v.Failures > 0 {
			en.Detail += " (" + event.Plural(v.Failures, "failed attempt") + ")"
		}
	case v.Weighed:
		en.Event = event.EventCheckWeight
	}
	cs.out.Report(en)
}

// updateDown keeps the checkpoint's list current. An alpha check is down until its first result.
func (cs *checks) updateDown(c *check) {
	if c.opinion().Up {
		cs.unlistDown(c)
	} else if !c.listedDown {
		c.listedDown = true
		cs.down.Add(c.id())
	}
}

func (cs *checks) unlistDown(c *check) {
	if c.listedDown {
		c.listedDown = false
		cs.down.Remove(c.id())
	}
}

// isListedDown looks a check up by ID, so it also finds the previous worker's entries.
func (cs *checks) isListedDown(c *check) bool { return cs.down.Len() > 0 && cs.down.Contains(c.id()) }
