package netnstests

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

const containerConf = `global_defs {
    GLOBAL
}
vrrp_instance V4 {
    interface eth0
    virtual_router_id 51
    version 3
    advert_int 0.2
    use_vmac
    virtual_ipaddress {
        192.168.2.240/24
    }
}
`

// In a container with a read-only /proc/sys, use_vmac works and its push stays. A sysctl that netlink cannot
// set stays in status, through retries and a reload, until the printed command has been run.
func TestReadOnlySysctls(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "ping", "sysctl", "unshare")
	w := newWorld(t, "d1", "client")
	w.check(w.lab.Host("d1").Sysctl("net.ipv6.conf.default.disable_ipv6", "0"))
	w.wrapper = []string{"unshare", "--mount", "sh", "-ec",
		`mount --bind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys; exec "$@"`, "sh"}
	w.form("d1")
	push := func(global string, flags ...string) {
		file := w.write("keepalived.conf", strings.Replace(containerConf, "GLOBAL", global, 1))
		w.ctl("d1", append([]string{"push", file}, flags...)...)
	}
	status := func() string { return strings.Join(strings.Fields(w.tryCtl("d1", "status").out), " ") }
	says := func(words ...string) {
		t.Helper()
		w.eventually(15*time.Second, "the status", func() string { return lacks(status(), words...) })
	}
	const ipv6, igmp = "net/ipv6/conf/vrrp.51/disable_ipv6=1", "net/ipv4/igmp_link_local_mcast_reports=0"

	push("")
	says("HEALTHY", "cannot set "+ipv6)
	w.shellOn("client", "ping -c1 -i0.2 -w10 192.168.2.240")
	var s *hosttest.Sampler
	w.check(w.lab.Host("client").Do(func() (err error) {
		s, err = hosttest.Sample("eth0", w.lab.Host("client").Addr(), vip)
		return err
	}))
	w.eventually(5*time.Second, "ARP replies", func() string {
		return either(len(s.Since(time.Time{})) > 20, "", "too few")
	})
	for _, a := range s.Since(time.Time{}) {
		if a.From != [6]byte{0, 0, 0x5e, 0, 1, 51} {
			t.Fatalf("% x answers for the VIP", a.From)
		}
	}
	s.Close()
	push("disable_local_igmp", "--force")
	says("cannot set "+ipv6, "cannot set "+igmp)
	time.Sleep(2500 * time.Millisecond) // two rounds of housekeeping
	if log := w.logOf("d1"); strings.Contains(log, "error cleared") {
		t.Fatalf("nothing was fixed:\n%s", log)
	}

	for _, remedy := range regexp.MustCompile(`sysctl -w( net/\S+=\d)+`).FindAllString(status(), -1) {
		w.shellOn("d1", remedy)
	}
	w.eventually(15*time.Second, "the problems end", func() string {
		time.Sleep(200 * time.Millisecond)
		got := status()
		return either(strings.Contains(got, "HEALTHY") && !strings.Contains(got, "sysctl -w"), "", got)
	})
}
