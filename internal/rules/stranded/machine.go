package stranded

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// beat is the interval of notices, and the shortest one of scans.
const beat = 500 * time.Millisecond

// Machine is one director's part. It does nothing while its Site has no VIPs.
type Machine struct {
	life    uint64
	now     time.Duration
	out     []Action
	stopped bool

	marks     bool // see Site
	vips      []*vip
	byAddr    map[netip.Addr]*vip
	standings Standings
	present   Present

	beatAt    time.Duration
	changed   bool   // since the last notice
	published []byte // the last notice
	own       own
	copies    []*listCopy
	heardAt   map[string]time.Duration // by member
	met       map[string]meeting       // by member
	seeking   bool
	delayed   []*tally // see delayReports
	release   release

	inspectAt time.Duration
	round     round
	drains    reports
}

// vip is the state of one VIP on this host.
type vip struct {
	VIP
	standing  Standing
	informed  bool // the standing has arrived
	present   bool
	mac       MAC
	lost      []Conn // it has closed them for a successor, and the VIP has returned
	unreached bool   // see entry.Unreached
	review    review
	tenure
	rivalry

	// The rest is for drain_connections.
	ready Readiness
	finish
	fwd       forwarding
	request   request
	refusedAt time.Duration // when the kernel has refused a Forward, or 0
	movedAt   time.Duration // when the VIP has last left this host, or 0
	holdEnded bool
}

func (v *vip) held() bool { return v.standing.isMaster() && v.present }

// role is away only if the instance is known to be neither MASTER nor BACKUP. The standing and the address arrive
// separately, so the address may already have left a MASTER. With drain_connections that one still holds
// the VIP, because the successor would release its clients before it has begun to finish them.
func (v *vip) role() role {
	switch {
	case v.unrivalled:
		return serves
	case v.held(), v.standing.isMaster() && v.DrainTime > 0:
		return holds
	case v.standing != Away || !v.informed:
		return standby
	}
	return away
}

// New returns a Machine. life must differ from that of every other one, also of earlier ones.
func New(life uint64) *Machine {
	return &Machine{life: life, heardAt: map[string]time.Duration{}, met: map[string]meeting{}}
}

// Step takes one input. now never decreases.
func (m *Machine) Step(now time.Duration, ev Event) {
	if m.now = now; m.stopped {
		return
	}
	switch ev := ev.(type) {
	case Configure:
		m.configure(ev)
	case Standings:
		m.standings = ev
		m.updateVIPs()
	case Present:
		m.present = ev
		m.updateVIPs()
	case Heard:
		m.hear(ev)
	case Counters:
		m.own.count(ev)
	case Scanned:
		m.scanned(ev)
	case Located:
		m.located(ev)
	case Sought:
		m.sought(ev)
	case Answers:
		m.release.hear(now, ev)
		m.hearWitnesses(ev)
	case Inspection:
		m.inspected(ev)
	case TestArrived:
		m.testArrived(ev)
	case Forwarded:
		m.forwarded(ev)
	case NotKeeping:
		if v := m.byAddr[ev.VIP]; v != nil && v.isFinishing() {
			m.endFinish(v, Outcome{Cause: ev.Cause})
		}
	case Shutdown:
		m.shutdown()
		return
	}
	if len(m.vips) > 0 {
		m.advance()
	}
}

// advance does all that the state and the time call for.
func (m *Machine) advance() {
	isBeat := m.now >= m.beatAt
	if isBeat {
		m.beatAt = m.now + beat
		m.readCounters()
		m.locate()
		m.inspect()
		m.forgetSilent()
	}
	m.judgeRivals()
	m.advanceTests()
	m.advanceFinish(isBeat)
	m.advanceForwarding(isBeat)
	m.adoptOrphans()
	m.yield()
	m.followTenures()
	m.advanceRelease()
	m.startScans()
	if isBeat || m.changed {
		m.publish(isBeat)
	}
}

// Ready returns what to do now, in order, and forgets it.
func (m *Machine) Ready() []Action {
	out := m.out
	m.out = nil
	return out
}

