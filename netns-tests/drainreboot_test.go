package netnstests

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// drainState is what has happened to the other directors when d1 is drained for a reboot.
type drainState struct {
	name  string
	stage func(s *graySite, others []string)
	// safe says that the others can serve without d1. needsLocal says that the cluster has no quorum.
	safe, needsLocal bool
	cluster          string // lines of the cluster block
	says             string // a part of the output of drain --local
}

func eachOther(do func(s *graySite, d string)) func(*graySite, []string) {
	return func(s *graySite, others []string) {
		for _, d := range others {
			do(s, d)
		}
	}
}

// stopNginx returns once the director's check has noticed.
func (s *graySite) stopNginx(d string) {
	s.endAll(d, "nginx", termSignal)
	s.comesToPrint(15*time.Second, d, "status", "VI_1: "+d+" has priority")
}

func (s *graySite) powerOff(d string) {
	s.check(s.lab.Host(d).Kill(syscall.SIGSTOP))
	s.check(s.lab.Host(d).Link(false))
	s.kill(d)
}

// blockTCP stops all TCP between d1 and the other directors, and so its probes of the VIP too.
func (s *graySite) blockTCP(others []string) {
	for _, d := range others {
		s.sh(d, "nft 'table ip block { chain in { type filter hook input priority 0; ip saddr "+addresses["d1"]+
			" ip protocol tcp drop; }; }'")
	}
}

// moveToD2 returns once d1 has probed the VIP, so that it knows its probes to work.
func (s *graySite) moveToD2() {
	s.ctl("d1", "failover", "VI_1", "--to", "d2", "--yes")
	s.eventually(20*time.Second, "d1 has probed the VIP", func() string {
		time.Sleep(300 * time.Millisecond)
		probes := s.firstNode().Probes
		return either(len(probes) > 0 && probes[0].Worked, "", "not yet")
	})
}

var drainStates = []drainState{
	{name: "sound", safe: true, stage: func(*graySite, []string) {}},
	{name: "dead", needsLocal: true, stage: eachOther((*graySite).powerOff), says: "is still on d1"},
	{name: "blocked", safe: true, needsLocal: true, says: "d2 does not answer",
		stage: func(s *graySite, others []string) {
			s.moveToD2()
			s.ctl("d1", "failover", "--undo", "VI_1")
			s.owned(15*time.Second, "d1", vip, s.directors...)
			s.blockTCP(others)
		}},
	{name: "no-nginx", stage: eachOther((*graySite).stopNginx), says: "its check nginx fails"},
	{name: "blocked-no-nginx", needsLocal: true, says: "priority 80 instead of 100",
		stage: func(s *graySite, others []string) {
			eachOther((*graySite).stopNginx)(s, others)
			s.blockTCP(others)
		}},
	{name: "port-blocked-no-check", needsLocal: true, says: "have not passed again",
		cluster: " vip_probe 192.168.2.240 80\n", stage: func(s *graySite, others []string) {
			s.ctl("d1", "push", s.write("drain.conf", strings.Replace(s.conf, trackNginx, "", 1)), "--watch", "0")
			eachOther(func(s *graySite, d string) { s.endAll(d, "nginx", termSignal) })(s, others)
			s.dropPort("d1", clusterPort)
		}},
	{name: "drained-dead", needsLocal: true, says: "no other director can take",
		stage: func(s *graySite, others []string) {
			eachOther(func(s *graySite, d string) { s.ctl("d1", "drain", d) })(s, others)
			eachOther((*graySite).powerOff)(s, others)
		}},
	{name: "owner-sound", safe: true, stage: func(s *graySite, _ []string) { s.moveToD2() }},
	{name: "owner-blocked", safe: true, needsLocal: true, stage: func(s *graySite, others []string) {
		s.moveToD2()
		s.blockTCP(others)
	}},
	{name: "owner-dead", needsLocal: true, stage: func(s *graySite, others []string) {
		s.moveToD2()
		eachOther((*graySite).powerOff)(s, others)
	}},
	{name: "owner-no-nginx", says: "d2 fails its check nginx", stage: func(s *graySite, others []string) {
		conf := strings.Replace(s.conf, "interface eth0", "interface eth0\n nopreempt", 1)
		s.ctl("d1", "push", s.write("drain.conf", conf), "--watch", "0")
		s.moveToD2()
		for _, d := range others {
			s.endAll(d, "nginx", termSignal)
		}
		s.comesToPrint(15*time.Second, "d1", "status", "a check fails on the owner d2")
	}},
	{name: "second-drain", needsLocal: true, stage: func(s *graySite, others []string) {
		s.ctl("d1", "drain", "d1", "--yes")
		eachOther((*graySite).powerOff)(s, others)
		s.owned(15*time.Second, "d1", vip, "d1")
	}},
	{name: "last-vote", cluster: " takeover quorum\n", says: "takeover quorum",
		stage: eachOther(func(s *graySite, d string) {
			if d != "d2" {
				s.powerOff(d)
			}
		})},
}

// drainCases are those that run outside a soak.
var drainCases = []string{"dead-2-local", "blocked-2-local", "no-nginx-2", "blocked-no-nginx-2-local",
	"owner-dead-2-local", "owner-no-nginx-3"}

