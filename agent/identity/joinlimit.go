package identity

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"quorate/api"
)

// JoinLimit slows down an address that sends wrong join tokens.
type JoinLimit struct {
	mu   sync.Mutex
	from map[netip.Addr]*failures
}

// failures is what is known of one address.
type failures struct {
	wrong int // in a row without a long pause
	last  time.Time
}

const (
	FreeFailures = 3 // a token mistyped, or of yesterday
	longestPause = time.Minute
	forgiveAfter = 10 * time.Minute
	maxSources   = 1024
)

// pause is how long after its last wrong token an address gets no hearing.
func (s *failures) pause() time.Duration {
	if s.wrong <= FreeFailures {
		return 0
	}
	return min(time.Second<<min(s.wrong-FreeFailures-1, 10), longestPause)
}

// Blocked refuses an address that has to wait.
func (t *JoinLimit) Blocked(remote string, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.from[SourceOf(remote)]
	if s == nil {
		return nil
	}
	left := s.pause() - now.Sub(s.last)
	if left <= 0 {
		return nil
	}
	return api.Errorf(api.CodeDenied,
		"too many invalid join tokens came from this address; it is blocked for %s",
		left.Round(time.Second)+time.Second).
		WithHint("create a new token on any member (clusterctl token create) and retry after that time")
}

// Note counts a wrong token.
func (t *JoinLimit) Note(remote string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := SourceOf(remote)
	s := t.from[a]
	if s == nil || now.Sub(s.last) > forgiveAfter {
		t.makeRoom()
		s = &failures{}
		t.from[a] = s
	}
	s.wrong++
	s.last = now
}

// makeRoom forgets the address that was silent for longest once there are too many.
func (t *JoinLimit) makeRoom() {
	if t.from == nil {
		t.from = map[netip.Addr]*failures{}
	}
	if len(t.from) < maxSources {
		return
	}
	var oldest netip.Addr
	for a, s := range t.from {
		if o := t.from[oldest]; o == nil || s.last.Before(o.last) {
			oldest = a
		}
	}
	delete(t.from, oldest)
}

// Source is whom connections from an address are counted for.
func Source(a net.Addr) netip.Addr { return SourceOf(a.String()) }

// SourceOf is whom a request from HOST:PORT is counted for.
func SourceOf(remote string) netip.Addr {
	ap, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Addr{}
	}
	ip := ap.Addr().Unmap().WithZone("")
	if ip.Is6() {
		p, _ := ip.Prefix(64) // 64 is a length that IPv6 has
		return p.Addr()
	}
	return ip
}
