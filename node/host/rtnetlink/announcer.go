package rtnetlink

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/host/clock"
)

// announcer tells a segment where addresses are, as the installer's part: its fields are guarded by
// the installer's lock, but for the sockets, which its goroutine has to itself.
type announcer struct {
	ring   []*announcement
	begun  []Location // IPv4 addresses whose burst has just begun, see takeoverFrame
	byAddr map[HostAddress]*announcement
	asks   []*ask        // in the order of at
	askAt  time.Duration // not before this instant the next of asks
	seeks  []Location    // see Seek
	asking map[HostAddress]*ask
	asked  map[HostAddress]asked // the last time
	paces  map[string]*pace      // by segment; those of a garp_group share one
	pace   pace                  // of all other segments

	socket   *arpSocket // nil until it is needed
	troubled map[string]bool
}

// announcement is an address that others are to be told of, some more times.
type announcement struct {
	Location
	left int
	sent bool // at least one frame of this burst
}

// Location is an address where it is, to the Ethernet.
type Location struct {
	Key     HostAddress
	Segment string // the interface that frames leave by
	Index   int
	Mac     [6]byte
}

// ask is a question who has an address that was announced. Only another host can answer it.
type ask struct {
	Location
	at   time.Duration
	dead bool
}

// asked is when a question was sent, and how long the next one waits at least.
type asked struct{ at, pause time.Duration }

// pace spaces what is sent on a segment: vrrp_garp_interval, vrrp_gna_interval, garp_group.
type pace struct {
	arp, na         time.Duration // 0: as fast as it gets
	nextARP, nextNA time.Duration
}

// next is when an announcement may be sent.
func (p *pace) next(a netip.Addr) (at *time.Duration, interval time.Duration) {
	if a.Is4() {
		return &p.nextARP, p.arp
	}
	return &p.nextNA, p.na
}

// AnnounceResult tells of a change between working and not.
type AnnounceResult struct {
	Dev string
	Err error
}

const (
	announceBatch = 32               // frames sent in a row: a transmit ring has room for that
	announcePause = time.Millisecond // then the device gets time; adverts go in between
	maxAnnounce   = 100              // outstanding announcements of one address
	// askDelay is from an announcement to the question whether somebody else has the address: an
	// owner that has just lost it is to have given it up.
	askDelay = time.Second
	// askEvery is the pause between two questions where each has an answer: who answers is
	// announced to, and that is followed by a question. The first pauses are shorter, from askDelay
	// on, since it is the second answer that tells a host that stays from the loser of an election.
	askEvery = 4 * time.Second
	// askAgain is how often the question is repeated for as long as the address is held: a host
	// that gets the address later, by hand or out of an old configuration, says nothing by itself
	// and answers clients all the same.
	askAgain = 30 * time.Second
	// askSpacing separates this host's questions about its own addresses, however many it has.
	// Switches with dynamic ARP inspection shut a port that sends more than a few ARP frames a second.
	askSpacing = time.Second
)

func newAnnouncer() announcer {
	return announcer{byAddr: map[HostAddress]*announcement{}, asking: map[HostAddress]*ask{},
		asked: map[HostAddress]asked{},
		paces: map[string]*pace{}, troubled: map[string]bool{}}
}

func (n *announcer) forget(key HostAddress) {
	if a := n.byAddr[key]; a != nil {
		a.left = 0 // the ring drops it when its turn comes
		delete(n.byAddr, key)
	}
	if a := n.asking[key]; a != nil {
		a.dead = true
		delete(n.asking, key)
	}
	delete(n.asked, key)
}

func (n *announcer) forgetAll() {
	n.ring, n.byAddr = nil, map[HostAddress]*announcement{}
	n.seeks = nil
	n.asks, n.asking, n.asked = nil, map[HostAddress]*ask{}, map[HostAddress]asked{}
}

func (n *announcer) close() {
	if n.socket != nil {
		_ = n.socket.Close()
	}
}

// paceOf is that of a segment.
func (n *announcer) paceOf(segment string) *pace {
	p := n.paces[segment]
	if p == nil {
		p = &pace{arp: n.pace.arp, na: n.pace.na}
		n.paces[segment] = p
	}
	return p
}

// Pace sets how fast announcements are sent: on the segments in the map, which may share one, and
// on all others.
func (q *Installer) Pace(paces map[string]*pace, others pace) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.announcer.paces, q.announcer.pace = paces, others
	q.kick()
}

// Announce queues one gratuitous ARP or unsolicited neighbour advertisement.
func (q *Installer) Announce(p Location) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	n := &q.announcer
	a := n.byAddr[p.Key]
	if a == nil {
		a = &announcement{}
		n.byAddr[p.Key] = a
		n.ring = append(n.ring, a)
	}
	a.Location = p
	a.left = min(a.left+1, maxAnnounce)
	q.kick()
}

// Announced is how many of them were sent.
func (q *Installer) Announced() uint64 { return q.announced.Load() }

