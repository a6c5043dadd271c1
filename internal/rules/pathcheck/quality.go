package pathcheck

const (
	// sample is the number of pings of an observation that measures loss.
	sample = 5
	// calibrations is how often a gateway may fail to answer a whole sample. It then counts as limiting its replies,
	// and loss is not measured.
	calibrations = 3
	// Of the last lossWindow samples, lossyRounds must have lost pings, lossHigh in all, to begin a loss. A pause
	// loses its pings in a row, which is not enough. Fewer than lossLow end it.
	lossWindow, lossyRounds, lossHigh, lossLow = 12, 6, 10, 3
	// With likelyRounds and lossLikely instead, a loss is suspected.
	likelyRounds, lossLikely = 2, 4
	// calmAfter samples without a loss end a measurement.
	calmAfter = 4
	// largeEvery is the number of observations per ping of full size. After largeMisses that are lost while all
	// small ones pass, the MTU is at fault.
	largeEvery, largeMisses = 4, 5
)

// loss measures how many pings a gateway loses, once it has lost one.
type loss struct {
	tries      int
	calibrated bool
	lost       []int // per observation, since the measurement began
	likely     bool
	high       bool
}

func (l *loss) calibrates() bool { return !l.calibrated && l.tries < calibrations }

func (l *loss) measures() bool { return len(l.lost) > 0 }

// goesOn reports whether the last few samples alone have more loss than a sound link.
func (l *loss) goesOn() bool {
	total := 0
	for _, n := range l.lost[max(0, len(l.lost)-calmAfter):] {
		total += n
	}
	return total >= calmAfter
}

func (l *loss) record(o Observation) {
	missing := o.Pings - o.Replies
	if l.calibrates() && o.Pings == sample {
		l.tries, l.calibrated = l.tries+1, missing == 0
	}
	if !l.calibrated || missing == 0 && !l.measures() {
		return
	}
	l.lost = append(l.lost[max(0, len(l.lost)-lossWindow+1):], missing)
	total, rounds, calm := 0, 0, 0
	for _, n := range l.lost {
		if total, calm = total+n, calm+1; n > 0 {
			rounds, calm = rounds+1, 0
		}
	}
	l.high = total >= lossHigh && rounds >= lossyRounds || l.high && total >= lossLow
	l.likely = total >= lossLikely && rounds >= likelyRounds
	if !l.high && calm >= calmAfter {
		l.lost, l.likely = nil, false
	}
}

// large follows the pings of the link's full size.
type large struct {
	passed int // the size that has last passed
	misses int // in a row
	since  int // observations without such a ping
}

func (l *large) due() bool { return l.misses > 0 || l.since == 0 }

func (l *large) suspects() bool { return l.misses > 0 && l.misses < largeMisses }

func (l *large) record(o Observation) {
	l.since = (l.since + 1) % largeEvery
	switch {
	case o.Size == 0:
	case o.LargePassed:
		l.passed, l.misses = o.Size, 0
	case o.Size != l.passed: // the host's MTU was changed, and this size has never worked
		l.misses = 0
	case o.Replies == o.Pings:
		l.misses = min(l.misses+1, largeMisses)
	}
}
