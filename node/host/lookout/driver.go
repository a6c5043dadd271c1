package lookout

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/rtnetlink"
)

// Driver drives a node.Lookout beside the event loop. It wakes up only to send probes: replies wait
// in the sockets until then.
type Driver struct {
	m       *node.Lookout
	sockets []socket
	log     *slog.Logger

	mu    sync.Mutex
	alarm *clock.Alarm      // cheaper than a Go timer, which also wakes the runtime's monitor thread
	list  *node.WatchOwners // for the next turn
	ended bool
}

type socket struct {
	*pinger
	dev string
}

// New returns nil if this process may not open raw sockets.
func New(log *slog.Logger) *Driver {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	if err != nil {
		log.Info("fast takeover is off, because clusterd cannot open a raw socket to ping the "+
			"VIP owner", "error", err)
		return nil
	}
	_ = unix.Close(fd)
	alarm, err := clock.NewServedAlarm()
	if err != nil {
		log.Warn("fast takeover is off", "error", err)
		return nil
	}
	return &Driver{m: &node.Lookout{}, alarm: alarm, log: log}
}

// Watch replaces the list of owners.
func (l *Driver) Watch(w node.WatchOwners) { l.interrupt(&w) }

// interrupt has Run take a turn at once.
func (l *Driver) interrupt(list *node.WatchOwners) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.list = list; !l.ended {
		l.alarm.Set(clock.Instant())
	}
}

// Run probes until ctx ends, and passes each node.OwnerSilent to news.
func (l *Driver) Run(ctx context.Context, news func(any)) {
	defer context.AfterFunc(ctx, func() { l.interrupt(nil) })()
	l.alarm.Serve(func() bool {
		l.turn(news)
		return ctx.Err() == nil
	})
	l.closeSockets()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.alarm.Close()
}

// turn passes the new list or the current time to the machine and executes its actions.
func (l *Driver) turn(news func(any)) {
	l.mu.Lock()
	list, rang := l.list, l.alarm.Rang()
	l.list = nil
	l.mu.Unlock()
	if !rang {
		return
	}
	l.receive()
	if list != nil {
		l.closeSockets() // an interface may have been recreated
		l.m.Step(clock.Instant(), withGateways(*list))
	} else {
		l.m.Step(clock.Instant(), node.Tick{})
	}
	for _, a := range l.m.Ready() {
		switch a := a.(type) {
		case node.AskOwner:
			l.ping(a)
		case node.OwnerSilent:
			news(a)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.m.Deadline(); ok && l.list == nil {
		l.alarm.Set(at)
	}
}

// ping sends one echo request. An error counts as a lost probe.
func (l *Driver) ping(a node.AskOwner) {
	flags := 0
	if a.Confirm {
		flags = unix.MSG_CONFIRM
	}
	p, err := l.socket(a.Interface, a.Addr.Is6())
	if err == nil {
		err = p.send(a.Addr, 0, flags)
	}
	if err != nil {
		l.log.Debug("cannot send a liveness probe", "interface", a.Interface, "to", a.Addr, "error", err)
	}
}

func (l *Driver) socket(dev string, ipv6 bool) (*pinger, error) {
	for _, s := range l.sockets {
		if s.dev == dev && s.ipv6 == ipv6 {
			return s.pinger, nil
		}
	}
	p, err := openPinger(dev, ipv6)
	if err == nil {
		l.sockets = append(l.sockets, socket{p, dev})
	}
	return p, err
}

func (l *Driver) receive() {
	for _, s := range l.sockets {
		s.receive(func(from netip.Addr) { l.m.Step(clock.Instant(), node.Answered{Interface: s.dev, Addr: from}) })
	}
}

func (l *Driver) closeSockets() {
	for _, p := range l.sockets {
		p.close()
	}
	l.sockets = nil
}

// withGateways adds the IPv4 default gateway of each watched interface to the reference hosts.
func withGateways(w node.WatchOwners) node.WatchOwners {
	b, err := os.ReadFile("/proc/thread-self/net/route") // proc(5): Iface Destination Gateway Flags …
	if err != nil {
		return w
	}
	w.Bystanders = slices.Clone(w.Bystanders)
	add := func(dev string, a netip.Addr) {
		if o := (node.Bystander{Interface: dev, Addr: a}); a.IsValid() && !slices.Contains(w.Bystanders, o) {
			w.Bystanders = append(w.Bystanders, o)
		}
	}
	asked := map[string]bool{}
	for _, o := range w.List { // the file has only the main table
		if !asked[o.Interface] {
			asked[o.Interface] = true
			add(o.Interface, rtnetlink.VRFGateway(o.Interface))
		}
	}
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) < 8 || f[1] != "00000000" || f[7] != "00000000" ||
			!slices.ContainsFunc(w.List, func(o node.WatchedOwner) bool { return o.Interface == f[0] }) {
			continue
		}
		if n, err := strconv.ParseUint(f[2], 16, 32); err == nil && n != 0 {
			var a [4]byte
			binary.NativeEndian.PutUint32(a[:], uint32(n))
			add(f[0], netip.AddrFrom4(a))
		}
	}
	return w
}
