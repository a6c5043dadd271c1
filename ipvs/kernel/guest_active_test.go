package kernel

import (
	"errors"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// TestActiveActive shows the kernel behaviour that active-active VIPs rely on.
func TestActiveActive(t *testing.T) {
	t.Parallel()
	if !testenv.InUML(t, testenv.Guest{Modules: []string{"ipv6", "ip_vs", "ip_vs_mh", "dummy"},
		Timeout: 2 * time.Minute}) {
		return
	}
	t.Run("synced entries", testSyncedEntries)
	t.Run("mh history", testMHHistory)
}

// TCP flags.
const (
	tcpFIN = 0x01
	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10
)

var (
	activeVIP    = netip.MustParseAddrPort("10.1.1.1:80")
	activeClient = netip.MustParseAddr("10.2.0.200")
)

func activeServer(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 2, 0, byte(10 + n)}) }

// sloppyDirector has sloppy_tcp, and routes directly to real servers behind a dummy interface.
type sloppyDirector struct {
	*director
	t     *testing.T
	raw   int
	model ipvs.Model // as in the checker worker, it knows the reserved weights
}

func newSloppyDirector(t *testing.T) *sloppyDirector {
	d := &sloppyDirector{director: newDirector(t), t: t}
	d.do(t, func() {
		link := &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Name: "servers"}}
		addr, err := netlink.ParseAddr("10.2.0.1/24")
		d.must(errors.Join(err, netlink.LinkAdd(link), netlink.AddrAdd(link, addr), netlink.LinkSetUp(link),
			os.WriteFile("/proc/sys/net/ipv4/vs/sloppy_tcp", []byte("1"), 0)))
		d.raw, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		d.must(err)
	})
	t.Cleanup(func() { _ = unix.Close(d.raw) })
	d.model = ipvs.NewModel(table(t, d.b))
	return d
}

func (d *sloppyDirector) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// program sets the weights of servers whose configured weight is the same. A negative one removes the server.
func (d *sloppyDirector) program(configured int, weights ...int) {
	want := parse(d.t, "-A -t 10.1.1.1:80 -s mh -b mh-fallback,mh-port")
	for n, w := range weights {
		if w >= 0 {
			want[0].Destinations = append(want[0].Destinations, ipvs.Destination{Addr: activeServer(n), Port: 80,
				Forward: ipvs.Direct, Weight: w, ReservedWeight: configured})
		}
	}
	ipvs.BalanceMH(want[0].Destinations)
	d.must(d.b.Apply(d.model.Plan(want, nil)))
	d.model = ipvs.NewModel(want)
	have, err := d.b.Entries([]ipvs.Key{want[0].Service.Key})
	d.must(errors.Join(err, d.b.Apply(ipvs.Reorder(want, have))))
}

func (d *sloppyDirector) send(port uint16, packets ...byte) {
	h := ipv4.Header{Version: 4, Len: ipv4.HeaderLen, TotalLen: 40, TTL: 64, Protocol: unix.IPPROTO_TCP,
		Src: activeClient.AsSlice(), Dst: activeVIP.Addr().AsSlice()}
	for _, flags := range packets {
		b, err := h.Marshal()
		b = append(b, byte(port>>8), byte(port), 0, 80, 0, 0, 0, 1, 0, 0, 0, 1, 5<<4, flags, 0xff, 0xff, 0, 0, 0, 0)
		d.must(errors.Join(err, unix.Sendto(d.raw, b, 0, &unix.SockaddrInet4{Addr: activeVIP.Addr().As4()})))
	}
}

func (d *sloppyDirector) inject(protocol byte, port uint16, server int, state uint16, flags connsync.Flags) {
	const direct, noOutput = 3, 0x80
	e, err := connsync.Conn{Protocol: protocol, Flags: flags | direct | noOutput, State: state, Timeout: 100,
		Client: netip.AddrPortFrom(activeClient, port), Virtual: activeVIP,
		Server: netip.AddrPortFrom(activeServer(server), 80)}.Entry()
	d.must(errors.Join(err, d.sync.Inject(d.t.Context(), e, 1)))
}

