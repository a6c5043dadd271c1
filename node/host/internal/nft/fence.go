package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
)

// Fence controls the nftables tables that silence this host for its VIPs when the daemon is dead
// (see FenceTable). Apply changes the ruleset. Heartbeats and lease renewals are control packets
// on lo instead: they take microseconds, never wait for another nftables client and write no audit
// record.
type Fence struct {
	arp, ip4, ip6 int
	dialect                   // of the last successful Apply
	natRegained   atomic.Bool // see RetryNAT
	installed     atomic.Pointer[layout]
	ruleset       ruleset
	onlyAt        uint32 // the ruleset's generation at which Reclaim last found no other daemon's fence, or 0
}

// ErrNoFence means that no rule consumed a control packet: the tables are missing, were restored
// from a saved ruleset, or do not know the lifetime.
var ErrNoFence = errors.New("the fence rules are missing from nftables")

// FenceSpec is the wanted content of the fence tables.
type FenceSpec struct {
	// VIPs are silenced when a successor announces them while the heartbeat is missing.
	VIPs []netip.Addr
	// Heartbeat is how long the daemon counts as running after a call of Fence.Heartbeat.
	Heartbeat time.Duration
	// Lifetimes are the values that Fence.Keep accepts. Empty: there is no timed fence.
	Lifetimes []time.Duration
	// NeighboursOnly limits the fence on evidence to ARP and neighbour discovery, so that forwarded packets
	// pass fewer hooks. With leases it has no effect.
	NeighboursOnly bool
}

// dropsPackets reports whether the fence stops clients' packets.
func (s FenceSpec) dropsPackets() bool { return !s.NeighboursOnly || len(s.Lifetimes) > 0 }

// hooksIP reports whether the inet table has any hook.
func (s FenceSpec) hooksIP() bool {
	return s.dropsPackets() || slices.ContainsFunc(s.VIPs, netip.Addr.Is6)
}

// command is the payload of a control packet: a lifetime in milliseconds, or one of the constants.
type command uint32

const (
	commandSilence command = 1<<30 + iota
	commandFree
	commandHeartbeat
	commandProbe
)

const (
	arpLength        = 28
	controlOperation = 0xfe51 // an unassigned ARP operation
	controlProtocol  = 253    // reserved for experiments (RFC 3692)
)

var localhost4 = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// OpenFence opens the sockets for control packets. Nothing is fenced before Apply.
func OpenFence() (*Fence, error) {
	const flags = unix.SOCK_RAW | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	f := &Fence{arp: -1, ip4: -1, ip6: -1}
	f.ruleset.open()
	var err error
	if f.arp, err = unix.Socket(unix.AF_PACKET, flags, 0); err == nil {
		err = unix.Bind(f.arp, &unix.SockaddrLinklayer{Ifindex: loopback})
	}
	if err == nil {
		f.ip4, err = unix.Socket(unix.AF_INET, flags, unix.IPPROTO_RAW)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("fence: %w", err)
	}
	f.ip6, _ = unix.Socket(unix.AF_INET6, flags, unix.IPPROTO_RAW) // without IPv6 there are no IPv6 VIPs
	return f, nil
}

// Close closes the sockets and leaves the tables in place.
func (f *Fence) Close() {
	f.ruleset.close()
	for _, fd := range []int{f.arp, f.ip4, f.ip6} {
		if fd >= 0 {
			_ = unix.Close(fd)
		}
	}
}

// Apply installs spec in one transaction and forgets the announcements seen so far. Working tables
// keep their heartbeat and their timed fence, which a previous worker may have set. Tables of
// another version or from a saved ruleset are replaced. Apply may run concurrently with the other
// methods, but not with itself.
func (f *Fence) Apply(spec FenceSpec) error {
	replace, err := f.findsStrangers()
	if err != nil {
		return err
	}
	d := f.dialect
	if f.natRegained.Swap(false) {
		d.passesNAT = false
	}
	l, err := d.install(spec, replace)
	// ENOENT is the kernel's answer to an unknown expression, but also if another program has just
	// deleted a chain. Only the first may weaken the fence.
	if errors.Is(err, unix.ENOENT) && !d.passesNAT {
		d = dialect{style: f.style, passesNAT: errors.Is(ProbeUntrack(), ErrNoUntrack)}
		l, err = d.install(spec, replace)
	}
	if err != nil {
		return fmt.Errorf("nftables: %w", firstRefusal(err))
	}
	f.dialect = d
	f.installed.Store(l)
	return nil
}

// findsStrangers reports whether the kernel's tables, if there are any, cannot be updated in place.
func (f *Fence) findsStrangers() (bool, error) {
	rules, known := rulesOf(part{nftables.TableFamilyINet, "output"})
	if known && len(rules) == 0 { // the inet table has no hooks, or is missing
		rules, _ = rulesOf(part{nftables.TableFamilyARP, "input"})
		return !consumesControl(rules), nil
	}
	err := f.sendIP(commandProbe, localhost4)
	if err != nil && !errors.Is(err, ErrNoFence) {
		return false, err
	}
	return known && !consumesControl(rules) || errors.Is(err, ErrNoFence), nil
}

