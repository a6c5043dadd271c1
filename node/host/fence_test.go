package host

import (
	"fmt"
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

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/kernel"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/nft"
)

// ask samples who has an address, from the bridge.
func ask(t *testing.T, vip netip.Addr, stations ...[6]byte) *hosttest.Sampler {
	t.Helper()
	from := "10.9.0.9"
	if vip.Is6() {
		from = "2001:db8::9"
	}
	s, err := hosttest.Sample("br0", netip.MustParseAddr(from), vip, stations...)
	hosttest.Must(t, err)
	t.Cleanup(s.Close)
	return s
}

func (d *director) mac(t *testing.T) [6]byte {
	t.Helper()
	l, err := d.h.LinkByName("eth0")
	hosttest.Must(t, err)
	return [6]byte(l.Attrs().HardwareAddr)
}

func fenceConf(t *testing.T, dir string, priority int, more ...string) string {
	t.Helper()
	path := filepath.Join(dir, fmt.Sprint(priority))
	hosttest.Must(t, os.WriteFile(path,
		fmt.Appendf(nil, "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority %d\n version 3\n advert_int 0.2\n %s\n virtual_ipaddress {\n 10.9.0.100\n }\n virtual_ipaddress_excluded {\n 2001:db8::100\n }\n}\n", priority, strings.ReplaceAll(strings.Join(more, "\n"), "PRIORITY", fmt.Sprint(priority+1))), 0o600))
	return path
}

// nftIn runs nft in a namespace.
func nftIn(ns netns.NsHandle, words ...string) (string, error) {
	out, err := exec.Command("nsenter", append([]string{fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), ns), "nft"},
		words...)...).CombinedOutput()
	return string(out), err
}

func (d *director) namespace(t *testing.T) netns.NsHandle {
	t.Helper()
	ns, err := netns.GetFromPid(d.cmd.Process.Pid)
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = ns.Close() })
	return ns
}

// awaitSet waits until a set of the fence lists the IPv4 VIP.
func (d *director) awaitSet(t *testing.T, ns netns.NsHandle, family, set string) {
	t.Helper()
	hosttest.Eventually(t, 10*time.Second, func() bool {
		out, _ := nftIn(ns, "list", "set", family, nft.FenceTable, set)
		return strings.Contains(out, "10.9.0.100")
	}, d.log.String)
}

// unplug takes a director off the network, so that only other hosts can answer for a VIP.
func (d *director) unplug(t *testing.T) {
	t.Helper()
	l, err := d.h.LinkByName("eth0")
	hosttest.Must(t, err)
	hosttest.Must(t, d.h.LinkSetDown(l))
}

func awaitAnswers(t *testing.T, s *hosttest.Sampler, why func() string) {
	t.Helper()
	since := time.Now()
	hosttest.Eventually(t, 5*time.Second, func() bool { return len(s.Since(since)) > 20 }, why)
}

