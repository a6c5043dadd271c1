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
// kernel's sync daemons.
func BenchmarkSyncCost(b *testing.B) {
	needInstructionClock(b)
	rows := []row{
		{what: "syncing one connection, owner", unit: instructions, most: 14.5},
		{what: "syncing one connection, backup", unit: instructions, most: 5.3},
		{what: "one short HTTP connection, packets and sync", unit: instructions, most: 1.16},
		{what: "one DNS query, owner", unit: instructions},
		{what: "one DNS query, backup", unit: instructions},
		{what: "idle owner, per second", unit: instructions, most: 115},
	}
	besideKeepalived(b, costFile, func(who int, f *balancing) {
		time.Sleep(30 * time.Second) // the work that follows a start has ended
		idle := f.spend("idle", func() { time.Sleep(60 * time.Second) })
		add := func(row int, v float64) { rows[row].got[who] = append(rows[row].got[who], max(0, v)) }
		for range 3 { // periodic work, such as a collection or a check of the host, falls into some rounds
			conns := f.spend("connections", f.churn).above(idle)
			add(0, conns[0]/costConns)
			add(1, conns[1]/costConns)
		}
		time.Sleep(3 * time.Minute) // those have expired
		for range 3 {
			var packets float64
			short := f.spend("short connections", func() { packets = f.requests() }).above(idle)
			add(2, (short[0]+packets)/costConns)
		}
		queries := f.spend("queries", f.query).above(idle)
		add(3, queries[0]/costConns)
		add(4, queries[1]/costConns)
		add(5, idle.rate(0))
	})
	judge(b, rows)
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
	for k, prefix := range []string{"ipvs-m:", "ipvs-b:"} {
		used[k]["kernel"] = f.kernelThreads(prefix)
	}
	return used
}

// kernelThreads returns the CPU time of those whose names have a prefix. It is 0 outside scripts/qemu-test.
func (f *balancing) kernelThreads(prefix string) (used time.Duration) {
	names, _ := filepath.Glob("/kernel-proc/[0-9]*/comm") // the lab has its own PID namespace
	for _, path := range names {
		if name, _ := os.ReadFile(path); strings.HasPrefix(string(name), prefix) {
			stat, err := os.ReadFile(filepath.Join(filepath.Dir(path), "schedstat"))
			f.try(err)
			ran, err := strconv.ParseInt(strings.Fields(string(stat))[0], 10, 64)
			f.try(err)
			used += time.Duration(ran)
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

// requests sends the six packets of many short connections, each at once. It returns the time that they took.
func (f *balancing) requests() (took float64) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	deferred := f.kernelThreads(softirqThread)
	paced(costConns, func(int) {
		took += f.threadTime(func() { f.send(0x02, 0x10, 0x18, 0x10, 0x11, 0x10) }) // SYN, ACK, request, ACK, FIN, ACK
	})
	return took + float64(f.kernelThreads(softirqThread)-deferred)
}

// query sends one datagram from each of many ports.
func (f *balancing) query() {
	paced(costConns, func(k int) {
		header := binary.BigEndian.AppendUint16(nil, uint16(10_000+k))
		f.packet(netip.MustParseAddr("10.9.0.200"), unix.IPPROTO_UDP, append(header, 0, 53, 0, 8, 0, 0))
	})
}
