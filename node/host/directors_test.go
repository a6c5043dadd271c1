package host

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host/conffile"
	"quorate/node/host/hosttest"
)

func parse(path string) (*config.Config, error) {
	cfg, found := config.Parse(path, conffile.Source{}, config.Options{})
	if found.HasErrors() {
		return nil, fmt.Errorf("%s", found.Text(conffile.Source{}))
	}
	return cfg, nil
}

// directorProcess is a director in a process and network namespace of its own, on an eth0 that the
// test moves in.
func directorProcess(address, path string, runDir ...string) int {
	if err := awaitEth0(address, true); err != nil {
		fmt.Println(err)
		return 1
	}
	return vrrpProcess(path, runDir...)
}

// detailEnv, when set, makes directors log as with -D.
const detailEnv = "HOST_TEST_DETAIL"

// vrrpProcess is a vrrp worker.
func vrrpProcess(path string, runDir ...string) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	opt := &slog.HandlerOptions{}
	if os.Getenv(detailEnv) != "" {
		opt.Level = slog.LevelDebug
	}
	hangUps, reload := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(hangUps, syscall.SIGHUP)
	go func() {
		for range hangUps {
			reload <- struct{}{}
		}
	}()
	err := RunVRRP(ctx, VRRPConfig{Node: "lb", RunDir: strings.Join(runDir, ""), Reload: reload,
		Logger: slog.New(slog.NewTextHandler(os.Stdout, opt)),
		Load:   func() (*config.Config, int64, error) { c, err := parse(path); return c, 0, err }})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// awaitEth0 waits for an eth0 that the test moves in, gives it its addresses, and brings it up.
// Without dad its link-local address can be used at once.
func awaitEth0(addresses string, dad bool) error {
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		return err
	}
	var eth0 netlink.Link
	for eth0 == nil {
		if l, err := netlink.LinkByName("eth0"); err == nil {
			eth0 = l
		}
		time.Sleep(5 * time.Millisecond)
	}
	if !dad {
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/eth0/accept_dad", []byte("0"), 0); err != nil {
			return err
		}
	}
	for address := range strings.SplitSeq(addresses, ",") {
		a, err := netlink.ParseAddr(address)
		if err != nil {
			return err
		}
		if a.IP.To4() == nil {
			a.Flags = unix.IFA_F_NODAD
		}
		if err := netlink.AddrReplace(eth0, a); err != nil {
			return err
		}
	}
	if err := netlink.LinkSetUp(eth0); err != nil {
		return err
	}
	// The kernel reports the carrier a moment later. Until then a daemon begins in FAULT.
	for range 6000 {
		if l, err := netlink.LinkByName("eth0"); err == nil && l.Attrs().RawFlags&unix.IFF_RUNNING != 0 {
			break
		}
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

// director is what the test holds of one.
type director struct {
	cmd *exec.Cmd
	h   *netlink.Handle
	log *hosttest.LogBuffer
}

func startDirector(t *testing.T, name, address, path string) *director {
	t.Helper()
	return startInside(t, "--worker="+name, "director", address, path)
}

// startKeepalived starts Debian's keepalived in a namespace of its own, see startInside; the test
// needs it, see testenv.Need.
func startKeepalived(t *testing.T, address, conf string) *director {
	t.Helper()
	keepalived, _ := testenv.Find("keepalived")
	dir := t.TempDir()
	return startInside(t, "--worker=k", "exec", address, keepalived, "-n", "-l", "-D", "-P", "-f", conf,
		"-p", filepath.Join(dir, "k.pid"), "-r", filepath.Join(dir, "kv.pid"))
}

// startInside runs a worker of main_test.go in a namespace with a cable to the bridge.
func startInside(t *testing.T, args ...string) *director {
	t.Helper()
	d := &director{log: &hosttest.LogBuffer{}}
	d.cmd = exec.Command("/proc/self/exe", args...)
	d.cmd.Stdout, d.cmd.Stderr = d.log, d.log
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	hosttest.Must(t, d.cmd.Start())
	t.Cleanup(func() { _ = d.cmd.Process.Kill(); _ = d.cmd.Wait() })

	bridge, err := netlink.LinkByName("br0")
	hosttest.Must(t, err)
	n := d.cmd.Process.Pid % 100000
	port, inside := fmt.Sprintf("p%d", n), fmt.Sprintf("q%d", n)
	hosttest.Must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: port,
		MasterIndex: bridge.Attrs().Index}, PeerName: inside}))
	for _, l := range []string{port} {
		k, err := netlink.LinkByName(l)
		hosttest.Must(t, err)
		hosttest.Must(t, netlink.LinkSetUp(k))
	}
	peer, err := netlink.LinkByName(inside)
	hosttest.Must(t, err)
	ns, err := netns.GetFromPid(d.cmd.Process.Pid)
	hosttest.Must(t, err)
	defer func() { _ = ns.Close() }()
	d.h, err = netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	hosttest.Must(t, err)
	hosttest.Must(t, netlink.LinkSetNsFd(peer, int(ns)))
	hosttest.Must(t, d.h.LinkSetName(peer, "eth0"))
	return d
}

