package elector

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// Signed adverts of a router whose clock is an hour behind are refused, and status says that it is
// the clock, and what to do. With the right time it is the owner.
func TestSignedByAWrongClock(t *testing.T) {
	const text = "vrrp_instance V {\n interface eth0\n virtual_router_id 51\n priority 100\n" +
		" virtual_ipaddress { 10.0.0.100 }\n auth_hmac {\n  key 1 0123456789abcdef0123456789abcdef\n  active_key 1\n }\n}\n"
	cfg, ds := config.Parse("k", config.Files{"k": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	const unix = 2_000_000_000 * time.Second
	them := netip.MustParseAddr("10.0.0.2")
	for _, late := range []time.Duration{0, time.Hour} {
		e := NewElector()
		e.Step(0, event.WallClock{Unix: unix})
		e.Step(0, event.Configure{Config: cfg})
		e.Step(0, event.Link{Name: "eth0", Exists: true, Up: true,
			Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
		owner := vrrp.New(admission.RouterConfig(cfg.Instances[0], &cfg.Global))
		owner.Step(0, vrrp.SetSource{Addr: them})
		owner.Step(0, vrrp.SetClock{Unix: unix - late})
		owner.Step(0, vrrp.Startup{Adopt: true})
		for now := time.Duration(0); now < 3*time.Second; now += time.Second {
			owner.Step(now, vrrp.Tick{})
			for _, a := range owner.Ready() {
				s, is := a.(vrrp.Send)
				if !is {
					continue
				}
				e.Step(now, event.Received{Interface: "eth0", Packet: s.Packet})
				e.Step(now, event.Heard{Interface: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, 2}, Src: them,
					Dst:  s.Packet.Dst,
					VRID: 51, Version: 2, Priority: 100, Interval: time.Second,
					VIPs: admission.Addrs(cfg.Instances[0].VIPs), Packets: 1})
			}
		}
		var found []string
		for _, c := range e.Conditions(3 * time.Second) {
			if c.Kind == event.EventVRRPConflict {
				found = append(found, c.Text+"; "+c.Todo)
			}
		}
		if heard := e.Status()[0].Master == them; heard != (late == 0) {
			t.Errorf("%v late: heard %v", late, heard)
		}
		said := len(found) == 1 && strings.Contains(found[0], "differs from this host's by 1h0m0s") &&
			strings.Contains(found[0], "NTP")
		if said != (late != 0) {
			t.Errorf("%v late: %q", late, found)
		}
	}
}

// What a backup has to know of the owner's clock after a restart is noted once, and enough to
// refuse what the owner sent a minute ago.
func TestSignedClockIsNoted(t *testing.T) {
	const text = "cluster { sign_adverts on }\nvrrp_instance V {\n interface eth0\n virtual_router_id 51\n" +
		" priority 100\n virtual_ipaddress { 10.0.0.100 }\n}\n"
	cfg, ds := config.Parse("k", config.Files{"k": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	keys, _ := event.AdvertKeys{}.Next(time.Now(), nil, [event.AdvertSecret]byte{})
	const unix = 2_000_000_000 * time.Second
	them := netip.MustParseAddr("10.0.0.2")
	start := func(now time.Duration, found event.Recovered) *Elector {
		e := NewElector()
		for _, ev := range []event.Event{found, event.WallClock{Unix: unix + now}, keys,
			event.Neighbours{List: []event.Neighbour{{Name: "d1", Host: them}}}, event.Configure{Config: cfg, Generation: 1},
			event.Link{Name: "eth0", Exists: true, Up: true,
				Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}}} {
			e.Step(now, ev)
		}
		e.Ready()
		return e
	}
	owner := vrrp.New(admission.RouterConfig(cfg.Instances[0], &cfg.Global))
	for _, ev := range []vrrp.Event{vrrp.SetSource{Addr: them}, admission.Keys(keys),
		vrrp.SetClock{Unix: unix - time.Hour}, vrrp.Startup{Adopt: true}} {
		owner.Step(0, ev)
	}
	e := start(0, event.Recovered{Signed: map[string]time.Duration{"V": unix - 2*time.Hour}})
	noted := 0
	var sent []vrrp.Packet
	for now := time.Duration(0); now < time.Minute; now += time.Second {
		owner.Step(now, vrrp.Tick{})
		for _, a := range owner.Ready() {
			if s, is := a.(vrrp.Send); is {
				s.Packet.Payload = slices.Clone(s.Packet.Payload) // the machine's until its next Step
				sent = append(sent, s.Packet)
				e.Step(now, event.Received{Interface: "eth0", Packet: s.Packet})
				for _, a := range e.Ready() {
					if _, is := a.(event.Remember); is {
						noted++
					}
				}
			}
		}
	}
	if noted != 1 || e.Signed()["V"].Round(time.Second) != unix-time.Hour {
		t.Errorf("noted %d times: %v", noted, e.Signed())
	}
	e = start(time.Minute, event.Recovered{Signed: e.Signed()})
	for n, p := range []vrrp.Packet{sent[0], sent[len(sent)-1]} {
		e.Step(time.Minute, event.Received{Interface: "eth0", Packet: p})
		if heard := e.Status()[0].Master == them; heard != (n == 1) {
			t.Errorf("%d: heard %v", n, heard)
		}
	}
}

// Adverts that somebody forges with the address of a director are not laid at its door, nor at that
// of its Ethernet address; where nothing is signed the operator is told what helps.
func TestForgedAdvertsAreNotTheMembers(t *testing.T) {
	const vi = "vrrp_instance V {\n interface eth0\n virtual_router_id 51\n priority 100\n" +
		" virtual_ipaddress { 10.0.0.100 }\n}\n"
	keys, _ := event.AdvertKeys{}.Next(time.Now(), nil, [event.AdvertSecret]byte{})
	us, them := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for _, signs := range []string{"", "cluster { sign_adverts on }\n"} {
		cfg, ds := config.Parse("k", config.Files{"k": signs + vi}, config.Options{})
		if ds.HasErrors() {
			t.Fatal(ds.Text(nil))
		}
		e := NewElector()
		for _, ev := range []event.Event{keys, event.Neighbours{List: []event.Neighbour{{Name: "d2", Host: them}}},
			event.Configure{Config: cfg, Generation: 1}, event.Link{Name: "eth0", Exists: true, Up: true,
				MAC:   [6]byte{2, 0, 0, 0, 0, 1},
				Addrs: []netip.Prefix{netip.PrefixFrom(us, 24)}}} {
			e.Step(0, ev)
		}
		forger := vrrp.New(vrrp.Config{Name: "V", Version: 2, VRID: 51, Priority: 200, AdvertInt: time.Second,
			Addrs: admission.Addrs(cfg.Instances[0].VIPs)})
		forger.Step(0, vrrp.SetSource{Addr: them})
		forger.Step(0, vrrp.Startup{Adopt: true})
		for now := time.Duration(0); now < 20*time.Second; now += time.Second {
			forger.Step(now, vrrp.Tick{})
			for _, a := range forger.Ready() {
				if s, is := a.(vrrp.Send); is {
					e.Step(now, event.Received{Interface: "eth0", Packet: s.Packet})
				}
			}
			for n, src := range []netip.Addr{us, them, them} {
				e.Step(now, event.Heard{Interface: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, byte(7 - n)}, Src: src,
					Dst: vrrp.Group(false), VRID: 51, Version: 2, Priority: 200, Interval: time.Second,
					VIPs: admission.Addrs(cfg.Instances[0].VIPs), Packets: 1})
			}
		}
		found := map[event.EventKind]string{}
		for _, c := range e.Conditions(20 * time.Second) {
			found[c.Kind] += c.MAC + " " + c.Text + ": " + c.Todo + "\n"
		}
		if found[event.EventVRRPFiltered] != "" {
			t.Errorf("%q: %s", signs, found[event.EventVRRPFiltered])
		}
		if c := found[event.EventVRRPConflict]; signs != "" && (!strings.HasPrefix(c, " adverts from") ||
			strings.Contains(c, "stop VRRP") || strings.Contains(c, "02:00")) {
			t.Errorf("signed: %s", c)
		}
		for _, kind := range []event.EventKind{event.EventVRRPDuplicate, event.EventVRRPMoved} {
			if c := found[kind]; c == "" || strings.Contains(c, "sign_adverts") == (signs != "") {
				t.Errorf("%q, %s: %s", signs, kind, c)
			}
		}
	}
}

// Whatever step a director has taken, it and one that is a step ahead take each other's adverts;
// and a key ends after a day, or when somebody has joined or left.
func TestAdvertKeys(t *testing.T) {
	now := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	members := []event.KeyHolder{{ID: 3}, {ID: 1}, {ID: 2}}
	secret := func(n byte) (s [event.AdvertSecret]byte) { s[0] = n; return s }
	signs := func(a, b event.AdvertKeys) bool { // a's adverts are good for b
		return slices.ContainsFunc(b.Keys, func(k event.AdvertKey) bool {
			return k.ID == a.Active && slices.ContainsFunc(a.Keys, func(o event.AdvertKey) bool {
				return o.ID == k.ID && string(o.Secret) == string(k.Secret)
			})
		})
	}
	var k event.AdvertKeys
	var ends []int // of steps after which nothing is due
	for n := range 1000 {
		members[0].Step--
		left := k.KnownTo(func(id uint64) bool {
			return slices.ContainsFunc(members, func(h event.KeyHolder) bool { return h.ID == id })
		})
		if _, due := k.Next(now, members, secret(byte(n))); due && n > 0 && !left {
			t.Fatalf("step %d: somebody does not have the last one", n)
		}
		for m := range members {
			members[m].Step = k.Number
		}
		next, due := k.Next(now, members, secret(byte(n)))
		if !due {
			ends = append(ends, n)
			now = now.Add(25 * time.Hour)
			if len(ends) == 2 { // somebody else has ended it before
				now, members = now.Add(-24*time.Hour), members[:2]
			}
			continue
		}
		if err := next.Check(); err != nil || next.Number != k.Number+1 {
			t.Fatalf("step %d: %v, %v", n, next, err)
		}
		if k.Number > 0 && (!signs(k, next) || !signs(next, k)) {
			t.Fatalf("step %d: %v and %v refuse each other", n, k, next)
		}
		k = next
	}
	if len(ends) != 250 || !slices.Equal(ends[:4], []int{1, 5, 9, 13}) {
		t.Errorf("%d ends: %v", len(ends), ends[:4])
	}
	if k.Number < 700 || len(k.Keys) > 2 {
		t.Error(k)
	}
}

// When somebody has left, the key that it knows signs nothing after two waits, although one
// director is away and another was removed in the middle of a change. Who was away hears from the
// others until it has the new key.
func TestAdvertKeysWithoutThoseWhoLeft(t *testing.T) {
	now := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	var k event.AdvertKeys
	all := []event.KeyHolder{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}
	made := byte(0)
	turn := func(away int) (waits int) {
		for range 100 {
			for n := range all {
				if n != away {
					all[n].Step = k.Number
				}
			}
			made++
			next, due := k.Next(now, all, [event.AdvertSecret]byte{made})
			if !due {
				if next, due = k.Next(now.Add(event.KeyPatience), all, [event.AdvertSecret]byte{made}); !due {
					return waits
				}
				now = now.Add(event.KeyPatience)
				waits++
			}
			if err := next.Check(); err != nil {
				t.Fatal(err, next)
			}
			k = next
		}
		t.Fatal("no end", k)
		return 0
	}
	turn(-1)
	for _, waits := range []int{1, 3} {
		signed := k.Active
		if waits == 3 { // a change has begun
			now = now.Add(25 * time.Hour)
			k, _ = k.Next(now, all, [event.AdvertSecret]byte{99})
		}
		known := k.Keys[len(k.Keys)-1].ID
		all = all[:len(all)-1]
		if got := turn(len(all) - 1); got != waits || len(k.Keys) != 1 || k.Active == signed ||
			k.Active == known || k.Former == nil || k.Former.ID != signed {
			t.Errorf("%d waits, want %d: %+v", got, waits, k)
		}
		if turn(-1); k.Former != nil || len(k.Keys) != 1 {
			t.Errorf("all are there: %+v", k)
		}
	}
}
