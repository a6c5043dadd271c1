package flows

import (
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// The kernel reports connections and address changes on separate channels, in no fixed order. The
// first connections to a VIP can therefore be reported before the relay learns that the VIP has
// arrived, and an idle connection is never reported again. The relay holds such early reports until
// the VIP arrives or they expire.
const (
	holdEarly = 5 * time.Second
	maxEarly  = 50_000 // the oldest report is dropped first
	// reuseAfter is how soon a client may use the port of a closed connection again.
	reuseAfter = 3 * time.Second
)

// earlyReport is a report for a VIP that was not known to be on this host.
type earlyReport struct {
	entry connsync.Entry
	at    time.Duration // when the relay received it
	made  time.Duration // when the kernel made it, which is seconds earlier for a replayed report
	known bool          // the table had the connection, so dropping the report is not counted as a loss
}

// hold keeps a report until its VIP arrives.
func (r *Relay) hold(e connsync.Entry, age time.Duration, known bool) {
	if len(r.early) == maxEarly {
		r.dropOldestEarly()
	}
	r.early = append(r.early, earlyReport{slices.Clone(e), r.now, r.now - age, known})
}

// expireEarly drops the reports whose VIP has not arrived in time.
func (r *Relay) expireEarly() {
	for len(r.early) > 0 && r.now >= r.early[0].at+holdEarly {
		r.dropOldestEarly()
	}
}

func (r *Relay) dropOldestEarly() {
	if !r.early[0].known {
		r.drops.Elsewhere++
	}
	r.early[0] = earlyReport{}
	if r.early = r.early[1:]; len(r.early) == 0 {
		r.early = nil
	}
}

// adoptEarly queues the held reports of the VIPs that are now on this host, in their original order.
// It waits for the first table, which tells the outdated reports from the others.
func (r *Relay) adoptEarly() {
	if !r.sink.began {
		return
	}
	var adopted []earlyReport
	r.early = slices.DeleteFunc(r.early, func(h earlyReport) bool {
		a := r.find(virtual(h.entry))
		if a == nil || !a.here {
			return false
		}
		if !r.outdated(a, h) {
			adopted = append(adopted, h)
		}
		return true
	})
	for _, h := range adopted {
		r.report(h.entry, new(r.newSource(r.now-h.made, false)))
	}
}

// outdated reports whether newer information about the connection may exist. A report is current
// if it came less than reuseAfter before the VIP's arrival, and closer to the arrival than to the
// previous departure. An older one may date from this host's previous time as owner, even one too
// short to be noticed, so it may only add a connection or complete a handshake.
func (r *Relay) outdated(a *address, h earlyReport) bool {
	var space keySpace
	if at, reported := r.sink.own[string(appendKey(space[:0], h.entry))]; reported && at >= a.since {
		return true
	}
	if lead := a.since - h.made; lead < reuseAfter && lead <= max(LastWords, h.made-a.earlier) {
		return false
	}
	row := r.t.row(h.entry)
	return row != nil && !row.Opens()
}
