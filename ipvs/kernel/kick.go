package kernel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// The master daemon keeps a message back for up to three seconds, until the next connection has no
// room in it. So there is a private service on lo. Packets to it, each from another client, make
// connections that fill the message up.

const (
	// kickEvery is how long a connection waits at most, and kickIdle that after kickQuiet without
	// packets.
	kickEvery = 50 * time.Millisecond
	kickIdle  = 100 * time.Millisecond
	kickQuiet = time.Second
	// kickClients last for more than ten seconds, net.ipv4.vs.sync_refresh_period: before that the
	// kernel tells nothing new of the same connection.
	kickClients = ipvs.LocalBatch * int(10400*time.Millisecond/kickEvery)
	// kickBusy reports between two looks show that the messages fill up by themselves.
	kickBusy = 4 * ipvs.LocalBatch
	// kickCalm is the least time between two attempts to restore the service.
	kickCalm = 5 * time.Second
)

// kickService is the private service, and kickServer its real server: the socket that the packets
// come from.
var (
	kickService = netip.MustParseAddrPort("127.81.0.1:9")
	kickServer  = netip.MustParseAddrPort("127.81.0.2:9")
)

// kicker is what Kick needs of the namespace.
type kicker struct {
	socket  *os.File
	stats   *os.File // /proc/net/ip_vs_stats_percpu
	buf     []byte
	seen    []byte // its part with the counters, at the last look
	packets uint64 // through IPVS, as of the last look
	client  int

	sent    atomic.Uint64 // its own packets since the last look
	reports atomic.Uint64 // that Read has returned since the last look
	owed    atomic.Bool   // a report may be waiting in the kernel
}

func (k *kicker) open() (err error) {
	k.stats, err = os.Open("/proc/thread-self/net/ip_vs_stats_percpu")
	if errors.Is(err, os.ErrNotExist) {
		return ErrMissing
	}
	if err != nil {
		return err
	}
	// A blocking socket stays out of Go's poller. No call on it waits.
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	k.socket = os.NewFile(uintptr(fd), "kick")
	return errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: kickServer.Addr().As4(), Port: int(kickServer.Port())}))
}

func kickEntry() ipvs.Entry {
	return ipvs.Entry{
		Service: ipvs.Service{Scheduler: "rr",
			Key: ipvs.Key{Protocol: ipvs.UDP, Addr: kickService.Addr(), Port: kickService.Port()}},
		Destinations: []ipvs.Destination{{Addr: kickServer.Addr(), Port: kickServer.Port(),
			Forward: ipvs.NAT, Weight: 1}},
	}
}

func removeKick() []ipvs.Op {
	return []ipvs.Op{{Kind: ipvs.DeleteService, Service: kickEntry().Service}}
}

// Kick has the kernel tell of connections within a tenth of a second instead of two, until ctx
// ends. While no packets flow through IPVS it only looks whether there are some. b gets a service
// for UDP on 127.81.0.1, which is removed at the end.
func (s *Sync) Kick(ctx context.Context, b ipvs.Backend) error {
	add := ipvs.Plan(ipvs.Table{kickEntry()}, nil, nil)
	if err := b.Apply(add); err != nil {
		return fmt.Errorf("cannot add the internal IPVS service that connection sync uses: %w", err)
	}
	ticker, err := nowait.NewTicker()
	if err != nil {
		return errors.Join(err, b.Apply(removeKick()))
	}
	defer func() { _ = ticker.Close() }()
	defer context.AfterFunc(ctx, func() { _ = ticker.Close() })()
	calm, added, k := time.Duration(0), time.Now(), &s.kick
	ticker.Run(func() (next time.Duration) {
		busy := k.reports.Swap(0) >= kickBusy
		flows := busy
		if !busy {
			flows, err = k.flows()
		}
		if err != nil {
			err = fmt.Errorf("cannot check for IPVS traffic: %w", err)
			return 0
		}
		if calm += kickEvery; flows {
			calm = 0
			k.owed.Store(true)
		}
		if !busy && k.owed.Swap(false) && !k.push() && time.Since(added) > kickCalm {
			_ = b.Apply(add) // somebody has emptied the table
			added = time.Now()
		}
		if calm > kickQuiet {
			return kickIdle
		}
		return kickEvery
	})
	return errors.Join(err, b.Apply(removeKick()))
}

// flows says whether packets other than its own have come through IPVS since the last time.
func (k *kicker) flows() (bool, error) {
	if k.buf == nil {
		k.buf = make([]byte, 64<<10)
	}
	own, n := k.sent.Swap(0), 0
	err := control(k.stats, func(fd int) (err error) {
		n, err = nowait.ReadStart(fd, k.buf)
		return err
	})
	counters, _, _ := bytes.Cut(k.buf[:n], []byte("~")) // the sum after it is two seconds old
	if err != nil || bytes.Equal(counters, k.seen) {
		return false, err
	}
	k.seen = append(k.seen[:0], counters...)
	sum := uint64(0)
	for line := range bytes.Lines(counters) {
		if f := bytes.Fields(line); len(f) == 6 { // processor, connections, packets in and out, bytes in and out
			packets, _ := strconv.ParseUint(string(f[2]), 16, 64) // 0 for the heading
			sum += packets
		}
	}
	before := k.packets
	k.packets = sum
	return sum != before+own, nil
}

// push fills the master daemon's message, and says whether any packet has arrived. Where none
// does, connections are known later, and that is all.
func (k *kicker) push() (arrived bool) {
	for range ipvs.LocalBatch {
		k.client = (k.client + 1) % kickClients
		_ = k.send([4]byte{127, 81, 1 + byte(k.client>>8), byte(k.client)})
	}
	_ = control(k.socket, func(fd int) error {
		for b := [1]byte{}; ; arrived = true {
			if _, err := nowait.Receive(fd, b[:], 0); err != nil {
				return err // EAGAIN: there are no more
			}
		}
	})
	return arrived
}

// send sends a packet to the private service. It is safe for concurrent use.
func (k *kicker) send(from [4]byte) error {
	return control(k.socket, func(fd int) error {
		err := nowait.SendUDP(fd, []byte{0}, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from}), kickService)
		if err == nil {
			k.sent.Add(1)
		}
		return os.NewSyscallError("sendmsg", err)
	})
}

// control calls do with the descriptor of a file, unless that is closed.
func control(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return errors.Join(closed, err)
}

// isKick says that a connection is one of push.
func isKick(e connsync.Entry) bool {
	return e.Protocol() == unix.IPPROTO_UDP && e.Virtual() == kickService
}
