package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/node/host/hosttest"
)

// As under keepalived, notify_master and the FIFO's reader find the VIPs on the host. notify_stop still runs.
// The kernel takes longer for this many addresses than a script takes to start.
func TestNotifyFollowsAddresses(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	const many = 2000
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	var addresses strings.Builder
	for k := range many {
		fmt.Fprintf(&addresses, "10.8.%d.%d\n", k/200, k%200+1)
	}
	hosttest.WriteScript(t, in("count"), "#!/bin/sh\necho $1 $(grep -c '^ *|-- 10\\.8\\.' /proc/net/fib_trie) >>"+in("seen")+"\n")
	hosttest.WriteScript(t, in("reader"), "#!/bin/sh\nwhile read -r _ _ state _; do [ $state != MASTER ] || "+in("count")+
		" fifo; done <$1\n")
	hosttest.Must(t, os.WriteFile(in("conf"), fmt.Appendf(nil, `global_defs {
 notify_fifo %[1]s/fifo
 notify_fifo_script %[1]s/reader
}
vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 version 3
 advert_int 0.2
 notify_master "%[1]s/count master"
 notify_stop "%[1]s/count stop"
 virtual_ipaddress {
  10.9.0.100
 }
 virtual_ipaddress_excluded {
%[2]s }
}
`, dir, &addresses), 0o600))
	d := startInside(t, "--worker=parent", "crashing", "10.9.0.1/24", in("conf"), dir, in("crash"))
	seen := func() string { return hosttest.ReadAll(in("seen")) }
	hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Count(seen(), "\n") == 2 }, d.log.String)
	hosttest.Must(t, d.cmd.Process.Signal(syscall.SIGTERM))
	_ = d.cmd.Wait()
	const tables = 2 // the trie lists each address for the main and for the local table
	for _, want := range []string{fmt.Sprintln("master", tables*many), fmt.Sprintln("fifo", tables*many), "stop "} {
		if !strings.Contains(seen(), want) {
			t.Errorf("want %q in:\n%s", want, seen())
		}
	}
}
