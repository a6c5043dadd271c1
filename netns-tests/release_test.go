package netnstests

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// Commits that directors may run when they are upgraded to this tree.
const (
	firstRelease  = "506b534"  // 0.6.0: its members trust a certificate authority
	olderRules    = "47dc9c4"  // the last one with version 3 of the rules (agent/rules/version.go)
	secondRelease = "c5548a8c" // 0.7.0: it gives VIPs a lifetime, and has no bgp block
	thirdRelease  = "25d85773" // 0.8.0
	fourthRelease = "fa8ea598" // 0.9.0: the first with variables and built-in checks
	fifthRelease  = "e3c885d8" // 0.10.0: the last without release_clients
	sixthRelease  = "c2d9d1ed" // 0.11.0: the last without drain_connections
	lastRelease   = "fdc07796" // 0.12.0
)

// Each commit must be built first, so the one that is no release is left to the soak.
var withOlderRules = flag.Bool("older-rules", false, "also upgrade from the last commit with rules 3")

// rollingFrom returns the commits that can be upgraded while they serve.
func rollingFrom() []string {
	commits := []string{secondRelease, thirdRelease, fourthRelease, fifthRelease, sixthRelease, lastRelease}
	if *withOlderRules {
		return append(commits, olderRules)
	}
	return commits
}

// noReleaseEnv says why the programs of a release could not be built.
const noReleaseEnv = "QUORATE_TEST_NO_RELEASE"

// selected reports whether -run matches a test. If in doubt, it says yes.
func selected(test string) bool {
	return slices.ContainsFunc(strings.Split(flag.Lookup("test.run").Value.String(), "|"), func(alternative string) bool {
		pattern, _, _ := strings.Cut(alternative, "/")
		ok, err := regexp.MatchString(pattern, test)
		return ok || err != nil
	})
}

// buildReleases builds the releases that the selected tests need, each into a subdirectory of dir.
func buildReleases(dir string) {
	var commits []string
	if selected("TestUpgradeFrom506b534") {
		commits = append(commits, firstRelease, secondRelease)
	}
	if selected("TestUpgradeFromRelease") {
		commits = append(commits, rollingFrom()...)
	}
	if selected("TestConnectionsOfRemovedServers") {
		commits = append(commits, heldRelease)
	}
	if selected("TestStickyClientsStay") {
		commits = append(commits, quiescentRelease)
	}
	if selected("TestSyncInMixedPair") || selected("TestDrainSilence") {
		commits = append(commits, lastRelease)
	}
	if selected("TestDrainCommandWithOlderRelease") {
		commits = append(commits, sixthRelease)
	}
	if selected("TestSyncInMixedPairWithOlderReleases") {
		commits = append(commits, thirdRelease, fourthRelease, fifthRelease)
	}
	if selected("TestWaitingClientsWithOlderRelease") {
		commits = append(commits, fifthRelease)
	}
	slices.Sort(commits)
	var building sync.WaitGroup
	defer building.Wait()
	for _, commit := range slices.Compact(commits) {
		building.Go(func() {
			if err := lab.BuildRelease(commit, filepath.Join(dir, commit)); err != nil {
				_ = os.Setenv(noReleaseEnv, err.Error())
			}
		})
	}
}

// needReleases skips the test in a source archive, or in a shallow clone that cannot fetch the rest.
func needReleases(t *testing.T) {
	t.Helper()
	if why := os.Getenv(noReleaseEnv); why != "" {
		testenv.Missing(t, why)
	}
}

// install puts the programs of a directory in the place of a host's, clusterctl first.
func (w *world) install(host, from string) {
	w.Helper()
	to := filepath.Join(w.dir, host, "installed")
	err := os.MkdirAll(to, 0o755)
	for _, name := range []string{"clusterctl", "clusterd"} {
		// by another process: one that this starts meanwhile would have the file open for writing
		out, cerr := exec.Command("install", filepath.Join(from, name),
			filepath.Join(to, name+".new")).CombinedOutput()
		if cerr != nil {
			cerr = fmt.Errorf("%w: %s", cerr, out)
		}
		err = errors.Join(err, cerr, os.Rename(filepath.Join(to, name+".new"), filepath.Join(to, name)))
	}
	if err != nil {
		w.Fatal(err)
	}
}

