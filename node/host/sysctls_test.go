package host

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

const (
	readOnlySysctls = "mount --bind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys"
	strictHost      = "echo 1 >/proc/sys/net/ipv4/conf/default/rp_filter; " +
		"echo 0 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries; "
	bothFamilies = "10.9.0.1/24,2001:db8::1/64"
)

func sysctlConf(t *testing.T, option, vip string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, "vrrp_instance VI_1 {\n interface eth0\n"+
		" virtual_router_id 51\n version 3\n advert_int 0.1\n %s\n virtual_ipaddress {\n %s\n }\n}\n",
		option, vip), 0o600))
	return path
}

// parentSysctls prints the settings that a daemon may change on eth0.
const parentSysctls = "cd /proc/sys/net/ipv4/conf/eth0; grep . arp_ignore arp_filter promote_secondaries"

// TestSysctlsLikeKeepalived: with and without a writable /proc/sys, clients get the same answers as from
// keepalived, and a stop leaves eth0 as it was.
func TestSysctlsLikeKeepalived(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, option, vip, mac string }{
		{"IPv4", "use_vmac", "10.9.0.100/24", "00:00:5e:00:01:33"},
		{"IPv6", "use_vmac", "2001:db8::100/64", "00:00:5e:00:02:33"},
		{"promote_secondaries", "promote_secondaries", "10.9.0.100/24", "eth0"},
	} {
		for mode, mount := range map[string]string{"writable": "true", "read-only": readOnlySysctls} {
			t.Run(c.name+","+mode, func(t *testing.T) {
				testenv.Need(t, "keepalived", "unshare", "ping")
				if !hosttest.InNetns(t) {
					return
				}
				br := hosttest.Bridge(t)
				hosttest.AddIP(t, br, "10.9.0.9/24")
				hosttest.AddIP(t, br, "2001:db8::9/64")
				conf, dir := sysctlConf(t, c.option, c.vip), t.TempDir()
				vip, _, _ := strings.Cut(c.vip, "/")
				keepalived, _ := testenv.Find("keepalived")
				theirs, _ := observe(t, startConfined(t, bothFamilies, strictHost+mount, keepalived,
					"-nlP", "-f", conf, "-p", dir+"/k.pid", "-r", dir+"/v.pid"), vip)
				ours, left := observe(t, startConfined(t, bothFamilies, strictHost+mount,
					directorArgv(t, bothFamilies, conf)...), vip)
				if !maps.Equal(ours, theirs) || ours["answers"] != c.mac {
					t.Errorf("got %q\nkeepalived: %q", ours, theirs)
				}
				if left != "arp_ignore:0\narp_filter:0\npromote_secondaries:0" {
					t.Errorf("after the stop:\n%s", left)
				}
			})
		}
	}
}

// observe notes how a director serves a VIP, and which sysctls it leaves when it is stopped.
func observe(t *testing.T, d *director, vip string) (seen map[string]string, left string) {
	t.Helper()
	hosttest.Eventually(t, 10*time.Second, func() bool { return d.holds(vip) }, d.log.String)
	seen = map[string]string{
		"answers": answerers(t, d, vip),
		// RFC 9568 7.4: no address may be derived from the virtual MAC address.
		"derived addresses": d.shell(t, "ip -o -6 addr | grep -c 200:5eff || true"),
		"promotes":          d.shell(t, "cat /proc/sys/net/ipv4/conf/eth0/promote_secondaries"),
	}
	if !strings.Contains(vip, ":") {
		seen["answers for the host"] = answerers(t, d, "10.9.0.1")
	}
	return seen, d.stopAnd(t, parentSysctls)
}

// stopAnd stops the daemon, runs a command in its namespace, and takes the host off the network.
func (d *director) stopAnd(t *testing.T, command string) string {
	t.Helper()
	ns := d.namespace(t)
	hosttest.Must(t, d.cmd.Process.Signal(syscall.SIGTERM))
	_ = d.cmd.Wait()
	defer d.unplug(t)
	return shellIn(t, ns, command)
}

// answerers returns the MAC addresses that answer for an address, which must also answer a ping.
func answerers(t *testing.T, d *director, address string) string {
	t.Helper()
	_ = exec.Command("ip", "neigh", "flush", "dev", "br0").Run()
	if out, err := exec.Command("ping", "-c1", "-i0.2", "-w5", address).CombinedOutput(); err != nil {
		return fmt.Sprintf("no ping: %s", out)
	}
	s := ask(t, netip.MustParseAddr(address))
	defer s.Close()
	awaitAnswers(t, s, d.log.String)
	from := map[string]bool{}
	for _, a := range s.Since(time.Time{}) {
		if a.From == d.mac(t) {
			from["eth0"] = true
		} else {
			from[net.HardwareAddr(a.From[:]).String()] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(from)), " ")
}

// TestSysctlsRestoredAfterCrash: the successor of a killed worker knows the values that eth0 had before.
func TestSysctlsRestoredAfterCrash(t *testing.T) {
	testenv.Need(t, "unshare")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	runDir := t.TempDir()
	argv := directorArgv(t, bothFamilies, sysctlConf(t, "use_vmac", "10.9.0.100"), runDir)
	d := startConfined(t, bothFamilies, strictHost+`echo 2 >/proc/sys/net/ipv4/conf/eth0/arp_ignore
"$@" & until grep -qs 10.9.0.100 `+runDir+`/vrrp-held.json; do sleep 0.05; done
kill -9 $!; wait || true`, argv...)
	d.awaitLog(t, "a previous worker held VIPs")
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(d.log.String(), "still on this host")
	}, d.log.String)
	if got := d.stopAnd(t, parentSysctls); got != "arp_ignore:2\narp_filter:0\npromote_secondaries:0" {
		t.Errorf("after the stop:\n%s\n%s", got, d.log)
	}
}
