package pathcheck

import "math/bits"

const (
	// sample is the number of ARP requests or neighbour solicitations in an observation that measures loss. Pings
	// would not do, because many routers limit them.
	sample = 3
	// An observation is lossy if the gateway answers a part of its sample. A pause of the gateway causes two at most.
	// lossHigh of the last lossWindow begin a loss, and lossLikely a suspicion.
	lossWindow, lossHigh, lossLikely = 15, 7, 3
	// A measurement ends after calmAfter other observations in a row, and up to as many more if some were lossy.
	calmAfter = 4
	// largeEvery is the number of observations per packet of full size. After largeMisses that are lost while all
	// small ones pass, the MTU is at fault.
	largeEvery, largeMisses = 4, 5
)

// loss measures how many packets a gateway loses, once it has lost one.
type loss struct {
	lossy uint32 // one bit for each observation, the last in the lowest
	rest  int    // observations until the measurement ends
	high  bool
}

func (l *loss) measures() bool { return l.rest > 0 }

func (l *loss) count() int { return bits.OnesCount32(l.lossy & (1<<lossWindow - 1)) }

func (l *loss) record(o Observation) {
	l.lossy <<= 1
	switch {
	case o.Answered == o.Asked, o.Answered == 0 && o.Asked == sample:
		l.rest--
	case o.Asked < sample:
		l.rest = calmAfter
	default:
		l.lossy |= 1
		l.rest, l.high = calmAfter+min(l.count(), calmAfter), l.high || l.count() >= lossHigh
	}
	if !l.measures() {
		*l = loss{}
	}
}

// large follows the packets of the link's full size.
type large struct {
	passed int  // the size that has last passed
	byARP  bool // it has passed as a padded ARP request or neighbour solicitation, and not as a ping
	misses int  // in a row
	since  int  // observations without such a packet
}

func (l *large) due() bool { return l.misses > 0 || l.since == 0 }

func (l *large) suspects() bool { return l.misses > 0 && l.misses < largeMisses }

func (l *large) record(o Observation) {
	l.since = (l.since + 1) % largeEvery
	likeLarge := l.byARP && o.Asked > 0 || !l.byARP && o.Pinged
	smallPassed := likeLarge && o.Answered == o.Asked
	switch {
	case o.Size == 0:
	case o.largePassed():
		l.passed, l.byARP, l.misses = o.Size, !o.LargePinged, 0
	case o.Size != l.passed: // the host's MTU was changed, and this size has never worked
		l.misses = 0
	case smallPassed:
		l.misses = min(l.misses+1, largeMisses)
	case l.suspects():
		l.misses--
	}
}