// A cluster of a release is upgraded one director at a time while it serves. In between
// either version pushes, the old clusterctl works against new daemons, nobody begins what the old
// version would not understand, and the VIP answers every ping from the same director.
func TestUpgradeFromRelease(t *testing.T) {
	t.Parallel()
	for _, release := range rollingFrom() {
		t.Run(release, func(t *testing.T) { upgradeFrom(t, release) })
	}
	t.Run("join", secondReleaseJoins)
	for _, release := range []string{thirdRelease, fourthRelease, fifthRelease, sixthRelease, lastRelease} {
		t.Run("leases-"+release, func(t *testing.T) { upgradeWithLeases(t, release) })
	}
	t.Run("alert", upgradeWithOpenAlert)
}

// An alert that the release opened stays open during the upgrade, and is resolved under the same key.
func upgradeWithOpenAlert(t *testing.T) {
	t.Parallel()
	needReleases(t)
	directors := []string{"d1", "d2", "d3"}
	w := newWorld(t, "d1", "d2", "d3", "client")
	for _, d := range directors {
		w.install(d, filepath.Join(os.Getenv(binEnv), lastRelease))
	}
	box := w.hook("client")
	w.form(directors...)
	broken := w.write("broken", "0\n")
	w.ctl("d1", "push", "--watch", "0", w.write("k.conf", `cluster {
    webhook json http://`+addresses["client"]+`:8080
}
track_file broken {
    file `+broken+`
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress { `+vip.String()+` }
    @d3 track_file {
    @d3     broken weight 0
    @d3 }
}
`))
	w.owned(15*time.Second, "d1", vip, directors...)
	told := func() (opened, resolved []string) {
		for _, m := range box.all() {
			for _, a := range m.Alerts {
				switch {
				case !strings.Contains(a.What, "cannot become owner"):
				case a.Over:
					resolved = append(resolved, a.Key)
				default:
					opened = append(opened, a.Key)
				}
			}
		}
		return opened, resolved
	}
	await := func(what string, resolutions int) {
		w.eventually(90*time.Second, what, func() string {
			if opened, resolved := told(); len(opened) == 0 || len(resolved) < resolutions {
				return fmt.Sprint(box.all())
			}
			return ""
		})
	}
	w.write("broken", "1\n")
	await("the release reports the fault", 0)
	for _, d := range directors {
		w.install(d, os.Getenv(binEnv))
		w.check(w.director(d).Upgrade(w.ctx))
		w.ready(d, directors...)
	}
	time.Sleep(20 * time.Second) // longer than the delay of an alert
	if opened, resolved := told(); len(opened) != 1 || len(resolved) != 0 {
		t.Fatalf("during the upgrade, %q were opened and %q resolved", opened, resolved)
	}
	w.write("broken", "0\n")
	await("the fault is resolved", 1)
	if opened, resolved := told(); !slices.Equal(opened, resolved) {
		t.Errorf("%q were opened, but %q resolved", opened, resolved)
	}
}

// A leased VIP stays with its owner, even if the release's vrrp worker leaves no record of its lease, as in 0.8.0.
func upgradeWithLeases(t *testing.T, release string) {
	t.Parallel()
	needReleases(t)
	needLab(t)
	occupy(t, inNamespaces, estimate(t))
	s := formSite(t, parseCombination("trio-plain-dual-raft-leases-nopreempt-notify"), release)
	s.startJudge()
	for _, d := range []string{s.owner(), s.backup(rand.New(rand.NewPCG(1, 1)))} {
		s.install(d, os.Getenv(binEnv))
		s.judge.step("upgrade "+d, promise{watch: restartWatch}, func() { s.check(s.director(d).Upgrade(s.ctx)) })
	}
}

