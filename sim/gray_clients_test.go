package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
	"quorate/node"
)

// manner is what some clients do from an instant on. Until then, most behave as ordinary ones.
type manner string

const (
	ordinary     manner = "ordinary"
	slow         manner = "slow"      // its page takes slowPage, and it gives up sooner
	lossy        manner = "lossy"     // it loses 40 % of its packets
	vanishing    manner = "vanishing" // it stops in the middle of its connections, and then stays away
	deaf         manner = "deaf"      // its own firewall drops the replies
	banned       manner = "banned"    // by a rule for each address
	bannedBySet  manner = "ipset"     // by a rule that the directors cannot read
	bannedSubnet manner = "subnet"    // by a rule on all directors
	blackholed   manner = "blackhole" // by a route on all directors
	spoofed      manner = "spoofed"   // never served; it has a blackhole route too
	scanning     manner = "scanning"
	local        manner = "local" // it runs on the owner
	longLived    manner = "long-lived"
	fastOpen     manner = "fast-open"
	otherPort    manner = "other-port" // it uses a port that the file does not declare, which is then closed
)

var (
	noisyManners = []manner{slow, lossy, vanishing, deaf, banned, bannedBySet, bannedSubnet, blackholed, spoofed, scanning,
		local, longLived, fastOpen, otherPort}
	// unanswered are the manners of clients that never get a reply.
	unanswered = []manner{deaf, banned, bannedBySet, bannedSubnet, blackholed, spoofed, otherPort}
)

const (
	// An ordinary client fetches a page every requestEvery, and gives up after clientTimeout.
	requestEvery, clientTimeout, roundTrip = 250 * time.Millisecond, 2 * time.Second, 20 * time.Millisecond
	slowPage                               = 3 * time.Second
	// The manners of addNoise show within noiseBegins.
	noiseBegins = 30 * time.Second
	// visitors is the size of a crowd in which no client comes twice.
	visitors                       = 60000
	requestLen, pageLen, synAckLen = 80, 3000, 1
)

// crowd is some clients with one manner, which take turns.
type crowd struct {
	manner      manner
	id          byte // selects the subnet
	size        int
	onLink      bool
	every, from time.Duration
	next        time.Duration
	turns       int
}

func (c *crowd) addr(k int) netip.Addr {
	if c.onLink {
		return netip.AddrFrom4([4]byte{10, 0, 0, 128 + 20*c.id + byte(k%c.size%20)})
	}
	return netip.AddrFrom4([4]byte{203, c.id, byte(k % c.size >> 8), byte(k % c.size)})
}

// addNoise adds a few crowds with bad manners.
func (r *grayRun) addNoise() {
	for range 1 + r.dice.IntN(4) {
		c := &crowd{manner: noisyManners[r.dice.IntN(len(noisyManners))], id: byte(len(r.crowds) + 1),
			size: []int{1, 1, 2, 5, 100}[r.dice.IntN(5)], from: r.w.Now() + r.upTo(noiseBegins), next: r.w.Now(),
			every: []time.Duration{50 * time.Millisecond, 300 * time.Millisecond, 2300 * time.Millisecond}[r.dice.IntN(3)]}
		c.onLink = r.dice.IntN(3) == 0 && c.manner != blackholed && c.manner != spoofed
		fmt.Fprintf(&r.script, "# clients %+v\n", *c)
		r.crowds = append(r.crowds, c)
	}
}

// suffers reports whether an address has a manner by now.
func (r *grayRun) suffers(a netip.Addr, h manner) bool {
	return a.IsValid() && slices.ContainsFunc(r.crowds, func(c *crowd) bool {
		b := a.As4()
		isOf := b[0] == 203 && b[1] == c.id
		if c.onLink {
			isOf = b[0] == 10 && (b[3]-128)/20 == c.id
		}
		return isOf && c.manner == h && (r.w.Now() >= c.from || h == spoofed)
	})
}

func (r *grayRun) isBlackholed(a netip.Addr) bool {
	return r.suffers(a, blackholed) || r.suffers(a, spoofed)
}

