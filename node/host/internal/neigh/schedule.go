package neigh

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
)

// Schedule decides when announcements and probes are sent. It does no I/O, and is not safe for
// concurrent use.
type Schedule struct {
	ring    []*announcement
	begun   []Target // IPv4 addresses whose burst has just begun; see takeoverFrame
	byAddr  map[Address]*announcement
	probes  []*probe      // sorted by due time
	probeAt time.Duration // earliest time of the next of probes
	seeks   []Target      // see Seek
	pending map[Address]*probe
	probed  map[Address]lastProbe // the latest probe of each address
	paces   map[string]*Pace      // by segment; those of a garp_group share one
	others  Pace                  // of all other segments
}

// Address is an IP address on an interface.
type Address struct {
	Dev  string
	Addr netip.Addr
}

// Target is an address and what is needed to send frames about it.
type Target struct {
	Key     Address
	Segment string // the interface that frames leave by
	Index   int
	MAC     [6]byte
}

// announcement is an address with announcements left to send.
type announcement struct {
	Target
	left int
	sent bool // at least one frame of this burst
}

// probe is a scheduled check for another host that has an announced address.
type probe struct {
	Target
	at   time.Duration
	dead bool
}

// lastProbe is when a probe was sent, and the minimum pause before the next one.
type lastProbe struct{ at, pause time.Duration }

// Pace rate-limits announcements on a segment: vrrp_garp_interval, vrrp_gna_interval, garp_group.
type Pace struct {
	arp, na         time.Duration // 0: no limit
	nextARP, nextNA time.Duration
}

// next returns the earliest time and the interval for announcements of a's address family.
func (p *Pace) next(a netip.Addr) (at *time.Duration, interval time.Duration) {
	if a.Is4() {
		return &p.nextARP, p.arp
	}
	return &p.nextNA, p.na
}

const (
	announceBatch = 32  // frames sent in a row: a transmit ring has room for that
	maxAnnounce   = 100 // outstanding announcements of one address
	// probeDelay is the time from an announcement to the probe for a duplicate, which lets the
	// previous owner remove the address.
	probeDelay = time.Second
	// maxProbePause limits the pause between probes that are answered: each reply causes an
	// announcement and thus another probe. Pauses grow from probeDelay, because only a second reply
	// distinguishes a persistent duplicate from the loser of an election.
	maxProbePause = 4 * time.Second
	// probeInterval is how often a held address is probed. A host that gets the address later,
	// manually or from an old configuration, answers clients without announcing it.
	probeInterval = 30 * time.Second
	// probeSpacing separates the probes of all held addresses. Switches with dynamic ARP inspection
	// shut a port that sends more than a few ARP frames a second.
	probeSpacing = time.Second
)

// NewSchedule returns an empty schedule without rate limits.
func NewSchedule() *Schedule {
	return &Schedule{byAddr: map[Address]*announcement{}, pending: map[Address]*probe{},
		probed: map[Address]lastProbe{},
		paces:  map[string]*Pace{}}
}

// SetPace sets the rates, as returned by PacesOf.
func (n *Schedule) SetPace(paces map[string]*Pace, others Pace) { n.paces, n.others = paces, others }

// Announce queues one announcement.
func (n *Schedule) Announce(p Target) {
	a := n.byAddr[p.Key]
	if a == nil {
		a = &announcement{}
		n.byAddr[p.Key] = a
		n.ring = append(n.ring, a)
	}
	a.Target = p
	a.left = min(a.left+1, maxAnnounce)
}

// Awaits reports whether an address still waits for the first announcement of a burst.
func (n *Schedule) Awaits(addr netip.Addr) bool {
	return slices.ContainsFunc(n.ring, func(a *announcement) bool { return a.Key.Addr == addr && a.left > 0 && !a.sent })
}

// Seek queues one probe for an address that this host does not hold.
func (n *Schedule) Seek(p Target) { n.seeks = append(n.seeks, p) }

// Batch lists the frames to send now, by method of Sender.
type Batch struct{ Announce, AnnounceTakeover, Probe []Target }

