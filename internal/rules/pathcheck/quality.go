package pathcheck

const (
	// sample is the number of pings of an observation that measures loss.
	sample = 5
	// A gateway that answers cleanSamples in a row does not limit its replies at that rate. It gets
	// calibrations tries. Otherwise, and if it answers no pings, loss is measured by single packets.
	cleanSamples, calibrations = 4, 3
	// Of the last lossWindow samples, lossyRounds must have lost pings, lossHigh in all, to begin a loss. A pause
	// loses its pings in a row, which is not enough. Fewer than lossLow end it.
	lossWindow, lossyRounds, lossHigh, lossLow = 12, 6, 10, 3
	// With likelyRounds and lossLikely instead, a loss is suspected.
	likelyRounds, lossLikely = 2, 4
	// Random loss takes the first ping of a sample as often as the others, and a rate limit hardly ever does.
	// So one in firstShare lost pings must be a first one.
	firstShare = 4 * sample
	// A limit does take first pings if the host stalls, or if it is tight, but it takes no ARP requests. A tight one
	// leaves fewer than tightReplies of most samples.
	tightReplies = 2
	// Single packets count once singlesTried have passed in a row, and singlesClean end a measurement.
	// singlesHigh of the last singlesWindow begin a loss, and singlesLikely a suspicion.
	singlesTried, singlesClean                = 3, 8
	singlesWindow, singlesHigh, singlesLikely = 20, 6, 3
	// calmAfter samples without a loss end a measurement.
	calmAfter = 4
	// largeEvery is the number of observations per ping of full size. After largeMisses that are lost while all
	// small ones pass, the MTU is at fault.
	largeEvery, largeMisses = 4, 5
)

// method is how loss is measured.
type method uint8

const (
	calibrating method = iota
	bySamples
	awaitingSingles // too few single packets have passed yet
	bySingles
)

// round is the loss of one observation.
type round struct {
	lost, first      int // pings
	arpSent, arpLost int
}

func roundOf(lost int, lostFirst bool, n Neighbour) round {
	one := map[bool]int{true: 1}
	return round{lost, one[lostFirst], one[n == Present || n == Absent], one[n == Absent]}
}

// loss measures how many packets a gateway loses, once it has lost one.
type loss struct {
	method       method
	tries, clean int
	rounds       []round // since the measurement began
	likely, high bool
	persists     bool // a few calm rounds do not end the measurement
}

func (l *loss) calibrates() bool { return l.method == calibrating }

func (l *loss) bursts() bool { return l.method == bySamples }

func (l *loss) usesSingles() bool { return l.method == awaitingSingles || l.method == bySingles }

func (l *loss) measures() bool { return len(l.rounds) > 0 }

func (l *loss) end() { l.rounds, l.likely, l.high = nil, false, false }

// backOff gives up samples, which the gateway does not answer in full.
func (l *loss) backOff() { *l = loss{method: awaitingSingles} }

// goesOn reports whether the last few rounds alone have more loss than a sound link.
func (l *loss) goesOn() bool {
	if !l.measures() || l.rounds[len(l.rounds)-1].lost == 0 {
		return false
	}
	total := 0
	for _, r := range l.rounds[max(0, len(l.rounds)-calmAfter):] {
		total += r.lost
	}
	return total >= calmAfter || !l.bursts()
}

// record takes pings. afterPause says that none of the previous observation was answered.
func (l *loss) record(o Observation, afterPause bool) {
	switch missing := o.Pings - o.Replies; l.method {
	case calibrating:
		l.calibrate(o)
	case bySamples:
		byChance := o.LostFirst && o.Replies > 0 && !afterPause // a pause, or its end, is not random
		l.recordSample(roundOf(missing, byChance, o.Neighbour))
	case awaitingSingles, bySingles:
		l.recordOne(o.LostFirst)
	}
}

func (l *loss) calibrate(o Observation) {
	switch {
	case o.Pings < sample:
	case o.Replies < o.Pings:
		l.tries, l.clean = l.tries+1, 0
	default:
		l.clean++
	}
	if l.clean == cleanSamples {
		*l = loss{method: bySamples}
	} else if l.tries == calibrations {
		l.backOff()
	}
}

// add returns the sum of the window with one more round, the number of rounds with a loss, and the number of
// rounds since the last.
func (l *loss) add(next round) (sum round, lossy, calm int) {
	window := singlesWindow
	if l.bursts() {
		window = lossWindow
	}
	l.rounds = append(l.rounds[max(0, len(l.rounds)-window+1):], next)
	for _, r := range l.rounds {
		sum = round{sum.lost + r.lost, sum.first + r.first, sum.arpSent + r.arpSent, sum.arpLost + r.arpLost}
		calm++
		if r.lost+r.arpLost > 0 {
			lossy, calm = lossy+1, 0
		}
	}
	return sum, lossy, calm
}

// starvedRounds counts the rounds with fewer than tightReplies. An average would not do, because the rounds of a
// pause that precedes a limit lower it.
func (l *loss) starvedRounds() (n int) {
	for _, r := range l.rounds {
		if sample-r.lost < tightReplies {
			n++
		}
	}
	return n
}

func (l *loss) recordSample(r round) {
	if r.lost == 0 && !l.measures() {
		return
	}
	sum, lossy, calm := l.add(r)
	takesFirst := sum.first*firstShare >= sum.lost
	random := sum.arpLost > 1 || takesFirst && (sum.arpLost > 0 || sum.arpSent == 0)
	undecided := takesFirst && 2*l.starvedRounds() < lossy
	heavy := sum.lost+sum.arpLost >= lossHigh && lossy >= lossyRounds
	sparesARP := sum.arpSent == lossWindow && sum.arpLost == 0
	sparesFirst := sum.first == 0 && lossy == lossWindow && !random
	onlyPingsLost := heavy && sparesARP && !undecided
	limited := sparesFirst || onlyPingsLost && !l.persists
	l.high = heavy && random || l.high && sum.lost >= lossLow
	l.likely = sum.lost >= lossLikely && lossy >= likelyRounds
	switch {
	case limited: // the gateway has begun to limit its replies
		*l = loss{method: bySingles}
	case !l.high && calm >= calmAfter && !l.persists:
		l.end()
	}
}

func (l *loss) recordOne(lost bool) {
	if l.method != bySingles {
		if l.method != awaitingSingles || lost {
			l.backOff()
			return
		}
		l.clean++
		if l.clean == singlesTried {
			l.method = bySingles
		}
		return
	}
	n := 0
	if lost {
		n = 1
	} else if !l.measures() {
		return
	}
	sum, _, calm := l.add(round{lost: n, first: n})
	l.high, l.likely = l.high || sum.lost >= singlesHigh, sum.lost >= singlesLikely
	if calm >= singlesClean && !l.persists || sum.lost == 0 {
		l.end()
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
