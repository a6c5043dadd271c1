// The race detector's instrumentation allocates.

//go:build !race

package supervisor

import (
	"errors"
	"os"
	"os/exec"
	"testing"
)

// TestIdleWithoutGarbage checks the premise of shrink: looking after the workers allocates nothing.
func TestIdleWithoutGarbage(t *testing.T) {
	w := &watchdog{WatchConfig: WatchConfig{
		Workers: []Worker{{Name: "vrrp"}, {Name: "cluster", Demand: make(chan struct{})},
			{Name: "bgp", Serves: "vrrp"}},
		Pairs: [][2]string{{"vrrp", "cluster"}, {"vrrp", "bgp"}}}}
	if err := errors.Join(w.prepare(), w.openSign()); err != nil {
		t.Fatal(err)
	}
	defer w.closePairs()
	defer func() { _, _ = w.sign.Close(), w.shown.Close() }()
	vrrp := w.find("vrrp")
	vrrp.cmd = &exec.Cmd{Process: &os.Process{Pid: os.Getpid()}} // not a child, so never seen as stopped
	vrrp.pulse = &pulse{line: &lifelineEnd{fd: int(w.shown.Fd())}}
	if n := testing.AllocsPerRun(silentLooks/2, func() {
		w.lookAfter()
		w.reapOrphans()
		w.nextLook()
	}); n > 0 {
		t.Errorf("%v allocations for each look", n)
	}
}
