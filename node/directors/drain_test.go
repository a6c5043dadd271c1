package directors

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

// impaired returns three directors, of which the named ones have the given faults.
func impaired(faults fitness.Facts, names ...string) All {
	return three(func(name string, in *node.InstanceStatus) {
		if in.Fitness = new(fitness.Facts); strings.Contains(strings.Join(names, " "), name) {
			in.Fitness = &faults
		}
	})
}

func TestDrainChoosesTheFittest(t *testing.T) {
	one := fitness.Names{List: []string{"a"}}
	drain := node.VIPOrder{Node: "d1", Time: time.Unix(1000, 0)}
	for _, c := range []struct {
		name    string
		all     All
		force   bool
		to      string // empty: refused
		warning string
		orders  int
	}{
		{"all fit", impaired(fitness.Facts{}), false, "d2", "", 1},
		{"the next lacks connections", impaired(fitness.Facts{Sync: fitness.Missing}, "d2"), false, "d3", "", 2},
		{"the next is unconfirmed", impaired(fitness.Facts{Sync: fitness.Unconfirmed}, "d2"), false, "d3", "", 2},
		{"a service is dead for all", impaired(fitness.Facts{Services: one}, "d1", "d2", "d3"), false, "d2", "", 1},
		{"both lack a server", impaired(fitness.Facts{Servers: one}, "d2", "d3"), false, "d2", "cannot reach a", 1},
		{"both have a firewall", impaired(fitness.Facts{Host: one}, "d2", "d3"), false, "", "", 0},
		{"forced", impaired(fitness.Facts{Host: one}, "d2", "d3"), true, "d2", "would drop client traffic", 1},
	} {
		orders, moves, err := c.all.Drain(drain, c.force)
		if (err != nil) != (c.to == "") || len(orders) != c.orders {
			t.Errorf("%s: got %+v, %v", c.name, orders, err)
			continue
		}
		for _, m := range moves {
			if m.To != c.to || !strings.HasPrefix(m.Unfit, c.warning) || (m.Unfit == "") != (c.warning == "") {
				t.Errorf("%s: got %+v", c.name, m)
			}
		}
		if c.all.Orders = orders; err == nil {
			if left, _, err := c.all.Undrain("d1"); err != nil || len(left) > 0 {
				t.Errorf("%s: undrain leaves %+v, %v", c.name, left, err)
			}
		}
	}
}

// A silent director lets a local drain go ahead without a known successor, but not towards one that fails clients.
func TestLocalDrainBesideASilentDirector(t *testing.T) {
	drain := node.VIPOrder{Node: "d1", Local: true}
	all := impaired(fitness.Facts{Host: fitness.Names{List: []string{"a"}}}, "d2")
	var no *Refusal
	if _, _, err := all.Drain(drain, false); !errors.As(err, &no) || !strings.Contains(no.Todo, "chooses d3") {
		t.Errorf("d3 is fit, and the refusal is %#v", err)
	}
	all.List[2] = One{Name: "d3", Unreached: true}
	if _, moves, err := all.Drain(drain, false); err == nil {
		t.Errorf("d2 drops client traffic, but the moves are %+v", moves)
	}
	all.List[1] = One{Name: "d2", Unreached: true}
	if _, _, err := all.Drain(drain, false); err != nil {
		t.Error(err)
	}
}

// A drain of the owner is refused, in the words of failover, if it alone passes a check. A drain of a backup is refused
// if that backup alone passes.
func TestDrainAndFailoverAgreeOnChecks(t *testing.T) {
	for _, failing := range []string{"", "d1", "d2", "d3", "d1 d2", "d1 d3", "d2 d3", "d1 d2 d3"} {
		all := impaired(fitness.Facts{Check: "nginx"}, failing)
		for k := range all.List {
			if x := &all.List[k]; strings.Contains(failing, x.Name) {
				x.Trackers = []node.TrackerStatus{{Name: "nginx", Kind: "script", Health: "bad"}}
				x.Instances[0].Failing = []string{"nginx"}
			}
		}
		_, _, drain := all.Drain(node.VIPOrder{Node: "d1"}, false)
		if want := failing == "d2 d3"; (drain != nil) != want {
			t.Errorf("%q fail: drain d1: %v", failing, drain)
		}
		if _, _, failover := all.Failover("VI_1", node.VIPOrder{}); drain != nil &&
			(failover == nil || failover.Error() != drain.Error()) {
			t.Errorf("%q fail: drain: %v; failover: %v", failing, drain, failover)
		}
		if _, _, err := all.Drain(node.VIPOrder{Node: "d2"}, false); (err != nil) != (failing == "d1 d3") {
			t.Errorf("%q fail: drain d2: %v", failing, err)
		}
		if _, _, err := all.Drain(node.VIPOrder{Node: "d1"}, true); err != nil {
			t.Errorf("%q fail: drain d1 --force: %v", failing, err)
		}
	}
}