// install is installFence, and changes d to timeoutSets if the kernel needs that.
func (d *dialect) install(spec FenceSpec, replace bool) (*layout, error) {
	l, err := installFence(spec, *d, replace)
	if errors.Is(err, unix.EOPNOTSUPP) && d.style == dynamicSets {
		d.style = timeoutSets
		l, err = installFence(spec, *d, replace)
		// Some kernels accept dynamic sets until leases need deletion. A set's flags cannot be changed.
		if err != nil && !replace {
			l, err = installFence(spec, *d, true)
		}
	}
	return l, err
}

// PassesNAT reports whether the kernel has accepted only tables that DNAT can bypass. It must not run
// concurrently with Apply.
func (f *Fence) PassesNAT() bool { return f.passesNAT }

// RetryNAT reports whether the kernel now has what the tables need to stop DNAT. The next Apply then uses it.
func (f *Fence) RetryNAT() bool {
	has := ProbeUntrack() == nil
	f.natRegained.Store(has)
	return has
}

// Heartbeat tells the tables that the daemon is running. Set ipv6 if there is an IPv6 VIP.
func (f *Fence) Heartbeat(ipv6 bool) error {
	list := []netip.Addr{localhost4}
	if ipv6 {
		list = append(list, netip.IPv6Loopback())
	}
	return f.send(commandHeartbeat, list)
}

// Keep lets the host answer for the addresses for lifetime, and no longer. The lifetime must be one
// of FenceSpec.Lifetimes.
func (f *Fence) Keep(list []netip.Addr, lifetime time.Duration) error {
	return f.send(command(lifetime.Milliseconds()), list)
}

// Silence ends the lifetime that Keep gave the addresses. Before Linux 5.4, Silence and Free take
// effect after up to 10 ms.
func (f *Fence) Silence(list []netip.Addr) error { return f.send(commandSilence, list) }

// Free takes the addresses out of the timed fence.
func (f *Fence) Free(list []netip.Addr) error { return f.send(commandFree, list) }

// Alive lists the addresses whose lifetime in the timed fence has not ended. It returns none if the
// tables cannot be read.
func Alive() (list []netip.Addr) {
	c, err := nftables.New()
	if err != nil {
		return nil
	}
	for _, set := range []string{"alive4", "alive6"} {
		found, _ := c.GetSetElements(&nftables.Set{Name: set,
			Table: &nftables.Table{Name: OwnName(FenceTable), Family: nftables.TableFamilyINet}})
		for _, e := range found {
			if a, ok := netip.AddrFromSlice(e.Key); ok {
				list = append(list, a)
			}
		}
	}
	return list
}

// send sends one control packet per address and table. The address is the packet's source, because
// nft can load a saved rule only if its set key is a typed header field.
func (f *Fence) send(c command, list []netip.Addr) error {
	l := f.installed.Load()
	for _, a := range list {
		if a.Is4() {
			if err := f.sendARP(c, a); err != nil {
				return err
			}
		}
		if l != nil && !l.hooksIP {
			continue
		}
		if err := f.sendIP(c, a); err != nil {
			return err
		}
	}
	return nil
}

func (f *Fence) sendARP(c command, a netip.Addr) error {
	var frame [14 + arpLength]byte
	copy(frame[12:], []byte{8, 6, 0, 1, 8, 0, 6, 4, controlOperation >> 8, controlOperation & 0xff})
	copy(frame[14+arpSender.offset:], a.AsSlice())
	binary.BigEndian.PutUint32(frame[14+arpTarget.offset:], c.onWire())
	if _, err := nowait.Write(f.arp, frame[:]); err != nil {
		return fmt.Errorf("cannot update the nftables fence: sending on the loopback interface failed: %w", err)
	}
	return nil
}

// sendIP takes EPERM for the acknowledgement: the rule that consumes the packet drops it. So may a
// firewall if that rule is missing, which Verify finds.
func (f *Fence) sendIP(c command, a netip.Addr) error {
	var err error
	if a.Is4() {
		p := [24]byte{0: 0x45, 8: 1, 9: controlProtocol, 16: 127, 19: 1}
		copy(p[ip4Source.offset:], a.AsSlice())
		binary.BigEndian.PutUint32(p[20:], c.onWire())
		err = nowait.SendIP(f.ip4, p[:], nil, localhost4, 0, 0)
	} else {
		p := [44]byte{0: 0x60, 5: 4, 6: controlProtocol, 7: 1, 39: 1}
		copy(p[ip6Source.offset:], a.AsSlice())
		binary.BigEndian.PutUint32(p[40:], c.onWire())
		err = nowait.SendIP(f.ip6, p[:], nil, netip.IPv6Loopback(), 0, 0)
	}
	switch {
	case errors.Is(err, unix.EPERM):
		return nil
	case err == nil:
		return ErrNoFence
	}
	return fmt.Errorf("cannot update the nftables fence: sending on the loopback interface failed: %w", err)
}

// firstRefusal returns the first error of a failed transaction. The kernel also refuses each later message that
// depends on the first, which would fill the log with dozens of lines.
func firstRefusal(err error) error {
	var joined interface{ Unwrap() []error }
	for errors.As(err, &joined) {
		err = joined.Unwrap()[0]
	}
	return err
}
