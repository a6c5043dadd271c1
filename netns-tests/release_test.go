package netnstests

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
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
go build -trimpath -o ../ ./cmd/clusterd ./cmd/clusterctl`, "sh", release, src)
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
// either version pushes, nobody begins what the old one would not understand, and the address never
// moves.
func TestUpgradeFromRelease(t *testing.T) {
	t.Parallel()
	for _, release := range []string{olderRules, lastRelease} {
		t.Run(release, func(t *testing.T) { upgradeFrom(t, release) })
	}
}

func upgradeFrom(t *testing.T, release string) {
	t.Parallel()
	if why := os.Getenv(noReleaseEnv); why != "" {
		t.Skip(why) // a source archive, or a shallow clone without a way to the rest
	}
	w := newWorld(t, "d1", "d2", "d3", "rs1")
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
	text := string(readFile(t, conf))
	for n, h := range []string{"d3", "d2", "d1"} {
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
		text += "# more\n"
		ctl([]string{"d1", "d2", "d3"}[n], "push", w.write("next.conf", text)) // of either version
		w.runs(int64(n)+2, directors...)
	}
	w.steady(4*time.Second, "d1", vip, directors...)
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
	ctl("d1", "drain", "d1", "--yes")
	w.owned(10*time.Second, "d2", vip, directors...)
}