func upgradeFrom(t *testing.T, release string) {
	t.Parallel()
	needReleases(t)
	w := newWorld(t, "d1", "d2", "d3", "rs1", "client")
	directors := []string{"d1", "d2", "d3"}
	for _, h := range directors {
		w.install(h, filepath.Join(os.Getenv(binEnv), release))
	}
	w.formWith(lab.FormOptions{DefaultPolicy: true}, directors...)
	conf := w.example("lvs-dr.conf")
	hasSchema7 := slices.Contains([]string{fourthRelease, fifthRelease, sixthRelease, lastRelease}, release)
	if hasSchema7 {
		conf = w.withBuiltInCheck(conf)
	}
	newestKeywords := map[string]string{
		fifthRelease: "cluster {\n heal on\n}\n",                                                                     // store schema version 9
		sixthRelease: "global_defs {\n lvs_expire_nodest_conn off\n}\ncluster {\n heal on\n release_clients on\n}\n", // 11
		lastRelease:  "cluster {\n release_clients on\n drain_connections 300\n}\n",                                  // 12
	}
	if more := newestKeywords[release]; more != "" {
		conf = w.write("newest.conf", string(readFile(t, conf))+more)
	}
	w.ctl("d1", "push", conf)
	w.owned(15*time.Second, "d1", vip, directors...)
	w.runs(1, directors...)
	start := time.Now()
	permanent := func() bool {
		out, err := w.lab.Host("d1").Command(w.ctx, "ip", "-o", "addr", "show", "to", vip.String()).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(out), "valid_lft forever")
	}
	if release == secondRelease && permanent() {
		t.Error("the VIP has no lifetime before the upgrade")
	}

	understood := func() bool { // the leader says so
		return slices.ContainsFunc(directors,
			func(h string) bool { return strings.Contains(w.logOf(h), "rules=5") })
	}
	verify := w.watchVIP("d1", directors)
	oldCtl := filepath.Join(os.Getenv(binEnv), release, "clusterctl")
	text, generation := string(readFile(t, conf)), int64(1)
	push := func(clusterctl, host string) {
		t.Helper()
		text += "# more\n"
		r := w.tryCtlOf(clusterctl, host, "push", "--if-rev", fmt.Sprint(generation), w.write("next.conf", text))
		if r.code != 0 {
			t.Fatalf("%s push on %s: %v", clusterctl, host, r)
		}
		generation++
		w.runs(generation, directors...)
	}
	variable := ""
	swapVariable := func(clusterctl, host string) {
		t.Helper()
		if r := w.tryCtlOf(clusterctl, host, "var", "set", "path", variable+host, "--if", variable); r.code != 0 {
			t.Fatalf("%s var set on %s: %v", clusterctl, host, r)
		}
		variable += host
	}
	for _, h := range []string{"d3", "d2", "d1"} {
		if hasSchema7 {
			swapVariable(oldCtl, h)
		}
		w.install(h, os.Getenv(binEnv))
		w.check(w.director(h).Upgrade(w.ctx))
		w.ready("d1", directors...)
		if release == olderRules && h != "d1" && understood() {
			t.Errorf("with %s upgraded the directors go by new rules", h)
		}
		if h == "d1" {
			push(oldCtl, h)
		} else {
			push(oldCtl, "d1")
			push(w.director(h).Clusterctl, h)
		}
		if hasSchema7 {
			swapVariable(w.director(h).Clusterctl, h)
			swapVariable(oldCtl, "d1")
		}
		if h != "d1" && (release == olderRules || release == secondRelease) {
			routed := w.write("bgp.conf", text+"cluster {\n bgp {\n kernel_table 100\n announce VI_1\n }\n}\n")
			w.prints(h, fmt.Sprintf("push --if-rev %d %s", generation, routed), 7, "support the bgp block", "d1")
		}
		if h != "d1" && release == thirdRelease {
			checked := w.write("checked.conf", text+"vrrp_script web {\n HTTP_GET {\n url {\n path /\n }\n }\n}\n")
			w.prints(h, fmt.Sprintf("push --if-rev %d %s", generation, checked), 7, "HTTP_GET in a vrrp_script", "d1")
		}
		if h != "d1" && release == fourthRelease {
			silent := w.write("silent.conf", text+"vrrp_script agent {\n HTTP_GET {\n url {\n path /\n }\n }\n keep_if_silent\n}\n")
			w.prints(h, fmt.Sprintf("push --if-rev %d %s", generation, silent), 7, "keep_if_silent", "d1")
		}
		w.clientWorks(oldCtl, h, generation, text)
		w.clientWorks(w.director(h).Clusterctl, "d1", generation, text)
	}
	w.steady(4*time.Second, "d1", vip, directors...)
	verify()
	if !permanent() {
		t.Error("the VIP still has a lifetime after the upgrade")
	}
	adverts, _ := w.traffic()
	for _, a := range adverts {
		if a.at.After(start) && (a.mac != w.mac("d1") || a.priority == 0) {
			t.Errorf("%s advertised priority %d %s after the upgrade began", a.mac, a.priority,
				a.at.Sub(start))
		}
	}
	w.eventually(20*time.Second, "the directors go by new rules", func() string {
		if release == olderRules && !understood() {
			return "they go by those of the release"
		}
		return ""
	})
	if r := w.tryCtlOf(oldCtl, "d1", "drain", "d1", "--yes"); r.code != 0 {
		t.Fatalf("drain with the old clusterctl: %v", r)
	}
	w.owned(10*time.Second, "d2", vip, directors...)
}

