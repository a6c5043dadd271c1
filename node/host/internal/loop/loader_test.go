package loop

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"

	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/supervisor"
)

// A worker that begins anew knows what other members still run. One that runs what this director
// does, or has not said, or something that is not on the disk any more, is no reason to fail.
func TestFormerGenerations(t *testing.T) {
	gens := &generations.Dir{Path: t.TempDir()}
	for n := int64(3); n <= 5; n++ {
		g := workertest.Generation(n, fmt.Sprintf(
			"vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 5%d\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n", n))
		if err := gens.Save(g); err != nil {
			t.Fatal(err)
		}
	}
	if err := gens.SetActive(5); err != nil {
		t.Fatal(err)
	}
	l := New(Config{Log: slog.New(slog.DiscardHandler), Generations: gens,
		Parse: gens.Parser(config.Options{ConfigID: "d1"})}, nil, nil)
	list := l.PreviousConfigs([]node.Neighbour{{Name: "d2", Generation: 4}, {Name: "d3", Generation: 5},
		{Name: "d4"},
		{Name: "d5", Generation: 4}, {Name: "d6", Generation: 1}})
	if len(list) != 1 || list[0].Generation != 4 || list[0].Config.Instances[0].VRID.V != 54 {
		t.Errorf("%+v, want generation 4 alone", list)
	}
}

// What was staged runs without a second reading, if it is that, and was made for this director.
func TestStagedRuns(t *testing.T) {
	gens := &generations.Dir{Path: filepath.Join(t.TempDir(), "generations"),
		Self: cluster.Member{ID: 7, Name: "d1"}}
	l := New(Config{Log: slog.New(slog.DiscardHandler), Generations: gens,
		Parse: gens.Parser(config.Options{ConfigID: "d1", NoServices: true})}, nil, nil)
	file := func(vrid int) string {
		return fmt.Sprintf("vrrp_instance V {\n interface eth0\n virtual_router_id %d\n @^d1 unicast_peer {\n"+
			" @^d1 10.0.0.2\n @^d1 }\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n", vrid)
	}
	for _, tt := range []struct {
		name    string
		vrid    int
		members []string
		same    bool
	}{
		{"the same", 51, []string{"7"}, true},
		{"another push was faster", 52, []string{"7"}, false},
		{"made without this director", 51, []string{"8"}, false},
	} {
		next := workertest.Generation(4, file(51))
		if err := gens.Staged().Save(next); err != nil {
			t.Fatal(err)
		}
		l.Receive(supervisor.Message{Kind: supervisor.KindStage, Generation: 4})
		if len(l.inbox) != 1 {
			t.Fatal("nothing is staged")
		}
		before := (<-l.inbox).(node.Stage).Config
		g := workertest.Generation(4, file(tt.vrid))
		g.Members = tt.members
		if err := gens.Save(g); err != nil {
			t.Fatal(err)
		}
		cfg, err := l.loader.generation(4)
		if err != nil || cfg.Instances[0].VRID.V != tt.vrid || (cfg == before) != tt.same {
			t.Errorf("%s: %v, VRID %d, read once: %t", tt.name, err, cfg.Instances[0].VRID.V, cfg == before)
		}
	}
}

func TestReloadRefusesFatalError(t *testing.T) {
	for err, usable := range map[error]bool{
		errors.New("fallback"):                         true,
		errors.Join(&FatalError{errors.New("no key")}): false,
	} {
		l := newLoader(Config{Load: func() (*config.Config, int64, error) { return &config.Config{}, 3, err }})
		if got := l.read(request{}); got.usable != usable {
			t.Errorf("%v: usable is %t", err, got.usable)
		}
	}
}
