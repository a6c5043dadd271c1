package directors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/node"
)

func TestFailoverAndFailedChecks(t *testing.T) {
	const all = "d1 d2 d3"
	for _, c := range []struct {
		name, failing string
		weight        int
		tracker       node.TrackerStatus
		change        func(string, *node.InstanceStatus)
		to, want      string
	}{
		{name: "the owner is healthy", failing: "d2 d3", weight: 60, to: "d2",
			want: "d2 cannot take VI_1: its check app fails, and d1 is healthy"},
		{name: "a backup is healthy", failing: "d1 d2", weight: 2, to: "d2",
			want: "d2 cannot take VI_1: its check app fails, and d3 is healthy"},
		{name: "the next in line is the next healthy one", failing: "d2", weight: 2, want: "d3 151 0"},
		{name: "only another member of the group tracks it", failing: "d2", weight: 60, to: "d2",
			change: func(_ string, in *node.InstanceStatus) {
				if in.Name == "VI_1" {
					in.Priority, in.Failing = in.Base, nil
				}
			}, want: "d2 cannot take VI_1: its check app fails, and d1 is healthy"},
		{name: "all fail", failing: all, weight: 40, to: "d2", want: "d2 151 111"},
		{name: "the healthy one is drained", failing: "d1 d2", weight: 40, to: "d2",
			change: func(name string, in *node.InstanceStatus) {
				if name == "d3" {
					in.Priority, in.Order = 1, &node.VIPOrder{Local: true}
				}
			}, want: "d2 151 111"},
		{name: "no priority between failed and healthy", failing: all, weight: 1, to: "d2",
			want: "d2 cannot take VI_1: its check app fails, and with the necessary priority of 150 it would keep " +
				"the VIP even after d1 has recovered"},
		{name: "nopreempt would keep it anyway", failing: all, weight: 1, to: "d2",
			change: func(_ string, in *node.InstanceStatus) { in.Preempt = false }, want: "d2 151 150"},
		{name: "under preempt_below", failing: all, weight: 40, to: "d2",
			change: func(_ string, in *node.InstanceStatus) { in.PreemptBelow = 112 }, want: "d2 151 111"},
		{name: "not under preempt_below", failing: all, weight: 40, to: "d2",
			change: func(_ string, in *node.InstanceStatus) { in.PreemptBelow = 111 },
			want: "d2 cannot take VI_1: its check app fails, and with the necessary priority of 111 it would keep " +
				"the VIP even after d1 has recovered"},
		{name: "a chain", failing: all, weight: 40, to: "d2", change: func(name string, in *node.InstanceStatus) {
			if name == "d1" {
				in.Priority, in.Best, in.Order = 112, 152, &node.VIPOrder{Instance: "VI_1", Priority: 152, WhileFailing: 112}
			}
		}, want: "d2 153 113"},
		{name: "the owner is no member", failing: all, weight: 40, to: "d2",
			change: func(_ string, in *node.InstanceStatus) { in.State = "BACKUP" },
			want:   "d2 cannot take VI_1: its check app fails, and the owner 10.0.0.1 may be healthy"},
		{name: "a file is a preference", failing: "d2", weight: 20, to: "d2",
			tracker: node.TrackerStatus{Kind: "file", Name: "app", Health: "bad"}, want: "d2 171 0"},
		{name: "a reversed line is a preference", failing: "d2", weight: 20, to: "d2",
			tracker: node.TrackerStatus{Kind: "script", Name: "app", Health: "good", Primary: true}, want: "d2 171 0"},
	} {
		failing := strings.Fields(c.failing)
		d := three(func(name string, in *node.InstanceStatus) {
			if slices.Contains(failing, name) {
				in.Priority, in.Failing = in.Base-c.weight, []string{"app"}
			}
			if c.change != nil {
				c.change(name, in)
			}
		})
		if c.tracker.Name == "" {
			c.tracker = node.TrackerStatus{Kind: "script", Name: "app", Health: "bad"}
		}
		for k, x := range d.List {
			if slices.Contains(failing, x.Name) {
				d.List[k].Trackers = []node.TrackerStatus{c.tracker}
			}
		}
		orders, _, err := d.Failover("VI_1", node.VIPOrder{Node: c.to})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s %d %d", orders[0].Node, orders[0].Priority, orders[0].WhileFailing)
		}
		if got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}