// TestFence: the host of a killed or stopped worker answers for its VIP until a successor announces
// it. From then on it answers neither ARP or ND nor clients that still know its MAC address. A
// stopped worker that wakes up serves again.
func TestFence(t *testing.T) {
	t.Parallel()
	vmac := [6]byte{0, 0, 0x5e, 0, 1, 51}
	type row struct {
		name, vip, more string
		how             syscall.Signal
		keepalived      bool // is the successor
	}
	rows := []row{
		{name: "killed", vip: "10.9.0.100", how: syscall.SIGKILL},
		{name: "stopped", vip: "10.9.0.100", how: syscall.SIGSTOP},
		{name: "killed IPv6", vip: "2001:db8::100", how: syscall.SIGKILL},
		{name: "stopped IPv6", vip: "2001:db8::100", how: syscall.SIGSTOP},
		{name: "virtual MAC", vip: "10.9.0.100", more: "use_vmac", how: syscall.SIGKILL},
		{name: "keepalived follows", vip: "10.9.0.100", how: syscall.SIGKILL, keepalived: true},
		{name: "keepalived follows IPv6", vip: "2001:db8::100", how: syscall.SIGKILL, keepalived: true},
	}
	if _, err := os.Stat("/sys/module/ipvlan"); err == nil { // scripts/qemu-test has such a kernel
		const ipvlan = "use_ipvlan 10.9.0.PRIORITY/24"
		rows = append(rows, row{name: "ipvlan killed", vip: "10.9.0.100", more: ipvlan, how: syscall.SIGKILL},
			row{name: "ipvlan stopped", vip: "10.9.0.100", more: ipvlan, how: syscall.SIGSTOP},
			row{name: "ipvlan IPv6", vip: "2001:db8::100", more: ipvlan, how: syscall.SIGKILL})
	}
	for _, c := range rows {
		t.Run(c.name, func(t *testing.T) {
			testenv.Need(t, "nft", "keepalived")
			if !hosttest.InNetns(t) {
				return
			}
			br := hosttest.Bridge(t)
			hosttest.AddIP(t, br, "10.9.0.9/24")
			hosttest.AddIP(t, br, "2001:db8::9/64")
			dir, vip := t.TempDir(), netip.MustParseAddr(c.vip)
			a := startDirector(t, "a", "10.9.0.1/24,2001:db8::1/64", fenceConf(t, dir, 150, c.more))
			ns := a.namespace(t)
			a.awaitSet(t, ns, "inet", "held4")
			stations := [][6]byte{a.mac(t), vmac}
			if c.keepalived && vip.Is4() {
				stations = nil // its gratuitous ARP silences ARP only
			}
			s := ask(t, vip, stations...)
			hosttest.Must(t, a.cmd.Process.Signal(c.how))
			time.Sleep(time.Second) // longer than a heartbeat lasts, and than a backup would wait
			awaitAnswers(t, s, a.log.String)

			var b *director
			if conf := fenceConf(t, dir, 100, c.more); c.keepalived {
				b = startKeepalived(t, "10.9.0.2/24,2001:db8::2/64", conf)
			} else {
				b = startDirector(t, "b", "10.9.0.2/24,2001:db8::2/64", conf)
			}
			why := func() string {
				rules, _ := nftIn(ns, "list", "ruleset")
				return "a:\n" + a.log.String() + "\nb:\n" + b.log.String() + rules
			}
			hosttest.Eventually(t, 10*time.Second, func() bool {
				rules, _ := nftIn(ns, "list", "ruleset")
				want := 4 // held and lost, in both tables
				if vip.Is6() {
					want = 2
				} else if c.keepalived {
					want = 3
				}
				return strings.Count(rules, "{ "+c.vip+" }") == want
			}, why)
			b.unplug(t)
			s.Close()
			time.Sleep(300 * time.Millisecond) // for answers that are on their way
			s = ask(t, vip, stations...)       // the first sampler may have unread answers
			time.Sleep(500 * time.Millisecond)
			if n := len(s.Since(time.Time{})); n > 0 {
				t.Fatalf("%d answers after the successor's announcement\n%s", n, why())
			}
			if c.how == syscall.SIGSTOP {
				hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGCONT))
				awaitAnswers(t, s, why)
			}
		})
	}
}

// TestFenceSaved: a ruleset that was saved while the VIPs were fenced loads again, also on top of the
// live one and on a host without the interface, and the restored copy silences nothing.
func TestFenceSaved(t *testing.T) {
	testenv.Need(t, "nft", "ping")
	if !hosttest.InNetns(t) {
		return
	}
	br := hosttest.Bridge(t)
	hosttest.AddIP(t, br, "10.9.0.9/24")
	hosttest.AddIP(t, br, "2001:db8::9/64")
	dir := t.TempDir()
	a := startDirector(t, "a", "10.9.0.1/24,2001:db8::1/64", fenceConf(t, dir, 150))
	ns := a.namespace(t)
	a.awaitSet(t, ns, "inet", "held4")
	hosttest.Must(t, a.cmd.Process.Kill())
	b := startDirector(t, "b", "10.9.0.2/24,2001:db8::2/64", fenceConf(t, dir, 100))
	a.awaitSet(t, ns, "arp", "lost4")
	a.awaitSet(t, ns, "inet", "lost4")
	b.unplug(t)
	rules := saveAndLoad(t, ns)
	for _, vip := range []string{"10.9.0.100", "2001:db8::100"} {
		hosttest.Eventually(t, 5*time.Second, func() bool { return exec.Command("ping", "-c1", "-W1", vip).Run() == nil },
			func() string { return vip + " is silent\n" + rules })
	}
}

