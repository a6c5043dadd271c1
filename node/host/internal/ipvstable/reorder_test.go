package ipvstable

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// Real servers are moved only while the kernel cannot close their connections.
func TestReorderProtectsConnections(t *testing.T) {
	t.Parallel()
	root, run := t.TempDir(), t.TempDir()
	start := func() *tuning {
		tn := newTuning((&hosttest.LogBuffer{}).Logger(), run, "")
		tn.root = root
		return tn
	}
	tn := start()
	sysctl := tn.file(expireNoDest)
	if err := os.MkdirAll(sysctl, 0o755); err != nil { // a directory can be neither read nor written
		t.Fatal(err)
	}
	expiry := func() string { b, _ := os.ReadFile(sysctl); return string(b) }
	have, err := ipvs.Parse("-A -f 1 -s sh\n-a -f 1 -r 10.0.0.1:0 -g -w 1\n-a -f 1 -r 10.0.0.2:0 -g -w 1")
	if err != nil {
		t.Fatal(err)
	}
	want := have.Clone()
	slices.Reverse(want[0].Destinations)
	kernel := ipvstest.New(have)
	var reported error
	q := &Queue{b: kernel, tuning: tn, cfg: Config{SetError: func(_ string, err error) { reported = err }}}

	if ev, err := q.reorder(kernel, want, tn); ev != nil || err != nil || reported == nil || len(kernel.Log) > 0 {
		t.Errorf("without access to the sysctl: %v, %v, reported %v, applied %v", ev, err, reported, kernel.Log)
	}

	os.Remove(sysctl)
	os.WriteFile(sysctl, []byte("1"), 0o644)
	_, _ = q.apply(kernel, []ipvs.Op{{Kind: ipvs.DeleteService, Service: ipvs.Service{Key: ipvs.Key{FWMark: 2}}}})
	kernel.Log = nil
	if ev, _ := q.reorder(kernel, want, tn); ev != (node.OrderPostponed{}) || len(kernel.Log) > 0 {
		t.Errorf("right after a deletion: %v, applied %v", ev, kernel.Log)
	}

	q.lastScan = time.Now().Add(-expiryScan)
	during := ""
	kernel.Fail = func(ipvs.Op) error { during = expiry(); return nil }
	if ev, err := q.reorder(kernel, want, tn); ev != nil || err != nil || reported != nil || len(kernel.Log) != 1 ||
		during != "0" || expiry() != "1" {
		t.Errorf("%v, %v, %v: applied %v with expiry %q, then %q", ev, err, reported, kernel.Log, during, expiry())
	}
	if left, _ := filepath.Glob(filepath.Join(run, "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}

	// A worker that is killed during a move leaves expiry off, and the next one switches it on.
	if err := tn.pauseExpiry(); err != nil || expiry() != "0" {
		t.Fatal(err, expiry())
	}
	if err := start().apply(kernel, node.TuneIPVS{}); err != nil || expiry() != "1" {
		t.Errorf("after a restart: %v, expiry %q", err, expiry())
	}
}
