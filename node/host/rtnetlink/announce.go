package rtnetlink

import (
	"net/netip"
	"time"

	"quorate/node/host/clock"
	"quorate/node/host/internal/neigh"
)

// Location is an address and the interface that it is announced on.
type Location struct {
	Key     HostAddress
	Segment string // the interface that frames leave by
	Index   int
	Mac     [6]byte
}

func (p Location) target() neigh.Target {
	return neigh.Target{Key: p.Key.address(), Segment: p.Segment, Index: p.Index, MAC: p.Mac}
}

func (a HostAddress) address() neigh.Address { return neigh.Address{Dev: a.Dev, Addr: a.Addr} }

// announcePause follows each batch, so that the device can drain its queue and send adverts.
const announcePause = time.Millisecond

// AnnounceResult reports that sending on a device has begun to fail, or works again.
type AnnounceResult struct {
	Dev string
	Err error
}

// Pace sets the announcement rate of the segments in the map, which may share one, and of all others.
func (q *Installer) Pace(paces map[string]*neigh.Pace, others neigh.Pace) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.schedule.SetPace(paces, others)
	q.kick()
}

// Announce queues one gratuitous ARP or unsolicited neighbour advertisement.
func (q *Installer) Announce(p Location) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.schedule.Announce(p.target())
		q.kick()
	}
}

// DelayAnnouncements makes the next announcements wait until ready is closed, but no longer than limit.
func (q *Installer) DelayAnnouncements(ready <-chan struct{}, limit time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.beforeARP = awaiting(ready, limit)
}

// DelayChanges makes the operations that are queued from now on wait until ready is closed, but no longer
// than limit.
func (q *Installer) DelayChanges(ready <-chan struct{}, limit time.Duration) {
	q.AfterQueued(awaiting(ready, limit))
}

func awaiting(ready <-chan struct{}, limit time.Duration) func() {
	end := time.Now().Add(limit)
	return func() {
		select {
		case <-ready:
		case <-time.After(time.Until(end)):
		}
	}
}

// Unannounced reports whether an address has yet to be added or announced.
func (q *Installer) Unannounced(a netip.Addr) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.schedule.Awaits(a)
}

// Announced returns the number of announcements sent.
func (q *Installer) Announced() uint64 { return q.announced.Load() }

// announce sends the next batch and reports whether there was one. If not, due is the time of the
// next frame, or 0.
func (q *Installer) announce() (sent bool, due time.Duration) {
	now := clock.Instant()
	q.mu.Lock()
	b, due := q.schedule.Next(now, func(a neigh.Address) bool {
		return q.slots[HostAddress{Dev: a.Dev, Addr: a.Addr}] == nil
	})
	wait := q.beforeARP
	q.beforeARP = nil
	q.mu.Unlock()
	if wait != nil {
		wait()
	}
	for _, p := range b.Announce {
		if q.noteSend(p, q.sender.Announce(p)) {
			q.announced.Add(1)
		}
	}
	for _, p := range b.AnnounceTakeover { // second, so that clients have moved before the predecessor is silent
		q.noteSend(p, q.sender.AnnounceTakeover(p))
	}
	for _, p := range b.Probe {
		q.noteSend(p, q.sender.Probe(p))
	}
	return len(b.Announce)+len(b.Probe) > 0, due
}

// Seek sends one probe for an address that this host does not hold.
func (q *Installer) Seek(p Location) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.schedule.Seek(p.target())
		q.kick()
	}
}

// noteSend reports when sending on a device begins to fail or recovers. It returns whether err is nil.
func (q *Installer) noteSend(p neigh.Target, err error) bool {
	if q.sendFailed[p.Key.Dev] != (err != nil) {
		q.sendFailed[p.Key.Dev] = err != nil
		q.out(AnnounceResult{p.Key.Dev, err})
	}
	return err == nil
}

// sleep waits for work, or until an instant; 0: none.
func (q *Installer) sleep(until time.Duration) {
	if until == 0 {
		<-q.wake
		return
	}
	select {
	case <-q.wake:
	case <-time.After(until - clock.Instant()):
	}
}
