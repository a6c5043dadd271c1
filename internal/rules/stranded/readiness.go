package stranded

import (
	"net/netip"
	"slices"
	"time"
)

// A switch or a hypervisor may drop a frame whose source address is a client's. So an owner tests the path
// from each other director before it relies on it: its notice says that it listens, and the others send
// such a frame. One VIP stands for all of its interface and address family.

const (
	// inspectEvery is the interval of looking at this host's interfaces and settings.
	inspectEvery = 2 * time.Second
	// testFor covers five notices, each of which is answered with a frame.
	testFor = 4*beat + 200*time.Millisecond
	// A path is tested again after retestWorking. After a failure, the tests go on without a pause for retestSoon,
	// because a link may only have flapped. Then that is their interval.
	retestWorking, retestSoon = time.Minute, 10 * time.Second
	// retestInUse is the pause during a drain. If the path breaks, the clients hang for that long plus testFor.
	retestInUse = 5 * time.Second
)

// Inspect asks for the Readiness of the VIPs with drain_connections. Inspection answers.
type Inspect struct{}

// Inspection has this host's Readiness by VIP.
type Inspection map[netip.Addr]Readiness

// Readiness says which part this host can take in a drain.
type Readiness struct {
	// Port is the address of the interface on the VIP's segment. It is never a virtual MAC address.
	Port                      MAC
	CannotKeep, CannotForward Cause
	// KeptFor and ForwardsTo are what a previous worker has left. They count only in a Configure.
	KeptFor    time.Duration
	ForwardsTo []MAC
}

// Listen captures the test frames for some VIPs, until the next Listen. Each is answered by a TestArrived.
type Listen struct{ VIPs []VIP }

// SendTest sends a frame to a director, from an address that is not this host's.
type SendTest struct {
	VIP VIP
	To  MAC
	// Addr is as in a Passage.
	Addr netip.Addr
}

// TestArrived is a captured test frame.
type TestArrived struct {
	VIP  netip.Addr
	From MAC
}

func (Inspect) action()    {}
func (Listen) action()     {}
func (SendTest) action()   {}
func (Inspection) event()  {}
func (TestArrived) event() {}

// domain is what the VIPs share that one test stands for.
type domain struct {
	link string
	is6  bool
}

func (v VIP) domain() domain { return domain{v.Link, v.Addr.Is6()} }

// testedPath is the way from one life of another director to this one.
type testedPath struct {
	domain
	from     MAC
	obstacle Cause
	dueAt    time.Duration
	failedAt time.Duration // when it became Blocked
	asked    bool          // by the running round
}

// round is the running test of all paths that are due.
type round struct {
	vips   []VIP
	endsAt time.Duration
}

// obstacle returns why this host would not pass packets on for a VIP, or "".
func (v *vip) obstacle() Cause {
	switch {
	case v.DrainTime == 0:
		return ""
	case v.standing == Rescuing:
		return Failed
	case v.refusedAt > 0:
		return NoForwarding
	}
	return v.ready.CannotForward
}

func (m *Machine) inspect() {
	if m.now >= m.inspectAt && slices.ContainsFunc(m.vips, func(v *vip) bool { return v.DrainTime > 0 }) {
		m.inspectAt = m.now + inspectEvery
		m.emit(Inspect{})
	}
}

func (m *Machine) inspected(found Inspection) {
	for _, v := range m.vips {
		if ready, is := found[v.Addr]; is {
			v.ready = ready
		}
		if m.now-v.refusedAt > retestSoon {
			v.refusedAt = 0
		}
	}
	m.changed = true
}

// obstacleFrom returns why the director of a copy could not pass a VIP's packets on to this host, or "".
func (m *Machine) obstacleFrom(c *listCopy, v *vip) Cause {
	e := c.entry(v.Addr)
	switch {
	case v.ready.CannotKeep != "" && !v.isFinishing(): // meanwhile Keep decides, because it can repair
		return v.ready.CannotKeep
	case e.Obstacle != "":
		return e.Obstacle
	case len(e.Port) != len(MAC{}):
		return Unconfigured
	}
	return c.pathTo(v.domain(), MAC(e.Port)).obstacle
}

// pathTo returns the record of a path. Another MAC address makes it a new one.
func (c *listCopy) pathTo(s domain, from MAC) *testedPath {
	at := slices.IndexFunc(c.paths, func(p *testedPath) bool { return p.domain == s })
	if at < 0 {
		at, c.paths = len(c.paths), append(c.paths, &testedPath{})
	}
	p := c.paths[at]
	if p.domain != s || p.from != from {
		*p = testedPath{domain: s, from: from, obstacle: Untested}
	}
	return p
}

