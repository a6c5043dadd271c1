package push

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
)

const unreachedConf = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {
        10.0.0.100
    }
}
`

// Who is heard after the push began to wait is alive. Who was heard before may just have died, and
// a router outside of the cluster that announces what it should is none of a push's business.
func TestUnreached(t *testing.T) {
	now := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	configs, ds := config.Render("k.conf", config.Files{"k.conf": unreachedConf}, []string{"d1", "d2", "d3"})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	hosts := map[string]map[string][]netip.Addr{"d2": {"eth0": {netip.MustParseAddr("10.0.0.2")}}}
	for _, c := range []struct {
		what, owner, vip string
		ago              time.Duration // since its last advert; the push began to wait a second ago
		away             string        // the address of d1, which does not answer; empty: it does
		want             string
		alive            bool
	}{
		{what: "all answer", owner: "10.0.0.1", vip: "10.0.0.100"},
		{what: "a living member", owner: "10.0.0.1", vip: "10.0.0.100", away: "10.0.0.1", want: "d1 (owner of VI_1)", alive: true},
		{what: "one that died", owner: "10.0.0.1", vip: "10.0.0.100", ago: 2 * time.Second, away: "10.0.0.1", want: "d1 (owner of VI_1)"},
		{what: "another one is owner", owner: "10.0.0.2", vip: "10.0.0.100", away: "10.0.0.1"},
		{what: "members meet on another network", owner: "10.0.0.1", vip: "10.0.0.99", away: "192.0.2.1",
			want: "10.0.0.1 (owner of VI_1)", alive: true},
		{what: "a keepalived is owner", owner: "10.0.0.9", vip: "10.0.0.100", away: "10.0.0.1"},
	} {
		in := node.InstanceStatus{Name: "VI_1", Interface: "eth0", VRID: 51, State: "BACKUP",
			Master: netip.MustParseAddr(c.owner)}
		heard := node.HeardRouter{Interface: "eth0", VRID: 51, Address: in.Master, VIPs: []string{c.vip},
			Last: now.Add(-c.ago)}
		reports := []health.Report{
			{Member: cluster.Member{Name: "d1", Address: c.away + ":8377"}},
			{Member: cluster.Member{Name: "d2", Address: "10.0.0.2:8377"},
				Status: &api.NodeStatus{Time: now, Instances: []node.InstanceStatus{in},
					Heard: []node.HeardRouter{heard}}},
		}
		if c.away == "" {
			reports[0].Status = &api.NodeStatus{Time: now}
		}
		names, alive := unreached(reports, configs, hosts, map[string]time.Time{"d2": now.Add(-time.Second)})
		if strings.Join(names, " ") != c.want || alive != c.alive {
			t.Errorf("%s: %v, alive %v; want %q, %v", c.what, names, alive, c.want, c.alive)
		}
	}
}

// A director that cannot be reached keeps its old priority, and may be the best with it now.
func TestOutranks(t *testing.T) {
	conf := func(d1, d2 string) map[string]*config.Config {
		text := strings.Replace(unreachedConf, "    virtual_ip", "@d1 priority "+d1+"\n@d2 priority "+d2+
			"\n virtual_ip", 1)
		configs, ds := config.Render("k.conf", config.Files{"k.conf": text}, []string{"d1", "d2"})
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		return configs
	}
	was := conf("150", "140")
	for _, c := range []struct {
		d1    string
		reach bool
		want  bool
	}{{"100", false, true}, {"140", false, false}, {"100", true, false}} {
		got := outranks(was, conf(c.d1, "100"), map[string]bool{"d1": true, "d2": c.reach}, "d2")
		if (got != "") != c.want {
			t.Errorf("%q for %+v", got, c)
		}
	}
}
