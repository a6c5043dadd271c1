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

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/nft"
	"quorate/node/host/judge"
	"quorate/node/host/rtnetlink"
)

// ownTable counts the tables of ours in the kernel.
func ownTable(t *testing.T) bool { t.Helper(); return hasTable(t, nft.FirewallTable) }

func hasTable(t *testing.T, name string) bool {
	t.Helper()
	c, err := nftables.New()
	hosttest.Must(t, err)
	list, err := c.ListTablesOfFamily(nftables.TableFamilyINet)
	hosttest.Must(t, err)
	for _, x := range list {
		if x.Name == name {
			return true
		}
	}
	return false
}

// client is a process in a namespace of its own, at the other end of v1.
func client(t *testing.T, v1 netlink.Link, setup string) (run func(words string) error) {
	t.Helper()
	return clientAs(t, v1, "v1", setup)
}

// clientAs has the other end under another name.
func clientAs(t *testing.T, v1 netlink.Link, name, setup string) (run func(words string) error) {
	t.Helper()
	c := exec.Command("sleep", "300")
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	hosttest.Must(t, c.Start())
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	hosttest.Must(t, netlink.LinkSetNsPid(v1, c.Process.Pid))
	run = func(words string) error {
		out, err := exec.Command("nsenter", "-t", fmt.Sprint(c.Process.Pid), "-n", "sh", "-c",
			words).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w: %s", words, err, out)
		}
		return nil
	}
	hosttest.Must(t, run("ip link set lo up; ip link set "+name+" up; "+setup))
	return run
}

// TestNoAccept pings and calls the addresses of a real director from outside.
func TestNoAccept(t *testing.T) {
	testenv.Need(t, "ping")
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	hosttest.Must(t, netlink.LinkSetName(v0, "eth0"))
	run := client(t, v1, "ip addr add 10.9.0.9/24 dev v1; ip -6 addr add 2001:db8::9/64 dev v1 nodad")
	dir := t.TempDir()
	path := filepath.Join(dir, "keepalived.conf")
	global := ""
	conf := func(no string) {
		hosttest.Must(t, os.WriteFile(path,
			fmt.Appendf(nil, global+
				"vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority 200\n version 3\n advert_int 0.1\n %s\n virtual_ipaddress {\n 10.9.0.100\n }\n"+
				" virtual_ipaddress_excluded {\n 2001:db8::100/64\n }\n}\nvrrp_instance VI_2 {\n interface eth0\n virtual_router_id 52\n priority 200\n version 3\n advert_int 0.1\n virtual_ipaddress {\n 10.9.0.101\n }\n}\n", no), 0o600))
	}
	var log *hosttest.LogBuffer
	start := func() *exec.Cmd {
		log = &hosttest.LogBuffer{}
		c := exec.Command("/proc/self/exe", "--worker=o", "director", "10.9.0.1/24", path, dir)
		c.Stdout, c.Stderr = log, log
		c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		hosttest.Must(t, c.Start())
		t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
		hosttest.Eventually(t, 10*time.Second, func() bool {
			return strings.Contains(log.String(), "(VI_1) Entering MASTER") &&
				run("ping -c1 -W1 -n 10.9.0.101") == nil && hosttest.HasAddress(t, v0, "10.9.0.100") &&
				hosttest.HasAddress(t, v0, "2001:db8::100")
		}, func() string { return log.String() })
		return c
	}
	// Refused by nobody means that the host itself answers: connection refused.
	const call = "timeout %s bash -c '</dev/tcp/%s/9' 2>&1 | grep -q 'Connection refused'"
	refused := func(want bool) {
		t.Helper()
		wait := "20" // seconds for an answer that must come
		if want {
			wait = "0.5"
		}
		for _, cmd := range []string{"ping -c1 -W" + wait + " -n 10.9.0.100",
			"ping -6 -c1 -W" + wait + " -n 2001:db8::100", fmt.Sprintf(call, wait, "10.9.0.100")} {
			if err := run(cmd); (err != nil) != want {
				t.Errorf("%s: %v; to be refused: %v\n%s", cmd, err, want, log)
			}
		}
		for _, cmd := range []string{"ping -c1 -W20 -n 10.9.0.1", "ping -c1 -W20 -n 10.9.0.101",
			fmt.Sprintf(call, "20", "10.9.0.101"),
			"ip neigh show to 10.9.0.100 | grep lladdr", "ip neigh show to 2001:db8::100 | grep lladdr"} {
			if err := run(cmd); err != nil {
				t.Errorf("%v\n%s", err, log)
			}
		}
	}
	conf("no_accept")
	c := start()
	refused(true)

	replacement, err := nftables.New() // systemctl restart nftables
	hosttest.Must(t, err)
	replacement.FlushRuleset()
	hosttest.Must(t, replacement.Flush())
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return ownTable(t) && strings.Contains(log.String(), "table quorate was removed")
	}, log.String)
	refused(true)

	hosttest.Must(t, c.Process.Kill())
	_ = c.Wait()
	if run("ping -c1 -W0.5 -n 10.9.0.100") == nil {
		t.Errorf("accepted without a worker\n%s", log)
	}
	c = start()
	refused(true)
	hosttest.Must(t, c.Process.Kill())
	_ = c.Wait()
	conf("accept")
	c = start()
	hosttest.Eventually(t, 10*time.Second, func() bool { return !ownTable(t) }, log.String)
	refused(false)
	hosttest.Must(t, c.Process.Signal(syscall.SIGTERM))
	_ = c.Wait()

	// A table of another name, with counters, at another place; a killed worker's is not left
	// behind when the next one has another.
	global = "global_defs {\n nftables gate\n nftables_priority -7\n nftables_counters\n}\n"
	conf("no_accept")
	c = start()
	refused(true)
	nft, err := nftables.New()
	hosttest.Must(t, err)
	chains, err := nft.ListChainsOfTableFamily(nftables.TableFamilyINet)
	hosttest.Must(t, err)
	dropped := uint64(0)
	for _, ch := range chains {
		rules, err := nft.GetRules(ch.Table, ch)
		hosttest.Must(t, err)
		for _, r := range rules {
			for _, x := range r.Exprs {
				if n, ok := x.(*expr.Counter); ok && ch.Table.Name == "gate" && *ch.Priority == -7 {
					dropped += n.Packets
				}
			}
		}
	}
	if dropped == 0 || ownTable(t) {
		t.Errorf("%d packets counted in a table gate\n%s", dropped, log)
	}
	hosttest.Must(t, c.Process.Kill())
	_ = c.Wait()
	global = ""
	conf("no_accept")
	c = start()
	refused(true)
	hosttest.Eventually(t, 10*time.Second, func() bool { return !hasTable(t, "gate") }, log.String)
	refused(true)
	hosttest.Must(t, c.Process.Signal(syscall.SIGTERM))
	if err := c.Wait(); err != nil || ownTable(t) {
		t.Errorf("after the stop the table is there: %v, %v\n%s", ownTable(t), err, log)
	}
}

