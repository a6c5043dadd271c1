package host

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/nft"
)

// listenIn opens a socket in a namespace until the test ends.
func listenIn(t *testing.T, ns netns.NsHandle, network, address string) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := netns.Get()
	hosttest.Must(t, errors.Join(err, netns.Set(ns)))
	defer func() { hosttest.Must(t, errors.Join(netns.Set(own), own.Close())) }()
	var socket io.Closer
	switch network {
	case "udp":
		socket, err = net.ListenPacket(network, address)
	case "transparent":
		socket, err = (&net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				hosttest.Must(t, syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_TRANSPARENT, 1))
			})
		}}).Listen(t.Context(), "tcp", address)
	default:
		socket, err = net.Listen(network, address)
	}
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = socket.Close() })
}

// TestFenceOfBalancer: a director whose VIPs serve only IPVS has no IPv4 hook, and its fence stops ARP and ND alone.
// A local service or DNAT that appears later brings the whole fence back.
func TestFenceOfBalancer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, vip    string
		hooks        int    // before anything else appears
		listen, dnat string // what appears
		more         string // of the instance
	}{
		{name: "IPv4", vip: "10.9.0.100"},
		{name: "IPv6", vip: "2001:db8::100", hooks: 2},
		{name: "TCP on the VIP", vip: "10.9.0.100", listen: "tcp 10.9.0.100:22"},
		{name: "TCP on all addresses", vip: "2001:db8::100", hooks: 2, listen: "tcp :443"},
		{name: "UDP on all addresses", vip: "10.9.0.100", listen: "udp :53"},
		{name: "TPROXY", vip: "10.9.0.100", listen: "transparent 127.0.0.1:9090"},
		{name: "virtual MAC", vip: "10.9.0.100", hooks: 3, more: "use_vmac"},
		{name: "DNAT", vip: "10.9.0.100", dnat: "table ip nat { chain pre { type nat hook prerouting priority -100; " +
			"tcp dport 8080 dnat to 10.8.0.4; }; }"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Need(t, "nft")
			if !hosttest.InNetns(t) {
				return
			}
			br, vip := hosttest.Bridge(t), netip.MustParseAddr(c.vip)
			hosttest.AddIP(t, br, "10.9.0.9/24")
			hosttest.AddIP(t, br, "2001:db8::9/64")
			conf := func(priority int) string {
				path := t.TempDir() + "/keepalived.conf"
				hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n"+
					" priority %d\n version 3\n advert_int 0.2\n "+c.more+"\n virtual_ipaddress {\n %[2]s\n }\n}\nvirtual_server %[2]s 80 {\n"+
					" protocol TCP\n lb_kind DR\n real_server %s 80 {\n }\n}\n", priority, vip, vip.Next()), 0o600))
				return path
			}
			a := startDirector(t, "a", "10.9.0.1/24,2001:db8::1/64", conf(150))
			ns := a.namespace(t)
			listenIn(t, ns, "tcp", ":9100")
			listenIn(t, ns, "udp", ":0")
			rules := func() string { out, _ := nftIn(ns, "list", "table", "inet", nft.FenceTable); return out }
			why := func() string { return a.log.String() + rules() }
			awaitHooks := func(want int) {
				t.Helper()
				hosttest.Eventually(t, 15*time.Second, func() bool {
					out := rules()
					return strings.Contains(out, c.vip) && strings.Count(out, " hook ") == want
				}, why)
			}
			awaitHooks(c.hooks)
			if network, address, is := strings.Cut(c.listen, " "); is {
				listenIn(t, ns, network, address)
			} else if out, err := nftIn(ns, c.dnat); c.dnat != "" && err != nil {
				t.Fatal(out)
			}
			var stations [][6]byte // of clients with a stale neighbour entry
			if c.listen+c.dnat != "" {
				awaitHooks(3)
				stations = append(stations, a.mac(t))
			}
			hosttest.Must(t, a.cmd.Process.Kill())
			s := ask(t, vip, stations...)
			time.Sleep(time.Second) // longer than a heartbeat lasts
			awaitAnswers(t, s, why)
			s.Close()
			b := startDirector(t, "b", "10.9.0.2/24,2001:db8::2/64", conf(100))
			hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Contains(b.log.String(), "Entering MASTER") }, b.log.String)
			time.Sleep(300 * time.Millisecond) // for its announcement
			b.unplug(t)
			time.Sleep(300 * time.Millisecond) // for answers that are on their way
			s = ask(t, vip, stations...)
			time.Sleep(500 * time.Millisecond)
			if n := len(s.Since(time.Time{})); n > 0 {
				t.Fatalf("%d answers after the successor's announcement\n%s", n, why())
			}
		})
	}
}