// "clusterctl drain d1 && reboot" costs no client, and is refused only if it would. The lab powers d1 off after
// either answer, and compares the exit status with what the client sees.
func TestDrainThenReboot(t *testing.T) {
	t.Parallel()
	k := 0
	for _, state := range drainStates {
		for _, directors := range [][]string{pair, {"d1", "d2", "d3"}} {
			for _, local := range []bool{false, true} {
				name := fmt.Sprint(state.name, "-", len(directors), either(local, "-local", ""))
				if k++; !testenv.SoakTakes(k) && (testenv.Soak() || !slices.Contains(drainCases, name)) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					s := startDrainSite(t, state.cluster, directors)
					state.stage(s, directors[1:])
					s.drainThenReboot(state, local)
				})
			}
		}
	}
}

const trackNginx = "\n track_script {\n nginx\n }"

// startDrainSite starts directors whose check of nginx has a weight.
func startDrainSite(t *testing.T, cluster string, directors []string) *graySite {
	s := newGraySite(newWorld(t), false, directors...)
	s.conf = "vrrp_script nginx {\n interval 0.5\n weight -20\n TCP_CHECK {\n connect_port 80\n }\n}\n" +
		strings.Replace(s.conf, "interface eth0", "interface eth0"+trackNginx, 1)
	s.conf += "cluster {\n" + cluster + "}\n"
	s.formServing(s.write("drain.conf", s.conf), directors...)
	s.keepFetching()
	s.eventually(30*time.Second, "d1 sees its clients, and a backup has probed the VIP", func() string {
		r := s.tryCtl("d1", "status", "-o", "json")
		time.Sleep(300 * time.Millisecond)
		return r.mismatch([]string{`"result": "passed"`, `"clients": "served"`})
	})
	return s
}

// drainedNode is a part of a director's line in the status.
type drainedNode struct {
	Drained any
	Probes  []struct{ Worked bool }
}

func (s *graySite) firstNode() drainedNode {
	var st struct{ Nodes []drainedNode }
	s.check(json.Unmarshal([]byte(s.ctl("d1", "status", "-o", "json")), &st))
	return st.Nodes[0]
}

func (s *graySite) drainThenReboot(state drainState, local bool) {
	command := []string{"drain", "d1", "--yes"}
	if local {
		command = append(command, "--local")
	}
	began := time.Now()
	r := s.tryCtl("d1", command...)
	s.Logf("after %v: %v", time.Since(began), r)
	if bad := r.mismatch([]string{state.says}); local && bad != "" {
		s.Error(bad)
	}
	if r.code != 0 && state.name != "second-drain" && s.firstNode().Drained != nil {
		s.Error("the drain has failed, and is in force")
	}
	if state.name != "owner-no-nginx" {
		s.servedWithin(10*time.Second, time.Now())
	}
	if local && state.name == "blocked" {
		s.comesToPrint(20*time.Second, "d1", "status -o json", `"result": "down"`)
		s.prints("d1", "status", 0, "DEGRADED", "it is unknown whether clients are affected", "!CRITICAL")
	}

	s.powerOff("d1")
	if state.name == "last-vote" {
		time.Sleep(10 * time.Second) // the lease ends
	}
	grace := time.Second / 2
	if r.code != 0 {
		grace = 6 * time.Second // for an election
	}
	_, served := s.servedAt(time.Now().Add(grace))
	switch {
	case r.code == 0 && !served:
		s.Error("drain has exited with 0, and the reboot is an outage")
	case served != state.safe:
		s.Errorf("without d1, the client is served: %t", served)
	case r.code != 0 && served && (local || !state.needsLocal):
		s.Error("drain has failed, although the reboot is safe")
	}
}

// --force lifts the refusal, but the exit status and the JSON still say that the host must not be stopped. Neither
// undrain nor member remove gives the VIP to a dead nginx unannounced.
func TestForcedDrainStaysUnsafe(t *testing.T) {
	t.Parallel()
	s := startDrainSite(t, "", pair)
	s.stopNginx("d2")
	s.prints("d1", "member remove d1", 2, "its check nginx fails")
	r := s.tryCtl("d1", "drain", "d1", "--yes", "--force", "-o", "json")
	var result struct{ Unsafe []string }
	if err := json.Unmarshal([]byte(r.out), &result); err != nil || r.code != 1 || len(result.Unsafe) == 0 {
		t.Fatalf("%v: %v", err, r)
	}
	s.prints("d1", "drain d1", 7, "d2 fails its check nginx", "clusterctl undrain d1")
	s.prints("d1", "undrain d1", 0, "moved from d2 to d1")
	s.servedWithin(5*time.Second, time.Now())

	s.web("d2")
	s.comesToPrint(15*time.Second, "d1", "status", "!d2 has priority", "!listens")
	s.prints("d1", "drain d1 --yes", 0)
	s.endAll("d1", "nginx", termSignal)
	s.comesToPrint(15*time.Second, "d1", "status -o json", `"check": "nginx"`)
	s.prints("d1", "undrain d1", 0, "no VIP moves back")
	s.steady(3*time.Second, "d2", vip, pair...)
}
