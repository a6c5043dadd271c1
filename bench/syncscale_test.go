package bench

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// BenchmarkSyncScale has the owner of a pair report 100,000 short connections a second for five minutes, beside
// a million long-lived ones. The directors are processes with the cluster worker's sync, connected by TLS.
func BenchmarkSyncScale(b *testing.B) {
	const longLived, rate, limitMB = 1_000_000, 100_000, 400
	s := startMembers(b, 2, memberConfig{Sharing: true, Owned: true})
	for range 10 {
		s.churn(1, load{Conns: longLived / 10})
	}
	minutes := 5
	if testing.Short() {
		minutes = 1
	}
	fmt.Printf("\n%6s %9s %9s %8s %11s %13s\n", "minute", "synced/s", "table", "CPU %", "unsent", "peak MB")
	for minute := range minutes {
		began := time.Now()
		got, cpu := s.churn(1, load{Rate: rate, For: time.Minute})
		took := time.Since(began)
		fmt.Printf("%6d %9.0f %9d %4.0f %3.0f %11d %8d %4d\n", minute+1, float64(got.Conns)/took.Seconds(), got.Table,
			100*cpu[0].Seconds()/took.Seconds(), 100*cpu[1].Seconds()/took.Seconds(), got.Queued, s.peakMB(0), s.peakMB(1))
	}
	for i := range s.cmd {
		got := s.load(i, load{Churn: true}).Churned
		if got.Established != longLived || got.Displaced > 0 || got.Overloaded || s.peakMB(i) > limitMB {
			b.Errorf("director %d: %+v, %d MB", i+1, got, s.peakMB(i))
		}
	}
	b.ReportMetric(0, "ns/op")
}

// peakMB is the most memory that a member has had.
func (s *ownStore) peakMB(member int) (mb int) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd[member].Process.Pid))
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	if _, bad := fmt.Sscan(line, &mb); err != nil || bad != nil {
		s.Fatal(err, bad)
	}
	return mb >> 10
}
