package netnstests

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// stayOpen checks that the clients' kernels still have all of some connections.
func (s *waitingSite) stayOpen(after string, conns []net.Conn) {
	s.Helper()
	if left := len(s.waiting()); left != len(conns) {
		s.Fatalf("after %s, %d of %d clients were reset", after, len(conns)-left, len(conns))
	}
}

// alsoPromote lets the primary check pass on a second director.
func (s *waitingSite) alsoPromote(d string) (demote func()) {
	s.Helper()
	stop, err := lab.Serve(s.lab.Host(d), lab.TCP, rolePort)
	s.check(err)
	return stop
}

// cutOffSwitch separates d2 and some other hosts from the rest. Their links stay up.
func (s *waitingSite) cutOffSwitch(hosts string) {
	s.onSwitch(fmt.Sprintf(`nft 'table bridge uplink { chain forward { type filter hook forward priority 0
		iifname { %s } oifname != { %[1]s } drop; oifname { %[1]s } iifname != { %[1]s } drop; }; }'`, hosts))
}

// The backup's switch is cut off, with a real server on it. When it returns, multicast needs longer than ARP.
func TestBackupAloneReleasesNobody(t *testing.T) {
	s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
	s.addHost("rs1")
	s.begin()
	conns := s.wait(localPort, "d1")
	time.Sleep(knownAfter)
	s.cutOffSwitch(`"d2", "rs1"`)
	s.arrives("d2")
	time.Sleep(releaseLimit)
	s.onSwitch("nft '" + splitBrain + "' && nft delete table bridge uplink")
	// The backup announces the VIPs again after 5 s, and so draws the clients' answers.
	time.Sleep(4 * releaseLimit)
	s.stayOpen("the switch's return", conns)
	s.onSwitch("nft delete table bridge split")
	s.leaves("d2")
	s.survive("the switch's return", conns, "d1")
}

// queuedTwoPrimaries returns a site whose clients wait on d1, the primary. d2 has the higher priority.
func queuedTwoPrimaries(t *testing.T) (*waitingSite, []net.Conn) {
	s := queuedWaitingSite(t, waitingConf{primary: true, instance: " @d2 priority 254\n"}, onRaft)
	s.begin()
	conns := s.wait(localPort, "d1")
	time.Sleep(knownAfter)
	return s, conns
}

// visit lets d2 take the VIPs as a stale primary, and give them back.
func (s *waitingSite) visit(meanwhile func()) {
	s.Helper()
	demote := s.alsoPromote("d2")
	s.arrives("d2")
	meanwhile()
	demote()
	s.leaves("d2")
}

func (s *waitingSite) blockClusterPort() {
	s.onSwitch(`nft 'table bridge port { chain forward { type filter hook forward priority 0
		tcp dport 8377 drop; tcp sport 8377 drop; }; }'`)
}

// delayStandings keeps the states of a director's instances from its checker worker, which then sees the
// addresses change first. On a busy host, that happens by chance.
func (s *waitingSite) delayStandings(d string) (restore func()) {
	board := filepath.Join(s.director(d).RunDir, "release")
	s.check(os.Rename(board, board+".aside"))
	s.check(os.WriteFile(board, nil, 0o600))
	return func() {
		s.check(os.Remove(board))
		s.check(os.Rename(board+".aside", board))
	}
}

// A primary keeps its clients while its host is up, whatever a second one does. They are released when it is
// off, or has been silent for 30 s.
func TestSecondPrimary(t *testing.T) {
	t.Parallel()
	t.Run("visit", func(t *testing.T) {
		s, conns := queuedTwoPrimaries(t)
		restore := s.delayStandings("d1")
		s.visit(func() {
			time.Sleep(time.Second)
			restore()
			time.Sleep(releaseLimit)
		})
		s.stayOpen("a visit", conns)
		s.arrives("d1")
		s.survive("the visit", conns, "d1")
	})
	t.Run("silent", func(t *testing.T) {
		s, conns := queuedTwoPrimaries(t)
		s.blockClusterPort()
		s.visit(func() { time.Sleep(2 * releaseLimit) })
		s.stayOpen("a visit while the cluster port was blocked", conns)
		s.arrives("d1")
		s.survive("the visit", conns, "d1")
	})
	t.Run("silent-for-long", func(t *testing.T) {
		s, conns := queuedTwoPrimaries(t)
		s.blockClusterPort()
		t.Cleanup(s.alsoPromote("d2"))
		s.arrives("d2")
		time.Sleep(25 * time.Second)
		s.stayOpen("25 s of silence", conns)
		time.Sleep(7 * time.Second)
		s.endsAt("client")
		s.endsAt("k1")
	})
	t.Run("powered-off", func(t *testing.T) {
		s, conns := queuedTwoPrimaries(t)
		t.Cleanup(s.alsoPromote("d2"))
		s.arrives("d2")
		time.Sleep(3 * time.Second)
		s.stayOpen("the promotion", conns)
		s.cutPower("d1")
		s.endsAt("client")
		s.endsAt("k1")
	})
}
