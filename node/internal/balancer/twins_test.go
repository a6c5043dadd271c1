package balancer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
)

// TestSharedChecksChangeNothing runs two services with the same real servers through failures and reloads,
// with and without config.Options.ShareChecks.
func TestSharedChecksChangeNothing(t *testing.T) {
	var text strings.Builder
	for v := range 2 {
		fmt.Fprintf(&text, "virtual_server 10.1.0.%d 80 {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\ndelay_loop 5\n", v+1)
		for r := range 3 {
			fmt.Fprintf(&text, "real_server 10.2.0.%d 80 {\nTCP_CHECK {\n}\n}\n", r+1)
		}
		text.WriteString("}\n")
	}
	run := func(shareByGeneration ...bool) (trace []string) {
		s, now := NewServices(), time.Duration(0)
		var step func(event.Event)
		step = func(ev event.Event) {
			s.Step(now, ev)
			for _, a := range s.Ready() {
				switch a := a.(type) {
				case event.ReadTable:
					step(event.TableRead{})
				case event.Report:
					trace = append(trace, fmt.Sprint(now, a.Entry.Event, a.Entry.Detail))
				case event.RunProbe:
					k := a.Check.For(a.Server)
					trace = append(trace, fmt.Sprint(now, a.ID, a.Twins, k.Question()))
					result := event.ProbeResult{ID: a.ID}
					result.OK = k.Target().String() != "10.2.0.2:80"
					step(result)
				}
			}
		}
		for _, share := range shareByGeneration {
			c, _ := config.Parse("k", config.Files{"k": text.String()}, config.Options{ShareChecks: share})
			step(event.Configure{Config: c})
			for range 12 {
				now += time.Second
				step(event.Tick{})
			}
		}
		return trace
	}
	want := run(false, false, false)
	if !strings.Contains(strings.Join(want, "\n"), "TCP_CHECK to 10.2.0.2:80") {
		t.Fatalf("no check failed:\n%s", strings.Join(want, "\n"))
	}
	if got := run(true, false, true); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