// TestOtherTablesSaved: the tables of no_accept and of connection sync load again too.
func TestOtherTablesSaved(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	a := startDirector(t, "a", "10.9.0.1/24,2001:db8::1/64", fenceConf(t, t.TempDir(), 150, "no_accept"))
	ns := a.namespace(t)
	a.awaitSet(t, ns, "inet", "held4")
	if rules := saveAndLoad(t, ns); !strings.Contains(rules, "@refused6") {
		t.Errorf("no table for no_accept:\n%s", rules)
	}
	own, err := netns.Get()
	hosttest.Must(t, err)
	defer func() { _ = own.Close() }()
	hosttest.Must(t, kernel.SetArrived(map[netip.Addr]time.Duration{netip.MustParseAddr("10.9.0.100"): 2 * time.Second}))
	if rules := saveAndLoad(t, own); !strings.Contains(rules, "@arrived4") {
		t.Errorf("no table for connection sync:\n%s", rules)
	}
}

// saveAndLoad saves the ruleset of a namespace and loads it into an empty namespace, on top of the
// live ruleset, and after a flush. It returns the ruleset.
func saveAndLoad(t *testing.T, ns netns.NsHandle) string {
	t.Helper()
	rules, err := nftIn(ns, "list", "ruleset")
	hosttest.Must(t, err)
	saved := filepath.Join(t.TempDir(), "saved.nft")
	hosttest.Must(t, os.WriteFile(saved, []byte(rules), 0o600))
	if out, err := exec.Command("unshare", "-n", "nft", "-f", saved).CombinedOutput(); err != nil {
		t.Fatalf("at boot: %v\n%s", err, out)
	}
	for _, words := range [][]string{{"-f", saved}, {"flush", "ruleset"}, {"-f", saved}} {
		if out, err := nftIn(ns, words...); err != nil {
			t.Fatalf("nft %v: %v\n%s", words, err, out)
		}
	}
	return rules
}

// TestFenceFlushed: whoever flushes the ruleset takes the fence away for a moment, and nobody
// notices. An orderly stop leaves nothing of it behind.
func TestFenceFlushed(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	br := hosttest.Bridge(t)
	hosttest.AddIP(t, br, "10.9.0.9/24")
	d := startDirector(t, "a", "10.9.0.1/24", fenceConf(t, t.TempDir(), 150))
	run := func(words ...string) string {
		out, err := exec.Command("nsenter", append([]string{"-t", fmt.Sprint(d.cmd.Process.Pid), "-n", "nft"},
			words...)...).CombinedOutput()
		if err != nil {
			return err.Error()
		}
		return string(out)
	}
	fenced := func() bool {
		out := run("list", "set", "inet", nft.FenceTable, "held4")
		return strings.Contains(out, "10.9.0.100")
	}
	hosttest.Eventually(t, 10*time.Second, fenced, d.log.String)
	s := ask(t, netip.MustParseAddr("10.9.0.100"), d.mac(t))
	restored := func() int { return strings.Count(d.log.String(), "after another program removed or replaced") }
	testenv.Measure(t, 100*time.Millisecond, func() error {
		began, before := time.Now(), restored()
		awaitAnswers(t, s, d.log.String)
		run("flush", "ruleset")
		hosttest.Eventually(t, 10*time.Second, func() bool { return restored() > before && fenced() }, d.log.String)
		time.Sleep(time.Second)
		awaitAnswers(t, s, d.log.String)
		list := s.Of(d.mac(t), began)
		for k := range list[1:] {
			if gap := list[k+1].Sub(list[k]); gap > 150*time.Millisecond {
				return fmt.Errorf("no answer for %v\n%s", gap, d.log)
			}
		}
		return nil
	})
	h, err := netns.GetFromPid(d.cmd.Process.Pid)
	hosttest.Must(t, err)
	defer func() { _ = h.Close() }()
	hosttest.Must(t, d.cmd.Process.Signal(syscall.SIGTERM))
	_ = d.cmd.Wait()
	c, err := nftables.New(nftables.WithNetNSFd(int(h)))
	hosttest.Must(t, err)
	if left, err := c.ListTables(); err != nil || len(left) > 0 {
		t.Errorf("left behind: %d tables, %v\n%s", len(left), err, d.log)
	}
}

