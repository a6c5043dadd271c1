package balancer

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node/internal/event"
)

// SharedFrom is the smallest cluster that shares checks: two members that disagree have no majority.
const SharedFrom = 3

const (
	minHold = time.Second // the shortest accepted time between two changes of a peer's result
	// Details for results that came without one. A peer sends none for a server that is up.
	peerUp   = "answers"
	peerDown = "fails"
)

// sharedCheck is the state of a check that the directors vote on (shared_checks).
type sharedCheck struct {
	panel   *checker.Panel
	id      uint64
	page    int             // on which it is published
	verdict checker.Opinion // the panel's, as last passed to the pool
	own     checker.Opinion // this director's result, if voted
	detail  string          // of the last local probe
	since   time.Duration   // start of dissents

	voted     bool
	dissents  bool // it fails here, but the verdict is up
	overruled bool // it has dissented for longer than the peers need to notice a failure
}

// SharedID returns the ID under which directors exchange a check's results. Editing the check changes it.
func SharedID(id event.ProbeID, c *config.Check) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(string(id) + "\x00" + c.Question())) // never fails
	return sum.Sum64()
}

// detectionTime is the longest that a check takes to notice a failed server.
func detectionTime(c *config.Check) time.Duration {
	return c.DelayLoop.V + time.Duration(c.Retry.V+1)*(c.ConnectTimeout.V+c.DelayBeforeRetry.V)
}

func (cs *checks) setMembers(services []*service, ev event.Members) {
	if cs.peers.setMembers(cs.out.now, ev) {
		cs.updateSharing(services)
		cs.refresh(services...)
	}
}

// updateSharing creates or drops panels to match the configuration and the member list. It reports
// whether that affects all checks, and not only new ones.
func (cs *checks) updateSharing(services []*service) bool {
	p, now := &cs.peers, cs.out.now
	wasEnabled, resized := p.enabled, p.judges != p.wantJudges
	if p.reset(now); !p.enabled && !wasEnabled {
		return false
	}
	for c := range checksOf(services...) {
		if c.cfg.Told() { // a file or a BFD session describes this director only
			continue
		}
		if c.shared != nil && (!p.enabled || resized) {
			c.unshare(now)
		}
		if p.enabled {
			p.add(now, c)
		}
	}
	return resized || p.enabled != wasEnabled
}

// unshare makes this director decide alone again, starting from the cluster's last verdict.
func (c *check) unshare(now time.Duration) {
	if verdict := c.shared.verdict; verdict != c.m.Opinion() {
		c.m.Step(now, checker.Pause{})
		c.m.Step(now, checker.Resume{Opinion: verdict})
		if c.paused {
			c.m.Step(now, checker.Pause{})
		}
	}
	c.shared = nil
}

// leftToPeers reports whether enough other directors run the check, and this one needs no result of its own.
func (c *check) leftToPeers() bool {
	return c.shared != nil && !c.shared.panel.Probes() && !c.service.checksAll
}

// watchReach takes the services whose reachability from this director decides its priority or its routes.
func (cs *checks) watchReach(t *tracking, r *routing) {
	for v := range cs.reach {
		v.checksAll = false
	}
	cs.reach = map[*service]bool{}
	for _, v := range slices.Concat(t.services...) {
		cs.reach[v] = true
	}
	for _, vip := range r.vips {
		for _, v := range vip.services {
			cs.reach[v] = true
		}
	}
	cs.coverReach()
}

// coverReach makes this director run all checks of such a service while its own share is empty or fails. The other
// directors' votes do not show whether it can reach a real server. Its further results do not count as votes.
func (cs *checks) coverReach() {
	for v := range cs.reach {
		v.checksAll = true
		for c := range checksOf(v) {
			if sh := c.shared; sh != nil && sh.panel.Probes() && (!sh.voted || sh.own.Up) {
				v.checksAll = false
				break
			}
		}
	}
}

// vote passes this director's result to the panel. A director that cannot run the check abstains.
func (cs *checks) vote(c *check) {
	sh, self := c.shared, cs.peers.members.Self
	fresh := c.m.Fresh() && c.skipped == nil
	switch o := c.m.Opinion(); {
	case fresh && (!sh.voted || sh.own != o):
		sh.voted, sh.own, cs.pools.unsurveyed = true, o, true
		sh.panel.Step(cs.out.now, checker.Report{Member: self, Opinion: o, Detail: sh.detail})
		cs.peers.pageChanged[sh.page] = true
		if r := c.server(); o.Up && r.detail == peerUp {
			r.detail = sh.detail
		}
	case !fresh && sh.voted:
		sh.voted, cs.pools.unsurveyed = false, true
		sh.panel.Step(cs.out.now, checker.Withdraw{Member: self})
	}
	cs.settlePanel(c)
}

