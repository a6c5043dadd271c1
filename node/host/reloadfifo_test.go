package host

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

const reloadFifoConf = `global_defs {
    script_user root
    vrrp_version 3
    vrrp_notify_fifo %[1]s/fifo
    fifo_write_vrrp_states_on_reload
}
vrrp_sync_group G {
    group {
        SLOW
        SLOWER
    }
}
vrrp_sync_group H {
    group {
        FAST
        FASTER
    }
}
`

// TestReloadFifoLikeKeepalived: after a reload, the FIFO gets the same states as from a real keepalived. An
// instance with unicast_fault_no_peer and no peer is in FAULT, and never has its VIP.
func TestReloadFifoLikeKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	want := []string{`GROUP "G" BACKUP 0`, `GROUP "H" MASTER 0`, `INSTANCE "ALONE" FAULT 100`,
		`INSTANCE "SLOW" BACKUP 100`, `INSTANCE "SLOWER" BACKUP 100`}
	for side, name := range []string{"keepalived", "clusterd"} {
		dir := t.TempDir()
		conf, path := fmt.Sprintf(reloadFifoConf, dir), filepath.Join(dir, "conf")
		for k, lines := range []string{"SLOW {\nadvert_int 40", "SLOWER {\nadvert_int 40", "FAST {\nadvert_int 0.1",
			"ALONE {\nadvert_int 0.01\nunicast_fault_no_peer\nunicast_peer {\n}", "FASTER {\nadvert_int 0.1"} {
			conf += fmt.Sprintf("vrrp_instance %s\ninterface eth0\npriority 100\nvirtual_router_id %d\n"+
				"virtual_ipaddress {\n10.9.0.10%d\n}\n}\n", lines, 10*side+k+1, k)
		}
		hosttest.Must(t, os.WriteFile(path, []byte(conf), 0o600))
		hosttest.Must(t, syscall.Mkfifo(filepath.Join(dir, "fifo"), 0o600))
		fifo, err := syscall.Open(filepath.Join(dir, "fifo"), syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
		hosttest.Must(t, err)
		defer func() { _ = syscall.Close(fifo) }()
		var d *director
		if name == "keepalived" {
			d = startKeepalived(t, "10.9.0.2/24", path)
		} else {
			d = startDirector(t, "o", "10.9.0.1/24", path)
		}
		await := func() (lines []string) {
			t.Helper()
			hosttest.Eventually(t, 20*time.Second, func() bool {
				b := make([]byte, 4096)
				if n, _ := syscall.Read(fifo, b); n > 0 {
					lines = append(lines, strings.Split(strings.TrimSpace(string(b[:n])), "\n")...)
				}
				return !slices.ContainsFunc(want, func(w string) bool { return !slices.Contains(lines, w) })
			}, func() string { return fmt.Sprintf("%s wrote %q\n%s", name, lines, d.log) })
			return slices.Sorted(slices.Values(lines))
		}
		await()
		hosttest.Must(t, d.cmd.Process.Signal(syscall.SIGHUP))
		if got := await(); !slices.Equal(got, want) {
			t.Errorf("after a reload, %s wrote %q", name, got)
		}
		if d.holds("10.9.0.103") || !d.holds("10.9.0.102") {
			t.Errorf("%s has the wrong VIPs\n%s", name, d.log)
		}
	}
}
