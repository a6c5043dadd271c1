package directors

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node"
)

// What a push does to elections, and who takes an address from whom.
func TestComparedConfigurations(t *testing.T) {
	conf := func(text string) *config.Config {
		c, ds := config.Parse("k", config.Files{"k": text}, config.Options{ConfigID: "d1"})
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		return c
	}
	one := func(vrid int, prio int, vips string) string {
		return fmt.Sprintf("vrrp_instance VI_%d {\n interface eth0\n virtual_router_id %d\n priority %d\n virtual_ipaddress {\n%s\n}\n}\n",
			vrid%10, vrid, prio, vips)
	}
	was := one(51, 100, "10.0.0.1")
	for _, c := range []struct {
		is          string
		settle      time.Duration
		apart, deaf bool
	}{
		{was, 0, false, false},
		{was + "virtual_server 10.0.0.1 80 {\n protocol TCP\n real_server 10.0.0.9 80 {\n}\n}\n", 0, false, false},
		{strings.Replace(was, "inter", "smtp_alert\n inter", 1), 1500 * time.Millisecond, false, false},
		{one(51, 90, "10.0.0.1"), 4500 * time.Millisecond, false, false}, // a better one needs that to take over
		{"vrrp_script s {\n script /bin/true\n interval 2\n fall 3\n}\n" +
			strings.Replace(was, "inter", "track_script {\n s weight -60\n}\n inter", 1),
			12500 * time.Millisecond, false, false},
		// whether another host has a new address shows only after it was taken
		{one(51, 100, "10.0.0.1\n10.0.0.2"), 4500 * time.Millisecond, false, false},
		{one(61, 100, "10.0.0.1"), 4500 * time.Millisecond, true, false}, // the same instance with another VRID
		{was + one(52, 100, "10.0.0.2"), 7500 * time.Millisecond, true, false},
		{strings.Replace(was, "eth0", "eth1", 1), 4500 * time.Millisecond, true, true},
		{strings.NewReplacer("eth0", "eth1", "VI_1", "VI_3", "51", "53").Replace(was), 4500 * time.Millisecond, true, true},
		// with another name it is the same one, unless somebody else has that already
		{strings.Replace(was, "VI_1", "VI_3", 1), 1500 * time.Millisecond, false, false},
		{strings.NewReplacer("VI_1", "VI_3", "51", "53").Replace(was), 4500 * time.Millisecond, true, false},
		{strings.Replace(was, "inter", "down_timer_adverts 6\n inter", 1), 7500 * time.Millisecond, false, false},
	} {
		settle, apart, deaf := node.CompareVRRP(conf(was), conf(c.is))
		if settle != c.settle || apart != c.apart || deaf != c.deaf {
			t.Errorf("%v, %v, %v, want %v, %v, %v for\n%s", settle, apart, deaf, c.settle, c.apart, c.deaf, c.is)
		}
	}

	at := func(n string) netip.Addr { return netip.MustParseAddr("10.0.1." + n) }
	now := time.Unix(1000, 0)
	all := []Health{
		{Director: "d1", Time: now, Instances: []node.InstanceStatus{
			{Name: "VI_1", Interface: "eth0", State: "MASTER", Source: at("1"), VIPs: []string{"10.0.0.1/24"}},
			{Name: "VI_2", Interface: "eth0", State: "BACKUP", Source: at("1"), Master: at("2"), VIPs: []string{"10.0.0.2/24"}}},
			Heard: []node.HeardRouter{{Address: at("7"), VIPs: []string{"10.0.0.7"}, Last: now},
				{Address: at("2"), VIPs: []string{"10.0.0.8"}, Last: now},
				{Address: at("6"), VIPs: []string{"10.0.0.6"}, Last: now.Add(-time.Minute)}}},
		{Director: "d2", Time: now, Instances: []node.InstanceStatus{
			{Name: "VI_2", Interface: "eth0", State: "MASTER", Source: at("2"), VIPs: []string{"10.0.0.2/24"}}}},
	}
	for vip, want := range map[string]string{
		"10.0.0.1": "  false",
		"10.0.0.2": "10.0.0.2 d2 true",
		"10.0.0.3": "  false",
		"10.0.0.6": "  false",        // it was heard a minute ago
		"10.0.0.7": "10.0.0.7  true", // somebody has it who does not answer
		"10.0.0.8": "  false",        // d2 has just given it up, and says so
	} {
		addr, from, takes := Takes(all, "d1", conf(one(51, 100, vip)))
		if got := fmt.Sprint(addr, " ", from, " ", takes); got != want {
			t.Errorf("%s: %q, want %q", vip, got, want)
		}
	}
	// One with another name than before is known, and its owner heard.
	if _, _, takes := Takes(all, "d2", conf(one(51, 100, "10.0.0.3")+one(59, 100, "10.0.0.2"))); takes {
		t.Error("the owner of a renamed instance takes an address")
	}
	if _, _, takes := Takes(all, "d3", conf(one(59, 100, "10.0.0.2"))); takes {
		t.Error("a backup takes the address of a renamed instance")
	}
	// An instance that is new has no owner who would be heard: who has its address gives it up
	// first.
	is := conf(one(51, 100, "10.0.0.3") + one(59, 100, "10.0.0.1"))
	for director, want := range map[string]bool{"d1": false, "d2": true, "d3": true} {
		if _, _, takes := Takes(all, director, is); takes != want {
			t.Errorf("%s takes the address of a new instance: %t, want %t", director, takes, want)
		}
	}
}

