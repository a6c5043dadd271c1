package stranded

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Every director has the rules for those that finish, so that they are in place whenever it gets the VIP.
//
// The owner's kernel passes a packet on only if a finishing director has listed its connection. Three rules
// keep new clients and the network safe, whatever the lists say:
//
//   - A connection whose SYN this host has seen stays here. The kernel notes each SYN.
//   - A connection that this host had before that is never listed. So the lists wait for a scan.
//   - A packet is passed on at most once. The kernel marks it, see PassedTTL.

const (
	// PassedTTL is the TTL of a packet that has been passed on. It leaves room for DNAT into nested containers.
	// No packet with this TTL or a lower one is passed on.
	PassedTTL = 8
	// forwardsOn is how long a director that has lost a VIP still passes on what the routers send to it. Its
	// own kernel would reset those connections while it is finishing.
	forwardsOn = 3 * time.Second
	// adoptedFor is how long the rules of a previous worker stay without a word from their directors. If
	// one of those is dead, its clients hang for that long.
	adoptedFor = 8 * time.Second
	// listSettles is how long after a move the list of a finishing director may lack its newest connections.
	listSettles = arpSettles + beat
)

// Forward makes the kernel pass the packets of some connections on. It is repeated at each beat, so that the
// driver notices missing rules. Forwarded answers, and the next one waits for that.
type Forward struct {
	VIP VIP
	// To has all finishing directors. If two list a connection, the first one gets it.
	To []Passage
	// Rewrite says that the rules are new or have changed. They then last For this long. The connections of a
	// director that stays in To are kept, and so are the SYNs that the kernel has noted.
	Rewrite bool
	For     time.Duration
	// From is this host's Port. Virtual is the address that answers for the VIP. It may be the same, or zero.
	From, Virtual MAC
}

// Passage adds connections to those of a finishing director.
type Passage struct {
	MAC   MAC
	Conns []Conn
	// Addr is the director's own address on the interface with MAC, if it has published one. Unheard says that
	// only the rules of a previous worker name the director.
	Addr    netip.Addr
	Unheard bool
}

// Forwarded answers a Forward.
type Forwarded struct {
	VIP    netip.Addr
	Failed bool
}

// Unforward removes the rules of a VIP and all that they have noted. It runs in order with Forward.
type Unforward struct{ VIP netip.Addr }

func (Forward) action()   {}
func (Unforward) action() {}
func (Forwarded) event()  {}

// forwardStage is how far the rules of a VIP are.
type forwardStage uint8

const (
	unforwarded forwardStage = iota
	opening                  // the kernel is about to note SYNs
	reviewing                // a scan has to find the connections that were accepted before that
	passing
)

// forwarding is a director's state for one VIP.
type forwarding struct {
	stage    forwardStage
	passages []*passage        // the latest former owner first
	from     [2]MAC            // see Forward
	wasHeld  bool              // at the last step
	hasOwned bool              // the kernel may have noted SYNs
	endsAt   time.Duration     // in the kernel
	stale    bool              // the kernel's rules differ from the passages
	lostAt   time.Duration     // when the VIP left, or 0
	compared [pageCount]uint32 // the sums of the owner's pages, see dropReused
}

// request is the Forward that the driver is working on.
type request uint8

const (
	noRequest request = iota
	rewriting
	adding
	abandoned // its rules have been removed since
)

// passage is a finishing director. Its connections are never taken out, so that their last packets arrive
// too.
type passage struct {
	mac     MAC
	addr    netip.Addr
	until   time.Duration
	adopted bool // its director has not been heard yet
	list    *listCopy
	sums    [pageCount]uint32 // of the pages that are in told
	told    map[Conn]bool
}

func (m *Machine) adoptPassages(v *vip, macs []MAC) {
	for _, mac := range macs {
		v.fwd.passages = append(v.fwd.passages, &passage{mac: mac, until: m.now + adoptedFor, adopted: true})
		v.fwd.stage, v.fwd.hasOwned = reviewing, true // the VIP may have left while no worker ran
	}
}

func (m *Machine) unforward(v *vip) {
	if v.fwd.stage != unforwarded {
		m.emit(Unforward{v.Addr})
	}
	if v.fwd = (forwarding{}); v.request != noRequest {
		v.request = abandoned
	}
}

func (m *Machine) advanceForwarding(isBeat bool) {
	for _, v := range m.vips {
		f := &v.fwd
		hasLingered := f.lostAt > 0 && (v.present || m.now-f.lostAt >= forwardsOn)
		if v.DrainTime == 0 || hasLingered { // the noted SYNs are those of an earlier tenure
			m.unforward(v)
		}
		if f.hasOwned && m.present != nil && !v.present && f.lostAt == 0 {
			f.lostAt = m.now
		}
		if v.DrainTime > 0 && m.present != nil && f.lostAt == 0 {
			if v.held() && !f.wasHeld { // this host's list is still that of an earlier tenure
				f.stage = min(f.stage, reviewing)
			}
			f.wasHeld = v.held()
			m.dropReused(v)
			m.choosePassages(v)
			m.forward(v, isBeat)
			m.endHold(v)
			f.hasOwned = v.present && f.stage != unforwarded
		}
	}
}

// isFinisher reports whether a copy has the last word of a director that finishes a VIP's connections and is
// not known to be dead.
func (m *Machine) isFinisher(c *listCopy, e *entry, v *vip) bool {
	isDead := e.presence == absent && v.anyReached
	isLatest := m.latestOf(c) == c
	return e.keepsUntil > m.now && len(e.Port) == len(MAC{}) && isLatest && !isDead
}

