package push

import (
	"crypto/rand"
	"slices"
	"testing"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/node"
)

const pair = "node d1\nnode d2\n"

// reportsOf extends apitest.Reports: an instance with lowered= has the failing script app. As in the daemon,
// a drain hides Lowered.
func reportsOf(t *testing.T, input string) []health.Report {
	t.Helper()
	reports, err := apitest.Reports(input)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		for k, in := range r.Status.Instances {
			if in.Lowered != "" {
				r.Status.Instances[k].Failing = []string{"app"}
				r.Status.Trackers = []node.TrackerStatus{{Kind: "script", Name: "app", Health: "bad", Exit: 1}}
			}
			if in.Order != nil {
				r.Status.Instances[k].Lowered = ""
			}
		}
	}
	return reports
}

// withNoise replaces every message.
func withNoise(reports []health.Report) []health.Report {
	noise := func(texts ...*string) {
		for _, text := range texts {
			if *text != "" {
				*text = rand.Text()
			}
		}
	}
	for _, r := range reports {
		st := r.Status
		noise(&st.StoreError, &st.Generation.Error)
		for k := range st.Instances {
			noise(&st.Instances[k].Detail, &st.Instances[k].Lowered)
		}
		for k := range st.Conditions {
			noise(&st.Conditions[k].Text, &st.Conditions[k].Todo)
		}
		for k := range st.Workers {
			noise(&st.Workers[k].Error)
		}
		for _, s := range st.Services {
			for k := range s.Servers {
				noise(&s.Servers[k].Detail)
			}
		}
	}
	return reports
}

// The gate decides the same whatever the messages say, even if they change between two looks.
func TestGate(t *testing.T) {
	const (
		owner  = "inst d1 VI_1 MASTER vip=10.0.0.100\n"
		well   = owner + "inst d2 VI_1 BACKUP vip=10.0.0.100\n"
		weak   = "inst d1 VI_1 MASTER vip=10.0.0.100 lowered=app_exit_1_(-20)\n"
		failed = weak + "inst d2 VI_1 BACKUP vip=10.0.0.100 lowered=app_exit_1_(-20)\n"
		fault  = owner + "inst d2 VI_1 FAULT detail=eth0_is_down\n"
		outage = "inst d1 VI_1 FAULT vip=10.0.0.100\ninst d2 VI_1 FAULT vip=10.0.0.100\n"
		vote   = "inst d1 VI_1 BACKUP vip=10.0.0.100\ninst d2 VI_1 BACKUP vip=10.0.0.100\n"
		stall  = "node d1\nnode d2 late=2s\n"
		claim  = "wrong d1 vrrp.claimed VI_1 text=claimed critical=yes\n"
		server = "svc d1 tcp_10.0.0.100:80 up=10.0.1.1:80 "
	)
	for name, c := range map[string]struct {
		before, after string
		worse, found  int
	}{
		"nothing changes":         {pair + well, pair + well, 0, 0},
		"script fails everywhere": {pair + well, pair + failed, 1, 2},
		"the same during a drain": {pair + well + "order d2", pair + failed + "order d2", 1, 1},
		"script fails on one":     {pair + well, pair + weak + "inst d2 VI_1 BACKUP", 0, 1},
		"script failed before":    {pair + failed, pair + failed, 0, 0},
		"new fault":               {pair + well, pair + fault, 1, 1},
		"old fault":               {pair + fault, pair + fault, 0, 0},
		"new critical condition":  {pair + well, pair + well + claim, 1, 1},
		"old critical condition":  {pair + well + claim, pair + well + claim, 0, 0},
		"test connections fail":   {pair, pair + "wrong d1 path.probe web text=fail critical=yes", 0, 1},
		"real server goes down": {pair + server + "up=10.0.1.2:80",
			pair + server + "down=10.0.1.2:80 detail=reset", 1, 1},
		"worker hangs":             {pair, "node d1\nnode d2 silent=vrrp", 1, 1},
		"another worker hangs":     {"node d1\nnode d2 silent=checker", "node d1\nnode d2 silent=vrrp", 1, 1},
		"worker stalls for longer": {"node d1 late=2s", "node d1 late=3s", 0, 0},
		"stall after an election":  {pair + vote, stall + well, 1, 1},
		"stall during an outage":   {pair + outage, stall + outage, 1, 1},
		"stall as an outage ends":  {pair + outage, stall + well, 0, 1},
		"claim as an outage ends":  {pair + outage, pair + well + claim, 1, 1},
		"problem on another member": {pair + "wrong d1 vrrp.deaf VI_1 text=deaf",
			pair + "wrong d2 vrrp.deaf VI_1 text=deaf", 0, 1},
		"problem of another subject": {pair + "wrong d1 vrrp.deaf VI_1 text=deaf",
			pair + "wrong d1 vrrp.deaf VI_2 text=deaf", 0, 1},
	} {
		for _, noisy := range []bool{false, true} {
			read := func(input string) []health.Report {
				reports := reportsOf(t, input)
				for _, r := range reports {
					for _, s := range r.Status.Services {
						for k := range s.Servers {
							s.Servers[k].Since = r.Status.Time
						}
					}
				}
				if noisy {
					return withNoise(reports)
				}
				return reports
			}
			p := &push{gen: cluster.Generation{Number: 2}, Director: &Director{
				Fleet: &fleet.Members{Self: func() *identity.Identity { return &identity.Identity{Name: "d1"} }}}}
			var first, second rollout.Seen
			p.watch(read(c.before), 0, &rollout.Seen{})
			p.watch(read(c.after), 2, &first)
			p.watch(read(c.after), 2, &second)
			if len(first.Worse) != c.worse || !slices.Equal(first.Worse, second.Worse) {
				t.Errorf("%s, noise %t: want %d lasting regressions, got %q, then %q", name, noisy, c.worse, first.Worse,
					second.Worse)
			}
			if found := newProblems("d1", p.before, p.after); len(found) != c.found {
				t.Errorf("%s, noise %t: want %d new problems, got %q", name, noisy, c.found, found)
			}
		}
	}
}
