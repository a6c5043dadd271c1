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
	director  string
	at        time.Duration
	sessions  int
	confirmed bool
	working   map[netip.Addr]int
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
	if len(h.Data)%entrySize != headerSize || len(h.Data)/entrySize > config.MaxBGPRoutes || h.Data[1] == 0 {
		return
	}
	r := report{director: h.Director, at: now, sessions: int(h.Data[1] &^ unconfirmed),
		confirmed: h.Data[1]&unconfirmed == 0, working: map[netip.Addr]int{}}
	for e := range slices.Chunk(h.Data[headerSize:], entrySize) {
		r.working[netip.AddrFrom16([16]byte(e)).Unmap()] = int(binary.BigEndian.Uint16(e[16:]))
	}
	*p = append(*p, r)
}

func (p *peers) expire(now time.Duration) {
	*p = slices.DeleteFunc(*p, func(r report) bool { return now >= r.at+reportLifetime })
}

// replace reports whether a director with at least that many established sessions has an active route.
func (p peers) replace(vip netip.Addr, sessions int) bool {
	return slices.ContainsFunc(p, func(r report) bool {
		return r.confirmed && r.sessions >= sessions && r.working[vip] > 0
	})
}

// best returns the most working services among the directors that have an active route for a VIP and at
// least the given number of sessions. It is 0 if there is no such director.
func (p peers) best(vip netip.Addr, sessions int) (working int) {
	for _, r := range p {
		if r.sessions >= sessions {
			working = max(working, r.working[vip])
		}
	}
	return working
}
