package bench

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	relay "quorate/cluster/flows"
	"quorate/ipvs/connsync"
	"quorate/node/host/supervisor"
)

const activeVIP = "198.51.100.10"

// churned is one director's result of a churn.
type churned struct {
	Conns, Queued int    // connections offered; the longest queue
	Table         int    // connections in the table afterwards
	Dropped       uint64 // since the start

	Established int
	Displaced   uint64
	Overloaded  bool // reports were dropped
}

// churn reports connections to an active-active VIP, and closes each a second later. Without a rate, it
// goes as fast as the queue drains. With l.Conns, it opens that many at once and closes none.
func (s *sharer) churn(l load) (d done) {
	if err := s.wait(0); err != nil {
		return done{Err: err.Error()}
	}
	e, err := established(netip.MustParseAddrPort("10.0.0.1:1024"), activeVIP+":80", "10.0.0.221:80")
	if err != nil {
		return done{Err: err.Error()}
	}
	const open, finWait = 1, 4
	first, closed, began := s.said, s.said, time.Now()
	report := func(from, to int, state byte) {
		if e.SetTimeout(900); state == finWait {
			e.SetTimeout(120)
		}
		for ; from < to; from += 500 {
			h := relay.Heard{Count: min(to-from, 500)}
			for k := range h.Count {
				e[9] = state
				binary.BigEndian.PutUint32(e[24:], uint32(s.base+from+k))
				h.Entries = connsync.AppendEntry(h.Entries, e)
			}
			s.seq++
			s.Hear(supervisor.Flows{Heard: &h, Seq: s.seq})
		}
	}
	busy := func(limit int) bool {
		unread, queued := s.took.Load() != s.seq, s.Status().Waiting
		d.Churned.Queued = max(d.Churned.Queued, queued)
		return unread || queued > limit
	}
	var opened []int // s.said at each tenth of a second
	// The checker worker forwards reports every 2 ms.
	for age := time.Duration(0); age < l.For; age = time.Since(began) {
		to := max(s.said, first+int(age.Seconds()*float64(l.Rate)))
		if l.Rate == 0 && !busy(4000) {
			to += 2000
		}
		report(s.said, to, open)
		for s.said = to; len(opened) <= int(age/(100*time.Millisecond)); {
			opened = append(opened, to)
		}
		if k := len(opened) - 11; k >= 0 {
			report(closed, opened[k], finWait)
			closed = opened[k]
		}
		time.Sleep(2 * time.Millisecond)
	}
	for busy(0) { // a close would replace its queued open
		time.Sleep(5 * time.Millisecond)
	}
	report(closed, s.said, finWait)
	report(s.said, s.said+l.Conns, open)
	for s.said += l.Conns; busy(0); {
		time.Sleep(5 * time.Millisecond)
	}
	st := s.Status()
	d.Churned.Conns, d.Churned.Table = s.said-first, st.Conns
	d.Churned.Displaced, d.Churned.Overloaded = st.Displaced, st.Scan != nil && st.Scan.Repair
	if l.For == 0 && l.Conns == 0 {
		d.Churned.Established = s.Established()
	}
	for _, n := range st.Dropped {
		d.Churned.Dropped += n
	}
	return d
}

// churn loads the first so many directors at once. It returns the totals and each director's CPU time.
func (s *ownStore) churn(writers int, l load) (all churned, cpu []time.Duration) {
	l.Churn = true
	for _, c := range s.cmd {
		cpu = append(cpu, -clockOf(s, c.Process.Pid))
	}
	results := make([]done, writers)
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() { results[i] = s.load(i, l) })
	}
	wg.Wait()
	for i, c := range s.cmd {
		cpu[i] += clockOf(s, c.Process.Pid)
	}
	for _, d := range results {
		if d.Err != "" {
			s.Fatal(d.Err)
		}
		c := d.Churned
		all = churned{Conns: all.Conns + c.Conns, Queued: max(all.Queued, c.Queued), Table: max(all.Table, c.Table),
			Dropped: all.Dropped + c.Dropped}
	}
	return all, cpu
}

// BenchmarkActiveSync measures the cluster workers of 2, 4 and 8 directors that all report connections
// for one VIP. They are processes connected by TLS, with no kernel behind them. Rates are for the whole cluster.
func BenchmarkActiveSync(b *testing.B) {
	for _, n := range []int{2, 4, 8} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := startMembers(b, n, memberConfig{Sharing: true, Active: true})
			last, _ := s.churn(n, load{})
			fmt.Printf("\n%9s %9s %9s %12s %9s %8s\n", "directors", "offered/s", "synced/s",
				"CPU us/conn", "busiest", "dropped")
			for _, rate := range []int{1000, 10_000, 50_000, 0} {
				began, offered := time.Now(), fmt.Sprint(rate)
				l := load{Rate: rate / n, For: 4 * time.Second}
				if rate == 0 {
					offered, l.For = "most", 1500*time.Millisecond
				}
				got, cpu := s.churn(n, l)
				slices.Sort(cpu)
				each := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(got.Conns) }
				fmt.Printf("%9d %9s %9.0f %12.1f %9.1f %8d\n", n, offered,
					float64(got.Conns)/time.Since(began).Seconds(),
					each(cpu[(n-1)/2]), each(cpu[n-1]), got.Dropped-last.Dropped)
				last = got
			}
			overload(b, s)
			b.ReportMetric(0, "ns/op")
		})
	}
}

// overload checks that a burst fills a director's queue only to its limit, and that the rest is counted.
func overload(b *testing.B, s *ownStore) {
	const burst, queueAndBatch = 400_000, 204_000
	s.churn(1, load{Conns: 1}) // its table is now current
	before, _ := s.churn(1, load{})
	got, _ := s.churn(1, load{Conns: burst})
	synced, dropped := got.Table-before.Table, int(got.Dropped-before.Dropped)
	fmt.Printf("burst of %d: %d synced, %d dropped, at most %d queued\n", burst, synced, dropped, got.Queued)
	if synced+dropped != burst || got.Queued > queueAndBatch {
		b.Error("the queue exceeded its limit, or connections were lost without being counted")
	}
}
