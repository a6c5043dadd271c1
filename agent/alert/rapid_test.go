package alert

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"quorate/api/health"
	"quorate/internal/harness/testenv"
)

// Whatever happens, in the end people know how things are. While one director leads, nothing is
// told twice, and a cluster where everything flaps does not send hundreds of messages.
func TestNothingIsLostOrTwice(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		steady := rapid.Bool().Draw(t, "one director leads")
		known := map[string]string{} // by key: what the last message said
		var sent []time.Duration
		var w *world
		w = newWorld(func(who string, s Send) {
			t.Logf("%v %s sends %+v", w.now, who, s)
			sent = append(sent, w.now)
			for _, a := range s.Alerts {
				now := fmt.Sprint(a.Over, a.Severity)
				if a.Kind == Moved {
					now = a.What[strings.LastIndexByte(a.What, ' ')+1:]
				}
				if was, is := known[a.Key]; steady && (was == now && a.Kind != Moved || !is && a.Over) {
					t.Errorf("%v: %s tells again: %s (%v)", w.now, who, a.Text(), now)
				}
				known[a.Key] = now
			}
		}, "d1", "d2", "d3")
		w.lead("d1")
		one := func(what string, of ...string) string { return rapid.SampledFrom(of).Draw(t, what) }
		for range rapid.IntRange(1, 60).Draw(t, "events") {
			what := one("what", "owner", "server", "problem", "pass", "pass", "lead", "kill", "broken")
			if steady && slices.Contains([]string{"lead", "kill"}, what) {
				what = "pass"
			}
			switch what {
			case "owner":
				w.owner(one("instance", "VI_1", "VI_2"), one("owner", "d1", "d2", "d3"),
					one("why", "", "order"))
			case "server":
				w.servers["tcp 10.0.0.1:80 > 10.0.1."+one("server", "1:80", "2:80")] = one("is", "",
					"refused", "no route")
			case "problem":
				w.toggle(one("subject", "d1", "d2"), one("code", "store.disk", "clock.skewed"))
			case "lead":
				if who := one("leader", "", "d1", "d2", "d3"); w.machines[who] != nil || who == "" {
					w.lead(who)
				}
			case "kill":
				who := one("dies", "d1", "d2", "d3")
				w.kill(who)
				w.start(who)
			case "broken":
				w.broken = !w.broken
			case "pass":
				w.pass(time.Duration(rapid.IntRange(100, 100_000).Draw(t, "ms")) * time.Millisecond)
			}
		}
		if w.broken = false; w.leader == "" {
			w.lead("d2")
		}
		w.retry()
		w.pass(4 * time.Hour)
		for name, v := range w.vips {
			if known["vip "+name] != v.Owner {
				t.Errorf("%s is on %s, and people think: %q", name, v.Owner, known["vip "+name])
			}
		}
		for name, why := range w.servers {
			if is := known["server "+name]; (why != "") != strings.HasPrefix(is, "false") {
				t.Errorf("%s is down: %q, and people think: %q", name, why, is)
			}
		}
		open := 0
		for key, is := range known {
			if strings.HasPrefix(key, "problem") && strings.HasPrefix(is, "false") {
				open++
			}
		}
		if open != len(w.problems) {
			t.Errorf("there are %d problems, and people know of %d: %v", len(w.problems), open, known)
		}
		for k := range sent {
			if k >= 30 && sent[k]-sent[k-30] < time.Hour && steady {
				t.Errorf("30 messages in %v", sent[k]-sent[k-30])
			}
		}
	})
}

// toggle begins or ends a problem.
func (w *world) toggle(subject, code string) {
	text := subject + ": " + code
	at := slices.IndexFunc(w.problems, func(p health.Problem) bool { return p.Text == text })
	if at >= 0 {
		w.problems = slices.Delete(slices.Clone(w.problems), at, at+1)
		return
	}
	w.problems = append(slices.Clone(w.problems), health.Problem{Verdict: health.Degraded, Subject: subject,
		Code: health.Code(code), Text: text})
}

// retry has what nobody took go to whoever sends now.
func (w *world) retry() {
	for _, who := range slices.Sorted(maps.Keys(w.machines)) {
		for id := range w.machines[who].id {
			w.step(who, Delivered{ID: id + 1, Back: true})
		}
	}
}
