package lookout

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"quorate/node/host/clock"
)

// Echoes sends single pings and reports each reply as it arrives. It keeps its sockets: to open one
// costs several times as much as a ping. The zero value is ready for use.
type Echoes struct {
	mu      sync.Mutex
	sockets map[echoKey]*echoSocket
}

type echoKey struct {
	ipv6    bool
	ifindex int // 0: the socket is bound to no interface
}

// echoSocket is a pinger in Go's poller.
type echoSocket struct {
	*pinger
	f       *os.File
	waiting []echo
}

// echo is a request without a reply so far.
type echo struct {
	to       netip.Addr
	seq      uint16
	until    time.Duration
	answered func()
}

// Ping sends one echo request. Another goroutine calls answered if the reply arrives in time.
// ifindex, unless 0, is the interface to use. A link-local address needs it, and so does one in a VRF.
func (e *Echoes) Ping(to netip.Addr, ifindex int, within time.Duration, answered func()) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, err := e.socket(echoKey{to.Is6(), ifindex})
	if err != nil {
		return err
	}
	if err := s.send(to, ifindex, 0); err != nil {
		return err
	}
	now := clock.Instant()
	s.waiting = append(slices.DeleteFunc(s.waiting, func(w echo) bool { return w.until < now }),
		echo{to.WithZone(""), s.seq, now + within, answered})
	return nil
}

func (e *Echoes) socket(key echoKey) (*echoSocket, error) {
	if s := e.sockets[key]; s != nil {
		return s, nil
	}
	dev := ""
	if key.ifindex != 0 {
		i, err := net.InterfaceByIndex(key.ifindex)
		if err != nil {
			return nil, err
		}
		dev = i.Name
		e.closeOrphans()
	}
	p, err := openPinger(dev, key.ipv6)
	if err != nil {
		return nil, err
	}
	s := &echoSocket{pinger: p, f: os.NewFile(uintptr(p.fd), "echo")}
	raw, err := s.f.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, s.f.Close())
	}
	if e.sockets == nil {
		e.sockets = map[echoKey]*echoSocket{}
	}
	e.sockets[key] = s
	go e.listen(s, raw)
	return s, nil
}

// closeOrphans closes the sockets of interfaces that were deleted.
func (e *Echoes) closeOrphans() {
	for key, s := range e.sockets {
		if key.ifindex == 0 {
			continue
		}
		if _, err := net.InterfaceByIndex(key.ifindex); err != nil {
			_ = s.f.Close()
			delete(e.sockets, key)
		}
	}
}

// listen takes replies until the socket is closed.
func (e *Echoes) listen(s *echoSocket, raw syscall.RawConn) {
	for {
		var from netip.Addr
		var seq uint16
		if raw.Read(func(uintptr) (ok bool) { from, seq, ok = s.next(); return ok }) != nil {
			return
		}
		if w, ok := e.take(s, from, seq); ok && clock.Instant() <= w.until {
			w.answered()
		}
	}
}

// take removes the request that a reply belongs to.
func (e *Echoes) take(s *echoSocket, from netip.Addr, seq uint16) (w echo, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := slices.IndexFunc(s.waiting, func(w echo) bool { return w.to == from && w.seq == seq })
	if at < 0 {
		return w, false
	}
	w = s.waiting[at]
	s.waiting = slices.Delete(s.waiting, at, at+1)
	return w, true
}

// Close closes the sockets.
func (e *Echoes) Close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, s := range e.sockets {
		_ = s.f.Close()
	}
	clear(e.sockets)
}
