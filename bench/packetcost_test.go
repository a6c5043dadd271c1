package bench

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
	"quorate/sim/netns"
)

const instructions = "instructions"

// needInstructionClock skips a benchmark outside scripts/qemu-test, whose guest counts one nanosecond per instruction.
func needInstructionClock(b *testing.B) {
	b.Helper()
	if !countsInstructions() {
		b.Skip("bench/run runs it with scripts/qemu-test")
	}
}

func countsInstructions() bool { return os.Getenv("QUORATE_TEST_QEMU") != "" }

const natService = `virtual_server ` + vip + ` 81 {
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 10.9.0.21 80 {
    }
}
`

var vip6 = netip.MustParseAddr("fd09::100")

// dualStackFile adds an IPv6 VIP with a service.
var dualStackFile = strings.Replace(costFile, "    virtual_ipaddress {", "    virtual_ipaddress_excluded {\n        "+
	vip6.String()+"\n    }\n    virtual_ipaddress {", 1) + `virtual_server ` + vip6.String() + ` 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server fd09::21 80 {
    }
}
`

// BenchmarkPacketCost counts the instructions for a packet of an established connection, beside keepalived with the
// kernel's sync daemons. Both have the kernel's default table.
func BenchmarkPacketCost(b *testing.B) {
	needInstructionClock(b)
	b.Run("steady", steadyPacketCost)
	b.Run("bursts", burstPacketCost)
	b.Run("release", releasePacketCost)
	b.Run("drain", drainPacketCost)
}

// By then, the rules that follow a takeover have gone, and a new listener has been noticed.
const settle = 10 * time.Second

// steadyPacketCost includes the windows in which the owner watches its clients.
func steadyPacketCost(b *testing.B) {
	rows := []row{
		{what: "one forwarded packet", unit: instructions, most: 1.04},
		{what: "one forwarded packet, under firewalld", unit: instructions, most: 1.04},
	}
	besideKeepalived(b, costFile, func(who int, f *balancing) {
		time.Sleep(settle)
		rows[0].got[who] = f.perSteadyPacket()
		f.loadFirewalld("d1")
		time.Sleep(settle)
		rows[1].got[who] = f.perSteadyPacket()
	})
	judge(b, rows)
}

func burstPacketCost(b *testing.B) {
	rows := []row{
		{what: "one forwarded packet, NAT", unit: instructions, most: 1.03},
		{what: "one forwarded packet, with a local service on the VIP", unit: instructions, most: 1.08},
		{what: "one forwarded packet, IPv6", unit: instructions, most: 1.10},
		{what: "one forwarded packet, IPv4 beside an IPv6 VIP", unit: instructions, most: 1.06},
	}
	besideKeepalived(b, costFile+natService, func(who int, f *balancing) {
		time.Sleep(settle)
		rows[0].got[who] = f.perPacket(vipAddr, 81, f.sendIPv4)
		local, err := f.lab.Host("d1").Listen("tcp", ":443")
		f.try(err)
		time.Sleep(settle)
		rows[1].got[who] = f.perPacket(vipAddr, 80, f.sendIPv4)
		f.try(local.Close())
	})
	besideKeepalived(b, dualStackFile, func(who int, f *balancing) {
		send := f.addIPv6()
		time.Sleep(settle)
		rows[2].got[who] = f.perPacket(vip6, 80, send)
		rows[3].got[who] = f.perPacket(vipAddr, 80, f.sendIPv4)
	})
	judge(b, rows)
}

// besideKeepalived measures a pair of each daemon, one after the other.
func besideKeepalived(b *testing.B, conf string, measure func(who int, f *balancing)) {
	b.Helper()
	for who := range 2 {
		f := newPairOf(b, who, conf)
		measure(who, f)
		f.close()
	}
}

func labFor(conf string) netns.Options { return netns.Options{IPv6: conf == dualStackFile} }

// newPairOf starts quorate (0) or keepalived (1).
func newPairOf(b *testing.B, who int, conf string) *balancing {
	b.Helper()
	if who == 1 {
		return newMulticast(b, conf)
	}
	m := newDirectors(b, 2, labFor(conf))
	m.push(conf)
	return newBalancing(m.pair)
}

// close ends the lab, and all that keeps its namespaces alive.
func (f *balancing) close() {
	for _, t := range f.tables {
		_ = t.Close()
	}
	for _, c := range f.closers {
		_ = c.Close()
	}
	_ = f.lab.Close()
}

func (f *balancing) sendIPv4(segment []byte) {
	f.packet(netip.AddrFrom4([4]byte{10, 9, 0, 199}), unix.IPPROTO_TCP, segment)
}

// addIPv6 gives the hosts addresses, and returns a function that sends to the IPv6 VIP.
func (f *balancing) addIPv6() func(segment []byte) {
	for host, n := range map[string]int{"d1": 1, "d2": 2, "client": 20, "rs": 21} {
		f.try(f.lab.Host(host).AddAddress("eth0", fmt.Sprintf("fd09::%d/64", n)))
	}
	var fd int
	f.try(f.lab.Host("client").Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		return err
	}))
	f.Cleanup(func() { _ = unix.Close(fd) })
	header := slices.Concat([]byte{0x60, 0, 0, 0, 0, 20, unix.IPPROTO_TCP, 64}, netip.MustParseAddr("fd09::199").AsSlice(),
		vip6.AsSlice())
	to := &unix.SockaddrInet6{Addr: vip6.As16()}
	return func(segment []byte) {
		f.try(unix.Sendto(fd, append(append(f.buffer[:0], header...), segment...), 0, to))
	}
}

