package ipvstable

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// TestTuning proves that settings of IPVS are put back as they were, also by a worker after the one
// that made them, and that a value that somebody else has set is neither changed nor put back,
// whether it was set before or afterwards.
func TestTuning(t *testing.T) {
	t.Parallel()
	root, run := t.TempDir(), t.TempDir()
	file := func(name string) string { return filepath.Join(root, "net/ipv4/vs", name) }
	if err := os.MkdirAll(filepath.Dir(file("x")), 0o755); err != nil {
		t.Fatal(err)
	}
	write := func(name, value string) {
		t.Helper()
		if err := os.WriteFile(file(name), []byte(value+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	holds := func(name, want string) {
		t.Helper()
		if got, err := os.ReadFile(file(name)); err != nil || string(got[:1]) != want {
			t.Errorf("%s is %q, %v, want %s", name, got, err, want)
		}
	}
	write("nodest", "0")
	write("template", "0")
	write("reuse", "0")
	kernel := ipvstest.New(nil)
	kernel.Timeouts = ipvs.Timeouts{TCP: 900 * time.Second, TCPFin: 120 * time.Second, UDP: 300 * time.Second}
	start := func() *tuning {
		tn := newTuning((&hosttest.LogBuffer{}).Logger(), run, "")
		tn.root = root
		return tn
	}
	apply := func(tn *tuning, a node.TuneIPVS, want ipvs.Timeouts) {
		t.Helper()
		if err := tn.apply(kernel, a); err != nil {
			t.Error(err)
		}
		if kernel.Timeouts != want {
			t.Errorf("timeouts are %v, want %v", kernel.Timeouts, want)
		}
	}
	before := kernel.Timeouts
	set := node.TuneIPVS{Timeouts: ipvs.Timeouts{TCP: time.Hour}, Sysctls: []node.Sysctl{
		{Name: "net.ipv4.vs.nodest", Default: "0", Want: "1"}, {Name: "net.ipv4.vs.template", Default: "0", Want: "1"},
		{Name: "net.ipv4.vs.reuse", Default: "1", Want: "1"}, {Name: "net.ipv4.vs.missing", Default: "0", Want: "1"}}}

	apply(start(), set, ipvs.Timeouts{TCP: time.Hour, TCPFin: before.TCPFin, UDP: before.UDP})
	holds("nodest", "1")
	holds("template", "1")
	holds("reuse", "0") // somebody's own

	// That worker is killed. The operator wants it otherwise, and the file another timeout.
	write("template", "0")
	next := start()
	set.Timeouts = ipvs.Timeouts{UDP: time.Minute}
	apply(next, set, ipvs.Timeouts{TCP: before.TCP, TCPFin: before.TCPFin, UDP: time.Minute})
	holds("template", "0")
	write("template", "2")

	apply(next, node.TuneIPVS{Restore: true}, before)
	holds("nodest", "0")
	holds("template", "2")
	if left, err := os.ReadDir(run); err != nil || len(left) > 0 {
		t.Errorf("left in the directory: %v, %v", left, err)
	}
}
