package directors

import (
	"errors"
	"fmt"
	"net/netip"

	"quorate/node"
	"strings"
	"testing"
)

// three directors of which d1 owns VI_1 and VI_2, which are a sync group.
func three(change func(name string, in *node.InstanceStatus)) All {
	var d All
	for k, name := range []string{"d1", "d2", "d3"} {
		x := One{Name: name}
		for n := range 2 {
			in := node.InstanceStatus{Name: fmt.Sprintf("VI_%d", n+1), State: "BACKUP", Base: 150 - 50*k,
				Group: "G", Preempt: true, VIPs: []string{fmt.Sprintf("10.0.0.10%d", n)},
				Source: netip.MustParseAddr(fmt.Sprintf("10.0.0.%d", k+1)),
				Master: netip.MustParseAddr("10.0.0.1")}
			if k == 0 {
				in.State = "MASTER"
			}
			in.Priority, in.Best = in.Base, in.Base
			if change != nil {
				change(name, &in)
			}
			x.Instances = append(x.Instances, in)
		}
		d.List = append(d.List, x)
	}
	return d
}

func TestMoves(t *testing.T) {
	of := func(who string, f func(*node.InstanceStatus)) func(string, *node.InstanceStatus) {
		return func(name string, in *node.InstanceStatus) {
			if name == who {
				f(in)
			}
		}
	}
	drain := func(name string) func(All) ([]node.VIPOrder, []Move, error) {
		return func(d All) ([]node.VIPOrder, []Move, error) { return d.Drain(node.VIPOrder{Node: name}, false) }
	}
	failover := func(name, to string) func(All) ([]node.VIPOrder, []Move, error) {
		return func(d All) ([]node.VIPOrder, []Move, error) { return d.Failover(name, node.VIPOrder{Node: to}) }
	}
	for _, c := range []struct {
		name   string
		change func(string, *node.InstanceStatus)
		do     func(All) ([]node.VIPOrder, []Move, error)
		want   string
	}{
		{"the owner is drained", nil, drain("d1"), "VI_1 d1>d2 back, VI_2 d1>d2 back"},
		{"a backup is drained", nil, drain("d2"), ""},
		{"the next one cannot", of("d2", func(in *node.InstanceStatus) { in.State, in.Detail = "FAULT", "eth0 is down" }),
			drain("d1"), "VI_1 d1>d3 back, VI_2 d1>d3 back"},
		{"nobody can", func(name string, in *node.InstanceStatus) {
			if name != "d1" {
				in.State = "FAULT"
			}
		}, drain("d1"),
			"no other director can take VI_1 from d1: d2 is in state FAULT; d3 is in state FAULT"},
		{"one of two owners", func(name string, in *node.InstanceStatus) {
			if in.State = "MASTER"; name == "d3" {
				in.State, in.Master = "BACKUP", netip.MustParseAddr("10.0.0.2")
			}
		}, drain("d1"), "VI_1 d1>d2 back, VI_2 d1>d2 back"},
		{"an address owner", of("d1", func(in *node.InstanceStatus) { in.Base = 255 }), drain("d1"),
			"d1 is the address owner (priority 255) of VI_1, so VRRP cannot move the VIP to another director"},
		{"the next in line", nil, failover("VI_1", ""), "VI_1 d1>d2 back, VI_2 d1>d2 back; 151"},
		{"by address, whatever nopreempt says", of("d1", func(in *node.InstanceStatus) { in.Preempt = false }),
			failover("10.0.0.101", "d3"), "VI_1 d1>d3, VI_2 d1>d3; 151"},
		{"a check takes 20 from the target", of("d3", func(in *node.InstanceStatus) { in.Priority -= 20 }),
			failover("G", "d3"), "VI_1 d1>d3 back, VI_2 d1>d3 back; 171"},
		{"there is nothing above", of("d1", func(in *node.InstanceStatus) { in.Base, in.Best = 254, 254 }),
			failover("VI_1", "d2"),
			"d2 cannot take VI_1: to outrank the other routers, it would need a priority above the maximum of 254"},
		{"to the owner", nil, failover("VI_1", "d1"), "d1 already owns VI_1"},
		{"to a stranger", nil, failover("VI_1", "k1"), "k1 is not a director of this cluster"},
		{"to one that is deaf", of("d3", func(in *node.InstanceStatus) { in.Master = netip.Addr{} }),
			failover("VI_1", "d3"),
			"d3 cannot take VI_1: it does not receive adverts from 10.0.0.1, so a failover would cause split brain"},
		{"two owners", of("d2", func(in *node.InstanceStatus) { in.State = "MASTER" }), failover("VI_1", "d3"),
			"VI_1 has more than one owner (d1 and d2): resolve the split brain first"},
		{"from one that only d2 finds", of("d1", func(in *node.InstanceStatus) {
			in.State, in.Master = "BACKUP", netip.MustParseAddr("10.0.0.7")
		}), func(d All) ([]node.VIPOrder, []Move, error) {
			for k := range d.List {
				for i := range d.List[k].Instances {
					d.List[k].Instances[i].Master = netip.MustParseAddr("10.0.0.7")
				}
			}
			d.Found = map[netip.Addr]string{netip.MustParseAddr("10.0.0.7"): "d2"}
			return d.Failover("VI_1", node.VIPOrder{Node: "d3"})
		}, "a failover of VI_1 would cause split brain: the owner 10.0.0.7 is unreachable from here, but d2 reports that it still holds the VIP"},
		{"from a keepalived", func(name string, in *node.InstanceStatus) {
			in.State, in.Master, in.MasterPriority = "BACKUP", netip.MustParseAddr("10.0.0.9"), 200
		}, failover("VI_1", "d3"), "VI_1 10.0.0.9>d3, VI_2 10.0.0.9>d3; 201"},
		{"back, with the whole group", func(name string, in *node.InstanceStatus) {
			if in.State = "BACKUP"; name == "d2" {
				in.State = "MASTER"
			}
		}, func(d All) ([]node.VIPOrder, []Move, error) {
			d.Orders = []node.VIPOrder{{Node: "d3"}, {Node: "d2", Instance: "VI_1"}}
			return d.Failback("VI_1")
		}, "VI_1 d2>d1, VI_2 d2>d1"},
		{"back from two owners", of("d2", func(in *node.InstanceStatus) { in.State = "MASTER" }),
			func(d All) ([]node.VIPOrder, []Move, error) {
				d.Orders = []node.VIPOrder{{Node: "d3"}, {Node: "d2", Instance: "VI_1"}}
				return d.Failback("VI_1")
			}, ""},
		{"back, by another order", func(name string, in *node.InstanceStatus) {
			if in.State, in.Master = "BACKUP", netip.MustParseAddr("10.0.0.2"); name == "d2" {
				in.State, in.Priority, in.Best = "MASTER", 151, 151
			}
		}, func(d All) ([]node.VIPOrder, []Move, error) {
			d.Orders = []node.VIPOrder{{Node: "d2", Instance: "VI_1"}}
			return failover("VI_1", "d1")(d)
		}, "VI_1 d2>d1, VI_2 d2>d1; 152"},
		{"nothing to undo", nil, func(d All) ([]node.VIPOrder, []Move, error) { return d.Failback("VI_1") },
			"no manual failover is in effect for VI_1"},
	} {
		orders, moves, err := c.do(three(c.change))
		var no *Refusal
		if errors.As(err, &no) {
			if no.Why != c.want {
				t.Errorf("%s: %s", c.name, no.Why)
			}
			continue
		}
		var said []string
		for _, m := range moves {
			said = append(said, strings.TrimSuffix(fmt.Sprintf("%s %s>%s %s", m.Instance, m.From, m.To,
				map[bool]string{true: "back"}[m.Back]), " "))
		}
		got := strings.Join(said, ", ")
		if p := orders[0].Priority; p != 0 {
			got += fmt.Sprint("; ", p)
		}
		if got != c.want {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

// TestMovesFollowEachOther: a new order about an instance takes the place of the one before, and
// who is drained is to own nothing.
func TestMovesFollowEachOther(t *testing.T) {
	d := three(nil)
	var err error
	for _, do := range []func() ([]node.VIPOrder, []Move, error){
		func() ([]node.VIPOrder, []Move, error) { return d.Failover("VI_1", node.VIPOrder{Node: "d2"}) },
		func() ([]node.VIPOrder, []Move, error) { return d.Failover("VI_2", node.VIPOrder{Node: "d3"}) },
		func() ([]node.VIPOrder, []Move, error) { return d.Drain(node.VIPOrder{Node: "d3"}, false) },
	} {
		if d.Orders, _, err = do(); err != nil || len(d.Orders) != 1 {
			t.Fatalf("%+v, %v", d.Orders, err)
		}
	}
	if _, _, err := d.Failover("VI_1", node.VIPOrder{Node: "d3"}); err == nil {
		t.Error("a drained director takes an address")
	}
	if d.Orders, _, err = d.Undrain("d3"); err != nil || len(d.Orders) != 0 {
		t.Errorf("%+v, %v", d.Orders, err)
	}
}

// A tracker with a weight leaves the target eligible, so the operator must be told that it fails.
func TestMoveToFailingTracker(t *testing.T) {
	const failing = "app exit 1 (-20)"
	d := three(func(name string, in *node.InstanceStatus) {
		if name == "d2" && in.Name == "VI_1" {
			in.Priority, in.Lowered = 80, failing
		}
	})
	_, drain, err1 := d.Drain(node.VIPOrder{Node: "d1"}, false)
	_, failover, err2 := d.Failover("VI_1", node.VIPOrder{Node: "d2"})
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	for _, moves := range [][]Move{drain, failover} {
		if len(moves) != 2 || moves[0].Lowered != failing || moves[1].Lowered != "" {
			t.Errorf("got %+v, want the tracker for VI_1 only", moves)
		}
	}
}

func TestNoReturnFromLocalChanges(t *testing.T) {
	for _, local := range []bool{false, true} {
		d := three(nil)
		d.List[1].Local = local
		failover, moved, _ := d.Failover("VI_1", node.VIPOrder{Node: "d2"})
		drain, drained, _ := d.Drain(node.VIPOrder{Node: "d1"}, false)
		if moved[0].Back == local || drained[0].Back == local {
			t.Errorf("local changes %v: failover %+v, drain %+v", local, moved[0], drained[0])
		}
		for k := range 2 {
			d.List[0].Instances[k].State, d.List[1].Instances[k].State = "BACKUP", "MASTER"
		}
		d.Orders = failover
		_, moved, _ = d.Failback("VI_1")
		d.Orders = drain
		_, drained, _ = d.Undrain("d1")
		if (len(moved) == 0) != local || (len(drained) == 0) != local {
			t.Errorf("local changes %v: undo moves %+v, undrain moves %+v", local, moved, drained)
		}
	}
}

// The end of an override is judged by the priorities that apply afterwards, including all weights.
func TestReturnWithWeights(t *testing.T) {
	for own, returns := range map[int]bool{50: true, 100: false, 120: false} {
		order := node.VIPOrder{Node: "d1", Instance: "VI_1", Priority: 201 - own}
		d := three(func(name string, in *node.InstanceStatus) {
			if in.Base, in.Priority, in.Best = 100, 100, 100; name == "d1" {
				in.Priority, in.Best, in.OwnPriority, in.Order = 101, 101, own, &order
			}
		})
		d.Orders = []node.VIPOrder{order}
		if _, moves, err := d.Failback("VI_1"); err != nil || (len(moves) > 0) != returns {
			t.Errorf("undo with priority %d: %+v, %v", own, moves, err)
		}
	}
	for own, returns := range map[int]bool{140: false, 160: true} {
		order := node.VIPOrder{Node: "d2"}
		d := three(func(name string, in *node.InstanceStatus) {
			if name == "d2" {
				in.Priority, in.Best, in.OwnPriority, in.Order = 1, 160, own, &order
			}
		})
		d.Orders = []node.VIPOrder{order}
		if _, moves, err := d.Undrain("d2"); err != nil || (len(moves) > 0) != returns {
			t.Errorf("undrain with priority %d: %+v, %v", own, moves, err)
		}
	}
}

func TestRefusedDrainExplainsForce(t *testing.T) {
	for state, want := range map[string]string{"FAULT": "d1 keeps the VIPs", "BACKUP": "move to the drained d2 or d3"} {
		d := three(func(name string, in *node.InstanceStatus) {
			if name != "d1" {
				in.State = state
			}
		})
		d.Orders = []node.VIPOrder{{Node: "d2"}, {Node: "d3"}}
		var no *Refusal
		if _, _, err := d.Drain(node.VIPOrder{Node: "d1"}, false); !errors.As(err, &no) || !strings.Contains(no.Todo, want) {
			t.Errorf("the others are in state %s: %#v, want %q", state, err, want)
		}
	}
}
