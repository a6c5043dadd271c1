package netnstests

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// grayCases are those that run outside a soak. Loss is not among them, because its times are a matter of chance.
var grayCases = []string{"nginx-2-route", "nginx-2-wrong-gateway", "nginx-3-mtu", "nginx-2-firewall", "nginx-2-acl",
	"lvs-2-forwarding"}

// A fault on the owner alone ends for its clients within the time of the manual, and every view names it. A soak runs all
// cases, first has the fault on a backup and on all directors, and has keepalived as a control.
func TestGrayFailures(t *testing.T) {
	t.Parallel()
	k := 0
	for _, kind := range []string{"nginx", "lvs"} {
		lvs := kind == "lvs"
		faults := []grayFault{lostRoute, silentGateway, wrongGateway, wrongMTU, lossyPort, closedPort, portACL}
		if lvs {
			faults = append(faults[:len(faults)-1], noForwarding, cutFromServers)
		}
		for _, directors := range [][]string{{"d1", "d2"}, {"d1", "d2", "d3"}} {
			for _, f := range faults {
				name := fmt.Sprintf("%s-%d-%s", kind, len(directors), f.name)
				if k++; !testenv.SoakTakes(k) && (testenv.Soak() || !slices.Contains(grayCases, name)) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					if !lvs {
						t.Parallel()
					} else if !inGuest(t) {
						return
					}
					newGraySite(newWorld(t), lvs, directors...).playFault(f)
				})
			}
		}
	}
}

func (s *graySite) playFault(f grayFault) {
	box := s.hook("gw")
	s.startHealing(either(s.lvs, "", healOn) + " webhook json http://192.168.2.1:8080\n")
	if testenv.Soak() && !f.hidden {
		s.spareOwner(f)
	}
	before := s.takeovers()
	f.set(s, "d1", true)
	began := time.Now()
	s.Logf("%s: the client is served again after %v", f.name, s.servedWithin(f.limit, began))
	to, lossy := "d2", f.name == lossyPort.name
	if f.hidden || lossy { // the backup whose probe comes first, or that the owner's reports reach first
		to = s.owned(f.limit, "", vip, s.directors[1:]...)
	}
	if f.hidden {
		s.staysServed(20 * time.Second) // the port also drops the old owner's probes
	}
	s.owned(f.limit, to, vip, s.directors...)
	for _, d := range s.directors {
		if lossy && d == "d1" { // it may not hear the others
			s.comesToPrint(20*time.Second, d, "status", "DEGRADED: d1: "+f.named)
			continue
		}
		s.comesToPrint(20*time.Second, d, "status", "DEGRADED", "VI_1: moved to "+to+" automatically", f.named, "failover --undo VI_1")
	}
	if !lossy { // there, the last event can be that d1 has missed three adverts
		s.comesToPrint(10*time.Second, "d2", "why VI_1", "automatically", f.named, "!a link failure",
			"!administrative")
	}
	s.eventually(30*time.Second, "an alert names the evidence", func() string {
		for _, m := range box.all() {
			for _, a := range m.Alerts {
				if (a.Code == "vrrp.healing" || lossy) && strings.Contains(a.What, f.named) {
					return ""
				}
			}
		}
		return fmt.Sprintf("%+v", box.all())
	})
	s.Logf("%s: the alert was there after %v", f.name, time.Since(began).Round(time.Second))
	if !lossy && s.takeovers() != before+1 { // lost adverts cause takeovers of their own
		s.Errorf("there were %d takeovers", s.takeovers()-before)
	}

	f.set(s, "d1", false)
	if f.name == lostRoute.name || f.hidden && testenv.Soak() {
		s.steady(55*time.Second, to, vip, s.directors...)
	}
	if f.name != lostRoute.name {
		s.comesToPrint(20*time.Second, "d2", "status", "quorum ok", fmt.Sprintf("%[1]d/%[1]d nodes ready", len(s.directors)))
		s.ctl("d2", "failover", "--undo", "VI_1")
	}
	s.owned(30*time.Second, "d1", vip, s.directors...)
	s.servedWithin(5*time.Second, time.Now())
	s.comesToPrint(30*time.Second, "d1", "status", "HEALTHY", "no further one for ten minutes")
	if testenv.Soak() {
		s.keepalivedStaysDown(f)
	}
}

