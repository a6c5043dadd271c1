package netnstests

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A harmless change is watched for changeWatch, and the last one for longer than the probes take to fail.
const changeWatch, lastChangeWatch = 10 * time.Second, 50 * time.Second

// ordinaryCases are those of TestOrdinaryHosts. Each has the host's own harmless changes before its fault.
var ordinaryCases = []string{"firewalld-firewall", "ufw-allow-list", "container-arp", "policy-routing-route", "no-pings-mtu",
	"static-route-harmless"}

// On hosts with real firewalls and routes, harmless changes cause nothing, and faults are healed in the manual's time.
func TestOrdinaryHosts(t *testing.T) {
	t.Parallel()
	playOrdinaryHosts(t, false, func(name string) bool { return slices.Contains(ordinaryCases, name) })
}

// The other combinations of hosts and faults.
func TestOtherOrdinaryHosts(t *testing.T) {
	t.Parallel()
	playOrdinaryHosts(t, false, func(name string) bool { return !slices.Contains(ordinaryCases, name) })
}

// Each host with LVS and default settings. A guest has no nftables, so the firewalls use iptables.
func TestOrdinaryHostsWithLVS(t *testing.T) {
	t.Parallel()
	cases := []string{"firewalld-firewall", "ufw-allow-list", "policy-routing-route", "management-route",
		"static-route-harmless", "no-pings-mtu", "no-pings-gateway", "limited-pings-loss"}
	playOrdinaryHosts(t, true, func(name string) bool { return slices.Contains(cases, name) })
}

func playOrdinaryHosts(t *testing.T, lvs bool, chosen func(name string) bool) {
	for _, h := range ordinaryHosts {
		run := func(name string, play func(*graySite)) {
			if chosen(h.name + "-" + name) {
				t.Run(h.name+"-"+name, func(t *testing.T) {
					if !lvs {
						t.Parallel()
					} else if !inGuest(t) {
						return
					}
					play(startOrdinarySite(t, h, lvs))
				})
			}
		}
		run("harmless", func(s *graySite) {
			s.playChanges(slices.Concat(h.changes, ordinaryChanges), lastChangeWatch)
			// drain would warn that it breaks a request in progress, or one that the ban has interrupted.
			s.stopFetching()
			if !lvs {
				s.sh("d1", "ss -Ktn dst 203.0.113.77")
			}
			s.prints("d1", "drain d1 --yes", 0, "done after", "!warning")
			s.keepFetching()
			s.check(s.director("d1").Upgrade(s.ctx))
			s.prints("d1", "undrain d1", 0)
			s.owned(30*time.Second, "d1", vip, pair...)
		})
		for _, f := range ordinaryFaults {
			if at := slices.IndexFunc(h.faults, func(o grayFault) bool { return o.name == f.name }); at >= 0 {
				f = h.faults[at]
			}
			run(f.name, func(s *graySite) {
				s.playChanges(h.changes, changeWatch)
				s.playOrdinaryFault(f)
			})
		}
	}
}

func startOrdinarySite(t *testing.T, h ordinaryHost, lvs bool) *graySite {
	testenv.Need(t, "iptables", "curl")
	testenv.NeedRoot(t)
	s := newGraySite(newWorld(t), lvs, pair...)
	s.host, s.alerts = h, s.hook("gw")
	for _, host := range []string{"gw", "d1", "d2", "client"} {
		if lvs {
			s.privateEtc(host, "/etc/alternatives")
			s.sh(host, "for p in /etc/alternatives/ip*tables*; do ln -sf /usr/sbin/xtables-legacy-multi $p; done")
		}
	}
	if h.setUpRouter != nil {
		h.setUpRouter(s)
	}
	for _, d := range pair {
		if h.setUp != nil {
			h.setUp(s, d)
		}
	}
	s.keepFetching()
	s.startHealing(either(lvs, "", healOn) + " webhook json http://192.168.2.1:8080\n")
	s.comesToPrint(30*time.Second, "d1", "status", "HEALTHY")
	return s
}

// keepFetching has the remote client ask for the page five times a second, until stopFetching is called.
func (s *graySite) keepFetching() {
	s.stopFetching = s.repeat(200*time.Millisecond, func(ctx context.Context) { _ = s.fetchWithin(ctx, 3*time.Second) })
}

// warnings returns the alerts so far that are more than information.
func (s *graySite) warnings() (list []alert) {
	for _, m := range s.alerts.all() {
		list = append(list, slices.DeleteFunc(slices.Clone(m.Alerts), func(a alert) bool {
			return a.Severity == "info" || a.Over
		})...)
	}
	return list
}

func (s *graySite) playChanges(changes []harmlessChange, lastWatch time.Duration) {
	s.Helper()
	takeovers, began := s.takeovers(), len(s.warnings())
	for k, c := range changes {
		c.make(s)
		s.staysServed(map[bool]time.Duration{false: changeWatch, true: lastWatch}[k == len(changes)-1])
		s.Logf("after %s", c.name)
		s.prints("d2", "status -o json", 0, `"verdict": "HEALTHY"`, `"verdict": "fit"`)
	}
	if n, alerts := s.takeovers()-takeovers, s.warnings()[began:]; n > 0 || len(alerts) > 0 {
		s.Fatalf("%d takeovers, and the alerts %+v", n, alerts)
	}
}

