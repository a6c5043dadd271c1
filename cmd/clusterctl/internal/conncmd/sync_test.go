package conncmd

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/api"
)

// TestSyncGolden shows what directors say of the connections that they share. A line is a director
// and its answer in JSON, or what is wrong with it.
func TestSyncGolden(t *testing.T) {
	datadriven.RunTest(t, "testdata/sync.txt", func(t *testing.T, d *datadriven.TestData) string {
		var answers []api.Answer[api.Flows]
		for line := range strings.Lines(d.Input) {
			name, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
			a := api.Answer[api.Flows]{Node: name}
			if !strings.HasPrefix(rest, "{") {
				a.Err = errors.New(rest)
			} else if err := json.Unmarshal([]byte(rest), &a.Got); err != nil {
				d.Fatalf(t, "%s: %v", rest, err)
			}
			answers = append(answers, a)
		}
		s := api.MergeFlows(answers)
		var b strings.Builder
		showSync(&b, &s)
		return strings.ReplaceAll(b.String(), "\n\n", "\n.\n")
	})
}
