package overview

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/rules/problem"
)

// TestGolden makes pages of clusters described in text: the input is that of apitest.Reports, and
// behind a line "events" that of apitest.Events.
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			reports, journal, _ := strings.Cut(d.Input, "events\n")
			list, err := apitest.Reports(reports)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			ev, err := apitest.Events(journal)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			in := Input{Status: health.Merge("d1", list, apitest.Now), Events: ev}
			d.MaybeScanArgs(t, "match", &in.Match)
			if arg, ok := d.Arg("silent"); ok {
				ev.Silent[arg.Vals[0]], ev.Failures[arg.Vals[0]] = "connection refused", problem.NotListening
			}
			return drawn(New(in))
		})
	})
}

func drawn(p *Page) string {
	var b strings.Builder
	say := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	say("%s: %s", p.Verdict, p.Summary)
	for _, t := range p.Todos {
		button := ""
		if t.Command != nil {
			button = fmt.Sprintf("   [%s: %s %s]", t.Command.Label, t.Command.Verb, t.Command.Arg)
		}
		say("todo      %s%s", t.Text, button)
	}
	for _, t := range p.Remarks {
		button := ""
		if t.Command != nil {
			button = fmt.Sprintf("   [%s: %s %s]", t.Command.Label, t.Command.Verb, t.Command.Arg)
		}
		say("remark    %s%s", t.Text, button)
	}
	for _, a := range p.Addresses {
		say("address   %s +%d %s %s%s trouble=%v", strings.Join(a.VIPs, " "), a.More, a.Instance,
			named(a.Owners), a.Owner, a.Trouble)
		for _, s := range a.Lane {
			who := named(s.Owners)
			if s.Gap() {
				who = "nobody"
			} else if s.Unknown {
				who = "?"
			}
			say("  %9s %s", fmt.Sprint(s.From.Sub(apitest.Now).Round(10*time.Millisecond)), who)
		}
		say("  moved   %s: %s; gap %v; next %s", a.Moved, a.Why, a.Gap, strings.Join(a.Next, ", "))
	}
	if p.MoreAddresses > 0 {
		say("and %d more", p.MoreAddresses)
	}
	for _, s := range p.Services {
		say("service   %s on %s %d/%d trouble=%v", s.Name, s.On.Name, s.Up, s.Total, s.Trouble)
		for _, r := range s.Servers {
			say("  %-7s %s %s", r.State, r.Name, r.Text)
		}
	}
	if p.MoreServices > 0 {
		say("and %d more", p.MoreServices)
	}
	for _, e := range p.Events {
		say("event     %s %s %s %s", e.Time.Format("15:04:05"), named(e.On), e.Subject, e.Text)
	}
	return b.String()
}

func named(list []Name) string {
	var out []string
	for _, n := range list {
		out = append(out, n.Name)
	}
	return strings.Join(out, "+")
}
