package pushcmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/api"
)

// TestHistoryGolden draws lists of generations. One line of input per generation, "-" for what is
// not known:
//
//	4 active alice 2026-11-20T12:00:00Z message note …
func TestHistoryGolden(t *testing.T) {
	datadriven.RunTest(t, "testdata/history.txt", func(t *testing.T, d *datadriven.TestData) string {
		var gens []api.GenerationInfo
		for line := range strings.Lines(d.Input) {
			w := append(strings.SplitN(strings.TrimSpace(line), " ", 6), "")
			g := api.GenerationInfo{Hash: "0123456789abcdef", Active: w[1] == "active",
				Author:  strings.Trim(w[2], "-"),
				Message: strings.Trim(w[4], "-"), Note: w[5]}
			_, err := fmt.Sscan(w[0], &g.Number)
			if err == nil && w[3] != "-" {
				g.Time, err = time.Parse(time.RFC3339, w[3])
			}
			if err != nil {
				d.Fatalf(t, "line %q: %v", line, err)
			}
			gens = append(gens, g)
		}
		own := &api.NodeStatus{Name: "d1"}
		own.Store.HasQuorum = d.HasArg("quorum")
		var b strings.Builder
		showHistory(&b, gens, own)
		return b.String()
	})
}