// isFinishedElsewhere reports whether a finishing director lists a connection. Any other list that has it
// is older: the client has connected again from the same port.
func (m *Machine) isFinishedElsewhere(conn Conn, v *vip) bool {
	for c, e := range m.entriesOf(v) {
		if m.isFinisher(c, e, v) && m.verdictOn(c, e, v) == spare && c.book.has(c.life, conn) {
			return true
		}
	}
	return false
}

// choosePassages brings the passages in line with the notices.
func (m *Machine) choosePassages(v *vip) {
	f := &v.fwd
	var wanted []*passage
	for c, e := range m.entriesOf(v) {
		if v.obstacle() != "" || !m.isFinisher(c, e, v) {
			continue
		}
		isIts := func(p *passage) bool { return p.mac == MAC(e.Port) }
		if slices.ContainsFunc(wanted, isIts) {
			continue
		}
		p := &passage{mac: MAC(e.Port)}
		if at := slices.IndexFunc(f.passages, isIts); at >= 0 {
			p = f.passages[at]
		}
		if a := e.addrOnPort(); a.IsValid() && a != p.addr {
			p.addr, f.stale = a, true
		}
		f.stale = f.stale || p.adopted
		if p.list != c {
			p.list, p.sums = c, [pageCount]uint32{}
		}
		if p.adopted || e.keepsUntil > p.until+time.Second { // a notice counts whole seconds
			p.until, p.adopted = e.keepsUntil, false
		}
		wanted = append(wanted, p)
	}
	for _, p := range f.passages {
		isUnheard := p.adopted && !m.hearsPort(v, p.mac)
		isNeeded := isUnheard || m.isSecondOwner(p.list, v) && !slices.Contains(wanted, p)
		if isNeeded && m.now < p.until {
			wanted = append(wanted, p)
		}
	}
	slices.SortStableFunc(wanted, func(a, b *passage) int { return cmp.Compare(b.until, a.until) })
	if len(wanted) == 0 {
		m.unforward(v)
		return
	}
	hasChanged := !slices.Equal(wanted, f.passages) || wanted[0].until > f.endsAt || f.from != v.ownMACs()
	f.passages, f.stale = wanted, f.stale || hasChanged
}

// isSecondOwner reports whether the director of a copy, which may be nil, is heard with a VIP that this host has
// too. It may yield again at once, and its connections must not be reset in between.
func (m *Machine) isSecondOwner(c *listCopy, v *vip) bool {
	if c == nil || !c.live(m.now) || !v.held() {
		return false
	}
	e := c.entry(v.Addr)
	return e != nil && e.Role.hasVIP()
}

func (v *vip) ownMACs() [2]MAC { return [2]MAC{v.ready.Port, v.mac} }

// hearsPort reports whether the director with a MAC address is heard.
func (m *Machine) hearsPort(v *vip, port MAC) bool {
	for c, e := range m.entriesOf(v) {
		if c.live(m.now) && slices.Equal(e.Port, port[:]) {
			return true
		}
	}
	return false
}

// forward tells the driver what the kernel lacks.
func (m *Machine) forward(v *vip, isBeat bool) {
	f := &v.fwd
	// Adopted rules may be past their deadline, and have then noted no SYNs. A new deadline would revive them.
	isNeeded := slices.ContainsFunc(f.passages, func(p *passage) bool { return !p.adopted })
	if !isNeeded || v.request != noRequest {
		return
	}
	if f.stage == reviewing && !m.scanning(v) {
		f.stage = passing
	}
	a := Forward{VIP: v.VIP, Rewrite: f.stale, For: f.passages[0].until - m.now, From: v.ready.Port,
		Virtual: v.mac}
	hasNews := a.Rewrite
	for _, p := range f.passages {
		var conns []Conn
		if f.stage == passing {
			conns = m.withoutReused(v, p, p.untold(v))
		}
		a.To = append(a.To, Passage{MAC: p.mac, Conns: conns, Addr: p.addr, Unheard: p.adopted})
		hasNews = hasNews || len(conns) > 0
	}
	if !hasNews && !isBeat {
		return
	}
	if v.request = adding; a.Rewrite {
		v.request, f.stale, f.from, f.endsAt = rewriting, false, v.ownMACs(), f.passages[0].until
	}
	f.stage = max(f.stage, opening)
	m.emit(a)
}

// untold returns the connections that have appeared on the director's list, except those that this host has.
func (p *passage) untold(v *vip) (conns []Conn) {
	if p.list == nil || p.sums == p.list.book.sums {
		return nil
	}
	if p.told == nil {
		p.told = map[Conn]bool{}
	}
	for k, page := range &p.list.book.pages {
		if p.sums[k] == p.list.book.sums[k] {
			continue
		}
		for _, c := range page {
			if !p.told[c] && len(p.told) < MaxPassed && c.VIP() == v.Addr && v.mayRelease(c) {
				conns, p.told[c] = append(conns, c), true
			}
		}
	}
	if p.sums = p.list.book.sums; len(conns) == 0 || !v.isLocal() {
		return conns
	}
	own := setOf(v.conns[:]...)
	return slices.DeleteFunc(conns, func(c Conn) bool { return own[c] })
}

// MaxPassed is the number of connections that are passed on to one director in one drain.
const MaxPassed = 2 * MaxConns

// forwarded starts again if the rules have gone, as they do with "nft flush ruleset". It gives up if the
// kernel refuses them, which ends the other directors' drains.
func (m *Machine) forwarded(ev Forwarded) {
	v := m.byAddr[ev.VIP]
	if v == nil {
		return
	}
	was := v.request
	switch v.request = noRequest; {
	case was == abandoned || was == noRequest:
	case ev.Failed:
		m.unforward(v)
		if was == rewriting {
			v.refusedAt, m.changed = m.now, true
		}
	case v.fwd.stage == opening:
		v.fwd.stage = reviewing
		v.rescan()
	}
}
