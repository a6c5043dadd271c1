package real

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/harness/lab"
	"quorate/sim/scenario"
)

// program is what listens on a port of a real server, in this process.
type program struct {
	gen int // of its flapping
	end func()
}

// readyServers sets up the real servers of a configuration, and starts their programs.
func (s *session) readyServers(c *config.Config) error {
	for _, v := range c.VirtualServers {
		for _, at := range v.Servers() {
			h, port := s.serverOf(at.Addr()), int(at.Port())
			if h == nil {
				continue
			}
			if err := h.prepareReplies(c, v.Addr.V); err != nil {
				return err
			}
			if h.ports[port] != nil {
				continue
			}
			h.ports[port] = &program{}
			if err := h.serve(port, "up", 0); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *session) serverOf(a netip.Addr) *host {
	for _, h := range s.hosts {
		for _, c := range h.cards {
			if h.server && slices.ContainsFunc(c.own, func(p netip.Prefix) bool { return p.Addr() == a }) {
				return h
			}
		}
	}
	return nil
}

// Server sets what the programs of a real server do with connections.
func (s *session) Server(c scenario.Server) error {
	h, err := s.host(c.Name)
	if err != nil {
		return err
	}
	h.condition(map[string]string{"down": "no answer", "hang": "hangs", "refuse": "refuses"}[c.State])
	for port := range h.ports {
		if c.Port != 0 && port != int(c.Port) {
			continue
		}
		if err := h.serve(port, c.State, c.Flap); err != nil {
			return err
		}
	}
	return nil
}

// serve puts a port into a state. If flap is positive, the port alternates between that state and "up".
func (h *host) serve(port int, state string, flap time.Duration) error {
	h.s.serving.Lock()
	defer h.s.serving.Unlock()
	p := h.ports[port]
	p.gen++
	gen := p.gen
	h.s.repeat(flap, func(n int) bool {
		h.s.serving.Lock()
		defer h.s.serving.Unlock()
		if p.gen != gen {
			return false
		}
		_ = h.change(p, port, []string{state, "up"}[n%2]) // shows in the next expectation
		return true
	})
	return h.change(p, port, state)
}

func (h *host) change(p *program, port int, state string) (err error) {
	if p.end != nil {
		p.end()
	}
	p.end = nil
	switch state {
	case "refuse":
		return nil
	case "down":
		p.end, err = h.blackhole(port)
	case "hang":
		p.end, err = h.hang(port)
	default:
		p.end, err = lab.Serve(h.ns, lab.TCP, uint16(port))
	}
	return err
}

// hang accepts connections and never answers.
func (h *host) hang(port int) (end func(), err error) {
	ln, err := h.ns.Listen("tcp4", ":"+strconv.Itoa(port))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(h.s.ctx)
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
	}()
	return func() { cancel(); _ = ln.Close() }, nil
}

// blackhole opens a listener whose socket filter drops every SYN.
func (h *host) blackhole(port int) (end func(), err error) {
	fd := -1
	err = h.ns.Do(func() error {
		if fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		return errors.Join(unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.Bind(fd, &unix.SockaddrInet4{Port: port}), unix.Listen(fd, 0))
	})
	if err != nil {
		return nil, fmt.Errorf("%s: port %d: %w", h.name, port, err)
	}
	return func() {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR) // a process that is being started may have a copy of it
		_ = unix.Close(fd)
	}, nil
}
