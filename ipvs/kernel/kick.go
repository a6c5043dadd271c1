package kernel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// The master daemon keeps the last connection back for up to two seconds, until the next one has
// no room in the same message. So there is a private service on lo, and a packet to it, from
// another client each time, makes a connection that pushes out the one before.

const (
	// kickEvery is how long a connection waits at most, and kickIdle that after kickCalm without
	// packets.
	kickEvery = 20 * time.Millisecond
	kickIdle  = 100 * time.Millisecond
	kickCalm  = 5 * time.Second
	// kickClients times kickEvery is more than ten seconds, net.ipv4.vs.sync_refresh_period:
	// before that the kernel tells nothing new of the same connection.
	kickClients = 520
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
	packets uint64 // through IPVS, as of the last look
	client  uint16
}

func openKicker() (k kicker, err error) {
	k.stats, err = os.Open("/proc/thread-self/net/ip_vs_stats_percpu")
	if errors.Is(err, os.ErrNotExist) {
		return k, ErrMissing
	}
	if err != nil {
		return k, err
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return k, os.NewSyscallError("socket", err)
	}
	k.socket = os.NewFile(uintptr(fd), "kick")
	return k, errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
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
	calm, added := time.Duration(0), time.Now()
	for {
		flows, err := s.kick.flows()
		if err != nil {
			return errors.Join(fmt.Errorf("cannot check for IPVS traffic: %w", err), b.Apply(removeKick()))
		}
		pause := kickEvery
		if !flows {
			if calm += pause; calm > kickCalm {
				pause = kickIdle
			}
		} else if calm = 0; !s.kick.push() && time.Since(added) > kickCalm {
			_ = b.Apply(add) // somebody has emptied the table
			added = time.Now()
		}
		select {
		case <-ctx.Done():
			return b.Apply(removeKick())
		case <-time.After(pause):
		}
	}
}

// flows says whether packets other than its own have come through IPVS since the last time.
func (k *kicker) flows() (bool, error) {
	if k.buf == nil {
		k.buf = make([]byte, 64<<10)
	}
	n, err := k.stats.ReadAt(k.buf, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	sum := uint64(0)
	for line := range bytes.Lines(k.buf[:n]) {
		f := bytes.Fields(line) // processor, connections, packets in, packets out, bytes in, bytes out
		if len(f) != 6 {
			continue
		}
		if string(f[0]) == "~" { // the sum, which is two seconds old
			break
		}
		packets, err := strconv.ParseUint(string(f[2]), 16, 64)
		if err == nil {
			sum += packets
		}
	}
	before := k.packets
	k.packets = sum
	return sum != before, nil
}

// push makes a connection, and says whether the packet of the last one has arrived. Where it does
// not, connections are known later, and that is all.
func (k *kicker) push() (arrived bool) {
	k.client = (k.client + 1) % kickClients
	raw, err := k.socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		for b := [1]byte{}; ; arrived = true {
			if _, err := unix.Read(int(fd), b[:]); err != nil {
				break
			}
		}
	})
	if k.send([4]byte{127, 81, 1 + byte(k.client>>8), byte(k.client)}) == nil {
		k.packets++
	}
	return arrived
}

// send sends a packet to the private service. It is safe for concurrent use.
func (k *kicker) send(from [4]byte) error {
	raw, err := k.socket.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		_, failed = unix.SendmsgN(int(fd), []byte{0}, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from}),
			&unix.SockaddrInet4{Addr: kickService.Addr().As4(), Port: int(kickService.Port())}, 0)
	})
	return errors.Join(err, os.NewSyscallError("sendmsg", failed))
}

// isKick says that a connection is one of push.
func isKick(e connsync.Entry) bool {
	return e.Protocol() == unix.IPPROTO_UDP && e.Virtual() == kickService
}