// A director that outranks the owner takes over later, unless it did before, or its sync group
// keeps it.
func TestComingMoves(t *testing.T) {
	all := func(priority int, group string) []Health {
		return []Health{{Director: "d2", Instances: []node.InstanceStatus{
			{Name: "VI_1", State: "BACKUP", Preempt: true, Priority: priority, MasterPriority: 100, Group: group},
			{Name: "VI_2", State: "BACKUP", Preempt: true, Priority: 50, MasterPriority: 100, Group: group}}}}
	}
	for _, c := range []struct {
		was, is []Health
		want    int
	}{
		{all(50, ""), all(150, ""), 1}, {all(150, ""), all(150, ""), 0},
		{all(50, "g"), all(150, "g"), 0}, {all(50, ""), all(100, ""), 0},
	} {
		if got := Coming(c.was, c.is); len(got) != c.want {
			t.Errorf("%v, want %d, for %v", got, c.want, c.is)
		}
	}
}

// Another router with the VRID that an instance has just got is worse; one that was there before,
// or a member that has not switched yet, is not.
func TestWorseByClash(t *testing.T) {
	all := func(vrid int, peer string) []Health {
		h := Health{Director: "d1", Instances: []node.InstanceStatus{
			{Name: "VI_1", State: "MASTER", VRID: vrid, Source: netip.MustParseAddr("10.0.0.1")}}}
		if peer != "" {
			h.Conditions = []node.Condition{{Kind: node.EventVRRPConflict, Subject: "VI_1", Peer: peer}}
		}
		return []Health{h, {Director: "d2", Instances: []node.InstanceStatus{
			{Name: "VI_1", State: "BACKUP", VRID: 51, Source: netip.MustParseAddr("10.0.0.2")}}}}
	}
	for _, c := range []struct {
		vrid  int
		peer  string
		worse int
	}{{61, "10.0.0.9", 1}, {61, "10.0.0.2", 0}, {51, "10.0.0.9", 0}, {61, "", 0}} {
		if got, _ := Worse(all(51, ""), all(c.vrid, c.peer), 2); len(got) != c.worse {
			t.Errorf("%q, want %d, for %+v", got, c.worse, c)
		}
	}
}

// A server that was up only because its first check had not failed for long enough is no worse for
// a push during which it does.
func TestWorseThanProven(t *testing.T) {
	status := func(up, doubted bool) []Health {
		lost := !up
		return []Health{{Director: "d1",
			Services: []node.ServiceStatus{{Service: "tcp 10.0.0.1:80", Quorum: 1,
				Lost: lost, Servers: []node.RealServerStatus{{Server: "10.0.0.9:80", Up: up,
					Doubted: doubted}}}}}}
	}
	if found, _ := Worse(status(true, true), status(false, false), 2); len(found) > 0 {
		t.Errorf("of a server that never answered: %q", found)
	}
	if found, _ := Worse(status(true, false), status(false, false), 2); len(found) != 2 {
		t.Errorf("of one that did: %q, want the server and the quorum", found)
	}
	if found, _ := Worse([]Health{{Director: "d1"}}, status(false, false), 2); len(found) > 0 {
		t.Errorf("of a director that had just joined and ran nothing: %q", found)
	}
}

// A script that costs priority on every director since a push is the push's doing; one that costs
// it on some leads addresses to the others, and one that waits for its first success is in order.
func TestWorseByScript(t *testing.T) {
	all := func(exits ...int) (list []Health) {
		for k, exit := range exits {
			h := Health{Director: fmt.Sprint("d", k+1), Instances: []node.InstanceStatus{{Name: "VI_1"}},
				Trackers: []node.TrackerStatus{{Kind: "script", Name: "app", Health: "bad", Exit: exit}}}
			if exit != 0 {
				h.Instances[0].Failing = []string{"load", "app"}
			}
			list = append(list, h)
		}
		return append(list, Health{Director: "witness"})
	}
	for _, c := range []struct {
		was, is []Health
		worse   int
	}{{all(0, 0), all(1, 1), 1}, {all(0, 1), all(1, 1), 1}, {all(1, 1), all(1, 1), 0}, {all(0, 0), all(0, 1), 0}} {
		if got, _ := Worse(c.was, c.is, 2); len(got) != c.worse {
			t.Errorf("%q, want %d, for %+v", got, c.worse, c.is)
		}
	}
	is := all(1, 1)
	is[1].Trackers[0].Detail = "status 404" // d1 runs an earlier release
	if got, _ := Worse(all(0, 0), is, 2); fmt.Sprint(got) != "[script app fails on every director (d2: status 404)]" {
		t.Errorf("%q lacks the reason", got)
	}
}
