package vrrpworker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/internal/rules/problem"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
)

func TestScriptThatStopsKeepalived(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "check")
	hosttest.Must(t, os.WriteFile(script, []byte("#!/bin/sh\nsystemctl stop keepalived\n"), 0o755))
	cfg, _ := config.Parse("k", config.Files{"k": "vrrp_script tracked {\nscript " + script + "\n}\n" +
		"vrrp_script idle {\nscript " + script + "\n}\nvrrp_instance VI {\ntrack_script {\ntracked\n}\n}\n"}, config.Options{})
	warnings := func() (n int) {
		for _, d := range judge.Lacking(judge.ErrandsOf(cfg), nil, "d1") {
			if strings.Contains(d.Message, script+":2 ") && d.Severity == config.Warning && d.Advice() {
				n++
			}
		}
		return n
	}
	if n := warnings(); n != 1 {
		t.Errorf("a push gets %d warnings, want 1", n)
	}

	w := &worker{}
	w.cfg.Generations = &generations.Dir{Path: filepath.Join(dir, "generations")}
	w.stoppers.found = judge.Stops(judge.ErrandsOf(cfg), nil)
	w.judgeStoppers()
	if c := w.stoppers.conditions; len(c) != 1 || c[0].Subject != "tracked" || c[0].Remark ||
		problem.Lookup(problem.Code(c[0].Kind)).RollsBack() {
		t.Fatalf("conditions: %+v", c)
	}

	for follows, want := range map[bool]int{false: 1, true: 0} {
		hosttest.Must(t, statedir.BeginConversion(dir, statedir.Conversion{WillFollow: follows}))
		if w.judgeStoppers(); len(w.stoppers.conditions) != want {
			t.Errorf("a member that will follow keepalived (%t) reports %+v", follows, w.stoppers.conditions)
		}
	}
	statedir.EndConversion(dir)

	hosttest.Must(t, dropin.Follow(dir, dropin.PIDFile))
	if st, err := os.Stat(filepath.Join(dir, dropin.FollowsName)); err != nil || st.Mode()&0o004 == 0 {
		t.Errorf("the cluster worker, which checks pushes and is not root, cannot read %s: %v", dropin.FollowsName, err)
	}
	if w.judgeStoppers(); len(w.stoppers.conditions) != 0 {
		t.Errorf("a member that follows keepalived reports %+v", w.stoppers.conditions)
	}
	t.Setenv("QUORATE_KEEPALIVED", dropin.DefaultID)
	if warnings() != 0 {
		t.Error("a daemon that is called keepalived warns")
	}
}

// A real server's notify_down, as in a common MySQL recipe.
func TestNotifyScriptThatStopsKeepalived(t *testing.T) {
	script := filepath.Join(t.TempDir(), "down")
	hosttest.Must(t, os.WriteFile(script, []byte("#!/bin/sh\npkill keepalived\n"), 0o755))
	cfg, _ := config.Parse("k", config.Files{"k": "virtual_server 192.0.2.1 3306 {\nreal_server 192.0.2.2 3306 {\n" +
		"notify_down " + script + "\n}\n}\n"}, config.Options{NoServices: true})
	w := &worker{}
	w.stoppers.found = judge.Stops(judge.ErrandsOf(cfg), nil)
	if w.judgeStoppers(); len(w.stoppers.conditions) != 1 || w.stoppers.conditions[0].Subject != script {
		t.Errorf("conditions: %+v", w.stoppers.conditions)
	}
}

func TestInitScriptMustBeExecutable(t *testing.T) {
	t.Setenv("QUORATE_KEEPALIVED", dropin.DefaultID)
	cfg, _ := config.Parse("k", config.Files{"k": "vrrp_instance VI {\nnotify_fault \"/etc/init.d/keepalived stop\"\n}\n"},
		config.Options{})
	st, err := os.Stat("/etc/init.d/keepalived")
	works := err == nil && st.Mode()&0o111 != 0
	w := &worker{}
	w.stoppers.found = judge.Stops(judge.ErrandsOf(cfg), nil)
	if w.judgeStoppers(); len(w.stoppers.found) != 1 || works != (len(w.stoppers.conditions) == 0) {
		t.Errorf("the init script works (%t), and the conditions are %+v", works, w.stoppers.conditions)
	}
}
