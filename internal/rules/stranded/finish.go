package stranded

import (
	"cmp"
	"net/netip"
	"time"
)

// With drain_connections, a healthy owner that loses a VIP keeps it as a silent local address, and finishes
// its connections. Its notice says for how long. The new owner passes their packets on (forward.go), and
// releases no client of that list meanwhile. The former owner alone decides when this ends.

const (
	// successorWait is how long a former owner waits to hear of a member with the VIP. It is longer than an
	// election, and than the streams of a director that has just booted need.
	successorWait = 10 * time.Second
	// arpSettles is how long after the successor's announcement a router may still send new clients here.
	arpSettles = 500 * time.Millisecond
	// KeepMargin is how long after a deadline the kernel ends the drain by itself, in case clusterd is dead.
	KeepMargin = 5 * time.Second
)

// Keep makes a VIP local without answering for it on the wire, and keeps the routes of its replies. It is
// repeated at each beat. NotKeeping answers if it fails.
type Keep struct {
	VIP VIP
	For time.Duration
}

// NotKeeping says that a Keep has failed.
type NotKeeping struct {
	VIP   netip.Addr
	Cause Cause
}

// Unkeep ends a Keep. With Closes, it first resets the connections, as Close does.
type Unkeep struct {
	VIP    VIP
	Closes bool
}

// Progress reports the start of a drain, or with a Cause its end.
type Progress struct {
	Instance string
	For      time.Duration
	Outcome
}

func (Keep) action()      {}
func (Unkeep) action()    {}
func (Progress) action()  {}
func (NotKeeping) event() {}

// finish is a former owner's state for one VIP.
type finish struct {
	keepsUntil time.Duration // 0 unless it is finishing
	leftAt     time.Duration
	hasHeir    bool          // a member has been heard with the VIP
	heirHost   netip.Addr    // of that member
	servedAt   time.Duration // when that one had announced the VIP, or 0
	isListed   bool          // see hasListed
	stall      stall
	last       *Outcome
}

func (f *finish) isFinishing() bool { return f.keepsUntil > 0 }

// followStanding begins a drain when a VIP's instance is no longer MASTER, and ends it when it is again.
// The kept address stays until the real one is back, because a host that forwards would route the packets
// in between.
func (m *Machine) followStanding(v *vip, standing Standing, present bool) {
	hasLeft := v.standing.isMaster() && !standing.isMaster()
	if hasLeft {
		v.movedAt = m.now
	}
	switch {
	case standing.isMaster() && present && v.isFinishing():
		m.endFinish(v, Outcome{Cause: Returned})
	case v.isFinishing() && v.present && !present: // its routes have left now
		m.keep(v)
	case !hasLeft || v.DrainTime == 0:
	case standing != Relieved:
		v.last = &Outcome{Cause: Failed, Connections: v.open}
	case v.ready.CannotKeep != "":
		v.last = &Outcome{Cause: v.ready.CannotKeep, Connections: v.open}
		m.drains.begin(v.Instance, false)
	default:
		v.finish = finish{keepsUntil: m.now + v.DrainTime, leftAt: m.now}
		m.drains.begin(v.Instance, false)
		m.keep(v)
	}
}

// adoptFinish continues the drain of a previous worker.
func (m *Machine) adoptFinish(v *vip, left time.Duration) {
	if left > 0 {
		v.finish = finish{keepsUntil: m.now + left, leftAt: m.now}
		m.drains.begin(v.Instance, true)
	}
}

// stopDrain ends both parts that this host may have in the drain of a VIP.
func (m *Machine) stopDrain(v *vip) {
	if v.isFinishing() {
		m.endFinish(v, Outcome{Cause: Stopped})
	}
	m.unforward(v)
}

func (m *Machine) keep(v *vip) { m.emit(Keep{v.VIP, v.keepsUntil - m.now}) }

// advanceFinish ends the drains that are over, and renews the others at each beat.
func (m *Machine) advanceFinish(isBeat bool) {
	for _, v := range m.vips {
		if !v.isFinishing() {
			continue
		}
		heir := m.followHeir(v)
		m.followFlow(v, heir != nil)
		m.testFirewall(v)
		if !v.isListed && m.hasListed(v) {
			v.isListed, m.changed = true, true
		}
		if outcome := m.outcomeOf(v, heir); outcome.Cause != "" {
			m.endFinish(v, outcome)
		} else if isBeat {
			m.keep(v)
		}
	}
	m.reportDrains()
}

// followHeir returns the copy of a director that is heard with the VIP, or nil.
func (m *Machine) followHeir(v *vip) (heir *listCopy) {
	for c, e := range m.entriesOf(v) {
		if !c.live(m.now) || !e.Role.hasVIP() {
			continue
		}
		heir, v.hasHeir = c, true
		if e.Host.Addr != v.heirHost {
			v.heirHost = e.Host.Addr
			v.countOpen()
		}
		if e.Role == serves && v.servedAt == 0 {
			v.servedAt = m.now
			m.retest(v)
			v.rescan() // for the clients that arrived until its announcement
		}
	}
	return heir
}

// outcomeOf returns why a drain ends now, or the zero value. A successor that has fallen silent ends
// nothing by that alone: its kernel goes on passing packets while its clusterd is upgraded.
func (m *Machine) outcomeOf(v *vip, heir *listCopy) Outcome {
	var obstacle Cause
	if heir != nil {
		obstacle = m.obstacleFrom(heir, v)
	}
	switch {
	case v.DrainTime == 0:
		return Outcome{Cause: Stopped}
	case m.now >= v.keepsUntil:
		return Outcome{Cause: Deadline}
	case m.own.pacers[Sockets].failed:
		return Outcome{Cause: Unlisted}
	case v.open == 0 && m.hasListed(v):
		return Outcome{Cause: Finished}
	case obstacle != "" && obstacle != Untested:
		return Outcome{Cause: obstacle, Node: heir.member}
	case v.stall.isProven() || v.stall.isDropped():
		return Outcome{Cause: Stalled}
	case !v.hasHeir && m.now-v.leftAt >= successorWait:
		return Outcome{Cause: NoSuccessor}
	}
	return Outcome{}
}

// hasListed reports whether the list is from scans that began after new clients had stopped arriving.
func (m *Machine) hasListed(v *vip) bool {
	began := min(m.own.pacers[Sockets].began, m.own.pacers[Published].began)
	quietFrom := v.leftAt + successorWait // the successor's notify script may run for long
	if v.servedAt > 0 {
		quietFrom = min(quietFrom, v.servedAt+arpSettles)
	}
	return began >= quietFrom && !m.scanning(v)
}

// endFinish closes the connections, unless they may go on because the VIP returns.
func (m *Machine) endFinish(v *vip, o Outcome) {
	o.Connections = v.open
	closes := o.Cause != Returned && (v.hasHeir || o.Cause == Deadline)
	m.emit(Unkeep{v.VIP, closes && v.lists()})
	v.finish, v.closed, m.changed = finish{last: &o}, closes && v.lists(), true
}

// keepsClients reports whether a director's last word says that it still serves its connections.
func (m *Machine) keepsClients(v *vip, word entry) bool {
	return v.staysPrimary(word.Role) || word.keepsUntil > m.now
}

func (m *Machine) nextFinish() time.Duration {
	next := never
	for _, v := range m.vips {
		if v.isFinishing() {
			next = min(next, v.keepsUntil, cmp.Or(v.stall.firewall.dueAt, never))
		}
	}
	return next
}
