package netnstests

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// remoteClient is an address in another subnet, which the directors reach by their default routes.
var remoteClient = netip.MustParseAddr("10.9.0.1")

// newRoutedPair starts a pair that serves the VIP with a program on each director.
func newRoutedPair(t *testing.T, setup, conf string) *world {
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "gw", "client")
	w.sh("gw", "sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0")
	w.sh("client", "ip addr add "+remoteClient.String()+"/32 dev eth0")
	w.sh("gw", "ip route add "+remoteClient.String()+" via 192.168.2.10")
	for _, d := range []string{"d1", "d2"} {
		w.sh(d, "ip route add default via 192.168.2.1; "+setup)
		w.web(d)
	}
	w.form("d1", "d2")
	w.ctl("d1", "push", w.write("routed.conf", conf))
	return w
}

// servedRemotely waits until a director, or none for "", answers the remote client.
func (w *world) servedRemotely(want string) {
	w.Helper()
	w.eventually(10*time.Second, "the remote client is served by "+want, func() string {
		if name, err := w.ask(remoteClient, vip); name != want {
			return fmt.Sprint(name, err)
		}
		return ""
	})
}

// runPrinted runs the command of the status that begins with a prefix, on a host.
func (w *world) runPrinted(host, prefix string) {
	w.Helper()
	_, rest, found := strings.Cut(strings.Join(strings.Fields(w.tryCtl(host, "status").out), " "), prefix)
	if rest, _, _ = strings.Cut(rest, ";"); !found {
		w.Fatalf("the status has no %q", prefix)
	} else if command, is := strings.CutPrefix(prefix+rest, "clusterctl "); is {
		w.ctl(host, append(strings.Fields(command), "--yes")...)
	} else {
		w.sh(host, command)
	}
}

func TestLostGateway(t *testing.T) {
	t.Parallel()
	w := newRoutedPair(t, "true", pairConf)
	w.servedRemotely("d1")
	const lost, limit = "the default route via 192.168.2.1 on eth0 is gone", 15 * time.Second

	w.sh("d2", "ip route del default")
	w.comesToPrint(limit, "d1", "status", "DEGRADED", "d2: "+lost, "!clusterctl failover")
	w.prints("d1", "failover VI_1", 7, "a fault on the path to its gateway")
	w.sh("d1", "ip route del default")
	w.comesToPrint(limit, "d1", "status", "CRITICAL", "d1, d2: "+lost, "!clusterctl failover")

	w.runPrinted("d2", "ip route add")
	w.comesToPrint(limit, "d2", "status", "CRITICAL", "d1: "+lost)
	w.prints("d1", "doctor", 1, lost)
	w.servedRemotely("")
	w.runPrinted("d2", "clusterctl failover")
	w.servedRemotely("d2")
	w.runPrinted("d1", "ip route add")
	w.ctl("d1", "wait", "--for=healthy")

	w.filterGateway("ether saddr " + w.lab.Host("d2").MAC().String())
	w.comesToPrint(limit, "d1", "status", "CRITICAL", "d2: the gateway 192.168.2.1 on eth0 has stopped answering")
	w.runPrinted("d1", "clusterctl failover")
	w.servedRemotely("d1")
}

// The owner's switch port drops large packets, and later random ones. Both members name the cause.
func TestFaultyPort(t *testing.T) {
	t.Parallel()
	w := newRoutedPair(t, "ip link set eth0 gso_max_segs 1", pairConf) // filters must see packets as on a wire
	w.servedRemotely("d1")
	w.ctl("d1", "wait", "--for=healthy")
	time.Sleep(3 * time.Second) // a finding needs an earlier success
	const port = "nft 'table netdev port { chain in { type filter hook ingress device eth0 priority 0; %[1]s drop; }; " +
		"chain out { type filter hook egress device eth0 priority 0; %[1]s drop; }; }'"
	w.sh("d1", fmt.Sprintf(port, "meta length > 1414"))
	for _, d := range []string{"d1", "d2"} {
		w.comesToPrint(30*time.Second, d, "status", "CRITICAL", "d1: packets of 1500 bytes no longer pass", "!does not answer")
	}
	w.runPrinted("d1", "clusterctl failover")
	w.servedRemotely("d2")
	w.sh("d1", "nft delete table netdev port")
	w.ctl("d1", "wait", "--for=healthy")

	w.filterGateway("ether saddr " + w.lab.Host("d2").MAC().String() + " numgen inc mod 3 0")
	w.comesToPrint(30*time.Second, "d1", "status", "CRITICAL", "d2: many packets between eth0 and the gateway")
}

// filterGateway drops the packets that reach the gateway and match an expression.
func (w *world) filterGateway(match string) {
	w.Helper()
	w.sh("gw", "nft 'table netdev port { chain in { type filter hook ingress device eth0 priority 0; "+match+" drop; }; }'")
}

// As at a cloud provider, all packets to the VIP pass a gateway, and that sends them to the backup. No vip_probe line
// names the port, which a built-in check tests.
func TestMisdeliveredVIP(t *testing.T) {
	t.Parallel()
	conf := "vrrp_script web {\n TCP_CHECK {\n connect_port 80\n }\n}\n" +
		strings.Replace(pairConf, "interface eth0", "interface eth0\n track_script {\n web\n }", 1)
	const viaGateway = "ip route add 192.168.2.240 via 192.168.2.1"
	w := newRoutedPair(t, viaGateway, conf)
	w.sh("client", viaGateway)
	w.sh("gw", "ip route add 192.168.2.240 via 192.168.2.211")
	w.servedRemotely("")
	const wrong = "the network delivers this VIP to the director that tests it"
	w.comesToPrint(60*time.Second, "d1", "status", "CRITICAL", "192.168.2.240:80: "+wrong, "tested from d2", "!firewall")
	w.sh("gw", "ip route replace 192.168.2.240 via 192.168.2.210")
	w.servedRemotely("d1")
	w.comesToPrint(45*time.Second, "d1", "status", "HEALTHY", "!"+wrong)
}

// An IPv6 gateway that ignores pings answers padded solicitations, until the switch drops large frames.
func TestIPv6MTUWithoutPings(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "gw")
	for k, h := range []string{"gw", "d1", "d2"} {
		w.sh(h, fmt.Sprintf("sysctl net.ipv6.conf.eth0.accept_dad=0 net.ipv6.conf.all.disable_ipv6=0; "+
			"ip addr add fd00::%d/64 dev eth0 nodad"+either(h == "gw", "", "; ip route add ::/0 via fd00::1"), k+1))
	}
	w.filterGateway("icmpv6 type echo-request")
	w.form("d1", "d2")
	w.ctl("d1", "push", w.write("six.conf", strings.ReplaceAll(pairConf, "192.168.2.240", "fd00::240/64")))
	w.comesToPrint(20*time.Second, "d1", "status", "HEALTHY", "d1 MASTER")
	time.Sleep(10 * time.Second) // a finding needs an earlier success
	w.drops("iifname d1 meta length > 1400")
	w.comesToPrint(30*time.Second, "d2", "status", "d1: packets of 1500 bytes no longer pass", "fd00::1")
}
