package bench

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/base/conntab"
	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/sim/netns"
	"quorate/sim/uml"
)

// flowsGuest is set in the guest of a benchmark of connections.
const flowsGuest = "QUORATE_BENCH_FLOWS"

// onIPVS runs the calling benchmark in a guest, whose kernel has IPVS, and returns false, or
// returns true there.
func onIPVS(b *testing.B) bool {
	b.Helper()
	if os.Getenv(flowsGuest) != "" {
		return true
	}
	testenv.NeedUML(b)
	testenv.Need(b, "keepalived")
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	code, err := uml.Run(context.Background(), uml.Job{MemoryMB: 1024, Timeout: 9 * time.Minute,
		Stdout:     os.Stdout,
		KernelArgs: []string{fmt.Sprint("ip_vs.conn_tab_bits=", conntab.PackagedBits)},
		Argv:       []string{self, "-test.run=^$", "-test.bench=^" + b.Name() + "$", "-test.benchtime=1x"},
		Env: []string{flowsGuest + "=1", binEnv + "=" + os.Getenv(binEnv), "BENCH_LOG=" +
			os.Getenv("BENCH_LOG")}})
	if err != nil || code != 0 {
		b.Fatalf("exit status %d, %v", code, err)
	}
	b.ReportMetric(0, "ns/op")
	return false
}

// balancedFile is one service, whose real server is there and does not answer.
const balancedFile = `vrrp_instance V {
    interface eth0
    virtual_router_id 7
    version 3
    advert_int 0.5
    @d1 priority 150
    @d2 priority 120
    @d3 priority 100
    virtual_ipaddress {
        ` + vip + `
    }
}
virtual_server ` + vip + ` 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 10.9.0.21 80 {
    }
}
`

// balancing is directors, the first of which is the owner, with a host that opens connections by
// three packets: the director sees what clients send, and no more, as with any direct routing. The
// kernel's own daemon tells of a connection after the third.
type balancing struct {
	*pair
	tables map[string]ipvs.Backend
	opened int
	raw    int // socket
	// A packet allocates nothing, because the garbage collector would be measured with it.
	buffer  [80]byte
	to      unix.SockaddrInet4
	closers []io.Closer // besides the tables
}

// newBalancing has the directors share connections.
func newBalancing(p *pair) *balancing {
	p.Helper()
	f := newClients(p)
	p.holds("d1", time.Minute)
	f.warmUp()
	return f
}

// newClients adds the client and the real server.
func newClients(p *pair) *balancing {
	p.Helper()
	f := &balancing{pair: p, tables: map[string]ipvs.Backend{}, to: unix.SockaddrInet4{Addr: vipAddr.As4()}}
	_, err := p.lab.AddHost("rs", "10.9.0.21/24")
	p.try(err)
	client, err := p.lab.AddHost("client", "10.9.0.20/24")
	p.try(err)
	p.try(client.Do(func() (err error) {
		f.raw, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		return err
	}))
	p.Cleanup(func() { _ = unix.Close(f.raw) })
	return f
}

// warmUp returns when connections are being synced.
func (f *balancing) warmUp() {
	f.Helper()
	for end := time.Now().Add(time.Minute); f.has("d2") == 0; time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			f.Fatalf("%s: d2 hears of no connection; d1 has %d", f.name, f.has("d1"))
		}
		f.open()
	}
	time.Sleep(5 * time.Second) // until all of these are there, and it is at rest
}

// newMulticast is keepalived with the kernel's own sync daemon.
func newMulticast(b *testing.B, conf string) *balancing {
	b.Helper()
	lab, err := netns.New(labFor(conf))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = lab.Close() })
	p := &pair{TB: b, lab: lab, conf: filepath.Join(b.TempDir(), "keepalived.conf"),
		daemon: daemon{peer.name, func(conf, host string) []string {
			return slices.DeleteFunc(peer.argv(conf, host), func(a string) bool { return a == "-P" })
		}}}
	p.try(os.WriteFile(p.conf, []byte("global_defs {\n    lvs_sync_daemon eth0 V\n}\n"+conf), 0o600))
	for i, name := range []string{"d1", "d2"} {
		_, err := lab.AddHost(name, fmt.Sprintf("10.9.0.%d/24", i+1))
		p.try(err)
		p.start(name)
	}
	return newBalancing(p)
}

