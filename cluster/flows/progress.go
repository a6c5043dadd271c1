package flows

import (
	"slices"
	"sort"
	"time"
)

const (
	// reportTakes bounds the time between a packet and the checker worker's reading the kernel's report.
	reportTakes = time.Second
	// Progress is recorded in steps of progressStep, for at least a minute.
	progressStep = 100 * time.Millisecond
	maxProgress  = 600
)

// Progress records when a kernel received which revision of the table. Both the Relay and the checker
// worker keep one, so the record survives a restart of either. The zero value is empty.
type Progress struct {
	steps []reached
	ripe  int // length of the prefix of steps that Tick has passed
}

type reached struct {
	at  time.Duration // when the step ripens; once ripe, from when reports reflect it
	rev int64
}

// Note records that the kernel has a revision. A lower one comes from a new group, and clears the record.
func (p *Progress) Note(now time.Duration, rev int64) {
	if rev < p.latest() {
		*p = Progress{}
	}
	p.Tick(now)
	switch n := len(p.steps); {
	case rev == p.latest():
	case n > p.ripe && now+reportTakes/2 <= p.steps[n-1].at:
		p.steps[n-1].rev = rev
	default:
		if p.ripe >= maxProgress { // the first step stays as a lower bound for very old reports
			p.steps = slices.Delete(p.steps, 1, 2)
			p.ripe--
		}
		p.steps = append(p.steps, reached{now + progressStep + reportTakes/2, rev})
	}
}

// Tick records that the process is running. reportTakes is counted in two halves with a Tick in
// between, so the reports that are read right after a stall do not appear to be recent.
func (p *Progress) Tick(now time.Duration) {
	for ; p.ripe < len(p.steps) && now >= p.steps[p.ripe].at; p.ripe++ {
		p.steps[p.ripe].at = now + reportTakes/2
	}
}

// deadline returns when the next Tick is due.
func (p *Progress) deadline() (at time.Duration, ok bool) {
	if p.ripe == len(p.steps) {
		return 0, false
	}
	return p.steps[p.ripe].at, true
}

func (p *Progress) latest() int64 {
	if len(p.steps) == 0 {
		return seenUnknown
	}
	return p.steps[len(p.steps)-1].rev
}

// Seen returns the revision that the kernel certainly had when it made a report that was read at the
// given time. It is negative if unknown.
func (p *Progress) Seen(read time.Duration) int64 {
	n := sort.Search(p.ripe, func(k int) bool { return p.steps[k].at > read })
	if n == 0 {
		return seenUnknown
	}
	return p.steps[n-1].rev
}
