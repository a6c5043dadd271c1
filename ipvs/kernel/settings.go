package kernel

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
)

// Count counts the services, see ipvs.Backend.
func (n *Netlink) Count(one ipvs.Key) (ipv4 int, there bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if one != (ipvs.Key{}) {
		err = n.c.request(cmdGetService, unix.NLM_F_ACK, keyAttrs(one), nil)
		if errors.Is(err, unix.ESRCH) {
			return 0, false, nil
		}
		if err != nil {
			return 0, false, fmt.Errorf("cannot look up IPVS service %s: %w", one, err)
		}
	}
	return n.count.Count(ipvs.Key{})
}

// RunDaemons starts and stops sync daemons, see ipvs.Backend.
func (n *Netlink) RunDaemons(want []ipvs.SyncDaemon, mine func(ipvs.SyncDaemon) bool) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var running []ipvs.SyncDaemon
	err := n.c.request(cmdGetDaemon, unix.NLM_F_DUMP, nil, func(data []byte) {
		a := parseAttrs(data)
		running = append(running, parseDaemon(a[attrDaemon]))
	})
	if err != nil {
		return 0, fmt.Errorf("cannot list the IPVS sync daemons: %w", err)
	}
	return runDaemons(want, running, mine, func(d ipvs.SyncDaemon, start bool) error {
		cmd := uint8(cmdDelDaemon)
		if start {
			cmd = cmdNewDaemon
		}
		return n.c.request(cmd, unix.NLM_F_ACK, func(b []byte) []byte {
			return nest(b, attrDaemon, func(b []byte) []byte { return appendDaemon(b, d) })
		}, nil)
	})
}

// runDaemons carries out the plan with do, which is one interface's way to start or stop a daemon.
func runDaemons(want, running []ipvs.SyncDaemon, mine func(ipvs.SyncDaemon) bool,
	do func(d ipvs.SyncDaemon, start bool) error) (started int, err error) {
	stop, start := ipvs.PlanDaemons(want, running, mine)
	var errs []error
	for _, d := range stop {
		if err := do(d, false); err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("cannot stop the kernel's %s sync daemon: %w", d.Role, err))
		}
	}
	for _, d := range start {
		err := do(d, true)
		switch {
		case errors.Is(err, unix.ENODEV):
			err = fmt.Errorf("there is no interface %s: %w", d.Interface, err)
		case errors.Is(err, unix.EINVAL):
			err = fmt.Errorf("the kernel cannot run a sync daemon while a service mixes IPv4 and IPv6: %w", err)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the kernel's sync daemon failed to start: %w (options: %s)", err, d))
			continue
		}
		started++
	}
	return started, errors.Join(errs...)
}

func appendDaemon(b []byte, d ipvs.SyncDaemon) []byte {
	b = attr32(b, daemonState, uint32(d.Role))
	b = attr(b, daemonInterface, append([]byte(d.Interface), 0)...)
	b = attr32(b, daemonID, uint32(d.ID))
	if d.MaxLen != 0 {
		b = attr16(b, daemonMaxLen, uint16(d.MaxLen))
	}
	switch g := d.Group; {
	case g.Is4():
		b = attr(b, daemonGroup, g.AsSlice()...)
	case g.Is6():
		b = attr(b, daemonGroup6, g.AsSlice()...)
	}
	if d.Port != 0 {
		b = attr16(b, daemonPort, uint16(d.Port)) // this one is in the host's order
	}
	if d.TTL != 0 {
		b = attr(b, daemonTTL, byte(d.TTL))
	}
	return b
}

func parseDaemon(b []byte) ipvs.SyncDaemon {
	a := parseAttrs(b)
	d := ipvs.SyncDaemon{Role: ipvs.SyncRole(a.number(daemonState)), Interface: cstring(a[daemonInterface]),
		ID:     int(a.number(daemonID)),
		MaxLen: int(a.number(daemonMaxLen)), Port: int(a.number(daemonPort)), TTL: int(a.number(daemonTTL))}
	for _, kind := range []uint16{daemonGroup, daemonGroup6} {
		if g, ok := netip.AddrFromSlice(a[kind]); ok {
			d.Group = g
		}
	}
	return d
}

// Count counts the services, see ipvs.Backend.
func (s *Sockopt) Count(one ipvs.Key) (ipv4 int, there bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := s.info()
	return int(info.services), !one.Is6(), err // IPv6 services are not to be seen here
}

// SetTimeouts changes those that are not 0.
func (s *Sockopt) SetTimeouts(t ipvs.Timeouts) (before ipvs.Timeouts, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var is soTimeouts
	if err = s.get(soTimeout, raw(&is)); err == nil && t != (ipvs.Timeouts{}) {
		set := soTimeouts{int32(t.TCP / time.Second), int32(t.TCPFin / time.Second),
			int32(t.UDP / time.Second)}
		err = s.set(soSetTimeout, raw(&set))
	}
	if err != nil {
		return before, fmt.Errorf("cannot set the IPVS timeouts: %w", err)
	}
	return ipvs.Timeouts{TCP: time.Duration(is.tcp) * time.Second,
		TCPFin: time.Duration(is.tcpFin) * time.Second, UDP: time.Duration(is.udp) * time.Second}, nil
}

// RunDaemons starts and stops sync daemons, see ipvs.Backend.
func (s *Sockopt) RunDaemons(want []ipvs.SyncDaemon, mine func(ipvs.SyncDaemon) bool) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var both [2]soSyncDaemon // the master and the backup
	if err := s.get(soDaemon, raw(&both)); err != nil {
		return 0, fmt.Errorf("cannot list the IPVS sync daemons: %w", err)
	}
	var running []ipvs.SyncDaemon
	for _, d := range both {
		if d.role != 0 {
			running = append(running, ipvs.SyncDaemon{Role: ipvs.SyncRole(d.role),
				Interface: cstring(d.iface[:]), ID: int(d.id)})
		}
	}
	return runDaemons(want, running, mine, func(d ipvs.SyncDaemon, start bool) error {
		if start && d != (ipvs.SyncDaemon{Role: d.Role, Interface: d.Interface, ID: d.ID}) {
			return ErrOldInterface
		}
		o, opt := soSyncDaemon{role: int32(d.Role), id: int32(d.ID)}, soStopDaemon
		copy(o.iface[:len(o.iface)-1], d.Interface)
		if start {
			opt = soStartDaemon
		}
		return s.set(opt, raw(&o))
	})
}