// withBuiltInCheck returns a copy of a file in which the VIP depends on a TCP_CHECK that passes. An upgrade
// that forgot the check's result would put the owner into FAULT for three seconds.
func (w *world) withBuiltInCheck(conf string) string {
	w.hook("client")
	const tracked = "    track_script {\n        reachable\n    }\n    virtual_ipaddress {"
	return w.write("checked.conf", `vrrp_script reachable {
    TCP_CHECK {
        connect_ip `+addresses["client"]+`
        connect_port 8080
    }
    init_fail
    interval 1
    rise 4
    fall 4
}
`+strings.Replace(string(readFile(w, conf)), "    virtual_ipaddress {", tracked, 1))
}

// watchVIP pings the VIP from the client and polls the directors' addresses. verify stops that, and
// fails the test if a ping was lost or the VIP was ever not on exactly its owner.
func (w *world) watchVIP(owner string, directors []string) (verify func()) {
	client := startClient(&group{world: w, vip: vip, setup: setup{virtualServer: true}})
	ctx, cancel := context.WithCancel(w.ctx)
	var seen watched
	var watching sync.WaitGroup
	watching.Go(func() { seen = w.watch(ctx, map[netip.Addr]string{vip: owner}, directors) })
	stop := func() { cancel(); watching.Wait(); client.stop() }
	w.Cleanup(stop)
	return func() {
		w.Helper()
		end := time.Now()
		time.Sleep(pingTimeout)
		stop()
		sent, lost := 0, 0
		for _, e := range client.echoes {
			if e.sent.Before(end) {
				if sent++; !e.answered {
					lost++
				}
			}
		}
		result := fmt.Sprintf("%d of %d pings lost; the VIP was not on %s alone in %d of %d polls", lost, sent,
			owner, seen.absent[vip], seen.looks)
		if lost > 0 || sent == 0 || seen.absent[vip] > 0 || seen.looks == 0 {
			w.Error(result)
		} else {
			w.Log(result)
		}
	}
}

// clientWorks checks that a clusterctl reads the cluster's state from the daemon on host, which may
// be of another version. conf is the text of the active generation.
func (w *world) clientWorks(clusterctl, host string, generation int64, conf string) {
	w.Helper()
	w.eventually(10*time.Second, clusterctl+" status on "+host, func() string {
		// The exit status is the verdict, which depends on whether this kernel has IPVS.
		r := w.tryCtlOf(clusterctl, host, "status", "-o", "json")
		var st lab.Status
		if err := json.Unmarshal([]byte(r.out), &st); err != nil || !st.Quorum || len(st.Nodes) != 3 ||
			st.Generation != generation || len(st.VIPs) != 1 || st.VIPs[0].Owner != "d1" {
			return r.String()
		}
		return ""
	})
	for command, want := range map[string]string{
		"get --show-secrets": conf,
		"history -o json":    fmt.Sprintf(`"number": %d,`, generation),
		"member list":        w.address("d3"),
		"events":             "config.applied",
		"token list -o json": "[",
	} {
		if r := w.tryCtlOf(clusterctl, host, strings.Fields(command)...); r.code != 0 || !strings.Contains(r.out, want) {
			w.Errorf("%s %s on %s: want %q: %v", clusterctl, command, host, want, r)
		}
	}
}
