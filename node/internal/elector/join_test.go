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

// The wait for keepalived's advert also ends if another router's advert is handled just before the timer.
func TestJoinAfterLateTimer(t *testing.T) {
	const text = "vrrp_instance V {\n interface eth0\n virtual_router_id 51\n priority 100\n}\n"
	cfg, ds := config.Parse("k", config.Files{"k": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	e := NewElector()
	for _, ev := range []event.Event{event.Shared{With: "keepalived"}, event.KeepalivedRuns{Instances: cfg.Instances},
		event.Configure{Config: cfg}, event.Link{Name: "eth0", Exists: true, Up: true,
			Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}}} {
		e.Step(0, ev)
	}
	if state := e.Status()[0].State; state != "INIT" {
		t.Fatalf("it is %s without waiting for keepalived", state)
	}
	owner := vrrp.New(admission.RouterConfig(cfg.Instances[0], &cfg.Global))
	owner.Step(0, vrrp.SetSource{Addr: netip.MustParseAddr("10.0.0.2")})
	owner.Step(0, vrrp.Startup{Adopt: true})
	due, _ := e.Deadline()
	now := due + time.Millisecond
	for _, a := range owner.Ready() {
		if s, is := a.(vrrp.Send); is {
			e.Step(now, event.Received{Interface: "eth0", Packet: s.Packet})
		}
	}
	e.Step(now, event.Tick{})
	if state := e.Status()[0].State; state != "BACKUP" {
		t.Errorf("it is %s after %v", state, now)
	}
}
