package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
)

// Moves a VIP with 1,000 or 100,000 connections to d2 and back, by turns without drain_connections and with
// it. Each connection then has to work, through d2 and afterwards without it.
//
//	go test ./netns-tests -run '^$' -bench Drain -benchtime 1x -timeout 30m
func BenchmarkDrain(b *testing.B) {
	needLab(b)
	testenv.NeedRoot(b)
	for _, count := range []int{1000, 100_000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) { benchmarkDrain(b, count) })
	}
}

const (
	drainRounds = 5
	// busyConnections are in use during a move. They are so many that some are among the last that the new
	// owner learns.
	busyConnections = 500
)

func benchmarkDrain(b *testing.B, count int) {
	s := drainingSite{newWaitingSite(b, waitingConf{}, onRaft)}
	s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
	s.begin()
	all := s.openCrowd(count)
	all.exchange() // the first packets of a connection are acknowledged separately
	samples := map[string][]float64{}
	sample := func(unit string, value float64) { samples[unit] = append(samples[unit], value) }
	for range drainRounds {
		s.setCluster("")
		without := s.timeMove("d2", nil) // idle connections are not harmed
		s.timeMove("d1", nil)
		s.setCluster(drainFor(3600))
		before := s.costOf(all)
		var with moveTimes
		all.withSome(busyConnections, func(busy []connEnds) { with = s.timeMove("d2", busy) })
		during := s.costOf(all)
		all.withSome(busyConnections, func(busy []connEnds) { s.timeMove("d1", busy) })
		sample("s-to-new-without", without.newServed.Seconds())
		sample("s-to-new-with", with.newServed.Seconds())
		sample("s-to-old-with", with.oldServed.Seconds())
		sample("s-longer", (max(with.newServed, with.oldServed) - without.newServed).Seconds())
		sample("s-cpu-without", without.cpu.Seconds())
		sample("s-cpu-with", with.cpu.Seconds())
		sample("us-before", before.Seconds()*1e6)
		sample("us-during", during.Seconds()*1e6)
		sample("throughput-ratio", float64(before)/float64(during))
	}
	all.exchange()
	median := func(unit string) float64 { return slices.Sorted(slices.Values(samples[unit]))[drainRounds/2] }
	for unit, values := range samples {
		b.Logf("%s: %.2f", unit, values)
		b.ReportMetric(median(unit), unit)
	}
	b.ReportMetric(0, "ns/op")
	if ratio := median("throughput-ratio"); ratio < 0.5 {
		b.Errorf("the old connections keep %.2f of their throughput, want at least half", ratio)
	}
}

// setCluster pushes other lines of the cluster block, and gives the directors the time to copy a list.
func (s drainingSite) setCluster(lines string) {
	s.conf.cluster = lines
	s.push()
	time.Sleep(5 * time.Second)
}

// moveTimes count from the last new client that the former owner has served, so the command's own checks are
// left out.
type moveTimes struct {
	newServed, oldServed time.Duration
	cpu                  time.Duration // of both directors' processes
}

// timeMove moves the IPv4 VIP, while some old connections exchange messages.
func (s drainingSite) timeMove(to string, busy []connEnds) moveTimes {
	var (
		running    sync.WaitGroup
		arrived    time.Time
		hasArrived = make(chan struct{})
		recovered  time.Time
	)
	left, cpuBefore := time.Now(), s.directorsCPU()
	running.Go(func() {
		for isLast := false; !isLast; time.Sleep(10 * time.Millisecond) {
			select {
			case <-hasArrived:
				isLast = true
			default:
			}
			if err := exchangeOn(busy); err != nil {
				s.Errorf("an old connection has failed in the move to %s: %v", to, err)
				return
			}
			recovered = time.Now()
		}
	})
	running.Go(func() { s.prints("d1", "failover VI_A --yes "+either(to == "d1", "--undo", "--to d2"), 0) })
	end := left.Add(time.Minute)
	for ; arrived.IsZero() && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		switch s.quickAnswer() {
		case to:
			arrived = time.Now()
		case partnerOf(to):
			left = time.Now()
		}
	}
	close(hasArrived)
	if running.Wait(); arrived.IsZero() || s.Failed() {
		s.Fatalf("the move to %s has failed", to)
	}
	return moveTimes{arrived.Sub(left), recovered.Sub(left), s.directorsCPU() - cpuBefore}
}

// quickAnswer returns the director that answers a new client, without the second that a lost SYN would cost.
func (s drainingSite) quickAnswer() string {
	var conn net.Conn
	if err := s.lab.Host("client").Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", netip.AddrPortFrom(vip, localPort).String(), 50*time.Millisecond)
		return err
	}); err != nil {
		return err.Error()
	}
	defer func() { _ = conn.Close() }()
	// Without the keyword, a move can leave this very connection without an answer.
	defer time.AfterFunc(200*time.Millisecond, func() { _ = conn.Close() }).Stop()
	return answerOn(conn)
}

// costOf returns the CPU time for one request and its answer. The kernel takes a packet through all hosts in
// the sender's thread. The CPU time of the directors' processes in the meantime is included.
func (s drainingSite) costOf(c *crowd) time.Duration {
	const exchanges = 100_000
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	used := -s.directorsCPU()
	for range exchanges / c.count {
		used += c.exchange()
	}
	return (used + s.directorsCPU()) / exchanges
}

func (s drainingSite) directorsCPU() (sum time.Duration) {
	for _, d := range pair {
		list, err := s.lab.Host(d).Processes()
		s.check(err)
		for _, p := range list {
			sum += clockTime(int32(^p.PID<<3 | 2)) // as clock_getcpuclockid(3) makes it
		}
	}
	return sum
}

// clockTime returns 0 for the clock of a process that has ended.
func clockTime(clock int32) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(clock, &t)
	return time.Duration(t.Nano())
}
