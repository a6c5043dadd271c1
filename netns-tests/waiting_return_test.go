package netnstests

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// endsAt waits until a host has no connection to the VIPs.
func (s *waitingSite) endsAt(host string) {
	s.Helper()
	s.eventually(2*releaseLimit, "the clients on "+host+" have an error", func() string {
		return strings.Join(s.sockets(host, onVIPs("dst")), "")
	})
}

// Connections that are lost end at their clients, also if the VIP ends up where it was, or the client is on a director.
func TestLostConnectionsEnd(t *testing.T) {
	t.Parallel()
	waitOn := func(s *waitingSite, host string) {
		for _, a := range waitingVIPs {
			s.connect(host, netip.AddrPortFrom(a, localPort), "d1")
		}
		time.Sleep(knownAfter)
	}
	t.Run("reboot", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{primary: true}, onRaft)
		s.begin()
		s.wait(localPort, "d1")
		time.Sleep(knownAfter)
		s.check(lab.CutPower(s.lab.Host("d1")))
		s.demote()
		s.powerOff("d1")
		s.boot("d1")
		s.promote("d1")
		s.releasesAt("a reboot", "d1", func() { s.startDaemon("d1") })
	})
	t.Run("visit", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: releaseOn + " path_checks off\n"}, onRaft)
		s.begin()
		waitOn(s, "client")
		s.ip("d2", "route del default", "route del ::/0")
		s.ctl("d1", "drain", "d1", "--yes")
		s.closes("d1", onVIPs("src"))
		s.ctl("d1", "undrain", "d1")
		s.arrives("d1")
		s.endsAt("client")
	})
	t.Run("on-successor", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
		s.begin()
		waitOn(s, "d2")
		s.cutPower("d1")
		s.arrives("d2")
		s.endsAt("d2")
	})
	t.Run("in-container", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
		container := s.addContainer("d1")
		s.nft("d1", hardened)
		s.begin()
		waitOn(s, container)
		s.ctl("d1", "drain", "d1", "--yes")
		s.endsAt(container)
	})
}

// The owner's MAC address changes, as a bond's can. In a later split brain, it still answers ARP with the new one.
func TestWaitingClientsStayAfterNewMAC(t *testing.T) {
	s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
	s.begin()
	s.ip("d1", "link set eth0 address 02:00:00:00:aa:01")
	for _, host := range []string{"gw", "k1", "d2"} {
		s.ip(host, "neighbour flush all")
	}
	conns := s.wait(localPort, "d1")
	time.Sleep(knownAfter)
	s.onSwitch("nft '" + splitBrain + "'")
	s.arrives("d2")
	time.Sleep(2 * releaseLimit)
	if left := len(s.waiting()); left != len(conns) {
		t.Errorf("%d of %d clients were reset", len(conns)-left, len(conns))
	}
}