// spareOwner has a fault on a backup, and then on all directors at once.
func (s *graySite) spareOwner(f grayFault) {
	before := s.takeovers()
	f.set(s, "d2", true)
	s.comesToPrint(f.limit, "d1", "status", "DEGRADED", "d2: ", f.named)
	f.set(s, "d2", false)
	s.comesToPrint(f.limit, "d1", "status", "HEALTHY")
	time.Sleep(20 * time.Second) // d2 could take over again
	for _, on := range []bool{true, false} {
		for _, d := range s.directors {
			f.set(s, d, on)
		}
		if on {
			s.comesToPrint(f.limit, "d1", "status", strings.Join(s.directors, ", ")+": ", f.named)
			time.Sleep(20 * time.Second)
		}
	}
	s.comesToPrint(time.Minute, "d1", "status", "HEALTHY", "!automatic")
	if strings.Contains(s.logOf("d1"), "flooding") {
		s.Error("d1 takes the other members for a flood")
	}
	time.Sleep(20 * time.Second)
	if n := s.takeovers() - before; n > 0 && f.name != lossyPort.name {
		s.Fatalf("%d takeovers although the owner was no worse than the others", n)
	}
}

func (s *graySite) keepalivedStaysDown(f grayFault) {
	testenv.Need(s, "keepalived")
	keepalived, _ := testenv.Find("keepalived")
	for _, d := range slices.Backward(s.directors) {
		s.end(d, "clusterd", termSignal)
	}
	for _, d := range s.directors {
		s.start(d, keepalived, "-n", "-l", either(s.lvs, "-D", "-P"), "-f", s.write("keepalived.conf", s.conf), "-i", d)
	}
	s.owned(30*time.Second, "d1", vip, s.directors...)
	s.servedWithin(30*time.Second, time.Now())
	f.set(s, "d1", true)
	began := time.Now()
	at, served := s.servedAt(began.Add(f.limit))
	if s.Logf("%s: keepalived serves the client: %t after %v", f.name, served, at.Sub(began).Round(time.Second)); served &&
		f.name != lossyPort.name { // lost adverts can bring a second owner for a while
		s.Error("the fault does not fail the clients of keepalived")
	}
}

// The switch drops the service port for all directors, which none of them can see. The VIP moves once and returns.
// It then stays, even when the owner alone has a fault and its process was restarted.
func TestHealingReturnsVIP(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	s.startHealing(healOn)
	before := s.takeovers()
	for _, d := range pair {
		portACL.set(s, d, true)
	}
	s.owned(time.Minute, "d2", vip, pair...)
	s.owned(time.Minute, "d1", vip, pair...)
	s.comesToPrint(10*time.Second, "d2", "status", "!HEALTHY", "did not help clients and was undone")
	s.comesToPrint(10*time.Second, "d2", "why VI_1", "test connections failed on d2 too")
	portACL.set(s, "d2", false)
	s.check(s.director("d2").Upgrade(s.ctx))
	lostRoute.set(s, "d1", true)
	s.steady(25*time.Second, "d1", vip, pair...)
	if n := s.takeovers() - before; n != 2 {
		s.Errorf("there were %d takeovers", n)
	}
	s.runPrinted("d2", "clusterctl failover VI_1 --to")
	s.servedWithin(5*time.Second, time.Now())
}

// The owner's pings to its gateway are blocked, and its port drops the backup's probes. No client is affected.
func TestBlockedProbesMoveNothing(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	s.startHealing(healOn)
	s.onPort("d1", true, "ip saddr 192.168.2.211 tcp dport 80")
	s.sh("gw", "nft 'table inet quiet { chain in { type filter hook input priority 0; ip saddr 192.168.2.210 drop; }; }'")
	s.staysServed(time.Minute)
	s.owned(time.Second, "d1", vip, pair...)
	s.prints("d2", "status", 0, "HEALTHY", "its clients are served", "clients do connect through the owner", "!automatic")
}

// No planned move goes to the director that has just failed clients, or to one without the service.
func TestPlannedMovesAvoidFailedOwner(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, "d1", "d2", "d3")
	s.startHealing(healOn)
	portACL.set(s, "d1", true)
	s.servedWithin(portACL.limit, time.Now())
	first := s.owned(time.Second, "", vip, "d2", "d3")
	second := either(first == "d2", "d3", "d2")
	s.prints("d2", "failover VI_1 --to d1 --yes", 7, "d1 has failed the clients of VI_1", "--force")
	s.ctl("d2", "drain", first, "--yes")
	s.staysServed(15 * time.Second)
	s.owned(time.Second, second, vip, s.directors...)
	s.prints("d2", "drain "+second+" --yes", 7, "d1 has failed the clients of VI_1")
	s.endAll(first, "nginx", termSignal)
	s.ctl("d2", "undrain", first)
	s.comesToPrint(25*time.Second, "d2", "status -o json", `"reason": "listener"`)
	s.prints("d2", "failover VI_1 --yes", 7, "has no program that listens on 192.168.2.240:80")
}

