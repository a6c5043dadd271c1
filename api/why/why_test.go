package why_test

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/api/why"
	"quorate/internal/rules/problem"
)

// TestExplain explains the last move in journals written for apitest.Events. The argument silent=NAME
// names a director whose journal cannot be read, and witness=NAME such a witness.
func TestExplain(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			ev, err := apitest.Events(d.Input)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			if name := ""; d.MaybeScanArgs(t, "silent", &name) {
				ev.Silent[name], ev.Failures[name] = "connection refused", problem.NotListening
			}
			if name := ""; d.MaybeScanArgs(t, "witness", &name) {
				ev.Silent[name], ev.SilentWitnesses = "connection refused", []string{name}
			}
			s, err := why.Explain(ev, "VI_1", 0)
			if err != nil {
				return err.Error()
			}
			st := health.Status{VIPs: []health.VIPLine{{Instance: "VI_1", Owner: cmp.Or(s.Stayed, s.Transition.Node)}}}
			why.Annotate(&st, ev)
			if l := st.VIPs[0]; l.Because != "" && (l.Because != s.Because || !reflect.DeepEqual(l.Cause, s.Cause)) {
				t.Errorf("%s: LAST MOVE says %q, %+v", d.Pos, l.Because, l.Cause)
			}
			var b strings.Builder
			line := func(title string, texts ...string) {
				if text := strings.Join(texts, " | "); text != "" {
					fmt.Fprintf(&b, "%-12s%s\n", title, text)
				}
			}
			e := s.Transition
			line("transition", fmt.Sprintf("%s %s>%s at %v", e.Node, e.From, e.To, e.Time.Sub(apitest.Now)))
			line("from", s.From)
			line("stayed", s.Stayed)
			line("because", s.Because)
			if s.Undone != nil {
				line("earlier", s.Undone.Because)
			}
			line("ruled out", s.RuledOut...)
			line("not checked", s.Unseen...)
			return b.String()
		})
	})
}
