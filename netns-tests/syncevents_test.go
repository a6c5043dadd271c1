package netnstests

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

var trio = []string{"d1", "d2", "d3"}

// across opens idle connections, causes an event after a pause, and checks those and the busy ones.
func (s *syncSite) across(event string, busy []connSet, cause func()) {
	s.Helper()
	idle := s.open("idle")
	time.Sleep(map[bool]time.Duration{false: time.Second, true: 3 * time.Second}[s.peer])
	cause()
	s.survive(event, slices.Concat(idle, busy))
	for _, set := range idle {
		set.Close()
	}
}

// settle waits until the directors are in sync, or gives the kernel's sync a heartbeat's time.
func (s *syncSite) settle(directors ...string) {
	s.Helper()
	if s.peer {
		time.Sleep(8 * time.Second)
		return
	}
	s.shared(1, directors...)
}

// trioEvents has three directors fail and be maintained in every usual way. It outlasts the timeouts.
func (s *syncSite) trioEvents() {
	daemon := map[bool]string{false: "clusterd", true: "keepalived"}[s.peer]
	busy := s.open("busy")
	s.keep(busy, 8*time.Second)
	s.across("power loss and early return", busy, func() {
		s.fail("d1")
		s.owned(30*time.Second, "d2", vip, "d2", "d3")
		s.returns()
	})
	s.settle(trio...)
	s.across("restart of the owner", busy, func() {
		s.end("d1", daemon, syscall.SIGTERM)
		s.owned(30*time.Second, "d2", vip, "d2", "d3")
		s.run("d1")
		s.owned(60*time.Second, "d1", vip, trio...)
	})
	s.settle(trio...)
	if !s.peer {
		s.across("upgrade and drain", busy, func() {
			s.check(s.director("d1").Upgrade(s.ctx))
			s.ready("d1", trio...)
			s.ctl("d1", "drain", "d1", "--yes")
			s.owned(30*time.Second, "d2", vip, trio...)
		})
		s.ctl("d1", "undrain", "d1")
		s.owned(30*time.Second, "d1", vip, trio...)
	}
	s.across("lost quorum", busy, func() {
		s.fail("d1")
		s.fail("d2")
		s.owned(30*time.Second, "d3", vip, "d3")
	})
	s.across("return of the quorum", busy, func() {
		s.powerOn("d2")
		s.owned(60*time.Second, "d2", vip, "d2", "d3")
	})
	s.settle("d2", "d3")
	s.across("reboot of the last director that was never off", busy, func() {
		s.fail("d3")
		s.powerOn("d3")
		s.returns()
	})
	s.settle(trio...)
}

// A soak repeats the events with the connections in etcd.
func TestSyncOfTrio(t *testing.T) {
	inSyncSiteOf(t, trio, true, func(s *syncSite) {
		s.trioEvents()
		if s.peer || !testenv.Soak() {
			return
		}
		endpoints := s.etcd("rs1")
		s.comesToPrint(time.Minute, "d1", "migrate --to etcd --etcd "+endpoints, "exit 0\n")
		s.settle(trio...)
		s.trioEvents()
	})
}

// Connections survive moves in both directions between an earlier release and this one, and the upgrade.
func TestSyncInMixedPair(t *testing.T) { syncInMixedPair(t, lastRelease) }

func TestSyncInMixedPairWithOlderReleases(t *testing.T) {
	t.Parallel()
	for _, release := range []string{thirdRelease, fourthRelease, fifthRelease} {
		t.Run(release, func(t *testing.T) { syncInMixedPair(t, release) })
	}
}

func syncInMixedPair(t *testing.T, release string) {
	needReleases(t)
	inSyncSite(t, false, func(s *syncSite) {
		for _, d := range pair {
			s.fail(d)
			s.boot(d)
			s.install(d, filepath.Join(os.Getenv(binEnv), release))
		}
		s.start()
		s.shared(0, pair...)
		upgrade := func(host string) {
			s.install(host, os.Getenv(binEnv))
			s.check(s.director(host).Upgrade(s.ctx))
			s.ready(host, pair...)
			s.owned(30*time.Second, "d1", vip, pair...) // in a guest, a worker may take longer to start than VRRP waits
			s.shared(1, pair...)
		}
		all := s.open("idle")
		synced := slices.DeleteFunc(slices.Clone(all), func(set connSet) bool { // by that release
			return strings.HasSuffix(set.name, "second port") || strings.HasSuffix(set.name, "FTP data")
		})
		upgrade("d2")
		s.ctl("d1", "drain", "d1", "--yes")
		s.owned(30*time.Second, "d2", vip, pair...)
		s.survive("move to the new release", synced)
		synced = append(synced, s.open("later")[:3]...)
		s.ctl("d2", "undrain", "d1")
		s.owned(30*time.Second, "d1", vip, pair...)
		s.survive("move to the old release", synced)
		upgrade("d1")
		// Its scan has reported the FTP data under the firewall mark, but its kernel counts them for the VIP.
		s.ctl("d1", "drain", "d1", "--yes")
		s.owned(30*time.Second, "d2", vip, pair...)
		s.shared(1, pair...)
		s.ctl("d2", "undrain", "d1")
		s.owned(30*time.Second, "d1", vip, pair...)
		s.shared(1, pair...)
		s.fail("d1")
		s.owned(30*time.Second, "d2", vip, "d2")
		s.survive("power loss after the upgrade", slices.Concat(all, synced))
	})
}
