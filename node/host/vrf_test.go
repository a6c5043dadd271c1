package host

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/lookout"
	"quorate/node/host/rtnetlink"
)

// stackedHost has a bond with tagged VLANs, of which 10 and 40 are in a VRF. Its sockets get no packets from a
// VRF unless they are bound to it.
const stackedHost = `echo 0 >/proc/sys/net/ipv4/raw_l3mdev_accept
echo 1 >/proc/sys/net/ipv6/conf/default/keep_addr_on_down
ip -batch - <<END
link add bond0 type bond mode active-backup miimon 100
link set eth0 down
link set eth0 master bond0
link set bond0 up
link add blue up type vrf table 10
link add red up type vrf table 20
link add link bond0 name bond0.10 master blue up type vlan id 10
link add link bond0 name bond0.20 up type vlan id 20
link add link bond0 name bond0.30 up type vlan id 30
link add link bond0 name bond0.40 master blue up type vlan id 40
addr add 10.40.0.ME/24 dev bond0.40
addr add 10.8.0.ME/24 dev bond0
addr add 10.10.0.ME/24 dev bond0.10
addr add 2001:db8:10::ME/64 dev bond0.10 nodad
addr add 10.20.0.ME/24 dev bond0.20
addr add 2001:db8:30::ME/64 dev bond0.30 nodad
END`

// stackedInstances are an interface, further lines, and the VIPs. Clients use the last VIP.
var stackedInstances = [][3]string{
	{"bond0", "use_vmac", "10.8.0.100"},
	{"bond0.10", "", "10.10.0.100"},
	{"bond0.10", "use_vmac", "10.10.0.101"},
	{"bond0.10", "use_vmac", "fe80::1/64\n 2001:db8:10::101"},
	{"bond0.10", "use_vmac\n vmac_xmit_base\n unicast_peer {\n 10.10.0.PEER\n }", "10.10.0.102"},
	{"bond0.10", "unicast_src_ip 2001:db8:10::ME\n unicast_peer {\n 2001:db8:10::PEER\n }", "2001:db8:10::102"},
	{"bond0.40", "use_ipvlan 10.40.0.1ME/32", "10.40.0.100"},
	{"bond0.20", "use_vmac", "10.20.0.100"},
	{"bond0", "", "2001:db8:30::100 dev bond0.30 use_vmac"}, // its parent carries no adverts
}

// TestVRFsBondsAndVLANs has a client judge two directors on stacked interfaces.
func TestVRFsBondsAndVLANs(t *testing.T) {
	t.Parallel()
	if !testenv.InUML(t, testenv.Guest{Timeout: 3 * time.Minute,
		Modules: []string{"ipv6", "veth", "bridge", "macvlan", "ipvlan", "bonding", "8021q", "vrf"}}) {
		return
	}
	testenv.Need(t, "ip", "ping")
	hosttest.Bridge(t)
	hosttest.Must(t, shell(os.Getpid(), `echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad; ip -batch - <<END
link set br0 address 02:00:00:00:00:09
link add link br0 name br0.10 up type vlan id 10
link add link br0 name br0.20 up type vlan id 20
link add link br0 name br0.30 up type vlan id 30
link add link br0 name br0.40 up type vlan id 40
addr add 10.40.0.9/24 dev br0.40
addr add 10.8.0.9/24 dev br0
addr add 10.10.0.9/24 dev br0.10
addr add 2001:db8:10::9/64 dev br0.10
addr add 10.20.0.9/24 dev br0.20
addr add 2001:db8:30::9/64 dev br0.30
END`))
	var conf string
	var vips []string
	for k, i := range stackedInstances {
		conf += fmt.Sprintf("vrrp_instance I%d {\n interface %s\n virtual_router_id %[1]d\n priority PRIO\n version 3\n"+
			" advert_int 0.5\n %[3]s\n virtual_ipaddress {\n %s\n }\n}\n", k+1, i[0], i[1], i[2])
		vips = append(vips, strings.Fields(i[2][strings.LastIndex(i[2], "\n")+1:])[0])
	}
	start := func(me, peer, priority string) *director {
		r := strings.NewReplacer("ME", me, "PEER", peer, "PRIO", priority)
		return startDirectorAfter(t, "10.9.0."+me+"/24", r.Replace(stackedHost), r.Replace(conf))
	}
	a, b := start("1", "2", "150"), start("2", "1", "100")
	serves := func(when string, owner, other *director, vips ...string) {
		t.Helper()
		for _, vip := range vips {
			hosttest.Eventually(t, 8*time.Second, func() bool {
				return owner.holds(vip) && !other.holds(vip) &&
					shell(os.Getpid(), "ip neigh flush to "+vip+"; ping -c1 -W1 -n "+vip) == nil
			}, func() string {
				return fmt.Sprintf("%s, its owner does not serve %s alone\na:\n%sb:\n%s", when, vip, a.log, b.log)
			})
		}
	}
	b.awaitBackup(t)
	a.awaitLog(t, "Entering MASTER")
	time.Sleep(2 * time.Second) // a backup that received no adverts would take over
	serves("at the start", a, b, vips...)
	for _, to := range []string{"master red", "nomaster"} {
		for _, d := range []*director{b, a} {
			d.run(t, "ip link set bond0.20 "+to+"; ip link set bond0.30 "+to)
		}
		serves("after "+to, a, b, "10.20.0.100", "2001:db8:30::100")
	}

	// What a backup in a VRF uses to probe the owner.
	hosttest.Must(t, shell(os.Getpid(), `echo 0 >/proc/sys/net/ipv4/raw_l3mdev_accept
		ip link add green up type vrf table 30; ip link set br0.20 master green
		ip route add default via 10.20.0.254 vrf green`))
	if gateway := rtnetlink.VRFGateway("br0.20"); gateway.String() != "10.20.0.254" {
		t.Errorf("the gateway in the VRF is %v", gateway)
	}
	dev, err := net.InterfaceByName("br0.20")
	hosttest.Must(t, err)
	var echoes lookout.Echoes
	defer echoes.Close()
	var answered atomic.Bool
	hosttest.Eventually(t, 2*time.Second, func() bool {
		err = echoes.Ping(netip.MustParseAddr("10.20.0.1"), dev.Index, time.Minute, func() { answered.Store(true) })
		return answered.Load()
	}, func() string { return fmt.Sprint("no reply to a ping in the VRF: ", err) })
	hosttest.Must(t, shell(os.Getpid(), "ip link set br0.20 nomaster"))

	hosttest.Must(t, a.cmd.Process.Signal(syscall.SIGTERM))
	serves("after a failover", b, a, vips...)
}
