package balancer

import (
	"fmt"
	"slices"
	"time"

	"quorate/checker"
	"quorate/node/internal/event"
)

// An inquiry finds out whether a real server that does not answer is dead, or only cut off. It has two stages:
//
//  1. This director probes a sample of the rest of the pool. Every one of those servers must answer.
//  2. This director and all others then probe the suspect, and all of them must miss it.
//
// The order matters: the misses of stage 2 follow answers from the pool, so they are not the start or the end of an
// outage that the whole pool shares. An inquiry begins at the first unanswered probe, and normally ends before the
// check's retries do. Its probes never count for a check, so they change no verdict and run no notify script.
type inquiry struct {
	id      uint64
	suspect *check
	awaited int           // probes of stage 1 that have not been answered
	until   time.Duration // the end of stage 2; 0 during stage 1
	missing []string      // the directors that have missed the suspect, including this one
}

const (
	// maxSample limits the probes of stage 1.
	maxSample = 16
	// inquiryPause is the least time between two inquiries in one service.
	inquiryPause = time.Second
	// answerTakes is how much longer than a probe another director may take to answer.
	answerTakes = 3 * time.Second
	// maxInquiries keeps the questions of one director within one message. Further ones wait for the next holdPoll.
	maxInquiries = 200
)

// inquiries runs this director's inquiries, and answers those of the others (inquiry_peers.go).
type inquiries struct {
	out    *outbox
	checks *checks

	open   []*inquiry
	asides map[event.ProbeID]func(checker.Result) // the running probes
	lastID uint64
	peers  inquiryPeers
}

// isSilent reports whether a check fails, or has just failed, for no reason that is known to be the server's.
func (c *check) isSilent() bool {
	return c.evidence == noEvidence && (c.missed && !c.paused || !c.opinion().Up)
}

// isSilent reports whether a server that may have connections has a silent check.
func (r *server) isSilent() bool {
	for _, c := range each(r.checks) {
		if r.used && c.isSilent() {
			return true
		}
	}
	return false
}

// canProbeAside reports whether a check can run outside its schedule. Two probes cannot share a bind_port.
func (q *inquiries) canProbeAside(c *check) bool {
	fixedPort := c.cfg.Bind != nil && c.cfg.Bind.Port.V != 0
	stoppedScript := c.cfg.Misc != nil && q.checks.scriptsStopped
	return !c.cfg.Told() && !fixedPort && !stoppedScript
}

// provesPresence reports whether the check cannot pass without an answer from the server.
func (c *check) provesPresence() bool {
	passesOnSilence := c.cfg.UDP != nil && !c.cfg.UDP.Reply.Set
	return !passesOnSilence && !c.silent
}

// probeAside runs one probe of a check, whose result goes only to done.
func (q *inquiries) probeAside(c *check, done func(checker.Result)) {
	p := c.probe()
	p.ID, p.Twins = event.ProbeID(fmt.Sprint("aside ", q.nextID())), false
	q.asides[p.ID] = done
	q.out.Emit(p)
}

// nextID is unique across restarts of the worker too, because the clock counts from the host's boot.
func (q *inquiries) nextID() uint64 {
	q.lastID = max(q.lastID+1, uint64(q.out.now))
	return q.lastID
}

// probeResult takes the result of a probeAside. It ignores all others.
func (q *inquiries) probeResult(ev event.ProbeResult) {
	if done := q.asides[ev.ID]; done != nil {
		delete(q.asides, ev.ID)
		done(ev.Result)
	}
}

// misses reports whether a probe was sent and failed.
func misses(r checker.Result) bool { return !r.OK && !r.Skipped && !r.Silent }

// suspectHeld starts an inquiry for a server that a service holds, if it is due.
func (q *inquiries) suspectHeld(v *service) {
	for c := range checksOf(v) {
		if c.server().held && c.isSilent() {
			q.suspect(c)
			return
		}
	}
}

