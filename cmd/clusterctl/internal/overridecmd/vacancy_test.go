package overridecmd

import (
	"strings"
	"testing"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/node/directors"
)

// pairStatus returns the status of d1 and d2, of which one is the owner. edit changes their reports.
func pairStatus(t *testing.T, owner string, edit func(d1, d2 *health.Report)) *health.Status {
	states := map[string]string{"d1": "MASTER,BACKUP,10.0.0.1", "d2": "BACKUP,MASTER,10.0.0.2"}
	s := strings.Split(states[owner], ",")
	reports, err := apitest.Reports(`node d1 committed=3 saved=3 vrrp=3 checker=3
		node d2 committed=3 saved=3 vrrp=3 checker=3
		inst d1 VI_1 ` + s[0] + ` prio=150 since=52h vip=10.0.0.100 heard=` + s[2] + `
		inst d2 VI_1 ` + s[1] + ` prio=100 since=52h vip=10.0.0.100 heard=` + s[2])
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		in := &r.Status.Instances[0]
		in.Base, in.Best, in.Fitness = in.Priority, in.Priority, &fitness.Facts{}
	}
	edit(&reports[0], &reports[1])
	return health.Merge("d1", reports, apitest.Now)
}

func TestVacancy(t *testing.T) {
	first := func(r *health.Report) *node.InstanceStatus { return &r.Status.Instances[0] }
	advertises := func(priority int) func(d1, d2 *health.Report) {
		return func(d1, d2 *health.Report) { first(d1).MasterPriority, d2.Status = priority, nil }
	}
	for _, c := range []struct {
		name, owner string
		edit        func(d1, d2 *health.Report)
		weights     int    // what d1's trackers added before the drain
		adverts     uint64 // between two looks
		unsafe      string
	}{
		{name: "moved", owner: "d2"},
		{name: "not moved", owner: "d1", unsafe: "still on d1"},
		{name: "not applied", owner: "d2", unsafe: "has not applied",
			edit: func(d1, _ *health.Report) { first(d1).Order = nil }},
		{name: "a check fails", owner: "d2", unsafe: "fails its check nginx",
			edit: func(_, d2 *health.Report) { first(d2).Fitness.Check = "nginx" }},
		{name: "the owner lacks a VIP", owner: "d2", unsafe: "(10.0.0.101) has no owner",
			edit: func(d1, _ *health.Report) { first(d1).VIPs = []string{"10.0.0.100", "10.0.0.101"} }},
		{name: "the owner is drained", owner: "d2", unsafe: "drained too",
			edit: func(d1, _ *health.Report) { d1.Status.Orders = []node.VIPOrder{{Node: "d2"}} }},
		{name: "a keepalived on the same host", owner: "d2", unsafe: "still on the host",
			edit: func(d1, _ *health.Report) { first(d1).Beside = "keepalived (pid 4)" }},
		{name: "heard", owner: "d2", edit: advertises(100), adverts: 1},
		{name: "heard no more", owner: "d2", edit: advertises(100), unsafe: "no further advert"},
		{name: "heard with a penalty", owner: "d2", edit: advertises(80), adverts: 1, unsafe: "80 instead of 100"},
		{name: "heard with a shared penalty", owner: "d2", edit: advertises(80), weights: -20, adverts: 1},
		{name: "heard without a bonus", owner: "d2", edit: advertises(100), weights: 20, adverts: 1,
			unsafe: "100 instead of 120"},
	} {
		v := vacancy{name: "d1", answer: api.MoveAnswer{}}
		v.before = pairStatus(t, "d1", func(d1, _ *health.Report) {
			first(d1).Priority += c.weights
			first(d1).Best += max(c.weights, 0)
		})
		v.files, _ = config.Render("k", config.Files{"k": "vrrp_instance VI_1 {\n interface eth0\n " +
			"virtual_router_id 51\n priority 100\n virtual_ipaddress {\n 10.0.0.100\n }\n}\n"}, []string{"d2"})
		var own []node.InstanceStatus
		for _, received := range []uint64{0, c.adverts} {
			v.look(pairStatus(t, c.owner, func(d1, d2 *health.Report) {
				own = d1.Status.Instances
				first(d1).Order, first(d1).AdvertsReceived = &node.VIPOrder{Node: "d1"}, received
				if c.edit != nil {
					c.edit(d1, d2)
				}
			}))
		}
		got := strings.Join(v.Unsafe, "; ")
		if !strings.Contains(got, c.unsafe) || (got == "") != (c.unsafe == "") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.unsafe)
		}
		// The director's own report is enough to see a lowered priority.
		v.before.Nodes[1].State = "unreachable"
		if early := v.loweredSuccessor(own); (early != "") != strings.Contains(c.unsafe, "instead of") {
			t.Errorf("%s: the adverts alone give %q", c.name, early)
		}
	}
}

// Among backups of equal priority, the forecast may name another one than the fastest.
func TestDrainNamesActualSuccessor(t *testing.T) {
	v := vacancy{name: "d1", before: pairStatus(t, "d1", func(_, _ *health.Report) {}),
		answer: api.MoveAnswer{Moves: []directors.Move{{Instance: "VI_1", From: "d1", To: "d3"}}}}
	v.look(pairStatus(t, "d2", func(d1, _ *health.Report) {
		d1.Status.Instances[0].Order = &node.VIPOrder{Node: "d1"}
	}))
	if got := v.answer.Moves[0].To; got != "d2" {
		t.Errorf("the move names %s, but d2 has the VIP", got)
	}
}

// With equal priorities, the VIP does not return after a colleague's undrain.
func TestDrainEndsAtUndrain(t *testing.T) {
	v := vacancy{name: "d1", before: pairStatus(t, "d1", func(_, _ *health.Report) {})}
	plain := pairStatus(t, "d2", func(_, _ *health.Report) {})
	if open := v.look(plain); !open || v.undrained {
		t.Errorf("a drain that has not arrived counts as ended: %q", v.Unsafe)
	}
	v.look(pairStatus(t, "d1", func(d1, _ *health.Report) { d1.Status.Orders = []node.VIPOrder{{Node: "d1"}} }))
	if open := v.look(plain); open || !v.undrained || len(v.Unsafe) != 1 {
		t.Errorf("after the undrain: open %v, undrained %v, %q", open, v.undrained, v.Unsafe)
	}
}
