package announce

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

var (
	kernelConf = strings.Replace(ownerConf, neighborBlock, "cluster {\nbgp {\nkernel_table 100\n", 1)
	owns       = Owned{[]netip.Addr{testVIP}}
)

func newKernelCluster(t *testing.T) *site {
	s := newSite(t, kernelConf)
	s.step(s.d1, Directors{[]string{"other"}}, owns)
	s.step(s.d2, Directors{[]string{"other"}})
	return s
}

func (s *site) restart(d *testDirector, events ...Event) {
	d.Announcer = Announcer{}
	s.step(d, append([]Event{Recover{d.last.Checkpoint}, Configure{s.cfg}}, events...)...)
}

func TestKernelRouteIsOutbidUntilWithdrawn(t *testing.T) {
	s := newKernelCluster(t)
	s.after(time.Minute, "active 100, standby")
	s.d1.cutOff = true
	s.run(4 * time.Second)
	s.step(s.d2, owns)
	s.stays(time.Minute, "active 100, active 99")
	s.restart(s.d2, Directors{[]string{"other"}}, owns)
	s.stays(time.Minute, "active 100, active 99")
	s.d1.cutOff = false
	s.step(s.d1, Owned{})
	s.after(5*time.Second, "standby, active 100")
}

func TestKernelRouteOfABidderIsOutbid(t *testing.T) {
	s := newKernelCluster(t)
	s.after(time.Second, "active 99, standby")
	s.d1.cutOff = true
	s.run(time.Minute)
	s.step(s.d2, owns)
	s.stays(time.Minute, "active 99, active 98")
	s.restart(s.d2, Directors{[]string{"other"}}, owns)
	s.stays(time.Minute, "active 99, active 98")
}

// A director that stays down must not make each move lower the MED further.
func TestBidsDoNotRunOut(t *testing.T) {
	s := newKernelCluster(t)
	for _, d := range []*testDirector{s.d1, s.d2} {
		s.step(d, Directors{[]string{"other", "down"}})
	}
	for range 3 {
		s.after(30*time.Second, "active 99, standby")
		s.step(s.d1, Owned{})
		s.step(s.d2, owns)
		s.after(30*time.Second, "standby, active 99")
		s.step(s.d2, Owned{})
		s.step(s.d1, owns)
	}
}

func TestStandaloneSuccessorKeepsItsBid(t *testing.T) {
	s := newSite(t, kernelConf)
	s.d1.cutOff = true
	s.run(4 * time.Second)
	s.step(s.d1, owns)
	s.after(time.Minute, "active 100, standby")
	s.step(s.d2, owns)
	s.after(0, "active 100, active 98")
	s.after(time.Minute, "active 100, active 99")
}

func TestOwnerThatHangsIsOutbid(t *testing.T) {
	s := newSite(t, ownerConf)
	s.step(s.d1, owns)
	s.run(time.Minute)
	s.step(s.d2, owns)
	s.stays(time.Minute, "active 100, active 99")
}

func TestOnlyASettledOwnerPrepends(t *testing.T) {
	for setting, want := range map[string]bool{"": false, "as_prepend owner\n": true} {
		s := newSite(t, strings.Replace(ownerConf, "announce", setting+"announce", 1))
		if s.step(s.d1, owns); s.d1.last.Routes[0].Settled {
			t.Errorf("%q: a new owner prepends", setting)
		}
		if s.run(time.Minute); s.d1.last.Routes[0].Settled != want {
			t.Errorf("%q: %+v", setting, s.d1.last.Routes)
		}
	}
}