func (s *graySite) playOrdinaryFault(f grayFault) {
	s.Helper()
	before, lossy := s.takeovers(), f.name == lossyPort.name
	f.set(s, "d1", true)
	began := time.Now()
	s.eventually(10*time.Second, "the fault fails a client", func() string { return either(s.fetch() == nil, "it is served", "") })
	s.Logf("%s: the client is served again after %v", f.name, s.servedWithin(f.limit, began))
	s.owned(f.limit, "d2", vip, pair...)
	s.comesToPrint(20*time.Second, "d2", "status", "VI_1: moved to d2 automatically", f.named, "!CRITICAL")
	s.staysServed(changeWatch)
	if n := s.takeovers() - before; n != 1 && !lossy { // lost adverts cause takeovers of their own
		s.Errorf("there were %d takeovers", n)
	}
	if log := s.logOf("d1") + s.logOf("d2"); strings.Contains(log, "203.0.113.10") {
		s.Error("a log has the client's address")
	}
}

// A backup finds a rule that matches only a VIP's replies, and so does not take the VIP back.
func TestRuleForRepliesOutlastsMove(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{}, false)
	s.playOrdinaryFault(blackholeRule)
	s.prints("d2", "status", 0, "d1 !path.finding")
	blackholeRule.set(s, "d1", false)
	s.comesToPrint(10*time.Second, "d2", "status", "!path.finding")
}

// A rule that all directors have moves nothing. It makes a crowd's alarm more precise.
func TestSharedBlockMovesNothing(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{}, false)
	before := s.takeovers()
	s.visit(s.remote("203.0.113.11"))
	s.turnsBad(s.remote("203.0.113.12"), "d2", early+"-s 203.0.113.0/24 -j DROP")
	s.sh("d1", early+"-s 203.0.113.0/24 -j DROP")
	s.comesToPrint(time.Minute, "d2", "status", "CRITICAL", `chain "PREROUTING" of iptables table "raw" refuses them`)
	time.Sleep(changeWatch)
	if n := s.takeovers() - before; n > 0 {
		s.Errorf("there were %d takeovers", n)
	}
}

// A container network that overlaps the clients' subnet takes their replies.
func TestOverlappingBridge(t *testing.T) {
	t.Parallel()
	startOrdinarySite(t, ordinaryHost{}, false).playOrdinaryFault(command(
		grayFault{name: "bridge", limit: 10 * time.Second, named: "replies to clients leave through docker0"},
		"ip link add docker0 up type bridge; ip address add 203.0.113.254/24 dev docker0", "ip link del docker0"))
}

// The new gateway answers pings and ARP, and forwards nothing.
func TestGatewayThatDoesNotForward(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{}, false)
	s.sh("d2", "ip route replace default via "+addresses["d1"])
	s.comesToPrint(10*time.Second, "d1", "drain d1", "may have a fault on the path to its gateway")
	s.sh("d2", "ip route replace "+gatewayRoute)
	s.comesToPrint(10*time.Second, "d1", "status", "!has changed")
	s.playOrdinaryFault(command(grayFault{name: "misroute", limit: 30 * time.Second, named: "has changed from 192.168.2.1 to"},
		"ip route replace default via "+addresses["d2"], "ip route replace "+gatewayRoute))
}

// Only padded requests show the old owner's fault. The replies to its other requests must not pass for a repair.
func TestMTUFindingLastsWithoutPings(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{setUpRouter: func(s *graySite) { s.filterPings(allPings) }}, false)
	s.playOrdinaryFault(wrongMTU)
	time.Sleep(30 * time.Second)
	if log := s.logOf("d1"); strings.Contains(log, "path.finding: resolved") {
		t.Error("the finding has ended")
	}
}

// An MTU that also cuts the cluster connection gets a remedy that needs none.
func TestTinyMTU(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{}, false)
	s.inSwitch("ip link set d1 mtu 1000")
	s.comesToPrint(time.Minute, "d1", "status", "CRITICAL", "on d1: clusterctl drain d1 --local", "!systemctl restart")
	s.tryCtl("d1", "drain", "d1", "--local", "--yes") // it cannot ask the new owner whether clients are served
	s.servedWithin(10*time.Second, time.Now())
	s.owned(10*time.Second, "d2", vip, pair...)
}

func TestHungServerIsReplaced(t *testing.T) {
	t.Parallel()
	s := startOrdinarySite(t, ordinaryHost{}, false)
	defer hungServer.set(s, "d1", false)
	s.playOrdinaryFault(hungServer)
}

// Without heal, a fault that only the clients suffer is CRITICAL, and ends with its repair. A failover to a director
// with the same fault is not done.
func TestFailedClientsAreCritical(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	s.keepFetching()
	s.startHealing(" vip_probe 192.168.2.240 80\n")
	onlyPeers.set(s, "d1", true)
	s.comesToPrint(time.Minute, "d2", "status", "CRITICAL", "clients behind the router that used to be served")
	s.runPrinted("d2", "clusterctl failover VI_1 --to")
	s.check(s.fetch())
	s.prints("d2", "status", 0, "!CRITICAL")
	s.prints("d2", "failover VI_1 --to d1 --yes", 7, "refuses the owner's clients")
	s.prints("d2", "failover VI_1 --to d1 --force --yes", 1, "have not passed again", "!done after")
	s.prints("d2", "status", 0, "CRITICAL")
	onlyPeers.set(s, "d1", false)
	s.comesToPrint(5*time.Second, "d2", "status", "!CRITICAL")
}
