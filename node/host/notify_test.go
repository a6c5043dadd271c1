package host

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

const notifyConf = `global_defs {
    vrrp_notify_fifo %[1]s/fifo
    script_user root
}
vrrp_sync_group G {
    group {
        V1
        V2
    }
    notify "%[1]s/script g"
}
vrrp_instance V1 {
    interface eth0
    virtual_router_id %[2]d1
    version 3
    advert_int 0.2
    notify_master "%[1]s/script v1 master"
    notify_backup "%[1]s/script v1 backup"
    notify_fault "%[1]s/script v1 fault"
    notify_stop "%[1]s/script v1 stop"
    notify "%[1]s/script v1"
    virtual_ipaddress {
        10.9.0.%[2]d1
    }
}
vrrp_instance V2 {
    interface eth0
    virtual_router_id %[2]d2
    version 3
    advert_int 0.2
    notify "%[1]s/script v2"
    virtual_ipaddress {
        10.9.0.%[2]d2
    }
}
vrrp_instance V3 {
    interface eth0
    virtual_router_id %[2]d3
    version 3
    advert_int 0.2
    notify_master_rx_lower_pri "%[1]s/script v3 lower"
    notify "%[1]s/script v3"
    virtual_ipaddress {
        10.9.0.%[2]d3
    }
}
`

// TestNotifyLikeKeepalived: a real keepalived and ours live through the same: start, a pulled
// cable, a worse owner, the end. Both run the same scripts with the same arguments, as often, and
// both write the same lines into their pipe, in the same order of each instance and group.
func TestNotifyLikeKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived")
	if !hosttest.InNetns(t) {
		return
	}
	br := hosttest.Bridge(t)
	wire := hosttest.OpenTap(t, br)
	type side struct {
		*director
		dir   string
		piped hosttest.LogBuffer
	}
	open := func(n int) *side {
		dir, err := os.MkdirTemp("/run", "quorate-test-") // where keepalived runs scripts
		hosttest.Must(t, err)
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		hosttest.Must(t, os.WriteFile(filepath.Join(dir, "script"),
			[]byte("#!/bin/sh\necho \"$*\" >>"+dir+"/told\n"),
			0o700))
		hosttest.Must(t, os.WriteFile(filepath.Join(dir, "conf"), fmt.Appendf(nil, notifyConf, dir, n),
			0o600))
		hosttest.Must(t, unix.Mkfifo(filepath.Join(dir, "fifo"), 0o600))
		// both ways: it does not end with a writer
		f, err := os.OpenFile(filepath.Join(dir, "fifo"), os.O_RDWR, 0)
		hosttest.Must(t, err)
		t.Cleanup(func() { _ = f.Close() })
		s := &side{dir: dir}
		go func() { _, _ = io.Copy(&s.piped, f) }()
		return s
	}
	ours, theirs := open(7), open(8)
	theirs.director = startKeepalived(t, "10.9.0.2/24", filepath.Join(theirs.dir, "conf"))
	ours.director = startDirector(t, "o", "10.9.0.1/24", filepath.Join(ours.dir, "conf"))
	both := []*side{ours, theirs}
	vip := func(k, n int) string { return fmt.Sprintf("10.9.0.%d%d", 7+k, n) }
	await := func(what string, held bool) {
		t.Helper()
		for k, s := range both {
			for n := 1; n <= 3; n++ {
				hosttest.Eventually(t, 20*time.Second, func() bool { return s.holds(vip(k, n)) == held },
					func() string { return what + "\n" + s.log.String() })
			}
		}
	}
	cable := func(up bool) {
		for _, s := range both {
			eth0, err := s.h.LinkByName("eth0")
			hosttest.Must(t, err)
			port, err := netlink.LinkByIndex(eth0.Attrs().ParentIndex)
			hosttest.Must(t, err)
			if up {
				hosttest.Must(t, netlink.LinkSetUp(port))
			} else {
				hosttest.Must(t, netlink.LinkSetDown(port))
			}
		}
	}
	await("start", true)
	time.Sleep(500 * time.Millisecond) // keepalived may run a script with the state that came after its own
	cable(false)
	await("cable pulled", false)
	time.Sleep(500 * time.Millisecond)
	cable(true)
	await("cable back", true)
	time.Sleep(500 * time.Millisecond) // a worse owner just after a takeover is its last word
	for k := range both {
		vrid := byte(10*(7+k) + 3)
		b := []byte{0x31, vrid, 1, 1, 0, 20, 0, 0, 10, 9, 0, vrid}
		pseudo := append([]byte{10, 9, 0, 9, 224, 0, 0, 18, 0, 112, 0, byte(len(b))}, b...)
		sum := uint32(0)
		for i := 0; i < len(pseudo); i += 2 {
			sum += uint32(pseudo[i])<<8 | uint32(pseudo[i+1])
		}
		for sum>>16 > 0 {
			sum = sum&0xffff + sum>>16
		}
		b[6], b[7] = byte(^sum>>8), byte(^sum)
		wire.Put("10.9.0.9", "224.0.0.18", 255, 112, string(b))
	}
	for _, s := range both {
		hosttest.Eventually(t, 10*time.Second, func() bool {
			return strings.Contains(hosttest.ReadAll(filepath.Join(s.dir, "told")), "v3 lower")
		}, s.log.String)
		hosttest.Must(t, s.cmd.Process.Signal(syscall.SIGTERM))
		_ = s.cmd.Wait()
	}
	told := func(s *side) string { // scripts of several instances run side by side
		lines := strings.Split(hosttest.ReadAll(filepath.Join(s.dir, "told")), "\n")
		slices.Sort(lines)
		return strings.Join(lines, "\n")
	}
	hosttest.Eventually(t, 5*time.Second, func() bool { return told(ours) == told(theirs) }, func() string {
		return fmt.Sprintf("scripts, ours:\n%s\nkeepalived's:\n%s\n%s\n%s", told(ours), told(theirs),
			ours.log,
			theirs.log)
	})
	piped := func(s *side) string {
		of := map[string]string{}
		for line := range strings.Lines(s.piped.String()) {
			of[strings.Fields(line)[1]] += line
		}
		text := ""
		for _, k := range slices.Sorted(maps.Keys(of)) {
			text += of[k]
		}
		return text
	}
	hosttest.Eventually(t, 5*time.Second, func() bool {
		o := piped(ours)
		return o == piped(theirs) && strings.Contains(o, "INSTANCE \"V3\" MASTER_RX_LOWER_PRI 100\n") &&
			strings.Contains(o, "GROUP \"G\" STOP 0\n")
	}, func() string { return "pipe, ours:\n" + piped(ours) + "\nkeepalived's:\n" + piped(theirs) })
}