func (r *grayRun) hasSlowPages() bool {
	return slices.ContainsFunc(r.crowds, func(c *crowd) bool { return c.manner == slow && r.w.Now() >= c.from })
}

// mayAlarm reports whether a condition is the alarm of a crowd: several addresses that were served cannot connect.
func (r *grayRun) mayAlarm(c node.Condition) bool {
	addresses := 0
	for _, x := range r.crowds {
		fails := x.manner == lossy || slices.Contains(unanswered, x.manner)
		if fails && x.manner != spoofed && x.manner != otherPort {
			addresses += x.size
		}
	}
	return c.Case == fitness.Clients && c.LastAt == 0 && addresses > 2
}

// segments plays the requests that have begun since the last call, and returns the segments that have arrived.
func (h *grayHost) segments(since time.Duration) (list []clients.Segment) {
	r, now := h.r, h.w.Now()
	if r.owner() != h {
		return nil
	}
	for _, c := range r.crowds {
		for c.next = max(c.next, since-clientTimeout); c.next < now; c.next += c.every {
			r.requests, c.turns = r.requests+1, c.turns+1
			newVisit(h, c).play()
		}
	}
	var later []clients.Segment
	for _, s := range r.sent {
		if s.At > now {
			later = append(later, s)
		} else if s.At >= since {
			s.At += h.k.Mono() - now
			list = append(list, s)
		}
	}
	r.sent = later
	slices.SortStableFunc(list, func(a, b clients.Segment) int { return int(a.At - b.At) })
	return list
}

// visit is one turn of a crowd.
type visit struct {
	*grayHost
	crowd           *crowd
	manner          manner
	client, service netip.AddrPort
	at, end         time.Duration
}

func newVisit(h *grayHost, c *crowd) *visit {
	v := &visit{grayHost: h, crowd: c, manner: c.manner, service: grayService, at: c.next, end: c.next + clientTimeout}
	addr, port := c.addr(c.turns), uint16(h.r.requests)
	switch c.manner {
	case local:
		addr = h.k.OwnAddrs(0)[0].Addr()
	case longLived:
		addr, port = c.addr(0), 0
	case otherPort:
		v.service = netip.AddrPortFrom(grayService.Addr(), 8080)
	}
	if lifelong := slices.Contains([]manner{local, longLived, spoofed, scanning}, c.manner); c.next < c.from && !lifelong {
		v.manner = ordinary
	}
	v.client = netip.AddrPortFrom(addr, port)
	return v
}

// send reports whether a segment arrives, and is answered.
func (v *visit) send(s clients.Segment) (answered bool) {
	s.At, s.Client, s.Service = v.at, v.client, v.service
	remote, routed := v.manner != local, v.manner != local && !v.crowd.onLink
	hidden := remote && v.hasAt(v.at, grayACL) || routed && v.hasAt(v.at, fitness.Gateway)
	if hidden || v.manner == lossy && v.r.dice.Float64() < 0.4 {
		return false
	}
	v.r.sent = append(v.r.sent, s)
	filtered := remote && v.hasAt(v.at, grayFirewall) || routed && v.hasAt(v.at, grayAllowList)
	refused := s.Flags == clients.SYN && (filtered || v.hasAt(v.at, grayNoServer))
	unrouted := routed && v.hasAt(v.at, fitness.NoRoute)
	stopped := refused || unrouted || slices.Contains(unanswered, v.manner)
	return !stopped && (!remote || v.passesAt(v.at))
}

// exchange repeats a segment until it is answered, and reports whether that was in time.
func (v *visit) exchange(s clients.Segment, rto time.Duration) bool {
	for ; v.at < v.end; v.at, rto = v.at+rto, 2*rto {
		if v.send(s) {
			v.at += roundTrip
			return true
		}
		if s.Flags == clients.SYN {
			s.Len = 0 // only the first one has data
		}
	}
	return false
}

