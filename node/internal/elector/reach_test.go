package elector

import (
	"net/netip"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// A director tells of packets that get lost on the way to an owner, though VRRP goes on. A host that
// answers no ping at all, or stood still for a moment, loses nothing.
func TestLoss(t *testing.T) {
	cfg, ds := config.Parse("k", config.Files{"k": "vrrp_instance V {\n interface eth0\n virtual_router_id 51\n" +
		" priority 100\n virtual_ipaddress { 10.0.0.100 }\n}\ncluster {\n dead_interval 0.3\n}\n"}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	us, them, third := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	for name, tt := range map[string]struct {
		lost func(second int) bool
		want bool
	}{
		"none":              {func(int) bool { return false }, false},
		"one in three":      {func(s int) bool { return s%3 == 0 }, true},
		"one in thirty":     {func(s int) bool { return s%30 == 0 }, false},
		"all":               {func(int) bool { return true }, false},
		"for 20 s":          {func(s int) bool { return s > 40 && s <= 60 }, false},
		"it was, and is no": {func(s int) bool { return s < 60 && s%2 == 0 }, false},
	} {
		e := NewElector()
		for _, ev := range []event.Event{event.Can{Ask: true, Watch: true},
			event.Neighbours{List: []event.Neighbour{{Name: "d2", Host: them}, {Name: "d3", Host: third}}},
			event.Configure{Config: cfg, Generation: 1}, event.Link{Name: "eth0", Exists: true, Up: true,
				MAC: [6]byte{2, 0, 0, 0, 0, 1}, Addrs: []netip.Prefix{netip.PrefixFrom(us, 24)}}} {
			e.Step(0, ev)
		}
		owner := vrrp.New(vrrp.Config{Name: "V", Version: 2, VRID: 51, Priority: 200, AdvertInt: time.Second,
			Addrs: admission.Addrs(cfg.Instances[0].VIPs)})
		owner.Step(0, vrrp.SetSource{Addr: them})
		owner.Step(0, vrrp.Startup{Adopt: true})
		const step = 100 * time.Millisecond
		for now := time.Duration(0); now < 2*time.Minute; now += step {
			owner.Step(now, vrrp.Tick{})
			for _, a := range owner.Ready() {
				if s, is := a.(vrrp.Send); is {
					e.Step(now, event.Received{Interface: "eth0", Packet: s.Packet})
				}
			}
			e.Step(now, event.Tick{})
			for _, a := range e.Ready() {
				if q, is := a.(event.PeerQuery); is && q.Owner == them {
					e.Step(now, event.PeerReply{ID: q.ID, From: "d2", Owns: true})
					if !tt.lost(int(now / time.Second)) {
						e.Step(now, event.PingReply{ID: q.ID})
					}
				}
			}
		}
		told := false
		for _, c := range e.Conditions(2 * time.Minute) {
			told = told || c.Kind == event.EventLinkLoss && c.Subject == "d2"
		}
		if told != tt.want {
			t.Errorf("%s: told %v", name, told)
		}
	}
}
