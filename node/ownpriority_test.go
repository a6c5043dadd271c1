package node

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/config"
)

// Predictions of moves and the reasons of rollbacks are made from these fields.
func TestStatusOfWeightedScripts(t *testing.T) {
	c, ds := config.Parse("k", config.Files{"k": `vrrp_script leader {
 script /bin/true
 primary
}
vrrp_script web {
 script /bin/true
 weight -10
}
vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 priority 100
 virtual_ipaddress {
  10.0.0.100
 }
 track_script {
  leader weight 50 reverse
  web
 }
}
`}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	e := NewElector()
	e.Step(0, Configure{Config: c})
	e.Step(0, Link{Name: "eth0", Exists: true, Up: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	e.Step(0, ScriptResult{Script: "leader"})
	e.Step(0, ScriptResult{Script: "web", ExitCode: 1, Detail: "status 404 " + strings.Repeat("x", 1000)})
	e.Step(0, VIPOrders{List: []VIPOrder{{Instance: "VI_1", Priority: 200, WhileFailing: 120}}})
	if s := e.Status()[0]; s.Priority != 120 || s.OwnPriority != 40 {
		t.Errorf("priority %d, and %d without the failover; want 120 and 40", s.Priority, s.OwnPriority)
	}
	if d := e.Trackers()[1].Detail; !strings.HasPrefix(d, "status 404") || len(d) > 300 {
		t.Errorf("detail %q", d)
	}
}