func (v *visit) play() {
	const push = clients.ACK | clients.PSH
	syn, request := clients.Segment{Flags: clients.SYN}, clients.Segment{Flags: push, Seq: 1, Ack: synAckLen, Len: requestLen}
	switch v.manner {
	case scanning:
		if v.send(syn) && v.crowd.turns%2 == 0 {
			v.send(clients.Segment{Flags: clients.RST, Seq: 1})
		}
		return
	case longLived:
		turns := uint32(v.crowd.turns)
		if !v.exchange(clients.Segment{Flags: push, Seq: turns * requestLen, Ack: turns, Len: requestLen}, time.Second) ||
			v.hasAt(v.at, grayHung) {
			v.crowd.turns--
		}
		return
	case vanishing:
		if v.at > v.crowd.from+clientTimeout {
			return
		}
	case fastOpen:
		syn.Len, request = requestLen, clients.Segment{Flags: clients.ACK, Seq: 1 + requestLen, Ack: synAckLen}
	}
	began := v.at
	if !v.exchange(syn, time.Second) {
		return
	}
	if v.at > began+roundTrip { // Fast Open has fallen back
		request = clients.Segment{Flags: push, Seq: 1, Ack: synAckLen, Len: requestLen}
	}
	if v.exchange(request, 200*time.Millisecond) && v.manner != vanishing {
		v.receive()
	}
}

// receive waits for the page, and closes the connection.
func (v *visit) receive() {
	last := clients.Segment{Flags: clients.ACK | clients.FIN, Seq: 1 + requestLen, Ack: synAckLen}
	switch {
	case v.manner == slow:
		v.at += time.Second
	case v.hasAt(v.at, grayHung):
		v.at = v.end
	case v.hasAt(v.at, fitness.MTU) && v.manner != local: // only the page's short end arrives
		v.send(clients.Segment{Flags: clients.ACK, Seq: last.Seq, Ack: synAckLen, Hole: true})
		v.at, last.Hole = v.end, true
	default:
		last.Ack += pageLen
	}
	v.send(last)
}

// Whatever clients do, healthy directors move no VIP, and the owner keeps its protection. In half of the schedules a
// director without the service would use the end of that protection at once.
func TestClientsAloneMoveNothing(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	first, n := graySeeds(100)
	alarms, failed := 0, 0
	for seed := first; seed < first+n && failed < 10; seed++ {
		r := newGrayRun(t, seed, false)
		if seed%2 == 0 && r.settings == "" {
			r.inject(grayNoServer, time.Hour, r.owner())
			r.run(time.Minute)
			r.w.setOrders(nil) // now only its fitness keeps the old owner from preempting
			r.run(5 * time.Second)
		}
		if r.dice.IntN(2) == 0 { // the site becomes idle
			r.crowds = nil
		}
		r.addNoise()
		wrong, alarmed := r.watchOwner(100 * time.Second)
		if alarmed {
			alarms++
		}
		if wrong != "" {
			t.Errorf("-schedule %d: %s\n%s", seed, wrong, &r.script)
			failed++
		}
	}
	if t.Logf("%d of %d schedules had the alarm of a crowd", alarms, n); alarms == 0 && n > 1 {
		t.Error("no crowd has failed")
	}
}

// watchOwner lets time pass, in which the owner must stay the same, and must stay protected.
func (r *grayRun) watchOwner(d time.Duration) (wrong string, alarmed bool) {
	owner, moves := r.owner(), len(r.w.healings)
	for range d / time.Second {
		r.run(time.Second)
		if r.owner() != owner || len(r.w.healings) != moves {
			return "the VIP has moved", alarmed
		}
		for _, h := range r.hosts {
			if fitness.OwnerFails(owner.proc.m.Status()[0].Fitness, h.proc.m.Status()[0].Fitness) {
				return fmt.Sprintf("the owner is not protected from %s: %+v", h.Name, owner.paths().m.Conditions()), alarmed
			}
		}
		for _, c := range owner.paths().m.Conditions() {
			if alarmed = alarmed || c.Critical; !c.Remark && !r.mayAlarm(c) {
				return fmt.Sprintf("a false alarm: %+v", c), alarmed
			}
		}
	}
	return "", alarmed
}
