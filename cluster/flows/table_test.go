package flows

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

// load is batches of connections as a busy director tells of them.
func load(t testing.TB, to netip.Addr, conns, each int) (list [][]byte) {
	for from := 0; from < conns; from += each {
		p := part{vip: to, epoch: 1, seq: uint64(1 + from), count: each}
		for k := range each {
			c := conn(from+k, to, 1)
			// spread over more clients than one octet has
			c.Client = netip.AddrPortFrom(c.Client.Addr(), uint16(1024+(from+k)%60_000))
			a := c.Client.Addr().AsSlice()
			a[len(a)-3] = byte((from + k) / 60_000)
			client, _ := netip.AddrFromSlice(a)
			c.Client = netip.AddrPortFrom(client, c.Client.Port())
			p.entries = connsync.AppendEntry(p.entries, entry(t, c))
		}
		b := &batch{from: "d1", parts: []part{p}}
		list = append(list, b.encode())
	}
	return list
}

func owned(t testing.TB, to netip.Addr) *Table {
	table := NewTable(1)
	apply(t, table, claim{from: "d1", vips: []claimed{{to, 0}}}.encode())
	return table
}

func apply(t testing.TB, table *Table, data []byte) any {
	res, err := table.Apply(cluster.Entry{Data: data})
	if err != nil {
		t.Fatal(err)
	}
	return res
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// TestMemory: a connection takes at most 100 bytes.
func TestMemory(t *testing.T) {
	testenv.Heavy(t)
	for _, to := range []netip.Addr{vip, vip6} {
		for _, n := range []int{100_000, 200_000} { // before and after the index has grown
			before := heap()
			table := owned(t, to)
			for _, b := range load(t, to, n, 1000) {
				apply(t, table, b)
			}
			table.recent, table.recentBytes = nil, 0 // 8 MB at most, whatever there is
			each := float64(heap()-before) / float64(n)
			t.Logf("%d connections to %v: %.1f bytes each", n, to, each)
			if table.Len() != n || each > 100 {
				t.Errorf("%d of %d connections, %.1f bytes each", table.Len(), n, each)
			}
			runtime.KeepAlive(table)
		}
	}
}

func BenchmarkApply(b *testing.B) {
	for _, to := range []netip.Addr{vip, vip6} {
		const n, each = 1_000_000, 250
		batches := load(b, to, n, each)
		for _, again := range []bool{false, true} {
			b.Run(fmt.Sprintf("%v/known=%v", to, again), func(b *testing.B) {
				b.ReportAllocs()
				var table *Table
				k, seq := len(batches), uint64(0)
				for b.Loop() {
					if k == len(batches) {
						b.StopTimer()
						if k = 0; table == nil || !again {
							table, seq = owned(b, to), 0
							if again {
								for _, x := range batches {
									apply(b, table, x)
								}
								seq = n
							}
						}
						b.StartTimer()
					}
					x := batches[k]
					if k++; again { // in the first seconds of a table all is new, then most is known
						seq++
						renumber(x, to, seq)
					}
					apply(b, table, x)
				}
				b.ReportMetric(float64(b.N)*each/b.Elapsed().Seconds(), "conns/s")
			})
		}
	}
}

// renumber makes a batch of one address the next one.
func renumber(b []byte, to netip.Addr, seq uint64) {
	at := entryHead + 2 + len("d1") + 2 + to.BitLen()/8 + 8
	for k := range 8 {
		b[at+k] = byte(seq >> (56 - 8*k))
	}
}

// BenchmarkSweep is how long everybody waits every five seconds.
func BenchmarkSweep(b *testing.B) {
	table := owned(b, vip)
	for _, x := range load(b, vip, 1_000_000, 1000) {
		apply(b, table, x)
	}
	for b.Loop() {
		table.sweep()
	}
}

// BenchmarkHeard is what an owner's kernel says: a new connection, its end, and signs of life
// between.
func BenchmarkHeard(b *testing.B) {
	w := newWorld(b, nil, "d1")
	d := w.directors[0]
	d.takes(vip, true)
	w.run(time.Second)
	const each = 100
	now, k := w.now, 0
	for b.Loop() {
		var words []byte
		for range each {
			c := conn(k, vip, 1)
			c.Client = netip.AddrPortFrom(c.Client.Addr(), uint16(k))
			k++
			words = connsync.AppendEntry(words, entry(b, c))
		}
		now += time.Millisecond
		d.relay.Step(now, d.table, Heard{Entries: words, Count: each})
		for _, a := range d.relay.Ready() {
			if p, is := a.(Propose); is {
				res := apply(b, d.table, p.Entry(cluster.RequestID{}))
				d.relay.Step(now, d.table, Answered{ID: p.ID, Result: res})
			}
		}
	}
	b.ReportMetric(float64(b.N)*each/b.Elapsed().Seconds(), "conns/s")
}
