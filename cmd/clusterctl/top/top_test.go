package top

import (
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/cockroachdb/datadriven"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/api/live"
	"quorate/api/overview"
)

// TestScreen draws clusters described in text (apitest.Reports, and behind a line "events"
// apitest.Events) after some keys.
func TestScreen(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			reports, journal, _ := strings.Cut(strings.ReplaceAll(d.Input, "ESC", "\x1b"), "events\n")
			list, err := apitest.Reports(reports)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			ev, err := apitest.Events(journal)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			role := api.Operator
			if d.HasArg("viewer") {
				role = api.Viewer
			}
			m := newModel(t.Context(), nil, nil, role, false)
			age := time.Duration(0)
			v := live.View{Input: overview.Input{Status: health.Merge("d1", list, apitest.Now), Events: ev},
				At: apitest.Now}
			if d.HasArg("dead") {
				v.Err, age = api.Errorf(api.CodeUnreachable, "no director of edge answers"), 41*time.Second
			}
			wide, high := 110, 30
			d.MaybeScanArgs(t, "wide", &wide)
			d.MaybeScanArgs(t, "high", &high)
			m.Update(tea.WindowSizeMsg{Width: wide, Height: high})
			m.take(v, apitest.Now.Add(age))
			keys := ""
			d.MaybeScanArgs(t, "keys", &keys)
			for _, k := range strings.FieldsFunc(keys, func(r rune) bool { return r == '.' }) {
				m.Update(tea.KeyPressMsg{Text: k, Code: []rune(k)[0]})
			}
			lines := m.screen()
			if len(lines) > high {
				t.Errorf("%d lines on a screen of %d", len(lines), high)
			}
			m.Update(tea.WindowSizeMsg{Width: 80, Height: high})
			if last := m.screen()[high-1]; strings.HasSuffix(last, "…") {
				t.Errorf("the keys are cut off at 80 columns: %s", last)
			}
			var out []string
			for _, l := range lines {
				if l = strings.TrimRight(l, " "); l != "" {
					out = append(out, l)
				}
			}
			return strings.Join(out, "\n") + "\n"
		})
	})
}

func TestFirstFrameClaimsNothing(t *testing.T) {
	screen := strings.Join(newModel(t.Context(), nil, nil, api.Viewer, false).screen(), "\n")
	if strings.Contains(screen, "QUORUM") || strings.Contains(screen, "live") {
		t.Errorf("before the first answer:\n%s", screen)
	}
}
