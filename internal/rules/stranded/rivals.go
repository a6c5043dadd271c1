package stranded

import (
	"bytes"
	"iter"
	"math"
	"slices"
	"time"
)

// A tickle draws the client's answer to this host, which resets it. So no client is tickled while another director
// may still serve it. This file decides that, in isHolder and in verdictOn.
//
// A director that is heard is believed. One that has fallen silent may only be cut off from this host, or
// this host from the network. So the segment is asked for it: see inquiry.go.

const never = time.Duration(math.MaxInt64)

// rivalry is what this host knows about other owners of a VIP.
type rivalry struct {
	unrivalled   bool          // this host serves the VIP, and no other director has it
	lastUnserved time.Duration // when last no director was known to serve the VIP
	owed         []Conn        // were lost when this tenure began, and may not be released yet
	keepUntil    time.Duration // see anyUnreached
	host         Host          // this director's
	inquiry
}

// presence is what the segment has said about a silent director. A higher value protects more.
type presence uint8

const (
	unasked   presence = iota
	absent             // it has not answered
	maybeUp            // it keepsClients, and its host is not known to be down; see spareFor
	finishes           // it is finishing, and its host answers; its kernel does that until the deadline
	claimsVIP          // it answers for the VIP
)

// verdict says what a director that serves a VIP does with the clients of a copy.
type verdict uint8

const (
	spare verdict = iota + 1
	releaseAll
	// releaseReached releases a client once its next hop has answered, and the director has afterwards not.
	releaseReached
)

// staysPrimary reports whether a director with a role still claims to be the primary. One of two primaries is
// stale, and the election does not know which. So the VIP may soon return to a director that has lost it.
func (v *vip) staysPrimary(r role) bool { return v.byDefault && r != away }

// latestOf returns the copy of the life of a director that was heard last.
func (m *Machine) latestOf(of *listCopy) *listCopy {
	latest := of
	for _, c := range m.copies {
		if c.member == of.member && c.heard > latest.heard {
			latest = c
		}
	}
	return latest
}

// lastWord returns what the director of a copy has last said about a VIP, and whether that is its present
// word. Its latest life speaks for the earlier ones, because a restart ends no connection.
func (m *Machine) lastWord(of *listCopy, v *vip) (word entry, heard bool) {
	latest := m.latestOf(of)
	if e := latest.entry(v.Addr); e != nil {
		word = *e
	}
	return word, latest.live(m.now)
}

// verdictOn judges a copy whose entry for a VIP is e.
func (m *Machine) verdictOn(c *listCopy, e *entry, v *vip) verdict {
	word, heard := m.lastWord(c, v)
	switch {
	case !v.unrivalled, heard && m.keepsClients(v, word):
		return spare
	case heard:
		return releaseAll
	case e.presence == absent:
		return releaseReached
	}
	return spare
}

// isHolder reports whether the director of a copy may have a VIP. Until this host has won, that includes a
// silent one with connections, because the VIP may have returned to it since its last notice.
func (m *Machine) isHolder(c *listCopy, e *entry, v *vip) bool {
	if e.presence != unasked {
		return e.presence == claimsVIP
	}
	mayHaveReturned := e.Lists && !c.live(m.now) && !v.unrivalled
	return e.Role.hasVIP() || mayHaveReturned
}

// presenceOf interprets a Seek that has asked for a silent director. Only that director's own MAC addresses
// count, because some networks answer ARP for every address.
func (m *Machine) presenceOf(c *listCopy, e *entry, v *vip, ev Sought) presence {
	word, heard := m.lastWord(c, v)
	var forVIP, forHost bool
	for _, k := range ev.Claims {
		isOwn := func(mac []byte) bool { return bytes.Equal(mac, k.MAC[:]) }
		if slices.ContainsFunc([][]byte{e.MAC, word.MAC, word.Host.MAC}, isOwn) {
			forVIP, forHost = forVIP || k.Addr == v.Addr, forHost || k.Addr == word.Host.Addr
		}
	}
	switch {
	case forVIP:
		return claimsVIP
	case heard || !m.keepsClients(v, word):
		return absent
	case forHost && word.keepsUntil > m.now:
		return finishes
	case forHost || !word.Host.Addr.IsValid(): // older releases do not name their host
		return maybeUp
	case slices.Contains(ev.Hosts, Neighbour{v.Interface, word.Host.Addr}):
		return absent
	case word.Role.hasVIP(): // the host is on another network, so only the loss of its VIP speaks against it
		return absent
	}
	return maybeUp
}

// entriesOf yields the copies that mention a VIP.
func (m *Machine) entriesOf(v *vip) iter.Seq2[*listCopy, *entry] {
	return func(yield func(*listCopy, *entry) bool) {
		for _, c := range m.copies {
			if e := c.entry(v.Addr); e != nil && !yield(c, e) {
				return
			}
		}
	}
}

func (v *vip) isServing() bool { return v.standing.hasArrived() && v.present }

// judgeRivals brings all decisions up to date.
func (m *Machine) judgeRivals() {
	m.judgeOwnership()
	m.startSeek()
	m.delayReports()
}

// judgeOwnership finds the VIPs that this host serves alone, and offers the clients that need no Seek.
func (m *Machine) judgeOwnership() {
	var won []*vip
	for _, v := range m.vips {
		m.passOnOwed(v)
		unrivalled := v.isServing()
		for c, e := range m.entriesOf(v) {
			if !v.isServing() { // the VIP may return to a silent director before this host's next tenure
				e.finding = finding{}
			}
			unrivalled = unrivalled && !m.isHolder(c, e, v)
		}
		for c, e := range m.entriesOf(v) {
			if _, heard := m.lastWord(c, v); heard || !unrivalled {
				e.sparedUntil = 0
			}
		}
		switch {
		case unrivalled && !v.unrivalled:
			won = append(won, v)
		case !v.isServing():
			v.inquiry = inquiry{}
		case v.unrivalled && !unrivalled:
			m.dropAwaited(v)
		}
		m.changed = m.changed || unrivalled != v.unrivalled
		v.unrivalled = unrivalled
	}
	if len(won) > 0 {
		m.beginTenure(won)
	}
	m.offerHeard()
}
