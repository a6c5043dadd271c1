package kernel

import (
	"fmt"
	"sync/atomic"

	"quorate/ipvs/connsync"
)

// A marker is a connection to the private service of Kick, from an address that has its number. The master
// daemon reports connections in order, so when Read meets a marker, it has met all earlier reports.

// markerCount is how many markers have different addresses: those of 127.81.128.0/17.
const markerCount = 1 << 15

type markers struct{ sent, read atomic.Uint32 }

// Mark sends a marker and returns its number, which grows by one each time. Kick must be running.
func (s *Sync) Mark() (uint32, error) {
	n := s.markers.sent.Add(1)
	if err := s.kick.send([4]byte{127, 81, 0x80 | byte(n>>8), byte(n)}); err != nil {
		return n, fmt.Errorf("cannot send a marker through IPVS: %w", err)
	}
	s.kick.owed.Store(true)
	return n, nil
}

// Marked returns the number of the last marker before the end of what Read has returned. Read returns
// without connections if it has only met a marker.
func (s *Sync) Marked() uint32 { return s.markers.read.Load() }

// isMarker reports whether a connection of the private service comes from Mark. Only root can use its client port.
func isMarker(e connsync.Entry) bool {
	return e.Client().Addr().As4()[2] >= 0x80 && e.Client().Port() == kickServer.Port()
}

// note reports whether a connection of the private service is a new marker.
func (m *markers) note(e connsync.Entry) bool {
	from, sent := e.Client().Addr().As4(), m.sent.Load()
	n := sent - (sent-(uint32(from[2])<<8|uint32(from[3])))%markerCount
	if !isMarker(e) || n <= m.read.Load() {
		return false
	}
	m.read.Store(n)
	return true
}