// Next takes the frames that are due, and returns when the next one is due (0: never). An address
// is not announced until ready returns true for it.
func (n *Schedule) Next(now time.Duration, ready func(Address) bool) (b Batch, due time.Duration) {
	var probeDue time.Duration
	b.Announce, due = n.nextAnnouncements(now, ready)
	b.Probe, probeDue = n.nextProbes(now)
	b.AnnounceTakeover, n.begun = n.begun, nil
	if due == 0 || probeDue != 0 && probeDue < due {
		due = probeDue
	}
	return b, due
}

// Cancel drops the announcements and probes of an address.
func (n *Schedule) Cancel(key Address) {
	if a := n.byAddr[key]; a != nil {
		a.left = 0 // the ring drops it when its turn comes
		delete(n.byAddr, key)
	}
	if a := n.pending[key]; a != nil {
		a.dead = true
		delete(n.pending, key)
	}
	delete(n.probed, key)
}

// CancelAll drops everything that is queued.
func (n *Schedule) CancelAll() {
	n.ring, n.byAddr = nil, map[Address]*announcement{}
	n.seeks = nil
	n.probes, n.pending, n.probed = nil, map[Address]*probe{}, map[Address]lastProbe{}
}

func (n *Schedule) paceOf(segment string) *Pace {
	p := n.paces[segment]
	if p == nil {
		p = &Pace{arp: n.others.arp, na: n.others.na}
		n.paces[segment] = p
	}
	return p
}

// nextAnnouncements takes the announcements whose address is ready and whose segment is below its
// rate limit.
func (n *Schedule) nextAnnouncements(now time.Duration, ready func(Address) bool) (out []Target, due time.Duration) {
	var waiting, again []*announcement
	k := 0
	for ; k < len(n.ring) && len(out) < announceBatch; k++ {
		a := n.ring[k]
		if a.left == 0 {
			continue // cancelled
		}
		at, interval := n.paceOf(a.Segment).next(a.Key.Addr)
		if !ready(a.Key) {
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
			n.begun = append(n.begun, a.Target)
		}
		a.sent = true
		out = append(out, a.Target)
		if a.left--; a.left > 0 {
			again = append(again, a)
			continue
		}
		delete(n.byAddr, a.Key)
		n.probeLater(a.Target, now)
	}
	// Waiting entries keep their place, so every address gets one turn before any gets a second.
	n.ring = slices.Concat(waiting, n.ring[k:], again)
	return out, due
}

func (n *Schedule) probeLater(p Target, now time.Duration) {
	at := now + probeDelay
	if last, ok := n.probed[p.Key]; ok {
		at = max(at, last.at+last.pause)
	}
	if was := n.pending[p.Key]; was != nil {
		if was.Target = p; was.at <= at { // the interface may have a new MAC address
			return
		}
		was.dead = true // replace the periodic probe by an earlier one
	}
	n.queueProbe(p, at)
}

func (n *Schedule) queueProbe(p Target, due time.Duration) {
	a := &probe{Target: p, at: due}
	n.pending[p.Key] = a
	at, _ := slices.BinarySearchFunc(n.probes, a.at, func(b *probe, t time.Duration) int {
		if b.at > t {
			return 1
		}
		return -1 // after entries with the same time
	})
	n.probes = slices.Insert(n.probes, at, a)
}

// nextProbes returns the probes to send now, and when the next one is due (0: never).
func (n *Schedule) nextProbes(now time.Duration) (out []Target, due time.Duration) {
	k := min(len(n.seeks), announceBatch)
	out, n.seeks = slices.Clip(n.seeks[:k]), n.seeks[k:]
	for len(n.probes) > 0 {
		a := n.probes[0]
		if at := max(a.at, n.probeAt); !a.dead && at > now {
			return out, at
		}
		if n.probes = n.probes[1:]; a.dead {
			continue
		}
		pause := probeDelay
		if last, ok := n.probed[a.Key]; ok && now-last.at < probeInterval {
			pause = min(2*last.pause, maxProbePause)
		}
		n.probed[a.Key], n.probeAt = lastProbe{now, pause}, now+probeSpacing
		n.queueProbe(a.Target, now+probeInterval)
		out = append(out, a.Target)
	}
	return out, 0
}

// PacesOf returns the rates of the garp_groups by interface, and the global rate.
func PacesOf(c *config.Config) (paces map[string]*Pace, others Pace) {
	others = Pace{arp: c.Global.GARPInterval.V, na: c.Global.GNAInterval.V}
	paces = map[string]*Pace{}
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
