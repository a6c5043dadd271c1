package elector

import (
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
)

const routeScriptConf = "vrrp_script dns {\nDNS_CHECK {\nname a\n}\nrise 2\nfall 2\ninit_fail\n}\n" +
	"cluster {\nbgp {\nkernel_table 9\nactive_active 192.0.2.1\ntrack_script {\ndns\n}\n}\n}\n"

// verdictRig runs an Elector whose only job is one script of the bgp block.
type verdictRig struct {
	*testing.T
	e    *Elector
	now  time.Duration
	last event.ScriptVerdicts
}

func (r *verdictRig) step(ev event.Event) {
	r.e.Step(r.now, ev)
	for _, a := range r.e.Ready() {
		if v, ok := a.(event.ScriptVerdicts); ok {
			r.last = v
		}
	}
}

func (r *verdictRig) configure(text string, generation int64) {
	c, found := config.Parse("f", config.Files{"f": text}, config.Options{})
	if found.HasErrors() {
		r.Fatal(found)
	}
	r.step(event.Configure{Config: c, Generation: generation})
}

// results feeds one result a second: + passes, - fails, x cannot be started. want has the verdict after each,
// and ? for none.
func (r *verdictRig) results(results, want string) {
	r.Helper()
	got := ""
	for _, c := range results {
		r.now += time.Second
		r.step(event.ScriptResult{Script: "dns", ExitCode: map[rune]int{'-': 1}[c], Disabled: c == 'x'})
		switch {
		case len(r.last.List) == 0:
			got += "?"
		case r.last.List[0].Passes:
			got += "+"
		default:
			got += "-"
		}
	}
	if got != want {
		r.Fatalf("after %s: %s, want %s", results, got, want)
	}
}

func TestRouteVerdicts(t *testing.T) {
	r := &verdictRig{T: t, e: NewElector()}
	r.configure(routeScriptConf, 1)
	r.results("++-+--++", "?++++--+")

	r.e = NewElector() // after a restart, one failure does not count yet, and init_fail does not apply
	r.step(r.last)
	r.configure(routeScriptConf, 1)
	r.results("-+", "++")

	r.configure(strings.Replace(routeScriptConf, "name a", "name b", 1), 2)
	r.results("++", "++")
	until := r.last.List[0].Until
	if r.results("xxx", "+++"); r.last.List[0].Until != until {
		t.Error("a script that cannot run has renewed its verdict")
	}
	r.configure(strings.Replace(routeScriptConf, "name a", "name c", 1), 3)
	r.results("x", "-")

	r.configure("global_defs {\nrouter_id a\n}\n", 4)
	r.results("+", "?")
}