// announce sends the next few, and says whether there were any; if not, when the next one is due, 0
// for never.
func (q *Installer) announce() (sent bool, due time.Duration) {
	now := clock.Instant()
	q.mu.Lock()
	list, due := q.announcer.next(now, func(key HostAddress) bool { return q.slots[key] == nil })
	asks, askDue := q.announcer.nextAsks(now)
	begun := q.announcer.begun
	q.announcer.begun = nil
	q.mu.Unlock()
	if due == 0 || askDue != 0 && askDue < due {
		due = askDue
	}
	for _, p := range list {
		if q.send(p, (*arpSocket).Announce) {
			q.announced.Add(1)
		}
	}
	for _, p := range begun { // second, so that clients have moved before the predecessor is silent
		q.send(p, (*arpSocket).announceTakeover)
	}
	for _, p := range asks {
		q.send(p, (*arpSocket).Ask)
	}
	return len(list)+len(asks) > 0, due
}

// next takes announcements whose address has nothing to wait for and whose segment may have one.
func (n *announcer) next(now time.Duration, free func(HostAddress) bool) (out []Location, due time.Duration) {
	var waiting, again []*announcement
	k := 0
	for ; k < len(n.ring) && len(out) < announceBatch; k++ {
		a := n.ring[k]
		if a.left == 0 {
			continue // given up meanwhile
		}
		at, interval := n.paceOf(a.Segment).next(a.Key.Addr)
		if !free(a.Key) {
			waiting = append(waiting, a)
			continue
		}
		if now < *at {
			waiting = append(waiting, a)
			if due == 0 || *at < due {
				due = *at
			}
			continue
		}
		*at = now + interval
		if !a.sent && a.Key.Addr.Is4() {
			a.sent, n.begun = true, append(n.begun, a.Location)
		}
		out = append(out, a.Location)
		if a.left--; a.left > 0 {
			again = append(again, a)
			continue
		}
		delete(n.byAddr, a.Key)
		n.askLater(a.Location, now)
	}
	// Those that wait keep their place: every address has one turn before any has a second.
	n.ring = slices.Concat(waiting, n.ring[k:], again)
	return out, due
}

func (n *announcer) askLater(p Location, now time.Duration) {
	at := now + askDelay
	if last, ok := n.asked[p.Key]; ok {
		at = max(at, last.at+last.pause)
	}
	if was := n.asking[p.Key]; was != nil {
		if was.at <= at {
			return
		}
		was.dead = true // the next repetition: it is wanted earlier
	}
	n.queueAsk(p, at)
}

// Seek asks once who has an address that is not this host's.
func (q *Installer) Seek(p Location) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.announcer.seeks = append(q.announcer.seeks, p)
		q.kick()
	}
}

func (n *announcer) queueAsk(p Location, due time.Duration) {
	a := &ask{Location: p, at: due}
	n.asking[p.Key] = a
	at, _ := slices.BinarySearchFunc(n.asks, a.at, func(b *ask, t time.Duration) int {
		if b.at > t {
			return 1
		}
		return -1 // behind those of the same instant
	})
	n.asks = slices.Insert(n.asks, at, a)
}

// nextAsks returns the questions to send now, and when the next one is due; 0: never.
func (n *announcer) nextAsks(now time.Duration) (out []Location, due time.Duration) {
	k := min(len(n.seeks), announceBatch)
	out, n.seeks = slices.Clip(n.seeks[:k]), n.seeks[k:]
	for len(n.asks) > 0 {
		a := n.asks[0]
		if at := max(a.at, n.askAt); !a.dead && at > now {
			return out, at
		}
		if n.asks = n.asks[1:]; a.dead {
			continue
		}
		pause := askDelay
		if last, ok := n.asked[a.Key]; ok && now-last.at < askAgain {
			pause = min(2*last.pause, askEvery)
		}
		n.asked[a.Key], n.askAt = asked{now, pause}, now+askSpacing
		n.queueAsk(a.Location, now+askAgain)
		out = append(out, a.Location)
	}
	return out, 0
}

// send sends one frame; the loop is told when it begins to fail and when that is over.
func (q *Installer) send(p Location, frame func(*arpSocket, Location) error) bool {
	n := &q.announcer
	var err error
	if n.socket == nil {
		n.socket, err = openARP()
	}
	if err == nil {
		err = frame(n.socket, p)
	}
	if n.troubled[p.Key.Dev] != (err != nil) {
		n.troubled[p.Key.Dev] = err != nil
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
	t := time.NewTimer(until - clock.Instant())
	defer t.Stop()
	select {
	case <-q.wake:
	case <-t.C:
	}
}

// PacesOf are vrrp_garp_interval and vrrp_gna_interval, and what garp_groups have instead.
func PacesOf(c *config.Config) (paces map[string]*pace, others pace) {
	others = pace{arp: c.Global.GARPInterval.V, na: c.Global.GNAInterval.V}
	paces = map[string]*pace{}
	for _, g := range c.GARPGroups {
		p := others
		if g.GARPInterval.Set {
			p.arp = g.GARPInterval.V
		}
		if g.GNAInterval.Set {
			p.na = g.GNAInterval.V
		}
		if g.Interface.Set {
			alone := p
			paces[g.Interface.V] = &alone
		}
		for _, i := range g.Interfaces {
			paces[i.V] = &p
		}
	}
	return paces, others
}