// open sends what a client sends to open a connection.
func (f *balancing) open() { f.send(0x02, 0x10, 0x18) } // SYN, ACK, and a request: RFC 9293 3.1

// send sends packets with the given TCP flags from a new client port.
func (f *balancing) send(packets ...byte) {
	f.segments(f.opened, packets...)
	f.opened++
}

// segments sends packets with the given TCP flags on the connection with a number.
func (f *balancing) segments(conn int, packets ...byte) {
	from := netip.AddrFrom4([4]byte{10, 9, 0, byte(200 + conn/50_000)})
	for _, flags := range packets {
		f.packet(from, unix.IPPROTO_TCP, segment(10_000+conn%50_000, 80, flags))
	}
}

func segment(from int, to, flags byte) []byte {
	return []byte{byte(from >> 8), byte(from), 0, to, 0, 0, 0, 1, 0, 0, 0, 1, 5 << 4, flags, 0xff, 0xff, 0, 0, 0, 0}
}

// packet sends to the VIP. IPVS does not look at the checksum of what it does not change.
func (f *balancing) packet(from netip.Addr, protocol byte, payload []byte) {
	b := append(f.buffer[:0], 0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0) // the kernel adds the length
	source := from.As4()
	b = append(append(append(b, source[:]...), f.to.Addr[:]...), payload...)
	f.try(unix.Sendto(f.raw, b, 0, &f.to))
}

var vipAddr = netip.MustParseAddr(vip)

// has is how many open connections the kernel of a director has.
func (f *balancing) has(director string) int {
	f.Helper()
	if f.tables[director] == nil {
		f.try(f.lab.Host(director).Do(func() error {
			t, err := kernel.OpenNetlink()
			f.tables[director] = t
			return err
		}))
	}
	t, err := f.tables[director].Entries([]ipvs.Key{{Protocol: ipvs.TCP, Addr: netip.MustParseAddr(vip),
		Port: 80}})
	if err != nil || len(t) == 0 || len(t[0].Destinations) == 0 {
		return 0 // the service is not there yet
	}
	return int(t[0].Destinations[0].ActiveConns)
}

// latency opens so many connections, and returns how long each took to the other kernel, in order.
func (f *balancing) latency(rate, conns int) (took []float64) {
	f.Helper()
	had := f.has("d2")
	var opened []time.Time
	for start := time.Now(); len(took) < conns; time.Sleep(10 * time.Millisecond) {
		for len(opened) < conns &&
			time.Since(start) >= time.Duration(len(opened))*time.Second/time.Duration(rate) {
			opened = append(opened, time.Now())
			f.open()
		}
		for n := f.has("d2") - had; len(took) < n; {
			took = append(took, ms(time.Since(opened[len(took)])))
		}
		if time.Since(opened[len(opened)-1]) > 20*time.Second {
			f.Fatalf("%s: %d of %d connections have come", f.name, len(took), len(opened))
		}
	}
	slices.Sort(took)
	return took
}

// BenchmarkFlowsLatency is the time from the first packet of a connection until the other
// director's kernel has it, beside the kernel's own multicast daemon.
func BenchmarkFlowsLatency(b *testing.B) {
	if !onIPVS(b) {
		return
	}
	loads := []struct {
		rate, conns int
		most        float64 // of what the kernel's own takes, which is faster when there is more to tell
	}{{1, 20, 0.08}, {20, 200, 0.09}, {200, 1000, 0.65}}
	rows := make([]row, 0, 3*len(loads))
	for _, l := range loads {
		name := fmt.Sprintf("connection to the other kernel, %d new/s: ", l.rate)
		rows = append(rows, row{what: name + "median", unit: "ms", most: l.most},
			row{what: name + "9 of 10", unit: "ms"}, row{what: name + "longest", unit: "ms"})
	}
	m := newMembers(b, 2)
	m.push(balancedFile)
	measure := func(who int, f *balancing) {
		for i, l := range loads {
			took := f.latency(l.rate, l.conns)
			for k, v := range []float64{median(took), took[len(took)*9/10], took[len(took)-1]} {
				rows[3*i+k].got[who] = []float64{v}
			}
		}
		_ = f.lab.Close()
	}
	measure(0, newBalancing(m.pair))
	measure(1, newMulticast(b, balancedFile))
	judge(b, rows)
}