// TestFenceLeft: a restarted worker arms the fence for exactly the VIPs that its configuration fences.
func TestFenceLeft(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, _ := hosttest.Cable(t)
	hosttest.Must(t, netlink.LinkSetName(v0, "eth0"))
	dir := t.TempDir()
	conf := filepath.Join(dir, "conf")
	var log *hosttest.LogBuffer
	start := func(cluster string) *exec.Cmd {
		t.Helper()
		text := "cluster {\n" + cluster + "\n}\n"
		for k := range 2 {
			text += fmt.Sprintf("vrrp_instance VI_%d {\n interface eth0\n virtual_router_id 5%d\n version 3\n advert_int 0.2\n virtual_ipaddress {\n 10.9.0.10%d\n }\n}\n", k, k, k)
		}
		hosttest.Must(t, os.WriteFile(conf, []byte(text), 0o600))
		log = &hosttest.LogBuffer{}
		c := exec.Command("/proc/self/exe", "--worker=o", "director", "10.9.0.1/24", conf, dir)
		c.Stdout, c.Stderr = log, log
		c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		hosttest.Must(t, c.Start())
		t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
		return c
	}
	fenced := func() (list []string) {
		c, err := nftables.New()
		hosttest.Must(t, err)
		found, err := c.GetSetElements(&nftables.Set{Name: "held4",
			Table: &nftables.Table{Name: nft.FenceTable, Family: nftables.TableFamilyINet}})
		if err != nil {
			return []string{"no table"}
		}
		for _, e := range found {
			list = append(list, net.IP(e.Key).String())
		}
		slices.Sort(list)
		return list
	}
	for _, c := range []struct {
		cluster string
		want    []string
	}{{"fence on", []string{"10.9.0.100", "10.9.0.101"}}, {"fence off VI_1", []string{"10.9.0.100"}},
		{"fence on", []string{"10.9.0.100", "10.9.0.101"}}, {"fence off", []string{"no table"}}} {
		d := start(c.cluster)
		hosttest.Eventually(t, 10*time.Second, func() bool { return slices.Equal(fenced(), c.want) },
			func() string { return fmt.Sprintf("%s: %v, want %v\n%s", c.cluster, fenced(), c.want, log) })
		hosttest.Must(t, d.Process.Kill())
		_ = d.Wait()
	}
}

// TestUnfenced: if the kernel rejects the fence, here because another program owns the table, the worker
// says so, and the VIP is permanent and outlives it.
func TestUnfenced(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	v0, _ := hosttest.Cable(t)
	hosttest.Must(t, netlink.LinkSetName(v0, "eth0"))
	owner := exec.Command("nft", "-i")
	in, err := owner.StdinPipe()
	hosttest.Must(t, err)
	owner.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	hosttest.Must(t, owner.Start())
	t.Cleanup(func() { _ = owner.Process.Kill(); _ = owner.Wait() })
	for _, family := range []string{"arp", "inet"} {
		_, err := fmt.Fprintf(in, "add table %s %s { flags owner; }\n", family, nft.FenceTable)
		hosttest.Must(t, err)
	}
	c, err := nftables.New()
	hosttest.Must(t, err)
	hosttest.Eventually(t, 5*time.Second,
		func() bool { list, err := c.ListTables(); return err == nil && len(list) == 2 },
		func() string { return "no tables" })

	dir, log := t.TempDir(), &hosttest.LogBuffer{}
	conf := filepath.Join(dir, "conf")
	hosttest.Must(t, os.WriteFile(conf,
		[]byte("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n version 3\n advert_int 0.5\n virtual_ipaddress {\n 10.9.0.100\n }\n}\n"), 0o600))
	d := exec.Command("/proc/self/exe", "--worker=o", "director", "10.9.0.1/24", conf, dir)
	d.Stdout, d.Stderr = log, log
	d.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	hosttest.Must(t, d.Start())
	t.Cleanup(func() { _ = d.Process.Kill(); _ = d.Wait() })
	has := func() bool { return hosttest.HasAddress(t, v0, "10.9.0.100") }
	hosttest.Eventually(t, 10*time.Second, has, log.String)
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Contains(log.String(), "Cannot set up the nftables fence") }, log.String)
	hosttest.Must(t, d.Process.Kill())
	_ = d.Wait()
	out, err := exec.Command("ip", "-o", "addr", "show", "to", "10.9.0.100").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "valid_lft forever") {
		t.Errorf("the VIP is not permanent: %v, %s\n%s", err, out, log)
	}
}

// TestFenceDamaged: the worker restores the fence even if its control packets seem to be acknowledged,
// because the host's own firewall drops them.
func TestFenceDamaged(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Bridge(t)
	d := startDirector(t, "a", "10.9.0.1/24,2001:db8::1/64", fenceConf(t, t.TempDir(), 150))
	ns := d.namespace(t)
	d.awaitSet(t, ns, "inet", "held4")
	_, err := nftIn(ns, "flush ruleset; table inet strict { chain out { type filter hook output priority 0; "+
		"meta l4proto 253 drop; }; }")
	hosttest.Must(t, err)
	d.awaitSet(t, ns, "arp", "held4")
	d.awaitLog(t, "after another program removed or replaced")
}