// retest makes the paths of a VIP due. Their last results count meanwhile.
func (m *Machine) retest(v *vip) {
	for _, c := range m.copies {
		for _, p := range c.paths {
			if p.domain == v.domain() {
				p.dueAt = 0
			}
		}
	}
}

// advanceTests ends a round when all have answered or the time is up, and begins the next one when a path
// is due.
func (m *Machine) advanceTests() {
	isOpen := func(c *listCopy) bool {
		return slices.ContainsFunc(c.paths, func(p *testedPath) bool { return p.asked })
	}
	wasListening := len(m.round.vips) > 0
	if wasListening && m.now < m.round.endsAt && slices.ContainsFunc(m.copies, isOpen) {
		return
	}
	m.endRound()
	m.beginRound()
	if wasListening || len(m.round.vips) > 0 {
		m.changed = true
		m.emit(Listen{m.round.vips})
	}
}

// endRound judges only the directors that are heard. A silent one may not have got the request.
func (m *Machine) endRound() {
	for _, c := range m.copies {
		for _, p := range c.paths {
			if p.asked && c.live(m.now) && c.steadySince <= m.round.endsAt-testFor {
				p.fail(m.now)
			}
			p.asked = false
		}
	}
	m.round = round{}
}

func (p *testedPath) fail(now time.Duration) {
	if p.obstacle != Blocked {
		p.obstacle, p.failedAt = Blocked, now
	}
	if now-p.failedAt >= retestSoon {
		p.dueAt = now + retestSoon
	}
}

func (m *Machine) beginRound() {
	for _, v := range m.vips {
		isListed := slices.ContainsFunc(m.round.vips, func(o VIP) bool { return o.domain() == v.domain() })
		needsPaths := v.DrainTime > 0 && v.ready.CannotKeep == "" && v.held() || v.isFinishing()
		if needsPaths && !isListed && m.askDuePaths(v) {
			m.round = round{append(m.round.vips, v.VIP), m.now + testFor}
		}
	}
}

func (m *Machine) askDuePaths(v *vip) (asked bool) {
	for c, e := range m.entriesOf(v) {
		if !c.live(m.now) || len(e.Port) != len(MAC{}) {
			continue
		}
		if p := c.pathTo(v.domain(), MAC(e.Port)); m.now >= p.dueAt {
			p.asked, asked = true, true
		}
	}
	return asked
}

func (m *Machine) testArrived(ev TestArrived) {
	v := m.byAddr[ev.VIP]
	if v == nil {
		return
	}
	pause := retestWorking
	if v.isFinishing() {
		pause = retestInUse
	}
	for _, c := range m.copies {
		for _, p := range c.paths {
			if p.domain == v.domain() && p.from == ev.From {
				p.obstacle, p.dueAt, p.asked = "", m.now+pause, false
			}
		}
	}
}

// sendTests answers a notice that asks for test frames.
func (m *Machine) sendTests(c *listCopy) {
	for _, e := range c.entries {
		v := m.byAddr[e.VIP]
		canSend := v != nil && v.DrainTime > 0 && v.ready.Port != MAC{}
		if e.Listens && len(e.Port) == len(MAC{}) && canSend {
			m.emit(SendTest{v.VIP, MAC(e.Port), e.addrOnPort()})
		}
	}
}

// addrOnPort returns the sender's own address on the VIP's segment, or the zero value.
func (e *entry) addrOnPort() netip.Addr {
	if !slices.Equal(e.Host.MAC, e.Port) {
		return netip.Addr{}
	}
	return e.Host.Addr
}

// describeDrain adds drain_connections to a VIP's entry.
func (m *Machine) describeDrain(v *vip, e *entry) {
	if v.DrainTime == 0 {
		return
	}
	if v.ready.Port != (MAC{}) {
		e.Port = v.ready.Port[:]
	}
	if v.isFinishing() {
		e.Keeps = int((v.keepsUntil - m.now + time.Second - 1) / time.Second)
	}
	e.Obstacle = v.obstacle()
	e.Listens = slices.ContainsFunc(m.round.vips, func(o VIP) bool { return o.Addr == v.Addr })
	e.List = m.listStateOf(v)
}