// A fault that all directors share has no contrast but their own past, which an upgrade must keep.
func TestSharedFaultOutlastsUpgrade(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	s.keepFetching()
	s.startHealing(healOn)
	for _, d := range pair {
		lostRoute.set(s, d, true)
	}
	s.comesToPrint(20*time.Second, "d2", "status", "CRITICAL", "d1: "+lostRoute.named, "d2: "+lostRoute.named)
	for _, d := range pair {
		s.check(s.director(d).Upgrade(s.ctx))
	}
	if r := s.tryCtl("d2", "wait", "--for=healthy", "--timeout", "6s"); r.code == 0 {
		t.Errorf("the upgrade looks like a repair: %v", r)
	}
	s.comesToPrint(20*time.Second, "d2", "status", "CRITICAL", "d1: "+lostRoute.named)
	s.ctl("d1", "push", s.write("gray.conf", s.conf+"cluster {\n path_checks off\n"+healOn+"}\n"), "--watch", "0")
	s.comesToPrint(10*time.Second, "d2", "status", "HEALTHY")
	s.ctl("d1", "rollback", "--yes")
	s.comesToPrint(20*time.Second, "d2", "status", "CRITICAL", "d1: there is no route to the clients")
	s.owned(time.Second, "d1", vip, pair...)
}

// upgradeWithoutMemory is like an upgrade from a release that does not save what has worked.
func (s *graySite) upgradeWithoutMemory(d string) {
	s.sh(d, "rm -f "+s.dir+"/"+d+"/run/checker-path.json")
	s.check(s.director(d).Upgrade(s.ctx))
}

// An upgraded director may not know what has worked on its host. The other director knows the clients, and
// the size that the gateway answers.
func TestFaultsOutlastUpgrade(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	s.keepFetching()
	s.form(pair...)
	s.ctl("d1", "push", s.write("gray.conf", s.conf), "--watch", "0")
	s.servedWithin(20*time.Second, time.Now())
	s.prints("d1", "doctor", 1, "add to the cluster block: vip_probe 192.168.2.240 80")
	for _, f := range []grayFault{silentGateway, wrongMTU} {
		s.staysServed(3 * time.Second)
		f.set(s, "d1", true)
		s.comesToPrint(f.limit, "d2", "status", "CRITICAL", f.named, "clusterctl failover VI_1 --to d2")
		s.ctl("d2", "drain", "d1", "--yes")
		s.ctl("d2", "undrain", "d1")
		s.check(s.director("d1").Upgrade(s.ctx))
		s.steady(10*time.Second, "d2", vip, pair...)
		f.set(s, "d1", false)
		s.owned(15*time.Second, "d1", vip, pair...)
	}
	s.ctl("d1", "push", s.write("gray.conf", s.conf+"cluster {\n vip_probe 192.168.2.240 80\n}\n"), "--watch", "0")
	wrongMTU.set(s, "d1", true)
	s.upgradeWithoutMemory("d1")
	s.comesToPrint(wrongMTU.limit, "d2", "status", "CRITICAL", wrongMTU.named)
}

// The director with the higher priority has no program on the probed port, and no tracker that would notice.
func TestNoPreemptionWithoutListener(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	s.startHealing(" vip_probe 192.168.2.240 80\n")
	s.ctl("d2", "drain", "d1", "--yes")
	s.endAll("d1", "nginx", termSignal)
	s.comesToPrint(25*time.Second, "d2", "status -o json", `"reason": "listener"`)
	s.prints("d2", "undrain d1", 0, "d1 has no program that listens")
	s.steady(8*time.Second, "d2", vip, pair...)
	s.web("d1")
	s.owned(15*time.Second, "d1", vip, pair...)
}

// The director with the higher priority has had no default route since it booted. Only its clients show that.
func TestRouteMissingSinceBoot(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	lostRoute.set(s, "d1", true)
	s.form(pair...)
	s.ctl("d1", "push", s.write("gray.conf", s.conf+"cluster {\n"+healOn+"}\n"), "--watch", "0")
	s.servedWithin(20*time.Second, time.Now())
	s.comesToPrint(10*time.Second, "d2", "status", "DEGRADED", "d1: there is no route to the clients")
	s.check(s.director("d1").Upgrade(s.ctx))
	s.steady(10*time.Second, "d2", vip, pair...)
	s.comesToPrint(20*time.Second, "d2", "status", "d1: there is no route to the clients")
	s.runPrinted("d1", "ip route add")
	s.comesToPrint(10*time.Second, "d2", "status", "!on d1: ip route add")
}