// Deadline returns when to call Step(now, Tick{}) next.
func (m *Machine) Deadline() (time.Duration, bool) {
	next := min(m.beatAt, m.release.deadline(), m.nextSeek(), m.nextReview(), m.nextFinish())
	return next, len(m.vips) > 0 && !m.stopped
}

func (m *Machine) emit(a Action) { m.out = append(m.out, a) }

func (m *Machine) configure(ev Configure) {
	for _, v := range m.vips {
		if !slices.ContainsFunc(ev.Site.VIPs, func(o VIP) bool { return o.Addr == v.Addr }) {
			m.stopDrain(v)
		}
	}
	m.reportDrains()
	was := m.byAddr
	m.marks, m.vips, m.byAddr = ev.Site.marks, nil, map[netip.Addr]*vip{}
	for _, setting := range ev.Site.VIPs {
		v, found := was[setting.Addr], ev.Found[setting.Addr]
		if v == nil {
			v = &vip{VIP: setting}
			v.rescan() // sockets may be left from before a restart
			m.adoptPassages(v, found.ForwardsTo)
			m.adoptFinish(v, found.KeptFor)
		}
		v.VIP, v.ready = setting, found
		m.vips, m.byAddr[v.Addr] = append(m.vips, v), v
	}
	m.updateVIPs()
	m.bind()
	if len(m.vips) == 0 {
		m.copies, m.release = nil, release{}
		m.standings, m.present = nil, nil // the driver stops following them
	}
}

func (m *Machine) updateVIPs() {
	moved := false
	for _, v := range m.vips {
		standing := m.standings[v.Addr]
		mac, present := m.present[v.Addr]
		if standing.isMaster() != v.standing.isMaster() || present != v.present {
			v.rescan()
			moved = true
		}
		m.followStanding(v, standing, present)
		if standing.isMaster() && v.closed {
			v.lost, v.closed = slices.Concat(v.conns[:]...), false
			v.owed = union(slices.Clone(v.lost), v.owed) // the VIP may leave before this host has won it
		}
		v.informed = m.standings != nil
		v.standing, v.present, v.mac = standing, present, cmp.Or(mac, v.mac)
	}
	if m.changed = true; moved && m.marks {
		m.bind()
	}
}

func (m *Machine) hear(ev Heard) {
	switch {
	case len(m.vips) == 0:
	case ev.Topic == topicNotice:
		m.noteHeard(ev.Member)
		m.hearNotice(ev)
	case strings.HasPrefix(ev.Topic, topicWant):
		m.hearWant(ev)
	case strings.HasPrefix(ev.Topic, topicRelay):
		m.hearRelay(ev)
	case strings.HasPrefix(ev.Topic, topicPages):
		m.hearPages(ev)
	}
}

// publish sends the notice if it has changed, or always.
func (m *Machine) publish(always bool) {
	var entries []entry
	for _, v := range m.vips {
		e := entry{VIP: v.Addr, Role: v.role(), Lists: v.lists(), Excess: v.unlisted, Host: v.host}
		e.Unreached = v.unrivalled && v.unreached
		if e.Role.hasVIP() || e.Lists {
			e.MAC = v.mac[:]
		}
		m.describeDrain(v, &e)
		if e.Role != away || e.Lists || e.Excess+e.Keeps > 0 {
			entries = append(entries, e)
		}
	}
	data := encodeNotice(m.life, entries, &m.own.book)
	if m.changed = false; always || !bytes.Equal(data, m.published) {
		m.published = data
		m.emit(Publish{topicNotice, data})
	}
}

// shutdown cannot wait for a successor. It closes the connections if a backup is about to take over. By default it
// does not, because this host may still be the primary.
func (m *Machine) shutdown() {
	leaving := Services{}
	for _, v := range m.vips {
		m.stopDrain(v)
		hasSuccessor := m.anyLive(v.Addr, func(r role) bool { return r != away })
		if !v.byDefault && hasSuccessor && (v.held() || v.lists() && !v.closed) {
			leaving[v.Addr] = v.VIP
		}
		v.standing, v.informed, v.unrivalled = Away, true, false
	}
	m.reportDrains()
	if m.stopped = true; len(m.vips) > 0 {
		m.publish(false)
	}
	if len(leaving) > 0 {
		m.emit(Close{leaving})
	}
}