func (d *sloppyDirector) expect(rule string, port uint16, server int, state string) {
	d.t.Helper()
	got := slices.DeleteFunc(d.conns(d.t), func(c ipvs.Conn) bool {
		return c.Client.Port() != port || c.Expires == 0 // a replaced entry is listed until the next tick
	})
	if len(got) != 1 || got[0].State != state || got[0].Server.Addr() != activeServer(server) {
		d.t.Errorf("%s: got %+v, want %s on %v", rule, got, state, activeServer(server))
	}
}

func testSyncedEntries(t *testing.T) {
	const tcp, udp, established, finWait, closed = unix.IPPROTO_TCP, unix.IPPROTO_UDP, 1, 4, 6
	d := newSloppyDirector(t)
	d.program(1, 1, 0) // the hash picks server 0
	d.send(1, tcpACK)
	d.expect("an ACK makes an entry", 1, 0, "ESTABLISHED")
	d.inject(tcp, 1, 1, finWait, connsync.Inactive)
	d.expect("a close on another server is ignored", 1, 0, "ESTABLISHED")
	d.inject(tcp, 1, 1, established, 0)
	d.expect("an open entry corrects the server", 1, 1, "ESTABLISHED")
	d.send(1, tcpFIN|tcpACK, tcpACK)
	d.expect("a synced entry follows the packets", 1, 1, "FIN_WAIT")
	d.inject(tcp, 1, 1, established, 0)
	d.expect("an injection overwrites a close", 1, 1, "ESTABLISHED")
	d.send(1, tcpFIN|tcpACK, tcpSYN, tcpACK)
	d.expect("port reuse after a FIN keeps the server", 1, 1, "ESTABLISHED")

	d.inject(tcp, 2, 1, closed, connsync.Inactive)
	d.send(2, tcpACK)
	d.expect("a closed entry absorbs a stray ACK", 2, 1, "CLOSE")
	d.send(2, tcpSYN, tcpACK)
	d.expect("port reuse after a reset is scheduled", 2, 0, "ESTABLISHED")
	d.send(3, tcpRST, tcpFIN|tcpACK)
	d.expect("a FIN makes a closed entry", 3, 0, "CLOSE")

	d.inject(udp, 4, 0, 0, connsync.Inactive)
	d.inject(udp, 4, 1, 0, connsync.Inactive)
	d.expect("a UDP flow keeps its server", 4, 0, "UDP")
	d.inject(udp, 4, 1, 0, 0)
	d.inject(udp, 4, 1, 0, connsync.Inactive)
	d.expect("unless the entry is activated", 4, 1, "UDP")
}

// choices returns the servers that the hash picks for mid-stream packets, by client port.
func (d *sloppyDirector) choices(from, n uint16) map[uint16]netip.AddrPort {
	for k := range n {
		d.send(from+k, tcpACK)
	}
	servers := map[uint16]netip.AddrPort{}
	for _, c := range d.conns(d.t) {
		if c.Client.Port() >= from {
			servers[c.Client.Port()] = c.Server
		}
	}
	return servers
}

// testMHHistory compares a director after random failures, drains and weight changes with a new one.
// The last server stays in the pool, so every reordering moves it, along with a synced connection.
func testMHHistory(t *testing.T) {
	const flows = 1000
	for _, servers := range []int{4, 10, 60} {
		rng := rand.New(rand.NewPCG(uint64(servers), 32))
		old, fresh := newSloppyDirector(t), newSloppyDirector(t)
		weights, configured, last := slices.Repeat([]int{100}, servers), 100, servers-1
		old.program(configured, weights...)
		old.inject(unix.IPPROTO_TCP, 1, last, 1, 0)
		for range 40 {
			configured = 50 + 50*rng.IntN(2)
			weights[rng.IntN(min(last, 8))] = []int{-1, -1, 0, 0, 37, 99, 100}[rng.IntN(7)]
			old.program(configured, weights...)
		}
		// With this setting, a packet would end the entry if it were still bound to a deleted server.
		old.do(t, func() { old.must(os.WriteFile("/proc/sys/net/ipv4/vs/expire_nodest_conn", []byte("1"), 0)) })
		old.send(1, tcpFIN|tcpACK)
		old.expect("a synced connection survives reordering", 1, last, "FIN_WAIT")
		fresh.program(configured, weights...)
		if a, b := old.choices(1000, flows), fresh.choices(1000, flows); len(a) != flows || !maps.Equal(a, b) {
			t.Errorf("weights %v: the directors placed %d and %d flows, not all alike", weights, len(a), len(b))
		}
	}
}
