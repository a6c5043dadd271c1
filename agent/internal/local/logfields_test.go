package local

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"quorate/agent/identity"
	"quorate/agent/journal"
	"quorate/node"
)

func TestConditionLogsNextAndTodo(t *testing.T) {
	var log strings.Builder
	s := &Self{Log: slog.New(slog.NewTextHandler(&log, nil)), Now: time.Now, Journal: journal.New("d1", time.Now)}
	s.SetID(&identity.Identity{Name: "d1"})
	s.SetCondition(node.Condition{Kind: node.EventStoreDisk, Text: "disk full", Todo: "df -h"}, "the disk")
	for _, want := range []string{` next="df -h"`, ` todo="df -h"`} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("no%s in %s", want, &log)
		}
	}
}

func TestRemarkIsNotAnError(t *testing.T) {
	for remark, want := range map[bool]string{true: "level=WARN", false: "level=ERROR"} {
		var log strings.Builder
		s := &Self{Log: slog.New(slog.NewTextHandler(&log, nil)), Now: time.Now, Journal: journal.New("d1", time.Now)}
		s.SetID(&identity.Identity{Name: "d1"})
		s.SetCondition(node.Condition{Kind: node.EventFlowsUnsynced, Text: "reading", Remark: remark}, "sync")
		if !strings.Contains(log.String(), want) {
			t.Errorf("no %s in %s", want, &log)
		}
	}
}
