package syncpipe

import (
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
	"quorate/node/host/internal/report"
	"quorate/node/host/internal/syncdaemon"
	"quorate/node/host/internal/workertest"
)

// TestPortHeld has another program keep the kernel's sync daemons from starting.
func TestPortHeld(t *testing.T) {
	mine, _ := workertest.Pair(t)
	log := slog.New(slog.DiscardHandler)
	r := report.New(log, "", "", nil)
	f := &Manager{cfg: Config{Log: log, Conn: mine, SetCondition: r.SetCondition},
		daemons: syncdaemon.New(syncdaemon.Config{}),
		holders: func() string { return "nc (pid 7, user 1000)" }}
	master, _ := ipvs.LocalDaemons()
	want := []ipvs.SyncDaemon{master}
	f.daemonsUpdated(syncdaemon.Result{Want: want, Err: fmt.Errorf("backup: %w", unix.EADDRINUSE)})
	c := r.Conditions()
	if len(c) != 1 || c[0].Remark || !strings.Contains(c[0].Text, "nc (pid 7, user 1000)") ||
		!strings.Contains(f.off, "nc (pid 7, user 1000)") {
		t.Errorf("status says %+v, show sync %q", c, f.off)
	}
	f.daemonsUpdated(syncdaemon.Result{Want: want})
	if c := r.Conditions(); len(c) != 0 {
		t.Errorf("it is over, and status says %+v", c)
	}
}

func TestRemedyForMissingFirewallRules(t *testing.T) {
	for err, want := range map[error]string{syscall.EMFILE: "prlimit", syscall.EPROTONOSUPPORT: "modprobe"} {
		if c := unguarded(err); !strings.Contains(c.Todo, want) {
			t.Errorf("%v: %s", err, c.Todo)
		}
	}
}