// suspect starts an inquiry about a silent check, if one could lead to evidence now.
func (q *inquiries) suspect(c *check) {
	v, now := c.service, q.out.now
	if q.checks.pools.holds.expiry() != expireOnEvidence || !c.server().used || !c.isSilent() || !q.canProbeAside(c) {
		return
	}
	// With shared_checks, this director may not have seen for itself that the server refuses.
	if c.shared != nil && c.paused {
		q.probeAside(c, func(r checker.Result) {
			if r.Rejected {
				q.conclude(c, rejected)
			}
		})
	}
	if len(q.checks.peers.members.Names) < 2 {
		return
	}
	q.open = slices.DeleteFunc(q.open, func(i *inquiry) bool { return i.until != 0 && now > i.until })
	sample, othersSilent := q.sampleRest(c)
	if othersSilent {
		v.noteSharedOutage(now)
	}
	busy := len(q.open) >= maxInquiries || slices.ContainsFunc(q.open, func(i *inquiry) bool { return i.suspect.service == v })
	if busy || now < v.inquireAt || len(sample) == 0 {
		return
	}
	i := &inquiry{id: q.nextID(), suspect: c, awaited: len(sample)}
	q.open, v.inquireAt = append(q.open, i), now+inquiryPause
	for _, other := range sample {
		q.probeAside(other, func(r checker.Result) { q.restAnswered(i, r) })
	}
}

// noteSharedOutage postpones inquiries, because the ports of a switch do not all return at the same time.
func (v *service) noteSharedOutage(now time.Duration) { v.inquireAt = now + uplinkGrace }

// sampleRest returns one check each of some other servers that are up, spread evenly over the pool.
func (q *inquiries) sampleRest(suspect *check) (sample []*check, othersSilent bool) {
	v := suspect.service
	var all []*check
	for k, r := range each(v.servers) {
		if r == suspect.server() {
			continue
		}
		if r.isSilent() {
			return nil, true
		}
		if !v.pool.Up(k) || r.removedByOperator() {
			continue
		}
		for _, c := range each(r.checks) {
			if q.canProbeAside(c) && c.provesPresence() {
				all = append(all, c)
				break
			}
		}
	}
	n := min(len(all), maxSample)
	for k := range n {
		sample = append(sample, all[k*len(all)/n])
	}
	return sample, false
}

func (q *inquiries) restAnswered(i *inquiry, r checker.Result) {
	if !slices.Contains(q.open, i) {
		return
	}
	if answered := r.OK && !r.Skipped || r.Rejected; !answered {
		i.suspect.service.noteSharedOutage(q.out.now)
		q.end(i)
		return
	}
	if i.awaited--; i.awaited > 0 {
		return
	}
	i.until = q.out.now + i.suspect.probeTakes() + answerTakes
	q.peers.changed = true
	q.probeAside(i.suspect, func(r checker.Result) {
		if misses(r) {
			q.missed(i, q.checks.peers.members.Self)
		} else {
			q.end(i)
		}
	})
}

// probeTakes is how long a probe waits for a server that does not answer.
func (c *check) probeTakes() time.Duration {
	if c.cfg.Misc != nil {
		return max(c.cfg.Misc.Timeout.V, c.cfg.DelayLoop.V)
	}
	return c.cfg.ConnectTimeout.V
}

// missed records that a director has missed the suspect. A director that does not say so may be the one that reaches it.
func (q *inquiries) missed(i *inquiry, director string) {
	if !slices.Contains(q.open, i) || q.out.now > i.until || slices.Contains(i.missing, director) {
		return
	}
	i.missing = append(i.missing, director)
	for _, name := range q.checks.peers.members.Names {
		if !slices.Contains(i.missing, name) {
			return
		}
	}
	q.end(i)
	if _, othersSilent := q.sampleRest(i.suspect); !othersSilent {
		q.conclude(i.suspect, missedByAll)
	}
}

// conclude records evidence, unless the check has passed meanwhile.
func (q *inquiries) conclude(c *check, e evidence) {
	if c.isSilent() {
		c.evidence = e
		q.checks.pools.updateHolds(c.service)
	}
}

// abandon ends all inquiries without evidence, because a configuration may replace their checks. New ones follow.
func (q *inquiries) abandon() {
	q.open = nil
	clear(q.asides)
}

func (q *inquiries) end(i *inquiry) {
	q.open = slices.DeleteFunc(q.open, func(o *inquiry) bool { return o == i })
}
