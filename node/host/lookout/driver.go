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

	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/clock"
)

// Driver drives a node.Lookout beside the event loop. It wakes up only to send probes: replies wait
// in the sockets until then.
type Driver struct {
	m       *node.Lookout
	list    chan node.WatchOwners
	sockets map[socketKey]*pinger
	alarm   *clock.Alarm // cheaper than a Go timer, which also wakes the runtime's monitor thread
	log     *slog.Logger
}

type socketKey struct {
	dev  string
	ipv6 bool
}

// New returns nil if this process may not open raw sockets.
func New(log *slog.Logger) *Driver {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	if err != nil {
		log.Info("fast takeover is off: cannot send pings", "error", err)
		return nil
	}
	_ = unix.Close(fd)
	alarm, err := clock.NewAlarm()
	if err != nil {
		log.Warn("fast takeover is off", "error", err)
		return nil
	}
	return &Driver{m: &node.Lookout{}, list: make(chan node.WatchOwners, 1), sockets: map[socketKey]*pinger{},
		alarm: alarm, log: log}
}

// Watch replaces the list of owners.
func (l *Driver) Watch(w node.WatchOwners) {
	select {
	case <-l.list:
	default:
	}
	l.list <- w
}

// Run probes until ctx ends, and passes each node.OwnerSilent to news.
func (l *Driver) Run(ctx context.Context, news func(any)) {
	defer l.closeSockets()
	defer l.alarm.Close()
	for {
		if at, ok := l.m.Deadline(); ok {
			l.alarm.Set(at)
		}
		select {
		case <-ctx.Done():
			return
		case w := <-l.list:
			l.receive()
			l.closeSockets() // an interface may have been recreated
			l.m.Step(clock.Instant(), withGateways(w))
		case <-l.alarm.C:
			if !l.alarm.Rang() {
				continue
			}
			l.receive()
			l.m.Step(clock.Instant(), node.Tick{})
		}
		for _, a := range l.m.Ready() {
			switch a := a.(type) {
			case node.AskOwner:
				l.ping(a.Interface, a.Addr)
			case node.OwnerSilent:
				news(a)
			}
		}
	}
}

// ping sends one echo request. An error counts as a lost probe.
func (l *Driver) ping(dev string, to netip.Addr) {
	key := socketKey{dev, to.Is6()}
	p := l.sockets[key]
	var err error
	if p == nil {
		if p, err = openPinger(dev, to.Is6()); err == nil {
			l.sockets[key] = p
		}
	}
	if err == nil {
		err = p.send(to)
	}
	if err != nil {
		l.log.Debug("cannot send a liveness probe", "interface", dev, "to", to, "error", err)
	}
}

func (l *Driver) receive() {
	for key, p := range l.sockets {
		p.receive(func(from netip.Addr) { l.m.Step(clock.Instant(), node.Answered{Interface: key.dev, Addr: from}) })
	}
}

func (l *Driver) closeSockets() {
	for _, p := range l.sockets {
		p.close()
	}
	clear(l.sockets)
}

// withGateways adds the IPv4 default gateway of each watched interface to the reference hosts.
func withGateways(w node.WatchOwners) node.WatchOwners {
	b, err := os.ReadFile("/proc/thread-self/net/route") // proc(5): Iface Destination Gateway Flags …
	if err != nil {
		return w
	}
	w.Bystanders = slices.Clone(w.Bystanders)
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) < 8 || f[1] != "00000000" || f[7] != "00000000" ||
			!slices.ContainsFunc(w.List, func(o node.WatchedOwner) bool { return o.Interface == f[0] }) {
			continue
		}
		if n, err := strconv.ParseUint(f[2], 16, 32); err == nil && n != 0 {
			var a [4]byte
			binary.NativeEndian.PutUint32(a[:], uint32(n))
			if o := (node.Bystander{Interface: f[0], Addr: netip.AddrFrom4(a)}); !slices.Contains(w.Bystanders, o) {
				w.Bystanders = append(w.Bystanders, o)
			}
		}
	}
	return w
}
