package announce

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
)

// Topic is the topic of Publish. The data is a sequence number (1 byte), the number of established sessions
// (1 byte), and for each active route of an active-active VIP its address (16 bytes) and Health.Working
// (2 bytes, big-endian). An owner's active route has its MED in place of Health.Working.
//
// An entry for the address :: has the number of sessions for IPv4 and for IPv6 (1 byte each). Older
// releases ignore that entry, and do not send it. If Health.Missing is not 0, it has an entry of its own just
// before the VIP's. Older releases keep only the last entry of a VIP.
const Topic = "routes"

const (
	headerSize, entrySize = 2, 18
	// unconfirmed is set in the number of sessions during a graceful restart. Routers may have lost the routes.
	unconfirmed = 0x80
	// reportLifetime is how long a director's report counts. It is repeated every period.
	reportLifetime = 3 * time.Second
)

// report is what another director has published.
type report struct {
	director string
	at       time.Duration
	sessions [families]byte // see sessionCount.encode
	working  map[netip.Addr]int
	missing  map[netip.Addr]int // nil from an older release
}

// ownSessions counts this director's sessions for a VIP.
type ownSessions func(vip netip.Addr) int

// matches reports whether the director has at least as many sessions for a VIP as this one.
func (r report) matches(vip netip.Addr, own ownSessions) bool {
	return int(r.sessions[familyOf(vip)]&^unconfirmed) >= max(own(vip), 1)
}

// newReport returns a report without routes and without the sequence number.
func newReport(u *uplink) []byte {
	return appendEntry([]byte{u.of[anyFamily].encode()}, netip.IPv6Unspecified(),
		int(u.of[ipv4].encode())<<8|int(u.of[ipv6].encode()))
}

func appendEntry(b []byte, vip netip.Addr, working int) []byte {
	a := vip.As16()
	return binary.BigEndian.AppendUint16(append(b, a[:]...), uint16(min(working, math.MaxUint16)))
}

// peers holds the current reports.
type peers []report

// hear replaces a director's report. A malformed one counts as none, which withdraws nothing.
func (p *peers) hear(now time.Duration, h Heard) {
	*p = slices.DeleteFunc(*p, func(r report) bool { return r.director == h.Director })
	if len(h.Data)%entrySize != headerSize || len(h.Data)/entrySize > 2*config.MaxBGPRoutes+1 || h.Data[1] == 0 {
		return
	}
	all := h.Data[1]
	r := report{director: h.Director, at: now, sessions: [families]byte{all, all, all}, working: map[netip.Addr]int{}}
	for e := range slices.Chunk(h.Data[headerSize:], entrySize) {
		vip := netip.AddrFrom16([16]byte(e)).Unmap()
		if vip.IsUnspecified() {
			r.sessions[ipv4], r.sessions[ipv6], r.missing = e[16], e[17], map[netip.Addr]int{}
			continue
		}
		if first, repeated := r.working[vip]; repeated && r.missing != nil {
			r.missing[vip] = first
		}
		r.working[vip] = int(binary.BigEndian.Uint16(e[16:]))
	}
	*p = append(*p, r)
}

func (p *peers) expire(now time.Duration) {
	*p = slices.DeleteFunc(*p, func(r report) bool { return now >= r.at+reportLifetime })
}

// connected reports whether any director has a session of a family.
func (p peers) connected(f family) bool {
	return slices.ContainsFunc(p, func(r report) bool { return r.sessions[f] != 0 })
}

// replace reports whether a director with at least as many established sessions has an active route.
func (p peers) replace(vip netip.Addr, own ownSessions) bool {
	return slices.ContainsFunc(p, func(r report) bool {
		return r.sessions[familyOf(vip)]&unconfirmed == 0 && r.matches(vip, own) && r.working[vip] > 0
	})
}

// best returns the most working services among the directors that have an active route for a VIP and at
// least as many sessions. It is 0 if there is no such director.
func (p peers) best(vip netip.Addr, own ownSessions) (working int) {
	for _, r := range p {
		if r.matches(vip, own) {
			working = max(working, r.working[vip])
		}
	}
	return working
}

// fewestMissing returns the fewest missing real servers among the directors that have an active route for a
// VIP, and at least as many sessions and working services.
func (p peers) fewestMissing(vip netip.Addr, working int, own ownSessions) (fewest int, found bool) {
	for _, r := range p {
		if r.missing != nil && r.matches(vip, own) && r.working[vip] >= max(working, 1) &&
			(!found || r.missing[vip] < fewest) {
			fewest, found = r.missing[vip], true
		}
	}
	return fewest, found
}
