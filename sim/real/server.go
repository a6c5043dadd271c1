package real

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/sim/scenario"
)

// program is what listens on a port of a real server, in this process.
type program struct {
	state string // up, down, hang, refuse
	gen   int    // of its flapping
	end   func()
}

// readyServer is what the administrator of a real server does for direct routing, and starts its
// programs: the service's address on lo, which ARP does not tell of.
func (s *session) readyServers(c *config.Config) error {
	for _, v := range c.VirtualServers {
		for _, at := range v.Servers() {
			h, port := s.serverOf(at.Addr()), int(at.Port())
			if h == nil {
				continue
			}
			if err := h.AddAddress("lo", v.Addr.V.String()+"/32"); err != nil &&
				!errors.Is(err, unix.EEXIST) {
				return err
			}
			if h.ports[port] != nil {
				continue
			}
			h.ports[port] = &program{}
			if err := h.serve(port, "up"); err != nil {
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
	for port, p := range h.ports {
		if c.Port != 0 && port != int(c.Port) {
			continue
		}
		p.gen++
		if err := h.serve(port, c.State); err != nil {
			return err
		}
		if c.Flap > 0 {
			h.flap(port, c.State, c.Flap, p.gen)
		}
	}
	return nil
}

// flap lets a port work and not work in turn.
func (h *host) flap(port int, state string, every time.Duration, gen int) {
	bad := true
	var turn func()
	turn = func() {
		h.s.serving.Lock()
		defer h.s.serving.Unlock()
		if h.ports[port].gen != gen || h.s.ctx.Err() != nil {
			return
		}
		next := state
		if bad {
			next = "up"
		}
		bad = !bad
		_ = h.change(port, next) // shows in the next expectation
		time.AfterFunc(every, turn)
	}
	time.AfterFunc(every, turn)
}

// serve makes a port do something else from now on.
func (h *host) serve(port int, state string) error {
	h.s.serving.Lock()
	defer h.s.serving.Unlock()
	return h.change(port, state)
}

func (h *host) change(port int, state string) (err error) {
	p := h.ports[port]
	if p.end != nil {
		p.end()
	}
	p.end, p.state = nil, state
	switch state {
	case "refuse":
		return nil
	case "down":
		p.end, err = h.full(port)
		return err
	}
	ln, err := h.ns.Listen("tcp4", ":"+strconv.Itoa(port))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(h.s.ctx)
	p.end = func() { cancel(); _ = ln.Close() }
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go answer(ctx, conn, state, h.name)
		}
	}()
	return nil
}

// answer is one connection: a name for a question, or, by a program that hangs, nothing.
func answer(ctx context.Context, conn net.Conn, state, name string) {
	defer func() { _ = conn.Close() }()
	if state == "hang" {
		<-ctx.Done()
		return
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	question := make([]byte, 1)
	for {
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := conn.Read(question); err != nil {
			return
		}
		if string(question) != questionHeld {
			_, _ = io.WriteString(conn, name)
			return
		}
		if _, err := io.WriteString(conn, name+"\n"); err != nil {
			return
		}
	}
}

// questionHeld is a question after which others follow.
const questionHeld = "+"

// full makes a listener whose queue is full, so that the kernel drops every further SYN.
func (h *host) full(port int) (end func(), err error) {
	fd := -1
	err = h.ns.Do(func() error {
		if fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		return errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.Bind(fd, &unix.SockaddrInet4{Port: port}), unix.Listen(fd, 0))
	})
	if err != nil {
		return nil, fmt.Errorf("%s: port %d: %w", h.name, port, err)
	}
	var held []net.Conn
	end = func() {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR) // a process that is being started may have a copy of it
		_ = unix.Close(fd)
		for _, c := range held {
			_ = c.Close()
		}
	}
	for range 8 {
		ctx, cancel := context.WithTimeout(h.s.ctx, 200*time.Millisecond)
		c, err := h.ns.DialContext(ctx, "tcp4", "127.0.0.1:"+strconv.Itoa(port))
		cancel()
		if err != nil {
			return end, nil // full
		}
		held = append(held, c)
	}
	end()
	return nil, fmt.Errorf("%s: port %d: cannot fill the listen queue to simulate a server that is down",
		h.name, port)
}

// connect waits for a second at most.
func (h *host) connect(ctx context.Context, at netip.AddrPort) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := h.ns.DialContext(ctx, "tcp4", at.String())
	var no syscall.Errno
	switch {
	case err == nil:
		return conn, nil
	case errors.As(err, &no):
		return nil, no
	}
	return nil, errors.New("no answer")
}

// ask is one question of a client, as package sim's clients put it.
func (h *host) ask(ctx context.Context, at netip.AddrPort) (server string, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := h.connect(ctx, at)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, "?"); err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(conn, 64))
	if name := strings.TrimSpace(string(b)); name != "" {
		return name, nil
	}
	var late net.Error
	if errors.As(err, &late) && late.Timeout() {
		err = nil
	}
	return "", errors.Join(errors.New("no answer"), err)
}
