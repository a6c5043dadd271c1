package report

import (
	"errors"
	"log/slog"
	"testing"

	"quorate/config"
	"quorate/node"
)

func TestSetSkipped(t *testing.T) {
	r := New(slog.New(slog.DiscardHandler), "d1", "vrrp", nil)
	r.SetError("sysctl", errors.New("denied"))
	var lines config.Diagnostics
	for n := range maxSkipped + 5 {
		lines = append(lines, config.Diagnostic{Pos: config.At("k.conf", n+1, 3), Message: "skipped"})
	}
	for _, c := range []struct{ lines, conditions int }{{len(lines), maxSkipped + 1}, {1, 1}, {0, 0}} {
		r.SetSkipped(lines[:c.lines])
		got := r.Conditions()
		if len(got) != c.conditions+1 {
			t.Fatalf("%d lines: %v", c.lines, got)
		}
		if c.lines == 1 && (got[0].Kind != node.EventConfigSkipped || got[0].Text != "k.conf:1: skipped") {
			t.Errorf("got %+v", got[0])
		}
	}
}
