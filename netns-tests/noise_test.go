package netnstests

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// noiseWatch exceeds the time for an alarm and a move.
const noiseWatch = 25 * time.Second

// startIdleSite returns a pair whose clients have just left.
func startIdleSite(t *testing.T, lvs bool) *graySite {
	s := startOrdinarySite(t, ordinaryHost{}, lvs)
	s.stopFetching()
	return s
}

// staysCalm fails if the VIP moves, if the owner has a fault that would end its protection, or if there is an alarm.
func (s *graySite) staysCalm(n noise) {
	s.Helper()
	takeovers, began := s.takeovers(), len(s.warnings())
	defer n.begin(s)()
	for end := time.Now().Add(noiseWatch); time.Now().Before(end); time.Sleep(3 * time.Second) {
		r := s.tryCtl("d2", "status", "-o", "json")
		if wrong := r.mismatch([]string{`"verdict": "HEALTHY"`, `!"host": {`}); wrong != "" {
			s.Fatalf("%s: %s\n%v", n.name, wrong, s.tryCtl("d2", "status"))
		}
	}
	if moves, alerts := s.takeovers()-takeovers, s.warnings()[began:]; moves > 0 || len(alerts) > 0 {
		s.Fatalf("%s: %d takeovers, and the alerts %+v", n.name, moves, alerts)
	}
}

// On an idle site nobody refutes a bad client, so each kind is alone there.
func TestNoisyClients(t *testing.T) {
	t.Parallel()
	for part := range slices.Chunk(noises, 2) {
		t.Run(part[0].name, func(t *testing.T) {
			t.Parallel()
			s := startIdleSite(t, false)
			for _, n := range part {
				s.staysCalm(n)
			}
		})
	}
}

// The same with LVS and default settings.
func TestNoisyClientsWithLVS(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := startIdleSite(t, true)
	for _, n := range noises {
		s.staysCalm(n)
	}
}

func TestNoiseHidesNoFaultWithLVS(t *testing.T) {
	if inGuest(t) {
		startIdleSite(t, true).playNoisyFault(newClientsRefused)
	}
}

// newClientsRefused lets the probes and the established connections pass.
var newClientsRefused = command(onlyPeers, early+"! -s 192.168.2.0/24 -p tcp --syn --dport 80 -j DROP", endEarly)

func (s *graySite) playNoisyFault(f grayFault) {
	for _, n := range []noise{localMonitor, oldConnection, spoofedSYNs} {
		n.begin(s)
	}
	s.keepFetching()
	s.turnsBad(s.remote("203.0.113.30"), "client", "iptables -A INPUT -d 203.0.113.30 -j DROP")
	s.playOrdinaryFault(f)
}

// Neither a monitor on the owner, nor an old connection, nor failing strangers hide a fault of the owner.
func TestNoiseHidesNoFault(t *testing.T) {
	t.Parallel()
	stopped := grayFault{name: "stopped", limit: time.Minute, named: "192.168.2.240:80",
		set: func(s *graySite, d string, _ bool) { s.endAll(d, "nginx", termSignal) }}
	for _, f := range []grayFault{portACL, newClientsRefused, lostRoute, stopped} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			startIdleSite(t, false).playNoisyFault(f)
		})
	}
}

// The director with the higher priority has no nginx. A crowd that fails on the owner is an alarm, and no more.
func TestCrowdKeepsOwnerProtected(t *testing.T) {
	t.Parallel()
	s := startIdleSite(t, false)
	s.ctl("d2", "drain", "d1", "--yes")
	s.endAll("d1", "nginx", termSignal)
	s.comesToPrint(25*time.Second, "d2", "status -o json", `"reason": "listener"`)
	s.ctl("d2", "undrain", "d1")
	before := s.takeovers()
	s.visit(s.remote("203.0.113.41"))
	s.visit(s.remote("203.0.113.42"))
	s.turnsBad(s.remote("203.0.113.43"), "client", "iptables -A INPUT -d 203.0.113.40/29 -j DROP")
	s.comesToPrint(40*time.Second, "d2", "status", "CRITICAL", "several clients behind the router", "unknown")
	s.steady(15*time.Second, "d2", vip, pair...)
	s.keepFetching()
	s.comesToPrint(10*time.Second, "d2", "status", "!CRITICAL")
	if n := s.takeovers() - before; n > 0 {
		t.Errorf("there were %d takeovers", n)
	}
}

// The switch stops all new connections. An old one forbids the move, and status does not call that healthy.
func TestOldConnectionForbidsMove(t *testing.T) {
	t.Parallel()
	s := startIdleSite(t, false)
	stop := oldConnection.begin(s)
	s.onPort("d1", true, "tcp dport 80 tcp flags syn")
	s.comesToPrint(time.Minute, "d2", "status", "DEGRADED", "it is unknown whether new clients can connect")
	s.steady(15*time.Second, "d1", vip, pair...)
	stop()
	s.servedWithin(2*time.Minute, time.Now())
}

// A backup's program must accept a connection before the VIP moves there.
func TestSharedHangMovesNothing(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{}, false)
	for _, d := range pair {
		hungServer.set(s, d, true)
		defer hungServer.set(s, d, false)
	}
	s.comesToPrint(time.Minute, "d2", "status", "CRITICAL", "has stopped accepting connections")
	s.steady(20*time.Second, "d1", vip, pair...)
}

// nginx hangs while its kernel accepts connections, and no visitor comes twice.
func TestHungServerWithoutRegulars(t *testing.T) {
	t.Parallel()
	s := startIdleSite(t, false)
	defer hungServer.set(s, "d1", false)
	hungServer.set(s, "d1", true)
	s.visit(s.remote("203.0.113.50"))
	s.owned(hungServer.limit, "d2", vip, pair...)
	s.comesToPrint(20*time.Second, "d2", "status", "has stopped accepting connections")
	s.prints("d2", "drain d2 --yes", 7, "d1 ")
	if log := s.logOf("d1") + s.logOf("d2"); strings.Contains(log, "203.0.113.50") {
		t.Error("a log has the client's address")
	}
}
