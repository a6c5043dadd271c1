package netnstests

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A role is a director's place in the order of priorities.
type role int

const (
	theOwner role = iota
	theBackup
	theThird
	theWitness
	nobody
	anybody
)

// An incident is a fault with a known cause, and what must be said about it.
type incident struct {
	name    string
	always  bool  // it also runs outside a soak
	members trait // memberTrio if empty
	// leaderLast gives the cluster leader the lowest priority. Otherwise it is the owner.
	leaderLast                bool
	script, instance, cluster string // further lines in these blocks

	victims []role // theOwner if empty
	stage   func(*scene)
	// repair ends the fault, after any remedy. Without it, status must suggest a remedy.
	repair func(*scene)
	// leftover repairs what the fault has left behind, between the remedy and the return of the VIP.
	leftover func(*scene)
	// passes says that the fault ends before anybody runs a remedy.
	passes bool
	remedy int  // which of several alternatives to run
	self   bool // only the victim can see the problem

	reason   string   // the true cause
	alike    []string // what the evidence cannot tell from it, even afterwards
	code     string   // of the problem
	alert    string   // the code of its alert, if that is another
	severity string   // DEGRADED if empty
	splits   bool     // two directors really answer for the VIP
	serves   role     // who answers clients meanwhile
	stays    bool     // the VIP does not move, although serves is nobody
	after    role     // who answers them in the end
	back     string   // the cause of the move at the end, if it has one of its own
	// during has further checks.
	during func(*scene)
}

func cutPower(s *scene)     { s.powerOff(s.victim) }
func restorePower(s *scene) { s.boot(s.victim); s.startDaemon(s.victim) }
func openFirewall(s *scene) { s.nft(s.victim, "delete table inet incident\n") }
func mendSwitch(s *scene)   { s.drops() }

// restoreRoutes adds the default routes that went with an interface. Without them, the victim must not preempt.
func restoreRoutes(s *scene) {
	s.until("status has the missing route", func() error {
		if h := s.look(s.asked); !slices.ContainsFunc(h.Problems, func(p reported) bool { return p.Code == "path.finding" }) {
			return fmt.Errorf("status has %+v", h.Problems)
		}
		return nil
	})
	s.awaitClients(s.serves)
	s.ip(s.victim, "route add default via "+addresses["gw"])
}

func stopDaemons(s *scene) {
	for _, d := range s.truth.directors {
		s.stopDaemon(d)
	}
}

func signalAll(sig syscall.Signal) func(*scene) {
	return func(s *scene) { s.check(s.lab.Host(s.victim).Kill(sig)) }
}

func plugCable(in bool) func(*scene) {
	return func(s *scene) { s.check(s.lab.Host(s.victim).Link(in)) }
}

func dropOnHost(hook, match string) func(*scene) {
	return func(s *scene) {
		s.nft(s.victim, "table inet incident {\nchain c { type filter hook "+hook+" priority 0; "+match+" drop; }\n}\n")
	}
}

// partition separates the victim from the other directors. Clients reach both sides.
func partition(s *scene) {
	s.drops("iifname "+s.victim+" oifname != gw", "iifname != gw oifname "+s.victim)
}

// stopServices stops the tracked service of each victim, and leaves time for its check before the next.
func stopServices(s *scene) {
	for k, d := range s.truth.directors {
		time.Sleep(time.Duration(k) * 3 * time.Second)
		s.stopServing[d]()
	}
}

func startServices(s *scene) {
	for k := range s.truth.directors {
		time.Sleep(time.Duration(k) * 3 * time.Second)
		s.serve(s.truth.directors[len(s.truth.directors)-1-k], localPort)
	}
}

func pushLocally(s *scene) {
	s.ctl(s.victim, "push", "--local", s.write("local.conf", s.conf(localPort)+localService))
}

// crashWorker kills each vrrp worker of the victim when it has run for a given time, until the repair.
func crashWorker(life time.Duration) func(*scene) {
	return func(s *scene) {
		ctx, cancel := context.WithCancel(s.ctx)
		done, host := make(chan struct{}), s.lab.Host(s.victim)
		s.stopFault = func() { cancel(); <-done }
		s.Cleanup(s.stopFault)
		go func() {
			defer close(done)
			for ; ctx.Err() == nil; time.Sleep(max(life, 50*time.Millisecond)) {
				list, _ := host.Processes() // the next round sees what this one misses
				for _, p := range list {
					if p.Args[0] == "clusterd: vrrp" {
						time.Sleep(life)
						_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have ended
					}
				}
			}
		}()
	}
}

