package stranded

import (
	"bytes"
	"math"
	"net/netip"
	"slices"
	"time"
)

// A tickle draws the client's answer to this host, which resets it. So no client is tickled while another director
// may still serve it. A director that says that it has the VIP is believed. One that had the VIP and has fallen silent
// may only be cut off from this host, so the segment is asked for it.

const (
	// SeekWait is how long the driver listens for claims. Meanwhile it sends SeekProbes for each VIP, because the
	// cause of a split brain may be packet loss.
	SeekWait, SeekProbes = 210 * time.Millisecond, 3
	// While a rival answers, the pause between two questions grows. Switches limit the rate of ARP.
	firstSeekPause, longestSeekPause = time.Second, 4 * time.Second

	never = time.Duration(math.MaxInt64)
)

// rivalry is what this host knows about other owners of a VIP.
type rivalry struct {
	unrivalled        bool // this host serves the VIP, and no other director has it
	seekAt, seekPause time.Duration
	lastUnserved      time.Duration // when last no director was known to serve the VIP
}

// staysPrimary reports whether a director with a role still claims to be the primary, although it lacks the VIP. One
// of two primaries is stale, and the election does not know which. So the VIP may soon return.
func (v *vip) staysPrimary(r role) bool { return v.byDefault && r == standby }

// spares reports whether the connections of a copy are left alone for that reason. A later life of the same director
// speaks for it, because a restart ends no connection.
func (m *Machine) spares(of *listCopy, v *vip) bool {
	return slices.ContainsFunc(m.copies, func(c *listCopy) bool {
		e, speaks := c.entry(v.Addr), c == of || c.member == of.member && c.live(m.now)
		return speaks && e != nil && !e.absent && v.staysPrimary(e.Role)
	})
}

// holders returns the copies whose director may have a VIP. Until this host has won, that includes a silent one with
// connections, because the VIP may have returned to it since its last notice.
func (m *Machine) holders(v *vip) (list []*listCopy) {
	for _, c := range m.copies {
		e := c.entry(v.Addr)
		if e == nil || e.absent {
			continue
		}
		if mayHaveReturned := e.Lists && !c.live(m.now) && !v.unrivalled; e.Role.hasVIP() || mayHaveReturned {
			list = append(list, c)
		}
	}
	return list
}

// seekTime returns when to ask the segment for a VIP: once all other holders are silent.
func (m *Machine) seekTime(v *vip) time.Duration {
	if m.seeking || v.unrivalled || v.standing != Serving || !v.present {
		return never
	}
	at := v.seekAt
	for _, c := range m.holders(v) {
		at = max(at, c.heard+silentAfter)
	}
	return at
}

func (m *Machine) nextSeek() time.Duration {
	next := never
	for _, v := range m.vips {
		next = min(next, m.seekTime(v))
	}
	return next
}

func (m *Machine) judgeRivals() {
	var doubtful []netip.Addr
	var won []*vip
	for _, v := range m.vips {
		serving := v.standing == Serving && v.present
		unrivalled := serving && len(m.holders(v)) == 0
		if unrivalled && !v.unrivalled {
			won = append(won, v)
		}
		m.changed = m.changed || unrivalled != v.unrivalled
		if v.unrivalled = unrivalled; unrivalled || !serving {
			v.seekAt, v.seekPause = 0, 0
		}
		if !serving {
			m.forgetAbsences(v)
		}
		if m.seekTime(v) <= m.now {
			doubtful = append(doubtful, v.Addr)
		}
	}
	if len(won) > 0 {
		m.offerAll(won)
	}
	if len(doubtful) > 0 {
		m.seeking = true
		m.emit(Seek{doubtful})
	}
}

// forgetAbsences makes this host ask again in its next tenure. The VIP may return to a silent director until then.
func (m *Machine) forgetAbsences(v *vip) {
	for _, c := range m.copies {
		if e := c.entry(v.Addr); e != nil {
			e.absent = false
		}
	}
}

// sought takes the VIP from each silent director that has not answered for it. Only that director's own MAC address
// counts, because some networks answer ARP for every address.
func (m *Machine) sought(ev Sought) {
	m.seeking = false
	for _, a := range ev.VIPs {
		v := m.byAddr[a]
		if v == nil {
			continue
		}
		v.seekPause = min(max(2*v.seekPause, firstSeekPause), longestSeekPause)
		v.seekAt = m.now + v.seekPause
		for _, c := range m.holders(v) {
			e := c.entry(a)
			answers := slices.ContainsFunc(ev.Claims, func(k Claim) bool { return k.VIP == a && bytes.Equal(k.MAC[:], e.MAC) })
			e.absent = !answers && !c.live(m.now)
		}
	}
}
