package pathcheck

import (
	"net/netip"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
)

type noBalancer struct{}

func (noBalancer) Serving(func(netip.AddrPort) bool) {}

func (noBalancer) WouldServe(netip.AddrPort, time.Duration) (fitness.Verdict, bool) { return "", false }

const (
	probedVIP = "vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 192.0.2.1\n }\n}\n" +
		"cluster {\n vip_probe 192.0.2.1 80\n}\n"
	ownersNotice = `{"holds":["192.0.2.1"],"served":[{"service":"192.0.2.1:80","addr":"203.0.113.9","routed":true}]}`
)

func configured(t testing.TB, text string) Configure {
	t.Helper()
	c, problems := config.Parse("c", config.Files{"c": text}, config.Options{})
	if c == nil {
		t.Fatal(problems)
	}
	return Configure{Config: c, Member: true}
}

// lookedUp gives a backup some events, and then a few seconds. It returns the client of its last route lookup.
func lookedUp(events ...Event) (client netip.Addr) {
	m, now := New(noBalancer{}), time.Hour
	for _, ev := range append(events, Held{}, Tick{}, Tick{}, Tick{}) {
		now += time.Second
		m.Step(now, ev)
		for _, a := range m.Ready() {
			if o, is := a.(Observe); is {
				client = o.Client
				m.Step(now, Observed{Observe: o})
			}
		}
	}
	return client
}

// A joining director hears the owner before or after it gets the configuration.
func TestBackupLearnsClients(t *testing.T) {
	members, heard := Members{[]string{"d1"}}, Heard{"d1", []byte(ownersNotice)}
	none, first := configured(t, ""), configured(t, probedVIP)
	for k, events := range [][]Event{{none, members, first, heard}, {none, members, heard, first}} {
		if got := lookedUp(events...); got.String() != "203.0.113.9" {
			t.Errorf("order %d: the backup looks up the route to %v", k, got)
		}
	}
}

func FuzzNotice(f *testing.F) {
	f.Add([]byte(ownersNotice))
	f.Add([]byte(`{"asks":1,"failing":[{"routed":true}],"gateways":["fe80::1%x",""],"suspects":[""],"harmless":[""]}`))
	first := configured(f, probedVIP)
	f.Fuzz(func(t *testing.T, data []byte) {
		if client := lookedUp(first, Members{[]string{"d1"}}, Heard{"d1", data}); client.Is6() {
			t.Errorf("an IPv4 VIP looks up the route to %v", client)
		}
	})
}
