package bench

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// costFile has the default advert interval, a TCP service and a UDP service.
var costFile = strings.Replace(balancedFile, "advert_int 0.5", "advert_int 1", 1) + `virtual_server ` + vip + ` 53 {
    lb_algo rr
    lb_kind DR
    protocol UDP
    real_server 10.9.0.21 53 {
    }
}
`

const (
	costRate  = 5000 // connections or queries per second
	costConns = 4 * costRate
	// costOpen is how many connections are open at a time, so that each lasts 200 ms.
	costOpen = costRate / 5
)

// BenchmarkSyncCost counts the instructions that a pair spends on connection sync, beside keepalived with the
// kernel's sync daemons. It needs a guest whose clock counts instructions:
//
//	scripts/qemu-test 6.1 ./bench BenchmarkSyncCost
func BenchmarkSyncCost(b *testing.B) {
	if os.Getenv("QUORATE_TEST_QEMU") == "" {
		b.Skip("run it with scripts/qemu-test")
	}
	const unit = "instructions"
	rows := []row{
		packetRow,
		{what: "syncing one connection, owner", unit: unit, most: 10},
		{what: "syncing one connection, backup", unit: unit, most: 4},
		{what: "one DNS query, owner", unit: unit},
		{what: "one DNS query, backup", unit: unit},
		{what: "idle owner, per second", unit: unit, most: 40},
	}
	measure := func(who int, f *balancing) {
		time.Sleep(30 * time.Second) // the work that follows a start has ended
		idle := f.spend("idle", func() { time.Sleep(60 * time.Second) })
		conns := f.spend("connections", f.churn).above(idle)
		queries := f.spend("queries", f.query).above(idle)
		for k, v := range []float64{f.perPacket(), conns[0] / costConns, conns[1] / costConns,
			queries[0] / costConns, queries[1] / costConns, idle.rate(0)} {
			rows[k].got[who] = []float64{max(0, v)}
		}
		_ = f.lab.Close()
	}
	m := newMembers(b, 2)
	m.push(costFile)
	measure(0, newBalancing(m.pair))
	measure(1, newMulticast(b, costFile))
	judge(b, rows)
}

var packetRow = row{what: "one forwarded packet", unit: "instructions", most: 1.08}

// BenchmarkPacketCost measures only the first row of BenchmarkSyncCost, which takes much less time.
func BenchmarkPacketCost(b *testing.B) {
	if os.Getenv("QUORATE_TEST_QEMU") == "" {
		b.Skip("run it with scripts/qemu-test")
	}
	r := packetRow
	measure := func(who int, f *balancing) {
		time.Sleep(10 * time.Second) // the rules that follow a takeover have been removed
		r.got[who] = []float64{f.perPacket()}
		fmt.Printf("%s: %.0f instructions\n", f.name, r.got[who][0])
		_ = f.lab.Close()
	}
	m := newMembers(b, 2)
	m.push(costFile)
	measure(0, newBalancing(m.pair))
	measure(1, newMulticast(b, costFile))
	judge(b, []row{r})
}

// spending is the CPU time of the owner and the backup in a period.
type spending struct {
	cpu    [2]time.Duration
	period time.Duration
}

func (s spending) rate(director int) float64 { return float64(s.cpu[director]) / s.period.Seconds() }

// above returns the nanoseconds that an idle director would not have spent.
func (s spending) above(idle spending) (extra [2]float64) {
	for k, cpu := range s.cpu {
		extra[k] = float64(cpu) - idle.rate(k)*s.period.Seconds()
	}
	return extra
}

// spend measures both directors during some work, and prints each process's share.
func (f *balancing) spend(what string, work func()) (s spending) {
	before, began := f.clocks(), time.Now()
	work()
	s.period = time.Since(began)
	for k, after := range f.clocks() {
		fmt.Printf("%s, %s, d%d, in %.1f s:", f.name, what, k+1, s.period.Seconds())
		for _, name := range slices.Sorted(maps.Keys(after)) {
			used := after[name] - before[k][name]
			s.cpu[k] += used
			fmt.Printf(" %s %.1f ms,", name, ms(used))
		}
		fmt.Println()
	}
	return s
}

// clocks returns the CPU time of the owner's and the backup's processes, with the kernel's sync threads.
func (f *balancing) clocks() (used [2]map[string]time.Duration) {
	for k := range used {
		used[k] = map[string]time.Duration{}
		list, err := f.lab.Host(fmt.Sprint("d", k+1)).Processes()
		f.try(err)
		for _, p := range list {
			name := "main"
			if at := slices.IndexFunc(p.Args, func(a string) bool { return strings.HasPrefix(a, "--worker=") }); at >= 0 {
				name = strings.TrimPrefix(p.Args[at], "--worker=")
			}
			used[k][name] += clockOf(f, p.PID)
		}
	}
	// A thread's name does not tell its director. Only the owner's sender and the backup's receiver have work.
	names, _ := filepath.Glob("/kernel-proc/[0-9]*/comm") // the lab has its own PID namespace
	for _, path := range names {
		name, _ := os.ReadFile(path)
		for k, prefix := range []string{"ipvs-m:", "ipvs-b:"} {
			if strings.HasPrefix(string(name), prefix) {
				stat, err := os.ReadFile(filepath.Join(filepath.Dir(path), "schedstat"))
				f.try(err)
				ran, err := strconv.ParseInt(strings.Fields(string(stat))[0], 10, 64)
				f.try(err)
				used[k]["kernel"] += time.Duration(ran)
			}
		}
	}
	return used
}

// paced calls do n times at costRate, and then waits until sync has settled.
func paced(n int, do func(k int)) {
	began := time.Now()
	for k := range n {
		if k%10 == 0 {
			time.Sleep(time.Until(began.Add(time.Duration(k) * time.Second / costRate)))
		}
		do(k)
	}
	time.Sleep(4 * time.Second)
}

// churn opens and closes connections of six packets.
func (f *balancing) churn() {
	first := f.opened
	paced(costConns+costOpen, func(k int) {
		if k < costConns {
			f.open()
		}
		if k >= costOpen {
			f.segments(first+k-costOpen, 0x10, 0x11, 0x10) // ACK, FIN, ACK
		}
	})
}

// query sends one datagram from each of many ports.
func (f *balancing) query() {
	paced(costConns, func(k int) {
		header := binary.BigEndian.AppendUint16(nil, uint16(10_000+k))
		f.packet(netip.MustParseAddr("10.9.0.200"), unix.IPPROTO_UDP, append(header, 0, 53, 0, 8, 0, 0))
	})
}

// perPacket returns the time for a packet of an established connection. The sender's thread does all the
// work, from the client through the owner to the real server.
func (f *balancing) perPacket() float64 {
	const packets = 500
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	now := func() float64 {
		var ts unix.Timespec
		f.try(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts))
		return float64(ts.Nano())
	}
	f.open()
	var rounds []float64
	for range 21 {
		began := now()
		f.segments(f.opened-1, slices.Repeat([]byte{0x10}, packets)...)
		rounds = append(rounds, (now()-began)/packets)
	}
	return median(rounds)
}
