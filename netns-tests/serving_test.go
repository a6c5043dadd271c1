package netnstests

import (
	"fmt"
	"net"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// Through a split brain, and through a restart of the only director, clients keep every connection that they keep
// with keepalived and lvs_sync_daemon.
func TestServingBesideKeepalived(t *testing.T) {
	if !inGuest(t) {
		return
	}
	testenv.Need(t, "keepalived")
	keepalived, _ := testenv.Find("keepalived")
	s := newTwoArmed(t)
	s.startCluster()
	split := s.healSplitBrain()
	restart := s.restartAlone("clusterd", func() { s.startClusterd("d1") })

	file := s.write("keepalived.conf", "global_defs {\n lvs_sync_daemon eth0 OUTSIDE\n}\n"+s.conf)
	start := func(d string) { s.start(d, keepalived, "-n", "-l", "-f", file, "-i", d) }
	s.reboot("d1")
	start("d1")
	start("d2")
	s.owned(60*time.Second, "d1", vip, pair...)
	s.awaitServers("d1", 4)
	peerSplit := s.healSplitBrain()
	peerRestart := s.restartAlone("keepalived", func() { start("d1") })

	t.Logf("a split brain heals: quorate lost %d of 80 connections, keepalived %d", split, peerSplit)
	t.Logf("the only director restarts: quorate lost %d of 40 connections, keepalived %d", restart, peerRestart)
	if split > peerSplit || restart > peerRestart {
		t.Error("quorate lost more")
	}
}

// lost closes the connections, and returns how many were broken.
func (s *twoArmed) lost() int {
	broken, _ := s.held.Ask()
	s.held.Close()
	s.held = nil
	return broken
}

// healSplitBrain separates the directors, opens connections through each of them, and joins them again.
func (s *twoArmed) healSplitBrain() (lost int) {
	isolate := func(state string) {
		s.inSwitch("for port in d1 d2 in-d1 in-d2; do bridge link set dev $port isolated " + state + "; done")
	}
	isolate("on")
	s.eventually(30*time.Second, "both directors own the VIP", func() string {
		if owners := s.owners(vip, pair...); len(owners) < 2 {
			return fmt.Sprint("owners ", owners)
		}
		return ""
	})
	time.Sleep(8 * time.Second) // past the repeated gratuitous ARP
	for _, d := range []string{"d2", "d1"} {
		s.pointAt("client", vip.String(), d, "eth0")
		s.pointAt("rs1", "10.0.0.1", d, "eth1")
		s.pointAt("rs2", "10.0.0.1", d, "eth1")
		s.open()
	}
	isolate("off")
	s.owned(30*time.Second, "d1", vip, pair...)
	time.Sleep(15 * time.Second)
	for host, dev := range map[string]string{"client": "eth0", "rs1": "eth1", "rs2": "eth1"} {
		s.script(host, "ip neighbour flush nud permanent dev "+dev)
	}
	return s.lost()
}

// pointAt makes a host send an address's packets to one director.
func (s *twoArmed) pointAt(host, addr, director, dev string) {
	var link *net.Interface
	s.check(s.lab.Host(director).Do(func() (err error) {
		link, err = net.InterfaceByName(dev)
		return err
	}))
	s.script(host, fmt.Sprintf("ip neighbour replace %s lladdr %v dev %s nud permanent", addr, link.HardwareAddr, dev))
}

// restartAlone restarts the owner's daemon while the backup is off.
func (s *twoArmed) restartAlone(program string, start func()) (lost int) {
	s.reboot("d2")
	s.open()
	s.end("d1", program, termSignal)
	start()
	s.owned(60*time.Second, "d1", vip, pair...)
	s.awaitServers("d1", 4)
	return s.lost()
}
