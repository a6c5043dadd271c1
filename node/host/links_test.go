package host

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// shell runs commands in the network namespace of a process, and stops at the first that fails.
func shell(pid int, commands string) error {
	out, err := exec.Command("nsenter", "-t", fmt.Sprint(pid), "-n", "sh", "-ec", commands).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", commands, err, out)
	}
	return nil
}

func (d *director) run(t *testing.T, commands string) {
	t.Helper()
	hosttest.Must(t, shell(d.cmd.Process.Pid, commands))
}

// holdsOn reports whether one interface of the director has an address.
func (d *director) holdsOn(dev, addr string) bool {
	return shell(d.cmd.Process.Pid, "ip -o addr show dev "+dev+" | grep -qF ' "+addr+"/'") == nil
}

func confFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	hosttest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// startAfter is startInside for a program that starts once setup has built the host's interfaces.
func startAfter(t *testing.T, address, setup string, argv ...string) *director {
	t.Helper()
	script := "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad\n" + setup + "\nexec \"$@\""
	return startInside(t, append([]string{"--worker=sh", "exec", address, "/bin/sh", "-ec", script, "sh"}, argv...)...)
}

func startDirectorAfter(t *testing.T, address, setup, conf string) *director {
	t.Helper()
	self, err := os.Executable()
	hosttest.Must(t, err)
	return startAfter(t, address, setup, self, "--worker=d", "director", address, confFile(t, conf))
}

// A network plug-in makes the owner's interface a port of a bridge, and moves its addresses there.
func TestVIPCopiedToBridge(t *testing.T) {
	testenv.Need(t, "ping")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.AddIP(t, hosttest.Bridge(t), "10.9.0.9/24")
	const vip = "10.9.0.100"
	conf := func(priority int) string {
		return fmt.Sprintf("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority %d\n version 3\n"+
			" advert_int 0.3\n virtual_ipaddress {\n %s/24\n }\n}\n", priority, vip)
	}
	// a is also a real server. The bridge without ports stands in for a dummy interface.
	a := startDirectorAfter(t, "10.9.0.1/24", `echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
		ip link add dummy0 type bridge; ip addr add `+vip+`/32 dev dummy0; ip addr add `+vip+`/32 dev lo`, conf(150))
	a.awaitLog(t, "Entering MASTER")
	b := startDirectorAfter(t, "10.9.0.2/24", "", conf(100))
	b.awaitBackup(t)
	logs := func() string { return "a:\n" + a.log.String() + "b:\n" + b.log.String() }

	// The VIP goes first, so the host's own address becomes its secondary. Some plug-ins leave the port's
	// addresses in place, as on a.
	plugIn := func(d *director, n byte) [6]byte {
		d.run(t, fmt.Sprintf(`echo 0 >/proc/sys/net/ipv4/conf/all/promote_secondaries
			ip link add cni0 address 02:00:00:00:09:0%[1]d type bridge; ip link set cni0 up
			echo 0 >/proc/sys/net/ipv4/conf/cni0/promote_secondaries
			ip link set eth0 master cni0
			ip addr add %[2]s/24 dev cni0; ip addr add 10.9.0.%[1]d/24 dev cni0
			[ %[1]d = 1 ] || ip -4 addr flush dev eth0`, n, vip))
		d.awaitLog(t, "Entering FAULT")
		return [6]byte{2, 0, 0, 0, 9, n}
	}
	client, err := hosttest.Sample("br0", netip.MustParseAddr("10.9.0.9"), netip.MustParseAddr(vip))
	hosttest.Must(t, err)
	defer client.Close()
	onlyAnswer := func(mac [6]byte) {
		t.Helper()
		hosttest.Eventually(t, 3*time.Second, func() bool {
			list := client.Since(time.Now().Add(-500 * time.Millisecond))
			for _, answer := range list {
				if answer.From != mac {
					return false
				}
			}
			return len(list) > 10
		}, func() string { return fmt.Sprintf("%x is not the only host that answers ARP\n%s", mac, logs()) })
	}
	eth0, err := b.h.LinkByName("eth0")
	hosttest.Must(t, err)

	plugIn(a, 1)
	onlyAnswer([6]byte(eth0.Attrs().HardwareAddr))
	if !a.holdsOn("lo", vip) || !a.holdsOn("dummy0", vip) || !a.holdsOn("cni0", "10.9.0.1") {
		t.Errorf("a has lost its own address, or the VIP of its real server\n%s", logs())
	}

	// With both directors in FAULT, the copy is all that serves the clients.
	last := plugIn(b, 2)
	time.Sleep(3500 * time.Millisecond) // longer than a stray VIP may stay
	onlyAnswer(last)
}

// One instance has fe80::1 on two links. keepalived reads the same file, and counts the addresses in adverts.
func TestLinkLocalOnTwoLinks(t *testing.T) {
	testenv.Need(t, "keepalived", "ping")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Must(t, os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0))
	hosttest.Bridge(t)
	hosttest.Must(t, shell(os.Getpid(), "ip link add br1 type bridge; ip link set br1 up"))
	conf := func(priority int) string {
		return fmt.Sprintf("vrrp_instance V6 {\n interface eth0\n virtual_router_id 52\n priority %d\n version 3\n"+
			" advert_int 0.3\n virtual_ipaddress {\n fe80::1/64\n fe80::1/64 dev eth1\n 2001:db8:2::1/64 dev eth1\n }\n}\n",
			priority)
	}
	secondLink := func(port string) string {
		return fmt.Sprintf(`ip link add eth1 type veth peer name %[1]s netns %[2]d; ip link set eth1 up
			nsenter -t %[2]d -n ip link set %[1]s master br1 up`, port, os.Getpid())
	}
	ours := startDirectorAfter(t, "10.9.0.1/24", secondLink("ours"), conf(150))
	ours.awaitLog(t, "Entering MASTER")
	keepalived, _ := testenv.Find("keepalived")
	dir := t.TempDir()
	theirs := startAfter(t, "10.9.0.2/24", secondLink("theirs"), keepalived, "-n", "-l", "-D", "-P",
		"-f", confFile(t, conf(100)), "-p", filepath.Join(dir, "k.pid"), "-r", filepath.Join(dir, "kv.pid"))
	t.Cleanup(func() { _ = theirs.cmd.Process.Signal(syscall.SIGTERM); _ = theirs.cmd.Wait() })
	theirs.awaitBackup(t)
	logs := func() string { return "ours:\n" + ours.log.String() + "keepalived:\n" + theirs.log.String() }
	serves := func(owner, other *director) {
		t.Helper()
		for dev, br := range map[string]string{"eth0": "br0", "eth1": "br1"} {
			l, err := owner.h.LinkByName(dev)
			hosttest.Must(t, err)
			hosttest.Eventually(t, 3*time.Second, func() bool {
				return !other.holds("fe80::1") && shell(os.Getpid(), fmt.Sprintf(
					"ping -c1 -W1 -n fe80::1%%%[1]s; ip neigh show to fe80::1 dev %[1]s | grep %[2]s",
					br, l.Attrs().HardwareAddr)) == nil
			}, func() string { return "the owner does not answer for fe80::1 on " + dev + "\n" + logs() })
		}
	}
	time.Sleep(1500 * time.Millisecond) // longer than keepalived waits for an advert that it accepts
	serves(ours, theirs)
	ours.run(t, "ip link set eth1 down")
	serves(theirs, ours)
	ours.run(t, "ip link set eth1 up")
	serves(ours, theirs)
	if strings.Contains(ours.log.String(), "rejected") {
		t.Error(logs())
	}
}