// TestForeignTable: the host's own rules are nobody's to replace, whatever name a pushed file
// gives.
func TestForeignTable(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	c, err := nftables.New()
	hosttest.Must(t, err)
	theirs := c.AddTable(&nftables.Table{Name: "filter", Family: nftables.TableFamilyINet})
	c.AddChain(&nftables.Chain{Name: "input", Table: theirs})
	hosttest.Must(t, c.Flush())

	var e judge.Errands
	e.Global.Nftables = config.Value[string]{V: "filter", Set: true}
	found := judge.Lacking(e, nil, "d1")
	if len(found) != 1 || !found.HasErrors() ||
		!strings.Contains(found[0].Message, "inet filter, because the table contains another program's rules") {
		t.Errorf("%v", found)
	}

	out := make(chan any, 100)
	q, err := rtnetlink.NewInstaller(func(v any) { out <- v }, nil)
	hosttest.Must(t, err)
	result := func() error {
		t.Helper()
		for v := range out {
			if r, ok := v.(rtnetlink.FirewallResult); ok {
				return r.Err
			}
		}
		return nil
	}
	vip := []netip.Addr{netip.MustParseAddr("10.9.0.100")}
	q.Style(nft.TableStyleOf(e.Global), "")
	q.Refuse(vip)
	if err := result(); err == nil || !strings.Contains(err.Error(), "cannot use the nftables table") {
		t.Errorf("told %v", err)
	}
	q.Style(nft.TableStyleOf(config.Global{}), "") // the push is taken back
	if err := result(); err != nil || !ownTable(t) {
		t.Errorf("own table: %v, %v", ownTable(t), err)
	}
	q.Style(nft.TableStyleOf(e.Global), "")
	if err := result(); err == nil || !ownTable(t) {
		t.Errorf("own table: %v, %v", ownTable(t), err)
	}
	q.Refuse(nil)
	q.Close()
	chains, err := c.ListChainsOfTableFamily(nftables.TableFamilyINet)
	if err != nil || len(chains) != 1 || chains[0].Table.Name != "filter" {
		t.Errorf("what is left: %v, %v", chains, err)
	}
}