// pairLoses is the loss of one host of a pair, which also ends its cluster quorum.
func pairLoses(name string, victim role, leaderLast, always bool) incident {
	return incident{name: "pair-loses-" + name, always: always, members: memberPair, leaderLast: leaderLast,
		victims: []role{victim}, stage: cutPower, repair: restorePower, reason: "host-down", code: "member.unreachable",
		serves: theBackup - victim, back: "started", during: (*scene).alertedInTime}
}

var incidents = []incident{
	{name: "owner-loses-power", stage: cutPower, repair: restorePower,
		reason: "host-down", code: "member.unreachable", serves: theBackup, back: "started"},
	{name: "owner-loses-power-fast", cluster: "dead_interval 1", leaderLast: true, stage: cutPower, repair: restorePower,
		reason: "host-down", code: "member.unreachable", serves: theBackup, back: "started"},
	{name: "backup-loses-power", victims: []role{theBackup}, stage: cutPower, repair: restorePower,
		reason: "host-down", code: "member.unreachable"},
	{name: "witness-loses-power", always: true, members: witnessedPair, victims: []role{theWitness}, stage: func(s *scene) {
		s.examineWitness()
		s.serve(s.victim, localPort) // for powerOff to stop
		cutPower(s)
	}, repair: restorePower, reason: "host-down", code: "member.unreachable"},
	pairLoses("leading-owner", theOwner, false, true),
	pairLoses("following-owner", theOwner, true, false),
	pairLoses("leading-backup", theBackup, true, false),
	pairLoses("following-backup", theBackup, false, true),

	{name: "clean-stop", stage: stopDaemons, reason: "stopped", code: "member.unreachable", serves: theBackup, back: "started"},
	{name: "killed", always: true, stage: func(s *scene) {
		signalAll(syscall.SIGSTOP)(s) // so that no process outlives another
		signalAll(syscall.SIGKILL)(s)
	}, reason: "killed", code: "member.unreachable", serves: theBackup, back: "started"},
	{name: "frozen", always: true, stage: signalAll(syscall.SIGSTOP), repair: signalAll(syscall.SIGCONT), passes: true,
		reason: "stalled", code: "member.unreachable", serves: theBackup},
	{name: "frozen-backup-restarted", victims: []role{theBackup}, stage: signalAll(syscall.SIGSTOP),
		repair: func(s *scene) { s.restart(s.victim) }, reason: "stalled", code: "member.unreachable"},
	{name: "crash-loop", always: true, stage: crashWorker(300 * time.Millisecond), repair: func(s *scene) { s.stopFault() },
		reason: "crash-loop", code: "worker.crash-loop", serves: theBackup, after: anybody, during: (*scene).victimIsUnfit},
	{name: "crash-loop-at-start", stage: crashWorker(0), repair: func(s *scene) { s.stopFault() },
		reason: "crash-loop", code: "worker.crash-loop", serves: theBackup, after: anybody},
	{name: "quorum-lost", victims: []role{theBackup, theThird}, stage: stopDaemons,
		reason: "stopped", code: "member.unreachable", alert: "cluster.no-quorum", during: (*scene).alertNamesVictims},

	{name: "cable-pulled", stage: plugCable(false), repair: plugCable(true),
		reason: "link-down", code: "member.unreachable", serves: theBackup, back: "link-up"},
	{name: "interface-down", self: true, stage: func(s *scene) { s.ip(s.victim, "link set eth0 down") },
		leftover: restoreRoutes, reason: "link-down", code: "vrrp.fault", serves: theBackup, back: "link-up"},
	{name: "partition", always: true, stage: partition, repair: mendSwitch,
		reason: "partition", code: "member.unreachable", splits: true, serves: anybody},
	{name: "partition-with-leases", cluster: "takeover quorum", stage: partition, repair: mendSwitch,
		reason: "partition", code: "member.unreachable", serves: theBackup},
	{name: "adverts-dropped-in", victims: []role{theBackup}, stage: dropOnHost("input", "ip protocol 112"), repair: openFirewall,
		reason: "firewall", code: "vrrp.filtered"},
	{name: "adverts-dropped-out", stage: dropOnHost("output", "ip protocol 112"), repair: openFirewall,
		reason: "send-failed", code: "vrrp.mute"}, // the backups ask the owner, and leave the VIP there
	{name: "owner-drops-everything", stage: dropOnHost("input", "iifname eth0"), repair: openFirewall,
		reason: "firewall", code: "member.unreachable", severity: "CRITICAL", serves: nobody, stays: true},
	{name: "owner-drops-everything-fast", cluster: "dead_interval 3", stage: dropOnHost("input", "iifname eth0"),
		repair: openFirewall, reason: "firewall", alike: []string{"partition"}, code: "member.unreachable", splits: true, serves: theBackup},
	{name: "cluster-port-closed", victims: []role{theBackup}, repair: openFirewall,
		stage:  dropOnHost("input", "tcp dport "+clusterPort+" drop; tcp sport "+clusterPort),
		reason: "firewall", code: "member.unreachable"},
	{name: "stray-vip", victims: []role{theBackup}, stage: func(s *scene) {
		s.ip(s.victim, "address add "+vip.String()+"/24 dev eth0")
	}, repair: func(*scene) {}, code: "host.repaired", severity: "HEALTHY"},

	{name: "check-fails", stage: stopServices, repair: startServices,
		reason: "check-failed", code: "vrrp.fault", serves: theBackup, back: "check-recovered", during: (*scene).victimIsUnfit},
	{name: "check-fails-on-backup", victims: []role{theBackup}, stage: stopServices, repair: startServices,
		reason: "check-failed", code: "vrrp.fault", during: (*scene).victimIsUnfit},
	{name: "weighted-check-fails", script: "weight -30", stage: stopServices, repair: startServices,
		reason: "check-failed", code: "vrrp.priority", serves: theBackup, back: "check-recovered"},
	{name: "weighted-check-fails-on-both", always: true, members: memberPair, script: "weight -30",
		victims: []role{theBackup, theOwner}, stage: stopServices, repair: startServices,
		reason: "check-failed", code: "vrrp.owner-check", severity: "CRITICAL", serves: nobody, stays: true},
	{name: "weighted-check-with-nopreempt", script: "weight -30", instance: "nopreempt", stage: stopServices,
		repair: startServices, reason: "check-failed", code: "vrrp.owner-check", severity: "CRITICAL", serves: nobody,
		stays: true, after: theBackup, back: "failover"},

	{name: "drain", stage: func(s *scene) { s.ctl(s.asked, "drain", s.victim, "--yes") },
		reason: "drain", code: "member.drained", severity: "HEALTHY", serves: theBackup, back: "undrain"},
	{name: "failover", always: true, victims: []role{theBackup},
		stage:  func(s *scene) { s.ctl(s.asked, "failover", incidentInstance, "--to", s.victim, "--yes") },
		reason: "failover", code: "vrrp.failover", severity: "HEALTHY", serves: theBackup, back: "failover-ended"},
	{name: "bad-push", always: true, victims: []role{theOwner, theBackup, theThird}, stage: func(s *scene) {
		s.ctl(s.asked, "push", s.write("bad.conf", s.conf(localPort+1)), "--watch", "0")
	}, reason: "push", code: "vrrp.no-owner", severity: "CRITICAL", serves: nobody, back: "rollback", during: func(s *scene) {
		for view, text := range map[string]string{"doctor": s.tryCtl(s.asked, "doctor", "--all").out,
			"the alert": s.awaitAlert(s.code).Todo} {
			if !strings.Contains(text, "clusterctl rollback") {
				s.Errorf("%s does not suggest a rollback:\n%s", view, text)
			}
		}
	}},
	{name: "local-change-adopted", stage: pushLocally, code: "cluster.local"},
	{name: "local-change-discarded", stage: pushLocally, code: "cluster.local", remedy: 1},
}

// Status, why and the alerts name the true cause of staged incidents, and their remedies work. See README.md.
func TestIncidents(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	for _, in := range incidents {
		if !in.always && !testenv.Soak() {
			continue
		}
		t.Run(in.name, func(t *testing.T) {
			t.Parallel()
			needLab(t)
			occupy(t, inNamespaces, time.Minute)
			s := setScene(t, in) // a site of its own, because the rate limit would delay a second incident's alerts
			s.began = time.Now()
			in.stage(s)
			s.judgeIncident()
			s.repairFault()
			s.judgeRecovery()
		})
	}
}