// loadFirewalld gives a director the stock ruleset, which scripts/qemu-test provides, and opens the lab's ports.
func (f *balancing) loadFirewalld(host string) {
	const allow = "add rule inet firewalld filter_IN_public_allow "
	for _, args := range [][]string{{"-j", "-f", "/etc/firewalld.json"}, {allow + "tcp dport { 80, 8377 } accept"},
		{allow + "udp dport { 53, 8848 } accept"}, {allow + "meta l4proto 112 accept"}} {
		f.try(f.lab.Host(host).Do(func() error {
			if out, err := exec.Command("nft", args...).CombinedOutput(); err != nil {
				return fmt.Errorf("nft %v: %w: %s", args, err, out)
			}
			return nil
		}))
	}
	f.try(f.lab.Host(host).Sysctl("net.netfilter.nf_conntrack_checksum", "0")) // the client computes none
}

// establish opens several connections, because hash chains differ. It returns a function that sends the kth packet.
func (f *balancing) establish(port byte, send func(segment []byte)) func(k int) {
	const conns = 50
	var acks [][]byte
	for range conns {
		f.opened++
		for _, flags := range []byte{0x02, 0x10, 0x18} {
			send(segment(10_000+f.opened, port, flags))
		}
		acks = append(acks, segment(10_000+f.opened, port, 0x10))
	}
	time.Sleep(3 * time.Second) // for neighbour discovery and sync
	return func(k int) {
		const ackAt, received = 8, 1460
		ack := acks[k%conns]
		binary.BigEndian.PutUint32(ack[ackAt:], binary.BigEndian.Uint32(ack[ackAt:])+received)
		send(ack)
	}
}

// perPacket returns the cost of a packet of an established connection, from the client through the owner to the real
// server.
func (f *balancing) perPacket(to netip.Addr, port byte, send func(segment []byte)) []float64 {
	const packets = 30_000
	before := f.passed(to, port)
	cost := f.cost(packets, f.establish(port, send))
	if got := f.passed(to, port) - before; got < packets*passes {
		f.Fatalf("%s has forwarded %d packets for %v port %d", f.name, got, to, port)
	}
	return []float64{cost}
}

// perSteadyPacket is perPacket as the mean of 20 s at 5,000 packets a second. That is the period of a busy owner's
// windows, which adapt to the traffic in the 25 s before.
func (f *balancing) perSteadyPacket() []float64 {
	const every, batch, warmUp, counted = 250 * time.Millisecond, 1250, 100, 80
	before, send := f.passed(vipAddr, 80), f.establish(80, f.sendIPv4)
	tick := time.NewTicker(every)
	defer tick.Stop()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	play := func(batches int) float64 {
		deferred, took := f.kernelThreads(softirqThread), 0.0
		for range batches {
			<-tick.C
			took += f.threadTime(func() {
				for k := range batch {
					send(k)
				}
			})
		}
		return (took + float64(f.kernelThreads(softirqThread)-deferred)) / float64(batches*batch)
	}
	play(warmUp)
	cost := play(counted)
	if got := f.passed(vipAddr, 80) - before; got < (warmUp+counted)*batch {
		f.Fatalf("%s has forwarded %d packets", f.name, got)
	}
	return []float64{cost}
}

const passes = 3

// cost returns the nanoseconds for one of some packets, as the median of several passes. The kernel processes a packet
// in the sender's thread, unless its softirq thread is awake. A pass must be long, because the kernel frees the memory of
// the last packets afterwards.
func (f *balancing) cost(packets int, send func(k int)) float64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var costs []float64
	for range passes {
		deferred := f.kernelThreads(softirqThread)
		took := f.threadTime(func() {
			for k := range packets {
				send(k)
			}
		})
		costs = append(costs, (took+float64(f.kernelThreads(softirqThread)-deferred))/float64(packets))
	}
	fmt.Printf("%s: a packet takes %s\n", f.name, span(costs))
	return median(costs)
}

const softirqThread = "ksoftirqd/"

// passed returns how many packets of a service have passed the owner.
func (f *balancing) passed(to netip.Addr, port byte) uint64 {
	f.has("d1")
	time.Sleep(5 * time.Second) // the kernel adds up its counters every two seconds
	t, err := f.tables["d1"].Entries([]ipvs.Key{{Protocol: ipvs.TCP, Addr: to, Port: uint16(port)}})
	if len(t) == 0 || len(t[0].Destinations) == 0 {
		f.try(errors.Join(errors.New("the service is missing"), err))
	}
	return t[0].Destinations[0].Stats.PacketsIn
}

// threadTime returns the nanoseconds that the calling thread spends in a function. It must be locked.
func (f *balancing) threadTime(do func()) float64 {
	var before, after unix.Timespec
	f.try(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before))
	do()
	f.try(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after))
	return float64(after.Nano() - before.Nano())
}
