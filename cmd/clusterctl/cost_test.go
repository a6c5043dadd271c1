package main

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/program/console"
)

// services returns a file with n services, each with four real servers that have HTTP checks.
func services(n, priority int, weight func(service int) int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "vrrp_instance A {\n  interface eth0\n  virtual_router_id 5\n  priority %d\n"+
		"  virtual_ipaddress {\n    192.0.2.1\n  }\n}\n", priority)
	for i := range n {
		fmt.Fprintf(&b, "virtual_server 192.0.2.1 %d {\n  delay_loop 6\n  lb_algo wlc\n  lb_kind NAT\n  protocol TCP\n", i+1)
		for k := range 4 {
			fmt.Fprintf(&b, "  real_server 10.%d.%d.%d 80 {\n    weight %d\n    HTTP_GET {\n      url {\n"+
				"        path /health\n        status_code 200\n      }\n      connect_timeout 3\n      retry 3\n"+
				"      delay_before_retry 3\n    }\n  }\n", k, i/250, i%250+1, weight(i))
		}
		b.WriteString("}\n")
	}
	return b.String()
}

// costlyCommands are compared with check. The limits are per service, and about 1.5 times what is needed.
var costlyCommands = []struct {
	name, line    string
	allocs, bytes uint64
}{
	{"diff", "diff old.conf one.conf", 170, 37_000},
	{"diff-all-services", "diff old.conf all.conf", 450, 73_000},
	{"import", "import d1=old.conf", 120, 70_000},
	{"import-two", "import d1=old.conf d2=one.conf", 240, 113_000},
}

// withServices writes the files of costlyCommands, and returns a function that runs a command on them.
func withServices(t testing.TB, n int) (run func(line string)) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{
		"old.conf": services(n, 100, func(int) int { return 3 }),
		"all.conf": services(n, 150, func(int) int { return 4 }),
		"one.conf": services(n, 150, func(i int) int { return map[bool]int{false: 3, true: 4}[i == n/2] }),
	})
	return func(line string) {
		var errs strings.Builder
		if code := execute(t.Context(), append(strings.Fields(line), "--socket", "none"),
			console.Streams{Out: io.Discard, Err: &errs}); code != 0 {
			t.Fatalf("%s: exit status %d\n%s", line, code, &errs)
		}
	}
}

// Every further parse of a file, and every map or string per line, shows in the allocations.
func TestLargeFileAllocations(t *testing.T) {
	testenv.Heavy(t)
	const n = 500
	run := withServices(t, n)
	run("check old.conf") // builds the keyword tables
	for _, c := range costlyCommands {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		run(c.line)
		runtime.ReadMemStats(&after)
		allocs, bytes := (after.Mallocs-before.Mallocs)/n, (after.TotalAlloc-before.TotalAlloc)/n
		if allocs > c.allocs || bytes > c.bytes {
			t.Errorf("%s: %d allocations and %d bytes per service, want at most %d and %d",
				c.line, allocs, bytes, c.allocs, c.bytes)
		}
	}
}

// BenchmarkLargeFile reports the CPU time of each command as a multiple of that of check, which runs in
// turns with it.
func BenchmarkLargeFile(b *testing.B) {
	run := withServices(b, 10_000)
	cost := func(line string) time.Duration {
		debug.FreeOSMemory() // a new process has to fault its pages in
		start := testenv.CPUTime(b)
		run(line)
		return testenv.CPUTime(b) - start
	}
	for _, c := range costlyCommands {
		b.Run(c.name, func(b *testing.B) {
			var check, own time.Duration
			for b.Loop() {
				check += cost("check old.conf")
				own += cost(c.line)
			}
			b.ReportMetric(float64(own)/float64(check), "x-check")
			b.ReportMetric(own.Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}