// awaitLog waits until the log contains text.
func (d *director) awaitLog(t *testing.T, text string) {
	t.Helper()
	hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Contains(d.log.String(), text) },
		func() string { return "no " + text + " in\n" + d.log.String() })
}

// awaitBackup waits until the daemon has started and takes part in the election.
func (d *director) awaitBackup(t *testing.T) {
	t.Helper()
	d.awaitLog(t, "Entering BACKUP STATE")
}

// holds judges the kernel of the director, not what it says.
func (d *director) holds(vip string) bool {
	addrs, _ := d.h.AddrList(nil, netlink.FAMILY_ALL)
	return slices.ContainsFunc(addrs, func(a netlink.Addr) bool { return a.IP.String() == vip })
}

func (d *director) remove(t *testing.T, vip string) {
	t.Helper()
	l, err := d.h.LinkByName("eth0")
	hosttest.Must(t, err)
	a, err := netlink.ParseAddr(vip)
	hosttest.Must(t, err)
	hosttest.Must(t, d.h.AddrDel(l, a))
}

const directorConf = `vrrp_script chk {
    script "/bin/sh -c 'test ! -e %[2]s/fail'"
    interval 1
    weight -100
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    priority %[1]d
    version 3
    advert_int 0.1
    garp_master_delay 1
    virtual_ipaddress {
        10.9.0.100
        10.9.0.101/24 label eth0:vip
    }
    track_script {
        chk
    }
    notify "%[2]s/notify"
}
`

// Two real processes on two real kernels' network stacks: election, death, preemption, release,
// a failing script, a pulled cable and a thief of addresses.
func TestTwoDirectors(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	br := hosttest.Bridge(t)
	// With adverts every 0.1 s, a stall of 0.2 s can cause an extra election.
	testenv.Measure(t, 200*time.Millisecond, func() error { return twoDirectors(t, br) })
}

