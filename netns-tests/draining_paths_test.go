package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"
)

// stallNoticed bounds the time for which old connections hang while the new owner is heard.
const stallNoticed = 8 * time.Second

// beginDrain drains d1 while it has connections to a port, and returns once those have had an answer through d2.
func (s drainingSite) beginDrain() (old []net.Conn, drain <-chan result) {
	s.Helper()
	old = s.wait(localPort, "d1")
	drain = s.drain("d1")
	s.servesNew("d2")
	s.survive("a drain", old, "d1")
	return old, drain
}

// ask sends a request on each connection, and does not wait for the answer.
func (s drainingSite) ask(conns []net.Conn) {
	for _, c := range conns {
		_ = c.SetDeadline(time.Time{})
		_, err := c.Write([]byte("GET / HTTP/1.1\r\nHost: lab\r\n\r\n"))
		s.check(err)
	}
}

// failWithin is haveErrors, and logs the time.
func (s drainingSite) failWithin(limit time.Duration, conns []net.Conn) {
	s.Helper()
	began := time.Now()
	s.haveErrors(limit, conns)
	s.Logf("%d clients had an error within %v", len(conns), time.Since(began).Round(100*time.Millisecond))
}

// dropOnSwitch drops the frames that match any of some nftables expressions.
func (s drainingSite) dropOnSwitch(matches ...string) {
	rules := ""
	for _, m := range matches {
		rules += m + " drop; "
	}
	s.onSwitch("nft 'table bridge lossy { chain forward { type filter hook forward priority 0; " + rules + "}; }'")
}

// A drain ends if its connections make no progress, and only then.
func TestDrainIsJudgedByItsConnections(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T) (drainingSite, []net.Conn, <-chan result) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		s.begin()
		old, drain := s.beginDrain()
		return s, old, drain
	}
	t.Run("replies are lost", func(t *testing.T) {
		s, old, drain := begin(t)
		s.dropOnSwitch(fmt.Sprintf("ether saddr %s tcp sport %d", s.mac("d1"), localPort))
		s.ask(old[:2]) // one for each VIP; the others stay idle
		s.failWithin(stallNoticed, old)
		s.returns(drain, "made no progress")
		s.comesToPrint(5*time.Second, "d2", "events", "made no progress")
		s.tidy()
	})
	t.Run("directors are blocked", func(t *testing.T) {
		s, old, _ := begin(t)
		// Only adverts and neighbour discovery pass, so d2 keeps the VIPs, and finds that d1 is up.
		s.nft("d1", fmt.Sprintf("table inet blocked { chain input { type filter hook input priority 0;"+
			" ether saddr %s meta l4proto { tcp, udp } drop; }; }", s.mac("d2")))
		s.failWithin(stallNoticed+4*time.Second, old)
		s.nft("d1", "delete table inet blocked")
		s.comesToPrint(20*time.Second, "d1", "events", "made no progress")
		s.tidy()
	})
	t.Run("dead client, then silence", func(t *testing.T) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
		container := s.addContainer("d1")
		s.addContainer("d2")
		s.begin()
		contained := s.wait(8081, container)
		var dead []net.Conn
		for _, a := range waitingVIPs {
			dead = append(dead, s.dialFrom("client", 20000+len(dead), netip.AddrPortFrom(a, localPort)))
		}
		idle, drain := s.beginDrain()
		s.dropOnSwitch("tcp dport 20000-20001")
		s.ask(dead)
		time.Sleep(stallNoticed)
		s.stillWaits(drain)
		s.survive("the death of another client", idle, "d1")
		closeAll(idle)
		s.blockClusterPort()
		time.Sleep(stallNoticed + 4*time.Second)
		s.survive("a blocked cluster port", contained, container)
	})
}
