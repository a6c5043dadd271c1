package directors

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"quorate/node"
	"quorate/node/announce"
)

// bgpOf reads a route state and sessions: "active +1 -2" has one up with 10.0.0.1, and one down with 10.0.0.2.
func bgpOf(text string) *announce.Status {
	words := strings.Fields(text)
	if len(words) == 0 {
		return nil
	}
	r := announce.RouteStatus{VIP: netip.MustParseAddr("198.51.100.10"), State: announce.State(words[0])}
	r.Announced = r.State != announce.Unprogrammed
	s := &announce.Status{Routes: []announce.RouteStatus{r}}
	for _, w := range words[1:] {
		s.Sessions = append(s.Sessions,
			announce.Session{Neighbor: netip.MustParseAddr("10.0.0." + w[1:]), Up: w[0] == '+', Sent: 1})
	}
	return s
}

func TestUnrouted(t *testing.T) {
	const noRoute = "no router has a route for 198.51.100.10"
	down := func(n string) string { return "d1: the BGP session with 10.0.0." + n + " is down" }
	for name, c := range map[string]struct {
		was, is string
		want    []string
	}{
		"unchanged":              {"active +1", "active +1", nil},
		"one of two lost":        {"active +1 +2", "active +1 -2", []string{down("2")}},
		"neighbor removed":       {"active +1 +2", "active +1", nil},
		"working one removed":    {"active +1 -2", "no-session -2", []string{noRoute}},
		"only neighbor replaced": {"active +1", "no-session -2", []string{down("2"), noRoute}},
		"one of two replaced":    {"active +1 +2", "active +1 -3", []string{down("3")}},
		"spare router added":     {"active +1", "active +1 -2", nil},
		"already down":           {"no-session -1", "no-session -1", nil},
		"first bgp block":        {"", "no-session -1", nil},
		"bgp block removed":      {"active +1", "", nil},
		"from kernel_table":      {"active", "no-session -1", []string{down("1"), noRoute}},
		"not in the kernel":      {"active +1", "unprogrammed +1", []string{"d1 does not announce 198.51.100.10", noRoute}},
	} {
		lost := Unrouted([]Health{{Director: "d1", BGP: bgpOf(c.was)}}, []Health{{Director: "d1", BGP: bgpOf(c.is)}})
		if got := slices.Sorted(maps.Keys(lost)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	owner := Health{Director: "d1", Instances: []node.InstanceStatus{{State: "MASTER", VIPs: []string{"198.51.100.10"}}}}
	if lost := Unrouted([]Health{owner}, []Health{{Director: "d1", BGP: bgpOf("no-session -1")}}); len(lost) != 1 {
		t.Errorf("a VIP left VRRP and has no route: got %q", lost)
	}
}

func TestDrainActiveActive(t *testing.T) {
	for other, want := range map[string]string{
		"active +1 +2":     "<nil>",
		"active +1 -2":     "d2 has fewer established BGP sessions, so some routers may have no route through it",
		"no-servers +1 +2": "d2 does not have enough healthy real servers for any service on the VIP",
		"":                 "d2 does not respond",
	} {
		d := All{List: []One{{Name: "d1", BGP: bgpOf("active +1 +2")}, {Name: "d2", BGP: bgpOf(other)}}}
		if _, _, err := d.Drain(node.VIPOrder{Node: "d1"}, false); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", other, err, want)
		}
		if _, _, err := d.Drain(node.VIPOrder{Node: "d1"}, true); err != nil {
			t.Errorf("%q with force: %v", other, err)
		}
		d.Orders = []node.VIPOrder{{Node: "d2"}}
		if _, _, err := d.Drain(node.VIPOrder{Node: "d1"}, false); err == nil {
			t.Errorf("%q: both directors were drained", other)
		}
	}
}

func TestMoveToDirectorWithoutSession(t *testing.T) {
	director := func(name, state, bgp string) One {
		x := One{Name: name, BGP: bgpOf(bgp),
			Instances: []node.InstanceStatus{{Name: "VI_1", State: state, Base: 100, Priority: 100}}}
		x.BGP.Routes[0].Instance = "VI_1"
		return x
	}
	for owner, want := range map[string]string{
		"active +1": "VI_1 would move to d2, which has no established BGP session for its VIPs",
		"active -1": "<nil>", // there is no route to lose
	} {
		d := All{List: []One{director("d1", "MASTER", owner), director("d2", "BACKUP", "standby -1")}}
		_, _, drain := d.Drain(node.VIPOrder{Node: "d1"}, false)
		_, _, failover := d.Failover("VI_1", node.VIPOrder{})
		if fmt.Sprint(drain) != want || fmt.Sprint(failover) != want {
			t.Errorf("%s: drain: %v; failover: %v; want %s", owner, drain, failover, want)
		}
	}
}

func TestSessionWithoutIPv6(t *testing.T) {
	s := bgpOf("active +1")
	s.Sessions[0].Error = "the router does not accept IPv6 routes in this session"
	for _, vip := range []string{"2001:db8::1", "2001:db8::2"} {
		s.Routes = append(s.Routes, announce.RouteStatus{VIP: netip.MustParseAddr(vip), Announced: true})
		for _, r := range s.Routes {
			if got := Routed(s, r); got != r.VIP.Is4() {
				t.Errorf("%v of %d routes: routed is %v", r.VIP, len(s.Routes), got)
			}
		}
	}
}

func TestMoveToDirectorWithoutTheFamily(t *testing.T) {
	d := All{List: []One{{Name: "d1", BGP: bgpOf("active +1")}, {Name: "d2", BGP: bgpOf("standby +1")}}}
	d.List[1].BGP.Routes[0].Instance = "VI_1"
	move, session := Move{Instance: "VI_1", From: "d1", To: "d2"}, &d.List[1].BGP.Sessions[0]
	if session.NoIPv6 = true; d.LosesRoute(move) {
		t.Error("an IPv4 VIP needs no IPv6 session")
	}
	if session.NoIPv4, session.NoIPv6 = true, false; !d.LosesRoute(move) {
		t.Error("an IPv6 session counts for an IPv4 VIP")
	}
}
