package push

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node"
)

func nobody(netip.Addr) bool { return false }

func TestCheckVRIDs(t *testing.T) {
	const conf = "vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.100\n 10.0.0.101\n }\n}\n"
	cfg, ds := config.Parse("a.conf", config.Files{"a.conf": conf}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	stranger := node.HeardRouter{Interface: "eth0", Family: "ipv4", VRID: 1,
		Address: netip.MustParseAddr("10.0.0.9"),
		MAC:     "02:00:00:00:00:09",
		Version: 2, Priority: 200, VIPs: []string{"10.0.0.200"}}
	with := func(change func(*node.HeardRouter)) []node.HeardRouter {
		h := stranger
		change(&h)
		return []node.HeardRouter{{Interface: "eth0", Family: "ipv4", VRID: 2, Address: stranger.Address,
			MAC: stranger.MAC}, h}
	}
	const conf6 = "vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n fe80::1\n 2001:db8::100\n }\n}\n"
	cfg6, ds := config.Parse("a.conf", config.Files{"a.conf": conf6}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	other := stranger
	other.Family, other.Address, other.VIPs = "ipv6", netip.MustParseAddr("fe80::9"), []string{"fe80::1"}
	runs := node.InstanceStatus{Interface: "eth0", VRID: 1, State: "BACKUP"}
	if got := CheckVRIDs(cfg6, []node.HeardRouter{other}, []node.InstanceStatus{runs}, nobody, "d1",
		false); len(got) != 1 {
		t.Errorf("a stranger over IPv6: %v", got)
	}
	runs.Master = other.Address
	if got := CheckVRIDs(cfg6, []node.HeardRouter{other}, []node.InstanceStatus{runs}, nobody, "d1",
		false); len(got) != 0 {
		t.Errorf("the owner that we follow, before an address is added: %v", got)
	}
	member := func(a netip.Addr) bool { return a == netip.MustParseAddr("10.0.0.8") }
	for name, tt := range map[string]struct {
		heard   []node.HeardRouter
		running []node.InstanceStatus
		force   bool
		want    string
	}{
		"a stranger, and the pusher knows": {heard: with(func(*node.HeardRouter) {}), force: true,
			want: "warning"},
		"a stranger": {heard: with(func(*node.HeardRouter) {}), want: "error"},
		"a stranger, but it runs": {heard: with(func(*node.HeardRouter) {}),
			running: []node.InstanceStatus{{Interface: "eth0", VRID: 1}}, want: "warning"},
		"on another interface": {heard: with(func(h *node.HeardRouter) { h.Interface = "eth1" })},
		"of the other family":  {heard: with(func(h *node.HeardRouter) { h.Family = "ipv6" })},
		"a member": {heard: with(func(h *node.HeardRouter) {
			h.Address = netip.MustParseAddr("10.0.0.8")
		})},
		"a keepalived with our VIPs": {heard: with(func(h *node.HeardRouter) {
			h.VIPs = []string{"10.0.0.101", "10.0.0.100"}
		})},
		"one that has left":           {heard: with(func(h *node.HeardRouter) { h.Left = true })},
		"only refused, never decoded": {heard: with(func(h *node.HeardRouter) { h.MAC = "" })},
	} {
		got := CheckVRIDs(cfg, tt.heard, tt.running, member, "d1", tt.force)
		switch {
		case tt.want == "" && len(got) != 0, tt.want != "" && len(got) != 1:
			t.Errorf("%s: %v", name, got)
		case tt.want != "":
			d := got[0]
			if (d.Severity == config.Error) != (tt.want == "error") || d.Line != 3 ||
				!strings.Contains(d.Message, "10.0.0.9 (MAC 02:00:00:00:00:09,") ||
				!strings.Contains(d.Hint, "3 4 5") {
				t.Errorf("%s: %+v", name, d)
			}
		}
	}
}

// Somebody who sends adverts with every virtual_router_id keeps nobody from adding an instance.
func TestAllVRIDsForged(t *testing.T) {
	const conf = "vrrp_instance V {\n interface eth0\n virtual_router_id 7\n virtual_ipaddress {\n 10.0.0.100\n }\n}\n"
	cfg, ds := config.Parse("a.conf", config.Files{"a.conf": conf}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	var heard []node.HeardRouter
	for id := 1; id <= 255; id++ {
		heard = append(heard, node.HeardRouter{Interface: "eth0", Family: "ipv4", VRID: id,
			Address: netip.MustParseAddr("10.0.0.9"), MAC: "02:00:00:00:00:09", VIPs: []string{"10.0.0.200"}})
	}
	got := CheckVRIDs(cfg, heard, nil, nobody, "d1", false)
	if len(got) != 1 || got[0].Severity != config.Warning ||
		!strings.Contains(got[0].Hint, "Find the sender") {
		t.Errorf("%+v", got)
	}
	if got = CheckVRIDs(cfg, heard[:200], nil, nobody, "d1", false); len(got) != 1 ||
		got[0].Severity != config.Error ||
		!strings.Contains(got[0].Hint, "201 202 203") {
		t.Errorf("with free ids: %+v", got)
	}
}