// settlePanel acts on the panel's state. It must follow each step of the panel.
func (cs *checks) settlePanel(c *check) {
	if cs.updatePause(c) {
		cs.settle(c) // calls settlePanel again
		return
	}
	sh := c.shared
	if o := sh.panel.Opinion(); o != sh.verdict {
		wasUp, why := sh.verdict.Up, peerDown
		if o.Up {
			why = peerUp
		}
		why, sh.verdict = cmp.Or(sh.panel.Tipped().Detail, why), o
		c.server().explain(c, why, o.Up)
		cs.reportVerdict(c, checker.Verdict{Up: o.Up, Weighed: wasUp, Detail: why + sh.voteSuffix(cs.peers.members.Self)})
		cs.pools.setVerdict(c, o.Up)
		cs.updateDown(c)
	}
	cs.updateOverruled(c)
	cs.pools.admit(c)
}

// updateOverruled detects a check that keeps failing here while most directors see it succeed. Peers
// notice a dead server within a delay_loop, so after that the fault is in this director's path to it.
func (cs *checks) updateOverruled(c *check) {
	sh, p, now := c.shared, &cs.peers, cs.out.now
	if !sh.voted || sh.own.Up || !sh.verdict.Up ||
		!slices.ContainsFunc(sh.panel.Reports(), func(r checker.Report) bool { return r.Up }) {
		if sh.overruled {
			p.overruled--
		}
		sh.overruled, sh.dissents = false, false
		return
	}
	if !sh.dissents {
		sh.dissents, sh.since = true, now
	}
	if sh.overruled || now-sh.since < c.cfg.DelayLoop.V+c.cfg.ConnectTimeout.V {
		return
	}
	sh.overruled = true
	if p.overruled++; p.overruled == 1 {
		p.overruledAt = now
	}
	cs.out.Report(event.Entry{Instance: c.service.name, Event: event.EventCheckOverruled, Warn: true,
		Detail: fmt.Sprintf("%s stays in service although %s fails on this director: %s%s",
			c.server().name(), c.label(), sh.detail, sh.voteSuffix(p.members.Self))})
}

// votes lists how the directors voted: "up on d1 d2, down on d3". It is empty if this director voted
// and all agree.
func (sh *sharedCheck) votes(self string) string {
	var up, down []string
	voted := false
	for _, r := range sh.panel.Reports() {
		voted = voted || r.Member == self
		if r.Up {
			up = append(up, r.Member)
		} else {
			down = append(down, r.Member)
		}
	}
	var parts []string
	if slices.Sort(up); len(up) > 0 {
		parts = append(parts, "up on "+strings.Join(up, " "))
	}
	if slices.Sort(down); len(down) > 0 {
		parts = append(parts, "down on "+strings.Join(down, " "))
	}
	if len(parts) == 1 && voted {
		return ""
	}
	return strings.Join(parts, ", ")
}

func (sh *sharedCheck) voteSuffix(self string) string {
	if votes := sh.votes(self); votes != "" {
		return " (" + votes + ")"
	}
	return ""
}

// receive passes a peer's results to the panels.
func (cs *checks) receive(ev event.Published) {
	p, now := &cs.peers, cs.out.now
	page := p.decode(cs.out, ev)
	for _, res := range page.Results {
		c := p.byID[res.Check]
		if c == nil {
			continue // the peer runs another generation, or has a service that this director lacks
		}
		switch r := c.server(); {
		case r.detail == NotChecked && res.Up:
			r.detail = peerUp
		case r.detail == wasDown && c.startedDown && !res.Up:
			r.detail = cmp.Or(res.Detail, peerDown)
		}
		panel := c.shared.panel
		before := panel.Hasty()
		panel.Step(now, checker.Report{Member: ev.Member, Opinion: res.Opinion, Detail: res.Detail,
			Keep: max(page.Keep, time.Millisecond)})
		if panel.Hasty() > before {
			p.countFlap(now, ev.Member)
		}
		cs.settlePanel(c)
	}
}

// publish sends changed results to the peers. On each beat it expires old votes and sends all results.
func (cs *checks) publish() {
	p, now := &cs.peers, cs.out.now
	if due, ok := p.deadline(); !ok || due > now {
		return
	}
	beat := now >= p.beatAt
	if beat {
		p.beatAt = now + p.beat
		alive := p.alive(now)
		cs.coverReach()
		for _, c := range p.checks {
			c.shared.panel.Step(now, alive)
			cs.settlePanel(c)
		}
	}
	p.send(cs.out, beat)
}