// As at a cloud provider, a gateway delivers the VIP, and a notify script tells it where to. The script fails once.
func TestDeliveryIsRepaired(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	for _, d := range pair {
		s.sh(d, "ip route add 192.168.2.240 via 192.168.2.1")
	}
	// The provider's API is a file, which this test follows.
	wanted := s.write("wanted", "")
	script := s.world.script("claim.sh", `[ ! -e broken ] || exit 1; echo $1 >wanted`)
	s.conf = strings.Replace(s.conf, "    virtual_ipaddress", fmt.Sprintf(" notify_master \"%[1]s ${_INSTANCE}\"\n"+
		" notify_master_rx_lower_pri \"%[1]s ${_INSTANCE}\"\n virtual_ipaddress", script), 1)
	s.conf = "global_defs {\n script_user root\n}\n" + s.conf
	ctx, cancel := context.WithCancel(s.ctx)
	var provider sync.WaitGroup
	defer provider.Wait()
	defer cancel()
	provider.Go(func() {
		for was := ""; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			if d := strings.TrimSpace(string(readFile(t, wanted))); d != was && d != "" {
				was = d
				_ = s.lab.Host("gw").Command(ctx, "ip", "route", "replace", vip.String(), "via", addresses[d]).Run()
			}
		}
	})
	s.startHealing(healOn)

	s.write("broken", "")
	began := time.Now()
	r := s.tryCtl("d1", "failover", "VI_1", "--yes", "--timeout", "20s")
	if wrong := r.mismatch([]string{"test connections to 192.168.2.240:80 have not passed again", "!done after"}); r.code != 1 || wrong != "" {
		t.Errorf("exit status %d: %s", r.code, wrong)
	}
	s.sh("d2", "rm "+s.dir+"/broken")
	t.Logf("the client is served again after %v", s.servedWithin(time.Minute, began))
	s.owned(time.Second, "d2", vip, pair...)
	s.prints("d1", "events --node d2", 0, "the network delivers a VIP to d1", "ran notify_master_rx_lower_pri")
	s.prints("d1", "failover --undo VI_1", 0, "done after")
	s.check(s.fetch())
}

var quietFor = flag.Duration("quiet-for", 5*time.Minute, "how long TestHealingStaysQuiet runs")

// With starved CPUs and 1 % loss on every port, no VIP is moved automatically.
func TestHealingStaysQuiet(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, "d1", "d2", "d3")
	s.startHealing(healOn)
	for _, h := range append([]string{"gw"}, s.directors...) {
		s.onPort(h, true, "numgen random mod 100 < 1")
	}
	before, length := s.takeovers(), testenv.SoakSize(*quietFor, time.Hour)
	r := rand.New(rand.NewPCG(seed(t), 60))
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond) {
		ctx, cancel := context.WithTimeout(s.ctx, time.Duration(r.IntN(20000))*time.Millisecond)
		var busy sync.WaitGroup
		for range 2 + r.IntN(15) {
			busy.Go(func() { _ = exec.CommandContext(ctx, "sh", "-c", "while :; do :; done").Run() })
		}
		busy.Wait()
		cancel()
	}
	findings := 0
	for _, d := range s.directors {
		findings += strings.Count(s.logOf(d), "path.finding") + strings.Count(s.logOf(d), "path.probe")
		if strings.Contains(s.logOf(d), "automatic") {
			t.Errorf("%s has moved the VIP", d)
		}
	}
	t.Logf("in %v: %d takeovers by VRRP, %d log lines about the data path", length, s.takeovers()-before, findings)
}

// While the store is down, a fault is healed all the same. The override is stored later, and can then be undone.
func TestHealingWithoutStore(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	endpoint := s.etcd("gw")
	s.startHealing(healOn)
	s.ctl("d1", "migrate", "--to", "etcd", "--etcd", endpoint)
	s.comesToPrint(30*time.Second, "d2", "status", "HEALTHY", "etcd ok")
	s.end("gw", "etcd", termSignal)
	lostRoute.set(s, "d1", true)
	s.servedWithin(lostRoute.limit, time.Now())
	s.steady(10*time.Second, "d2", vip, pair...)
	s.etcd("gw")
	for _, d := range pair {
		s.eventually(30*time.Second, d+" reaches etcd", func() string {
			return either(strings.Contains(s.logOf(d), "etcd is responding again"), "", "it does not")
		})
		s.comesToPrint(10*time.Second, d, "status", "VI_1: moved to d2 automatically")
	}
	lostRoute.set(s, "d1", false)
	s.ctl("d1", "failover", "--undo", "VI_1")
	s.owned(15*time.Second, "d1", vip, pair...)
}
