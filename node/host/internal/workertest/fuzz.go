package workertest

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/supervisor"
)

// Env is what FuzzMessages provides to a worker.
type Env struct {
	Log         *slog.Logger
	Conn        *supervisor.Conn
	Generations *generations.Dir
	Parse       func(cluster.Generation) (*config.Config, error)
	Config      *config.Config
}

// Loop is the part of loop.Loop that FuzzMessages uses.
type Loop interface {
	Receive(supervisor.Message)
	Drain()
}

// FuzzMessages plays a compromised cluster worker, which sends arbitrary messages and writes
// arbitrary override and member files. None of that may end the worker that start returns.
func FuzzMessages(f *testing.F, start func(Env) (l Loop, stop func())) {
	for _, text := range []string{"", `{"kind":"ask"}`, `{"kind":"ask","question":{"id":1}}`,
		`{"kind":"ask","question":{"ping":{}}}`, `{"kind":"ask","question":{"services":{"match":"**"}}}`,
		`{"kind":"ask","question":{"conns":{"most":-1}}}`, `{"kind":"ask","question":{"networks":"/"}}`,
		`{"kind":"ask","question":{"conns":{}}}`,
		`{"kind":"members","members":["a","a","a",""],"member":"a"}`, `{"kind":"apply","generation":-1}`,
		`{"kind":"state","member":"b","topic":"checks/0","data":"AQEB"}`, `{"kind":"stage","generation":1}`,
		`{"kind":"flows","flows":{"took":7,"inject":{"Entries":"AAAA","Count":-1}}}`} {
		f.Add([]byte(text), []byte(`[{"node":"lb1","mode":"drain"},{}]`))
	}
	fa, fb, err := supervisor.NewPair()
	if err != nil {
		f.Fatal(err)
	}
	mine, err := supervisor.OpenConn(fb)
	if err != nil {
		f.Fatal(err)
	}
	theirs, err := supervisor.OpenConn(fa)
	if err != nil {
		f.Fatal(err)
	}
	log := &hosttest.LogBuffer{}
	policy := filepath.Join(f.TempDir(), "policy")
	if err := os.WriteFile(policy, []byte(scriptpolicy.Default), 0o644); err != nil {
		f.Fatal(err)
	}
	gens := &generations.Dir{Path: f.TempDir(), Policy: scriptpolicy.New(policy)}
	cfg, found := config.Parse("k", config.Files{"k": "global_defs {\n shared_checks 2\n}\n" +
		fmt.Sprintf(InstanceConf, "eth0", 1) + fmt.Sprintf(CheckerConf, 80)}, config.Options{})
	if found.HasErrors() {
		f.Fatal(found)
	}
	f.Fuzz(func(t *testing.T, message, list []byte) {
		if len(message) > supervisor.MaxMessage {
			return
		}
		for _, name := range []string{"orders.json", "vip-orders.json", "neighbours.json"} {
			hosttest.Must(t, os.WriteFile(filepath.Join(gens.Path, name), list, 0o600))
		}
		l, stop := start(Env{log.Logger(), mine, gens, gens.Parser(config.Options{ConfigID: "lb1"}), cfg})
		defer stop()
		for _, text := range []string{string(message), `{"kind":"members"}`, `{"kind":"orders"}`,
			`{"kind":"hello"}`} {
			hosttest.Must(t, unix.Send(int(fa.Fd()), []byte(text), 0))
		}
		for last := false; !last; {
			m, err := mine.Recv(t.Context())
			if err != nil {
				t.Fatalf("after %q nothing is heard: %v", message, err)
			}
			last = m.Kind == supervisor.KindHello
			if q := m.Question; q != nil && (q.Ping != nil || len(q.Tests) > 0) && q.Check() == nil {
				continue // never ping an arbitrary address
			}
			l.Receive(m)
			l.Drain()
		}
		theirs.Drain()
		if strings.Contains(log.String(), "panic") {
			t.Fatalf("%q: %s", message, log)
		}
	})
}
