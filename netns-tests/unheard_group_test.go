package netnstests

import (
	"fmt"
	"testing"
	"time"
)

// The backups hear the owner of a sync group on one of its two networks only. The group must still be movable.
func TestPartlyHeardGroup(t *testing.T) {
	t.Parallel()
	byRemedy := func(s *graySite) {
		s.comesToPrint(20*time.Second, "d2", "status", "run clusterctl failover VI_1 to move the sync group")
		s.ctl("d2", "failover", "VI_1", "--yes")
	}
	byHeal := func(s *graySite) {
		s.comesToPrint(20*time.Second, "d2", "status", "the owner's adverts do not arrive on eth0")
		lostRoute.set(s, "d1", true)
	}
	// A backup that can ping the owner would count it as heard.
	const unheard = "ip protocol { 112, icmp } ip saddr != 192.168.2.1 ip daddr != 192.168.2.1"
	for name, c := range map[string]struct {
		lost string // on the owner's switch port
		move func(*graySite)
	}{
		"heal":             {unheard, byHeal},
		"failover":         {unheard, byRemedy},
		"failover-cut-off": {"", byRemedy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newGraySite(newWorld(t), false, "d1", "d2", "d3")
			s.conf += fmt.Sprintf(grayInstance, "INSIDE", "eth1", 52, "10.0.0.1/24") +
				"vrrp_sync_group G {\n group {\n VI_1\n INSIDE\n }\n}\n"
			s.inSwitch("ip link add inner type bridge; ip link set inner up")
			for _, d := range s.directors {
				s.plugInner(d)
			}
			s.startHealing(healOn)
			s.keepFetching()
			s.onPort("d1", true, c.lost)
			c.move(s)
			s.owned(30*time.Second, "d2", vip, s.directors...)
			s.servedWithin(5*time.Second, time.Now())
			s.steady(10*time.Second, "d2", vip, s.directors...)
			s.servedWithin(2*time.Second, time.Now())
		})
	}
}
