package node

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorate/checker"
	"quorate/config"
)

// TestTallies: status counts transitions by their reason, how scripts ended, and what checks took;
// a reload forgets none of it.
func TestTallies(t *testing.T) {
	read := func(priority string) *config.Config {
		c, ds := config.Parse("k", config.Files{"k": `
vrrp_script web { script "/bin/check" 
 interval 1 
 fall 3 }
vrrp_instance VI_1 { interface eth0 
 virtual_router_id 51 
 priority ` + priority + `
 virtual_ipaddress { 10.0.0.100 } 
 track_script { web } }
virtual_server 10.0.0.100 80 { lb_algo rr 
 lb_kind NAT 
 protocol TCP 
 real_server 10.0.1.1 80 { TCP_CHECK { connect_timeout 1 } } }
`}, config.Options{})
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		return c
	}
	e, s := NewElector(), NewServices()
	e.Step(0, Configure{Config: read("100")})
	e.Step(0, Link{Name: "eth0", Exists: true, Up: true,
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	s.Step(0, Configure{Config: read("100")})
	e.Step(0, ScriptResult{Script: "web", ExitCode: 0})
	for now := time.Duration(0); now < 5*time.Second; now += 100 * time.Millisecond {
		e.Step(now, Tick{})
	}
	e.Step(5*time.Second, ScriptResult{Script: "web", ExitCode: 7})
	for now := time.Duration(0); now < 5*time.Minute; now += time.Second {
		s.Step(now, Tick{})
		for _, a := range s.Ready() {
			if p, is := a.(RunProbe); is {
				s.Step(
					now,
					ProbeResult{ID: p.ID, Took: 3 * time.Millisecond, Result: checker.Result{OK: false}},
				)
			}
		}
	}
	for _, when := range []string{"before", "after"} {
		want := []Transitions{
			{To: "BACKUP", Reason: "startup", Count: 1},
			{To: "MASTER", Reason: "master-down", Count: 1},
		}
		if diff := cmp.Diff(want, e.Status()[0].Transitions); diff != "" {
			t.Errorf("%s a reload: %s", when, diff)
		}
		if got := e.Trackers(); len(got) != 1 || got[0] != (TrackerStatus{Kind: "script", Name: "web", Health: "good", Exit: 7}) {
			t.Errorf("%s a reload: %+v", when, got)
		}
		list, _ := s.Status(nil)
		if r := list[0].Servers[0]; r.Took != 3*time.Millisecond || r.Misses < 2 {
			t.Errorf("%s a reload: %+v", when, r)
		}
		e.Step(5*time.Second, Configure{Config: read("99")})
		s.Step(5*time.Minute, Configure{Config: read("99")})
	}
}
