package netnstests

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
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
)

// Commits that directors may run when they are upgraded to this tree.
const (
	olderRules  = "47dc9c4"  // the last one with version 3 of the rules (agent/rules/version.go)
	lastRelease = "c5548a8c" // it gives VIPs a lifetime
)

// noReleaseEnv says why its programs could not be built.
const noReleaseEnv = "QUORATE_TEST_NO_RELEASE"

// selected says whether a test would run.
func selected(test string) bool {
	pattern := flag.Lookup("test.run").Value.String()
	ok, err := regexp.MatchString(pattern, test)
	return ok || err != nil
}

// buildRelease builds clusterd and clusterctl of the release from the repository's history. A
// shallow clone fetches the rest first, if it can.
func buildRelease(dir, release string) error {
	src := filepath.Join(dir, "src")
	if err := os.MkdirAll(src, 0o755); err != nil {
		return err
	}
	sh := exec.Command("sh", "-ec", `
cd "$(git rev-parse --show-toplevel)"
git cat-file -e "$1^{commit}" 2>/dev/null || GIT_TERMINAL_PROMPT=0 timeout 60 git fetch -q --unshallow 2>/dev/null || true
git archive --format=tar -o "$2.tar" "$1"
tar -xf "$2.tar" -C "$2"
rm "$2.tar"
cd "$2"
go build -trimpath -ldflags=-w -o ../ ./cmd/clusterd ./cmd/clusterctl`, "sh", release, src)
	sh.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := sh.CombinedOutput(); err != nil {
		return fmt.Errorf("commit %s cannot be built from the history of this repository: %s (%w)", release,
			strings.Join(strings.Fields(string(out)), " "), err)
	}
	return os.RemoveAll(src)
}

// install puts the programs of a directory in the place of a host's, clusterctl first.
func (w *world) install(host, from string) {
	w.Helper()
	to := filepath.Join(w.dir, host, "bin")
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

// A cluster of the last release is upgraded one director at a time while it serves. In between
// either version pushes, the old clusterctl works against new daemons, nobody begins what the old
// version would not understand, and the VIP answers every ping from the same director.
func TestUpgradeFromRelease(t *testing.T) {
	t.Parallel()
	for _, release := range []string{olderRules, lastRelease} {
		t.Run(release, func(t *testing.T) { upgradeFrom(t, release) })
	}
	t.Run("join", lastReleaseJoins)
}

func upgradeFrom(t *testing.T, release string) {
	t.Parallel()
	if why := os.Getenv(noReleaseEnv); why != "" {
		t.Skip(why) // a source archive, or a shallow clone without a way to the rest
	}
	w := newWorld(t, "d1", "d2", "d3", "rs1", "client")
	directors := []string{"d1", "d2", "d3"}
	bin := func(host, name string) string { return filepath.Join(w.dir, host, "bin", name) }
	ctl := func(host string, args ...string) string { // the one that is installed there
		t.Helper()
		r := w.tryCtlOf(bin(host, "clusterctl"), host, args...)
		if r.code != 0 {
			t.Fatalf("clusterctl %v on %s: %v", args, host, r)
		}
		return r.out
	}
	for _, h := range directors {
		w.install(h, filepath.Join(os.Getenv(binEnv), release))
		as := []string{"--name", h, "--address", w.address(h), "--state-dir", w.stateDir(h)}
		if h == "d1" {
			ctl(h, append([]string{"init"}, as...)...)
		} else {
			ctl(h, append([]string{"join", strings.TrimSpace(ctl("d1", "token", "create"))}, as...)...)
		}
		if err := os.MkdirAll(w.runDir(h), 0o755); err != nil {
			t.Fatal(err)
		}
		w.start(h, bin(h, "clusterd"), "-n", "--state-dir", w.stateDir(h), "--run-dir", w.runDir(h))
		w.eventually(20*time.Second, h+" answers", func() string {
			return w.tryCtlOf(bin(h, "clusterctl"), h, "history").err
		})
	}
	w.ready("d1", directors...)
	conf := w.example("lvs-dr.conf")
	ctl("d1", "push", conf)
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
	if release == lastRelease && permanent() {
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
	for _, h := range []string{"d3", "d2", "d1"} {
		w.install(h, os.Getenv(binEnv))
		out, err := w.lab.Host(h).Command(w.ctx, bin(h, "clusterd"), "--upgrade", "--run-dir",
			w.runDir(h)).CombinedOutput()
		if err != nil {
			t.Fatalf("upgrade of %s: %v\n%s", h, err, out)
		}
		w.ready("d1", directors...)
		if release == olderRules && h != "d1" && understood() {
			t.Errorf("with %s upgraded the directors go by new rules", h)
		}
		if h == "d1" {
			push(oldCtl, h)
		} else {
			push(oldCtl, "d1")
			push(bin(h, "clusterctl"), h)
			routed := w.write("bgp.conf", text+"cluster {\n bgp {\n kernel_table 100\n announce VI_1\n }\n}\n")
			w.prints(h, fmt.Sprintf("push --if-rev %d %s", generation, routed), 7, "support the bgp block", "d1")
		}
		w.clientWorks(oldCtl, h, generation, text)
		w.clientWorks(bin(h, "clusterctl"), "d1", generation, text)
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
		var st clusterStatus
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
