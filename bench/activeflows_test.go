package bench

import (
	"fmt"
	"net/netip"
	"regexp"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/ipvs"
)

// activeFile needs no router: the client has a static route to d1.
const activeFile = `cluster {
    bgp {
        kernel_table 100
        active_active ` + vip + `
    }
}
virtual_server ` + vip + ` 80 {
    lb_algo mh
    mh-port
    lb_kind DR
    protocol TCP
    real_server 10.9.0.21 80 {
    }
}
`

// BenchmarkActiveKernel measures whole directors with IPVS, which all report connections for one VIP.
// Then it floods one director with reports, and checks that forwarding continues.
func BenchmarkActiveKernel(b *testing.B) {
	if !onIPVS(b) {
		return
	}
	for _, n := range []int{2, 4, 8} {
		const conns, rate = 8000, 2000
		m := newMembers(b, n)
		m.push(activeFile)
		f := newClients(m.pair)
		m.try(m.lab.Host("client").Command(b.Context(), "ip", "route", "add", vip, "via", "10.9.0.1").Run())
		f.warmUp()
		all, before := f.has("d1")+conns, m.used(m.names)
		var wg sync.WaitGroup
		for k := range n {
			wg.Go(func() { f.tell(k, conns/n, rate/n) })
		}
		wg.Wait()
		for _, name := range m.names {
			want := all - conns/n // a kernel does not get its own reports back
			if f.wait(name, want); f.has(name) < want {
				b.Errorf("%s has %d of %d connections", name, f.has(name), want)
			}
		}
		var busiest time.Duration
		for k, used := range m.used(m.names) {
			busiest = max(busiest, used-before[k])
		}
		fmt.Printf("%d directors, %d new/s: the busiest clusterd uses %d us per connection\n", n, rate,
			busiest.Microseconds()/conns)
		if n == 2 {
			f.forwardSaturated(m)
		}
		_ = m.lab.Close()
	}
}

func (f *balancing) forwardSaturated(m *members) {
	const flood, rate, conns = 1_000_000, 500_000, 1000
	before := f.forwarded()
	var flooding sync.WaitGroup
	flooding.Go(func() { f.tell(0, flood, rate) })
	for range conns {
		f.send(0x10) // an ACK of a connection that d1 does not know
		time.Sleep(3 * time.Millisecond)
	}
	flooding.Wait()
	time.Sleep(3 * time.Second) // the kernel sums its counters every two seconds
	got := f.forwarded() - before
	fmt.Printf("while sync is saturated, %d of %d mid-stream packets are forwarded\n", got, conns)
	if got != conns {
		f.Error("forwarding depends on connection sync")
	}
	overloaded := regexp.MustCompile("overload: new|is not reading the updates|sent updates faster")
	poll.Eventually(m, "the drops are counted", poll.True(func() bool {
		out, _ := m.director("d1").Ctl(m.Context(), "sync", "status", "-o", "json")
		return overloaded.MatchString(out)
	}))
}

// forwarded returns the number of packets that d1 has sent to the real server.
func (f *balancing) forwarded() uint64 {
	t, err := f.tables["d1"].Entries([]ipvs.Key{{Protocol: ipvs.TCP, Addr: netip.MustParseAddr(vip), Port: 80}})
	f.try(err)
	return t[0].Destinations[0].Stats.PacketsIn
}
