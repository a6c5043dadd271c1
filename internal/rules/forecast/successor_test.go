package forecast

import (
	"net/netip"
	"slices"
	"testing"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

func director(name, state string, priority int) Director {
	owner := netip.MustParseAddr("192.0.2.1")
	d := Director{Name: name}
	for _, instance := range []string{"VI_1", "INSIDE"} {
		d.Instances = append(d.Instances, node.InstanceStatus{Name: instance, Group: "G", State: state,
			Priority: priority, Source: owner, Master: owner, Fitness: &fitness.Facts{}})
	}
	return d
}

func (d *Director) knows(c node.Condition) { d.Conditions = append(d.Conditions, c) }

// causes gives a backup each bar, in the order of precedence.
var causes = []struct {
	bar   Bar
	final bool
	give  func(d *Director)
}{
	{Absent, true, func(d *Director) { d.Instances = nil }},
	{Drained, true, func(d *Director) { d.Instances[0].Order = &node.VIPOrder{Node: d.Name} }},
	{WrongRole, true, func(d *Director) { d.Instances[0].Standby = "is_primary" }},
	{Unready, true, func(d *Director) { d.Instances[0].State = "FAULT" }},
	{Deaf, true, func(d *Director) { d.Instances[0].Master = netip.Addr{} }},
	{Mute, true, func(d *Director) { d.knows(node.Condition{Kind: node.EventVRRPMute, Subject: "INSIDE"}) }},
	{Crashing, false, func(d *Director) { d.Crashing = true }},
	{NoIPVS, false, func(d *Director) { d.knows(node.Condition{Kind: node.EventIPVSMissing}) }},
	{Suspected, false, func(d *Director) {
		d.Orders = []node.VIPOrder{{Node: "d1", Instance: "INSIDE", Replaces: d.Name}}
	}},
	{Unserving, false, func(d *Director) { d.Instances[0].Fitness.Ports.Add("192.0.2.100:80") }},
	{FailsCheck, false, func(d *Director) {
		d.Trackers = []node.TrackerStatus{{Name: "chk", Kind: "script", Health: "bad"}}
		d.Instances[1].Failing = []string{"chk"}
	}},
}

// Each cause is added to all those of lower precedence, and must win over them.
func TestPrecedenceOfBars(t *testing.T) {
	if len(causes) != int(numBars)-1 {
		t.Fatal("a bar has no cause")
	}
	owner, d := director("d1", "MASTER", 150), director("d2", "BACKUP", 100)
	if s := Judge(d, owner, nil, "VI_1"); s.Bar != NoBar || s.Bar.IsFinal() {
		t.Errorf("a sound backup has bar %d", s.Bar)
	}
	for k, c := range slices.Backward(causes) {
		c.give(&d)
		s := Judge(d, owner, []Director{d}, "VI_1")
		if s.Bar != c.bar || s.Bar.IsFinal() != c.final {
			t.Errorf("got bar %d (final: %t), want %d (%t)", s.Bar, s.Bar.IsFinal(), c.bar, c.final)
		}
		for at, other := range causes {
			if c.bar != Absent && s.Has(other.bar) != (at >= k) {
				t.Errorf("with bar %d, Has(%d) is %t", c.bar, other.bar, s.Has(other.bar))
			}
		}
	}
}

func TestNoBar(t *testing.T) {
	for name, change := range map[string]func(d, owner *Director){
		"adverts failed some time ago": func(d, _ *Director) {
			d.knows(node.Condition{Kind: node.EventVRRPMute, Subject: "VI_1", Remark: true})
		},
		"an instance outside the group is mute": func(d, _ *Director) {
			d.knows(node.Condition{Kind: node.EventVRRPMute, Subject: "OTHER"})
		},
		"no director has IPVS": func(d, owner *Director) {
			d.knows(node.Condition{Kind: node.EventIPVSMissing})
			owner.knows(node.Condition{Kind: node.EventIPVSMissing})
		},
		"it was replaced for another VIP": func(d, owner *Director) {
			owner.Orders = []node.VIPOrder{{Node: "d1", Instance: "OTHER", Replaces: d.Name}}
		},
	} {
		owner, d := director("d1", "MASTER", 150), director("d2", "BACKUP", 100)
		change(&d, &owner)
		if s := Judge(d, owner, nil, "VI_1"); s.Bar != NoBar {
			t.Errorf("%s: bar %d", name, s.Bar)
		}
	}
}