// twoDirectors returns an error if there were other elections than the expected ones.
func twoDirectors(t *testing.T, br netlink.Link) error {
	wire := hosttest.OpenTap(t, br)

	dir := map[string]string{}
	conf := func(name string, priority int) string {
		dir[name] = t.TempDir()
		hosttest.Must(t, os.WriteFile(filepath.Join(dir[name], "notify"),
			[]byte("#!/bin/sh\necho $* >>"+dir[name]+"/told\n"), 0o700))
		path := filepath.Join(dir[name], "keepalived.conf")
		hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, directorConf, priority, dir[name]), 0o600))
		return path
	}
	confA, confB := conf("a", 150), conf("b", 100)
	a := startDirector(t, "a", "10.9.0.1/24", confA)
	b := startDirector(t, "b", "10.9.0.2/24", confB)
	why := func() string { return "a:\n" + a.log.String() + "\nb:\n" + b.log.String() }
	owner := func(yes, no *director, what string) {
		t.Helper()
		hosttest.Eventually(t, 15*time.Second, func() bool {
			return yes.holds("10.9.0.100") && yes.holds("10.9.0.101") &&
				(no == nil || !no.holds("10.9.0.100") &&
					!no.holds("10.9.0.101"))
		}, func() string { return what + "\n" + why() })
	}
	owner(a, b, "a has the higher priority")

	// What the segment sees, sent by the owner and from its own address.
	// b may have been first
	f := wire.Next(0x0800, func(f []byte) bool { return len(f) > 36 && f[23] == 112 && f[36] == 150 })
	if src := netip.AddrFrom4([4]byte(f[26:30])).String(); src != "10.9.0.1" || f[22] != 255 ||
		f[34] != 0x31 ||
		f[35] != 51 || f[37] != 2 {
		t.Errorf("advert % x", f)
	}

	// Scripts run beside the elections; what a director is to have told, it must be given time to
	// tell.
	toldMaster := func() {
		t.Helper()
		hosttest.Eventually(t, 15*time.Second, func() bool {
			return strings.HasSuffix(hosttest.ReadAll(filepath.Join(dir["a"], "told")), "MASTER 150\n")
		}, why)
	}
	toldMaster()
	hosttest.Must(t, a.cmd.Process.Kill())
	_ = a.cmd.Wait()
	owner(b, nil, "a was killed")
	arp := wire.Next(0x0806, func(f []byte) bool {
		return len(f) == 42 && net.IP(f[28:32]).String() == "10.9.0.100"
	})
	if net.IP(arp[38:42]).String() != "10.9.0.100" {
		t.Errorf("gratuitous ARP % x", arp)
	}

	a = startDirector(t, "a", "10.9.0.1/24", confA)
	owner(a, b, "a came back and preempts")

	hosttest.Must(t, os.WriteFile(filepath.Join(dir["a"], "fail"), nil, 0o600))
	owner(b, a, "a's script fails")
	hosttest.Must(t, os.Remove(filepath.Join(dir["a"], "fail")))
	owner(a, b, "a's script recovered")

	a.remove(t, "10.9.0.100/32")
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return a.holds("10.9.0.100") && strings.Contains(a.log.String(), "removed from eth0 by another program")
	}, why)

	eth0, err := a.h.LinkByName("eth0")
	hosttest.Must(t, err)
	port, err := netlink.LinkByIndex(eth0.Attrs().ParentIndex)
	hosttest.Must(t, err)
	hosttest.Must(t, netlink.LinkSetDown(port))
	owner(b, a, "a's cable is pulled")
	hosttest.Must(t, netlink.LinkSetUp(port))
	owner(a, b, "a's cable is back")

	// A stopped process cannot give anything up. When it wakes it reports the stall, and its priority wins.
	hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGSTOP))
	owner(b, nil, "a hangs")
	time.Sleep(time.Second)
	hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGCONT))
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Contains(a.log.String(), "vrrp.lapse") }, why)
	owner(a, b, "a goes on")
	toldMaster()

	hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGTERM))
	if err := a.cmd.Wait(); err != nil {
		t.Errorf("a stops with %v\n%s", err, a.log)
	}
	owner(b, nil, "a was stopped")
	_ = b.cmd.Process.Kill()
	_ = b.cmd.Wait()
	if !strings.Contains(b.log.String(), `msg="(VI_1) Entering MASTER STATE"`) {
		t.Error(b.log)
	}
	const want = "BACKUP 150, MASTER 150, " + // first start
		"BACKUP 150, MASTER 150, " + // restart
		"BACKUP 50, MASTER 150, " + // script
		"FAULT 150, BACKUP 150, MASTER 150, " + // cable
		"STOP 150, "
	got := strings.NewReplacer("INSTANCE VI_1 ", "", "\n", ", ").Replace(
		hosttest.ReadAll(filepath.Join(dir["a"], "told")))
	if got != want {
		return fmt.Errorf("a's notify script ran with\n%s\nwant\n%s\n%s", got, want, a.log)
	}
	return nil
}

// runDirector runs one in this process, on what the test's namespace has, until the test ends.
func runDirector(t *testing.T, path string) *hosttest.LogBuffer {
	t.Helper()
	return runDirectorReload(t, path, nil)
}

// runDirectorReload is runDirector with a way to tell it that the file has changed.
func runDirectorReload(t *testing.T, path string, reload <-chan struct{}) *hosttest.LogBuffer {
	t.Helper()
	log := &hosttest.LogBuffer{}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- RunVRRP(ctx, VRRPConfig{Node: "lb", RunDir: t.TempDir(),
			Logger: slog.New(slog.NewTextHandler(log, nil)), Reload: reload,
			Load: func() (*config.Config, int64, error) { c, err := parse(path); return c, 0, err }})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("%v\n%s", err, log)
		}
	})
	return log
}
