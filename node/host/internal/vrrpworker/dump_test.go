package vrrpworker

import (
	"os"
	"path/filepath"
	"testing"

	"quorate/config"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/loop"
	"quorate/node/host/judge"
	"quorate/node/host/keepalived"
	"quorate/node/host/statedir"
)

// A pushed state_dump_file is refused, and is not written, unless the script policy allows it. A member writes the
// usual file in either case.
func TestPushedStateDumpFile(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		state, tmp, path := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "state")
		t.Setenv("TMPDIR", tmp)
		rules := "write /run/keepalived/\n"
		if allowed {
			rules += "write " + path + "\n"
		}
		hosttest.Must(t, os.WriteFile(statedir.PolicyPath(state), []byte(rules), 0o644))
		policy := statedir.Policy(state)
		c, _ := config.Parse("k", config.Files{"k": "global_defs {\nstate_dump_file " + path + "\n}\n"}, config.Options{})
		if found := judge.Forbidden(judge.ErrandsOf(c), policy, "d1"); found.HasErrors() == allowed {
			t.Errorf("allowed: %v, but a push finds %v", allowed, found)
		}
		w := &worker{cfg: Config{Config: loop.Config{Generations: &generations.Dir{Policy: policy}}}}
		_, err := w.writeDump(keepalived.Snapshot{Config: c}, keepalived.Data)
		if written := hosttest.ReadAll(path) != ""; written != allowed || (err == nil) != allowed {
			t.Errorf("allowed: %v, written: %v, %v", allowed, written, err)
		}
		if hosttest.ReadAll(filepath.Join(tmp, "keepalived.data")) == "" {
			t.Errorf("allowed: %v: no keepalived.data in TMPDIR", allowed)
		}
	}
}
