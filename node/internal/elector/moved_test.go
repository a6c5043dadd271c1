package elector

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
)

// A host that gets a new MAC address at every boot is no duplicate.
func TestDuplicateAddressNeedsAlternation(t *testing.T) {
	for name, c := range map[string]struct {
		mac       func(second int) byte
		duplicate bool
	}{
		"replaced":    {func(second int) byte { return byte(second / 4) }, false},
		"a bond":      {func(second int) byte { return byte(second / 6 % 2) }, false},
		"alternating": {func(second int) byte { return byte(second % 2) }, true},
	} {
		e := NewElector()
		e.Step(0, event.Configure{Config: &config.Config{}, Generation: 1})
		for second := range 20 {
			e.Step(time.Duration(second)*time.Second, event.Heard{Interface: "eth0", MAC: [6]byte{2, 5: c.mac(second)},
				Src: netip.MustParseAddr("192.0.2.9"), VRID: 77, Version: 2, Priority: 100, Interval: time.Second, Packets: 1})
		}
		if got := slices.ContainsFunc(e.Conditions(20*time.Second), func(c event.Condition) bool {
			return c.Kind == event.EventVRRPMoved
		}); got != c.duplicate {
			t.Errorf("%s: reported as a duplicate: %t", name, got)
		}
	}
}
