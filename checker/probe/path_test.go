package probe_test

import (
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
)

// TestPath asks real servers in namespaces for a service's address, as IPVS sends clients there:
// from its owner and from a backup, with the address on the server's lo and without, with and
// without a program behind it.
func TestPath(t *testing.T) {
	testenv.Slow(t)
	testenv.Need(t, "ip")
	testenv.NeedRoot(t)
	runtime.LockOSThread() // never unlocked: the thread ends with the test, and its namespaces with it
	director := newNamespace(t)
	server := newNamespace(t)
	in := func(ns netns.NsHandle, lines string) {
		t.Helper()
		must(t, netns.Set(ns))
		for line := range strings.Lines(lines) {
			if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v %s", line, err, out)
			}
		}
	}
	in(director, "ip link set lo up\nip link add eth0 type veth peer name peer0")
	peer, err := net.InterfaceByName("peer0")
	must(t, err)
	must(t, moveLink(peer.Index, server))
	in(director, "ip addr add 10.0.0.1/24 dev eth0\nip link set eth0 up")
	in(server, "ip link set lo up\nip addr add 10.0.0.11/24 dev peer0\nip link set peer0 up\n"+
		"echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore\necho 2 > /proc/sys/net/ipv4/conf/all/arp_announce")
	l, err := net.Listen("tcp4", "0.0.0.0:80")
	must(t, err)
	defer l.Close()
	must(t, netns.Set(director))
	ask := func(port uint16, timeout string) checker.Result {
		c := check(t, netip.MustParseAddrPort("10.0.0.11:80"), "TCP_CHECK {\nconnect_timeout "+timeout+"\n}")
		c.Kind, c.Path = "PATH_CHECK", pathOf(netip.AddrPortFrom(netip.MustParseAddr("10.0.0.100"), port))
		return probe.Run(t.Context(), probe.Host{}, c)
	}
	want := func(name string, port uint16, ok bool, words string) {
		t.Helper()
		timeout := "30"
		if strings.Contains(words, "does not answer") {
			timeout = "0.3"
		}
		if r := ask(port, timeout); r.OK != ok || !strings.HasPrefix(r.Detail, words) {
			t.Errorf("%s: got %v %s, want %v %s", name, r.OK, r.Detail, ok, words)
		}
	}
	want("no address on lo", 80, false,
		"10.0.0.11 does not answer packets for the VIP 10.0.0.100; to add the VIP to that server")
	in(server, "ip addr add 10.0.0.100/32 dev lo")
	must(t, netns.Set(director))
	want("backup", 80, true, "10.0.0.11 answers packets for 10.0.0.100:80")
	want("backup, no program", 81, false,
		"10.0.0.11 accepts packets for 10.0.0.100:81, but no process listens on that address and port")
	in(director, "ip addr add 10.0.0.100/32 dev eth0")
	want("owner", 80, true, "10.0.0.11 answers packets for 10.0.0.100:80")
	want("owner, no program", 81, false,
		"10.0.0.11 accepts packets for 10.0.0.100:81, but no process listens on that address and port")
}

// TestEchoFiltered: a ping that a packet filter of this host drops is not answered, which tells more
// than that nobody may ping.
func TestEchoFiltered(t *testing.T) {
	testenv.Need(t, "ip", "nft")
	testenv.NeedRoot(t)
	runtime.LockOSThread()
	newNamespace(t)
	for _, line := range []string{"ip link set lo up", "nft add table inet f",
		"nft 'add chain inet f o { type filter hook output priority 0; policy drop; }'"} {
		if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v %s", line, err, out)
		}
	}
	if answered, err := probe.Echo(t.Context(), netip.MustParseAddr("127.0.0.1")); answered || err != nil {
		t.Errorf("answered %v, %v; want no answer and no error", answered, err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newNamespace(t *testing.T) netns.NsHandle {
	t.Helper()
	ns, err := netns.New()
	must(t, err)
	t.Cleanup(func() { _ = ns.Close() })
	return ns
}

func moveLink(index int, ns netns.NsHandle) error {
	l, err := netlink.LinkByIndex(index)
	if err != nil {
		return err
	}
	return netlink.LinkSetNsFd(l, int(ns))
}

func pathOf(service netip.AddrPort) *config.PathCheck { return &config.PathCheck{Service: service} }
