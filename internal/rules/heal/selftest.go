package heal

import (
	"time"

	"quorate/internal/rules/fitness"
)

const (
	// A test is repeated after testAgain until it is proof. The pause doubles after each failure, up to testAtLeast.
	testAgain, testAtLeast = time.Second, 16 * time.Second
	// proofEvery is the pause once there is proof, which counts for proofLife after the last pass.
	proofEvery, proofLife = 4 * time.Second, 8 * time.Second
	// maxTests keeps a request within one message between workers.
	maxTests = 64
)

// passesNeeded returns how many passes in a row are proof. Where the test relies on pings that loss would only thin
// out, one is not enough.
func passesNeeded(t fitness.Test) int {
	switch {
	case t.Finding == fitness.Loss:
		return 5
	case t.Peer.IsValid():
		return 3
	}
	return 1
}

// selfTest is a test that this director repeats for as long as it is wanted.
type selfTest struct {
	test      fitness.Test
	passes    int           // in a row
	provenAt  time.Duration // when they became proof
	passedAt  time.Duration
	startedAt time.Duration // of the last pass
	sightedAt time.Duration // see contrasts
	failed    bool          // it was Unfit at some time
	pause     time.Duration
	dueAt     time.Duration
	serial    int // tells a result that belongs to an earlier test
}

func (s *selfTest) reset() { *s = selfTest{serial: s.serial + 1} }

// proves reports whether this director is known not to have the fault.
func (s *selfTest) proves(now time.Duration) bool {
	return s.passes >= passesNeeded(s.test) && now-s.passedAt < proofLife
}

// mayArriveLate reports whether a finding can be the start of a fault that reaches all directors. That is so for lost
// pings, and for the host checks, which report a change at once.
func mayArriveLate(t fitness.Test) bool {
	return t.Finding == fitness.Loss || !fitness.OfLink(t.Finding) && !t.Service().IsValid()
}

// contrasts reports whether a fault that another director had at an instant was not this director's too. If it may
// arrive late, the proof must hold afterwards as well. The instant is kept for that, because on a slow host each test
// can end after a newer one was reported.
func (s *selfTest) contrasts(now, seenAt time.Duration) bool {
	if !s.proves(now) || seenAt <= s.provenAt {
		return false
	}
	if s.sightedAt <= s.provenAt || now-s.sightedAt >= evidenceLife {
		s.sightedAt = seenAt
	}
	return !mayArriveLate(s.test) || s.startedAt > s.sightedAt
}

func (s *selfTest) record(now, startedAt time.Duration, v fitness.Verdict) {
	if v == fitness.Untested { // proofLife limits the gap between two passes
		s.dueAt = now + testAgain/2
		return
	}
	if v != fitness.Fit {
		s.passes, s.failed = 0, s.failed || v == fitness.Unfit
		s.pause = min(max(2*s.pause, testAgain), testAtLeast)
		s.dueAt = now + s.pause
		return
	}
	if now-s.passedAt >= proofLife {
		s.passes = 0
	}
	s.passes, s.passedAt, s.pause, s.dueAt = s.passes+1, now, 0, now+proofEvery
	s.startedAt = startedAt
	need := passesNeeded(s.test)
	if s.passes == need {
		s.provenAt = now
	}
	if s.passes < need || s.test.Finding == fitness.Loss {
		s.dueAt = now + testAgain/2 // the pings take up some of the rest
	}
}

// testQueue runs the tests of all units together, one batch at a time.
type testQueue struct{ due, running []queuedTest }

type queuedTest struct {
	*selfTest
	queuedAs int // its serial
	at       time.Duration
}

// want keeps a test going, or restarts it for another finding.
func (m *Machine) want(s *selfTest, u *unit, t fitness.Test) {
	if s.test.Finding != t.Finding || s.test.Peer != t.Peer {
		s.reset()
	}
	s.test = t
	for _, in := range u.instances {
		s.test.Instances = append(s.test.Instances, in.Name)
	}
	if m.busy = true; m.now >= s.dueAt && len(m.tests.due) < maxTests {
		m.tests.due = append(m.tests.due, queuedTest{s, s.serial, m.now})
	}
}

// start returns the tests that this Look has found due, unless others are still running.
func (q *testQueue) start() (list []fitness.Test) {
	if len(q.running) == 0 {
		q.running = q.due
		for _, t := range q.running {
			list = append(list, t.test)
		}
	}
	q.due = nil
	return list
}

func (q *testQueue) record(now time.Duration, verdicts []fitness.Verdict) {
	for k, t := range q.running {
		v := fitness.Unknown
		if len(verdicts) == len(q.running) {
			v = verdicts[k]
		}
		if t.queuedAs == t.serial {
			t.record(now, t.at, v)
		}
	}
	q.running = nil
}
