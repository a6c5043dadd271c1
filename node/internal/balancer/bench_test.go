package balancer

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node/internal/event"
)

// benchConfig has virtual servers whose real servers have one HTTP check each.
func benchConfig(b testing.TB, services, servers int, option string) *config.Config {
	var text strings.Builder
	for v := range services {
		fmt.Fprintf(&text, "virtual_server 10.1.%d.%d 80 {\n lb_algo wrr\n lb_kind NAT\n protocol TCP\n delay_loop 5\n %s\n",
			v>>8, v&255, option)
		for r := v * servers; r < (v+1)*servers; r++ {
			fmt.Fprintf(&text, " real_server 10.2.%d.%d 80 {\n HTTP_GET {\n url {\n path /\n }\n }\n }\n", r>>8, r&255)
		}
		text.WriteString("}\n")
	}
	c, found := config.Parse("k", config.Files{"k": text.String()}, config.Options{})
	if found.HasErrors() {
		b.Fatal(found)
	}
	return c
}

// startOnEmptyTable runs a new machine until it has asked for all its services.
func startOnEmptyTable(c *config.Config, members []string) *Services {
	s := NewServices()
	s.Step(0, event.Members{Self: "d1", Names: members})
	s.Step(0, event.Configure{Config: c})
	s.Ready()
	s.Step(0, event.TableRead{})
	s.Ready()
	return s
}

func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkStart also reports the heap that the machine retains, without its configuration.
func BenchmarkStart(b *testing.B) {
	const servers = 4
	for _, tt := range []struct {
		name, option string
		services     int
		members      []string
	}{
		{name: "1000", services: 1000},
		{name: "10000", services: 10000},
		{name: "10000-alpha", services: 10000, option: "alpha"},
		{name: "1000-connsync", services: 1000, members: []string{"d1", "d2"}},
	} {
		b.Run(tt.name, func(b *testing.B) {
			c := benchConfig(b, tt.services, servers, tt.option)
			b.ReportAllocs()
			for b.Loop() {
				startOnEmptyTable(c, tt.members)
			}
			before := liveHeap()
			s := startOnEmptyTable(c, tt.members)
			b.ReportMetric((liveHeap()-before)/float64(tt.services*servers), "retained-B/server")
			runtime.KeepAlive(s)
			runtime.KeepAlive(c)
		})
	}
}

// BenchmarkCheck measures one successful attempt of a check: its timer, RunProbe and ProbeResult.
func BenchmarkCheck(b *testing.B) {
	for _, size := range [][2]int{{1000, 4}, {4, 1000}} {
		b.Run(fmt.Sprintf("%dx%d", size[0], size[1]), func(b *testing.B) {
			s := startOnEmptyTable(benchConfig(b, size[0], size[1], ""), nil)
			var now time.Duration
			var pending []event.Action
			b.ReportAllocs()
			for b.Loop() {
				for answered := false; !answered; pending = pending[1:] {
					for len(pending) == 0 {
						now, _ = s.Deadline()
						s.Step(now, event.Tick{})
						pending = s.Ready()
					}
					if p, ok := pending[0].(event.RunProbe); ok {
						s.Step(now, event.ProbeResult{ID: p.ID, Result: checker.Result{OK: true, Detail: "200"}})
						answered = true
					}
				}
			}
		})
	}
}
