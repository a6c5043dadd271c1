package host

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/cluster/flows"
	"quorate/config"
	"quorate/internal/scriptpolicy"
	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/supervisor"
)

// A checker that is told anything, and has nothing to do.
type listening struct{ *services }

func (listening) act(node.Action) {}
func (listening) after()          {}

// errandsMessage asks about them as they are written.
func errandsMessage(text string) []byte {
	b, _ := json.Marshal(supervisor.Message{Kind: supervisor.KindAsk, Worker: "cluster",
		Question: &supervisor.Question{ID: 1, Errands: []byte(text)}})
	return b
}

// Whoever has got into the cluster worker says anything to both others, and writes anything into
// the lists that they read when they are told to: none of it ends them.
func FuzzClusterWorker(f *testing.F) {
	for _, text := range []string{"null", "{}", `{"Programs":[null]}`, `{"Programs":[{"Argv":[""]}]}`,
		`{"Programs":[{"Argv":["<"],"Extra":["x"]}]}`, `{"TrackFiles":[null]}`, `{"SSL":{}}`,
		`{"TrackFiles":[{"File":{"V":"/x"},"Init":[]}]}`} {
		f.Add(errandsMessage(text), []byte("[null]"))
	}
	for _, text := range []string{"", `{"kind":"ask"}`, `{"kind":"ask","question":{"id":1}}`,
		`{"kind":"ask","question":{"ping":{}}}`, `{"kind":"ask","question":{"services":{"match":"**"}}}`,
		`{"kind":"ask","question":{"conns":{"most":-1}}}`, `{"kind":"ask","question":{"networks":"/"}}`,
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
	table := newTableQueue(log.Logger(), (&slowTable{m: ipvstest.New(nil)}).open, func(node.Event) {})
	cfg, found := config.Parse("k", config.Files{"k": "global_defs {\n shared_checks 2\n}\n" +
		fmt.Sprintf(instanceConf, "eth0", 1) + fmt.Sprintf(checkerConf, 80)}, config.Options{})
	if found.HasErrors() {
		f.Fatal(found)
	}
	known := flowServices(f, fmt.Sprintf(checkerConf, 80))
	f.Fuzz(func(t *testing.T, message, list []byte) {
		if len(message) > supervisor.MaxMessage {
			return
		}
		for _, name := range []string{"orders.json", "vip-orders.json", "neighbours.json"} {
			hosttest.Must(t, os.WriteFile(filepath.Join(gens.Path, name), list, 0o600))
		}
		for _, name := range []string{"vrrp", "checker"} {
			w := &worker{reporter: reporter{log: log.Logger(), node: "lb1", worker: name, conn: mine},
				bg: t.Context(), gens: gens, parse: gens.Parser(config.Options{ConfigID: "lb1"}),
				inbox:     make(chan any, 9),
				questions: make(chan supervisor.Question, 1)}
			w.loader = loader{w: w, kick: make(chan struct{}, 1)}
			m := node.NewServices()
			pipe := newFlowPipe(mine, &fakeConns{})
			pipe.known.Store(known)
			pipe.end = func() {}
			shared := &sharedFlows{log: w.log, conn: mine, pipe: pipe, host: &flows.Host{},
				daemons: &syncDaemons{busy: make(chan struct{})}}
			w.m, w.role = m, listening{&services{worker: w, machine: m, table: table, flows: shared}}
			w.orders = func() []any { return []any{ordered{}} }
			if name == "vrrp" {
				w.m = node.NewElector()
				w.orders = func() []any {
					ev, _ := vipOrdersOf(VRRPConfig{Node: "lb1", Generations: gens})
					return []any{ev}
				}
			}
			w.step(node.Configure{Config: cfg})
			if name == "checker" {
				w.step(node.Members{Self: "a", Names: []string{"a", "b", "c"}})
			}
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
				if q := m.Question; q != nil && q.Ping != nil && q.Check() == nil {
					continue // a stranger's address
				}
				w.told(m)
				for len(w.inbox)+len(w.questions) > 0 {
					select {
					case v := <-w.inbox:
						w.input(v)
					case q := <-w.questions:
						_, _ = w.aboutHost(q)
					}
				}
			}
			pipe.allowed(nil, pipe.orders)
			w.m.Step(clock.Instant()+time.Minute, node.Tick{})
			theirs.Drain()
		}
		if strings.Contains(log.String(), "panic") {
			t.Fatalf("%q: %s", message, log)
		}
	})
}
