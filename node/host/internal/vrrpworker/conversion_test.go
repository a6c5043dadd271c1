package vrrpworker

import (
	"path/filepath"
	"strings"
	"testing"

	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/statedir"
)

func TestAdviceAfterFailedConversion(t *testing.T) {
	dir, w := t.TempDir(), &worker{}
	w.cfg.Generations = &generations.Dir{Path: filepath.Join(dir, "generations")}
	advises := func(want string) {
		t.Helper()
		list := w.adviseConversion([]node.Condition{{Kind: node.EventVRRPOtherDaemon, Case: node.CaseStop, Todo: "take-over"}})
		if !strings.Contains(list[0].Todo, want) {
			t.Errorf("%q, want %q", list[0].Todo, want)
		}
	}
	advises("take-over")
	hosttest.Must(t, statedir.BeginConversion(dir, statedir.Conversion{}))
	advises("init --convert")
	hosttest.Must(t, statedir.BeginConversion(dir, statedir.Conversion{Joins: true}))
	advises("join --convert")
	statedir.EndConversion(dir)
	advises("take-over")
}
