package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/sim/netns"
)

// The kernel prefers a VIP as the source if it is the newest IPv6 address of the subnet, or if a route names it. A
// connection from a VIP goes silent when the VIP moves, so no connection of clusterd may leave from one.
func TestNoConnectionLeavesFromVIP(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, prefix, routes string
		etcd                 bool
	}{
		{"ipv6", "fd02::240/64", "", false},
		{"route", "192.168.2.240/24", "virtual_routes {\n src 192.168.2.240 192.168.2.192/26 dev eth0\n }", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			needLab(t)
			occupy(t, inNamespaces, estimate(t))
			addr := netip.MustParsePrefix(c.prefix).Addr()
			w := openWorld(t, netns.Options{IPv6: addr.Is6()}, "d1", "d2", "n1")
			at := func(host string, port uint16) string {
				return netip.AddrPortFrom(lanAddress(host, addr), port).String()
			}
			w.clusterOnIPv6 = addr.Is6()
			directors := []lab.Director{w.director("d1"), w.director("d2")}
			for _, host := range []string{"d1", "d2", "n1"} {
				if addr.Is6() {
					w.sh(host, fmt.Sprintf("ip address add %v/64 dev eth0 nodad", lanAddress(host, addr)))
				}
			}
			// d1 owns the VIP before d2 joins. Nothing listens for the webhook or the mail: the attempts show the source.
			_, err := lab.Form(w.ctx, lab.FormOptions{Config: w.write("keepalived.conf", fmt.Sprintf(vipSourceConf,
				lanAddress("n1", addr), at("n1", 8080), c.prefix, c.routes))}, directors...)
			w.check(err)
			w.eventually(10*time.Second, "the kernel prefers the VIP", func() string {
				conn, err := w.lab.Host("d1").DialContext(w.ctx, "udp", at("d2", 9))
				w.check(err)
				defer func() { _ = conn.Close() }()
				if got := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr(); got != addr {
					return "its source is " + got.String()
				}
				return ""
			})
			ports := []string{"25", "8080", clusterPort}
			w.tryCtl("d1", "notify", "test")
			if c.etcd {
				endpoint := w.etcd("n1")
				w.eventually(20*time.Second, "the cluster moves to etcd", func() string {
					return w.tryCtl("d1", "migrate", "--to", "etcd", "--etcd", endpoint).mismatch([]string{"exit 0\n"})
				})
				ports = append(ports, "2379")
			}
			w.check(w.stop())
			w.stop = nil
			attempts := w.tshark("tcp.flags.syn==1 && tcp.flags.ack==0 && eth.src=="+w.mac("d1"),
				either(addr.Is6(), "ipv6.src", "ip.src"), "tcp.dstport")
			for _, port := range ports {
				if !slices.Contains(attempts, fmt.Sprint(lanAddress("d1", addr), " ", port)) {
					t.Errorf("d1 did not connect from its own address to port %s", port)
				}
			}
			for _, a := range slices.Compact(slices.Sorted(slices.Values(attempts))) {
				if port, fromVIP := strings.CutPrefix(a, addr.String()+" "); fromVIP {
					t.Errorf("d1 connected from the VIP to port %s", port)
				}
			}
		})
	}
}

const vipSourceConf = `global_defs {
    notification_email { ops@example.com }
    notification_email_from lb@example.com
    smtp_server %v
}
cluster {
    webhook json http://%s
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    virtual_ipaddress {
        %s
    }
    %s
}
`
