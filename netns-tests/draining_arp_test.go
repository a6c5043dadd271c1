package netnstests

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A former owner stays out of ARP by a rule for the one VIP. That rule must never silence an owner.
func TestDrainSilence(t *testing.T) {
	t.Parallel()
	t.Run("every card", silenceCoversEveryCard)
	t.Run("onlink router", func(t *testing.T) { // it answers only its own subnet, and probes
		silenceBehindRouter(t, "sysctl net.ipv4.conf.eth0.arp_ignore=2", "true")
	})
	t.Run("router ignores probes", func(t *testing.T) { // as proxy ARP does
		silenceBehindRouter(t, "true", `nft 'table arp probes { chain in { type filter hook input priority 0;
			arp saddr ip 0.0.0.0 drop; }; }'`)
	})
	t.Run("stop", silenceEnclosesAddress)
	t.Run("firewall reloads", silenceOutlastsReloads)
	t.Run("VIP returns", silenceEndsWithoutChecker)
	t.Run("keepalived", silenceEndsForKeepalived)
	t.Run("upgrade", silenceReplacesSysctls)
}

// beginDrain moves the VIPs from d1, which has connections.
func (s drainingSite) beginDrain() (old []net.Conn, drain <-chan result) {
	s.Helper()
	old = s.wait(localPort, "d1")
	drain = s.drain("d1")
	s.servesNew("d2")
	s.survive("a drain", old, "d1")
	return old, drain
}

// arpSysctls lists those that are not 0.
func (s drainingSite) arpSysctls(d string) string {
	return strings.Join(strings.Fields(
		s.run(d, "cd /proc/sys/net/ipv4/conf; grep -v ^0 */arp_ignore */arp_announce; true")), " ")
}

// watchARP counts the ARP packets in an address's name that do not come from an owner's card.
func (s drainingSite) watchARP(a netip.Addr, owner string) (expectNone func()) {
	s.onSwitch(fmt.Sprintf(`nft 'table bridge names { chain in { type filter hook prerouting priority 0;
		ether saddr != %s arp saddr ip %v counter; }; }'`, s.mac(owner), a))
	return func() {
		s.Helper()
		s.onSwitch("! nft list table bridge names | grep 'packets [1-9]' && nft delete table bridge names")
	}
}

// forgetNeighbours empties the ARP caches.
func (s drainingSite) forgetNeighbours() {
	for _, host := range []string{"d1", "d2", "gw", "k1"} {
		s.run(host, "ip -4 neighbour flush all")
	}
}

// staysSilent checks that d1 serves old connections with empty caches, and never uses the VIP in ARP.
func (s drainingSite) staysSilent(old []net.Conn) {
	s.Helper()
	expectNone := s.watchARP(vip, "d2")
	s.forgetNeighbours()
	s.survive("new ARP requests", old, "d1")
	s.servesNew("d2")
	expectNone()
}

// answersARP checks that hosts with empty caches find d1 at their first request.
func (s drainingSite) answersARP() {
	s.Helper()
	s.forgetNeighbours()
	for _, from := range []string{"client", "k1"} {
		s.check(s.lab.Host(from).Do(func() error {
			to := netip.AddrPortFrom(vip, localPort).String()
			conn, err := (&net.Dialer{Timeout: 900 * time.Millisecond}).DialContext(s.ctx, "tcp", to)
			if err == nil {
				s.Cleanup(func() { _ = conn.Close() })
				s.survive("the return of the VIP", []net.Conn{conn}, "d1")
			}
			return err
		}))
	}
}

func (s drainingSite) ownsAgain() {
	s.Helper()
	s.eventually(15*time.Second, "d1 has the VIP", func() string {
		own := s.run("d1", "ip address show dev eth0")
		return either(strings.Contains(own, vip.String()+"/"), "", own)
	})
}

// d1 has two more cards on the segment, and the route_localnet of kube-proxy.
func silenceCoversEveryCard(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old, drain := s.beginDrain()
	s.ip("d1", "link add link eth0 name second up type macvlan", "address add 192.168.2.99/24 dev second",
		"link add link eth0 name third up type macvlan", "address add 10.7.0.1/24 dev third")
	s.sysctls("d1", "ipv4.conf.all.route_localnet=1")
	s.staysSilent(old)
	if changed := s.arpSysctls("d1") + s.arpSysctls("d2"); changed != "" {
		s.Errorf("a drain has set %s", changed)
	}
	closeAll(old)
	s.returns(drain)
	s.tidy()
}

// The VIP is a /32 from the router's subnet, in which the directors have no address. The router runs one script
// before the start, and one during the drain.
func silenceBehindRouter(t *testing.T, before, during string) {
	public := netip.MustParseAddrPort(fmt.Sprint("198.51.100.10:", localPort))
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120), scripts: "vrrp_instance PUBLIC {\n interface eth0\n" +
		" virtual_router_id 60\n @d1 priority 250\n @d2 priority 200\n virtual_ipaddress {\n  198.51.100.10/32\n }\n}\n"})
	s.run("gw", "ip address add 198.51.100.1/24 dev eth0; "+before)
	for _, d := range pair {
		s.ip(d, "route add 203.0.113.0/24 via 198.51.100.1 dev eth0 onlink")
	}
	s.begin()
	old := []net.Conn{s.connect("client", public, "d1")}
	time.Sleep(knownAfter)
	s.drain("d1")
	s.connect("client", public, "d2")
	s.run("gw", during)
	expectNone := s.watchARP(public.Addr(), "d2")
	s.forgetNeighbours()
	s.survive("new ARP requests", old, "d1")
	s.connect("client", public, "d2")
	expectNone()
}

// The rule returns after a flush. A saved copy of it loads, and silences nothing.
func silenceOutlastsReloads(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old, drain := s.beginDrain()
	saved := s.write("saved.nft", s.run("d1", "nft list ruleset"))
	for _, reload := range []string{"nft flush ruleset", "{ echo flush ruleset; cat " + saved + "; } | nft -f -"} {
		s.run("d1", reload)
		time.Sleep(50 * time.Millisecond * patience) // less than the interval of Keep
		s.staysSilent(old)
	}
	s.ctl("d1", "undrain", "d1")
	s.ownsAgain()
	<-drain
	s.tidy()
	s.run("d1", "unshare --net nft -f "+saved) // at boot, before eth0 exists
	checker := s.worker("d1", "checker", nil)
	s.signal(syscall.SIGSTOP, checker) // it would remove the copy
	s.run("d1", "nft -f "+saved)
	s.answersARP()
	s.signal(syscall.SIGCONT, checker)
	s.tidy()
}

// The checker worker of the former owner hangs when the VIP returns.
func silenceEndsWithoutChecker(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old, _ := s.beginDrain()
	checker := s.worker("d1", "checker", nil)
	s.signal(syscall.SIGSTOP, checker)
	s.run("d1", "nft delete table netdev quorate-kept; true") // as on an older kernel
	s.ctl("d2", "undrain", "d1")
	s.ownsAgain()
	s.eventually(time.Second, "the rule is gone", func() string {
		return s.run("d1", "nft list tables | grep quorate-kept; true")
	})
	s.answersARP()
	s.signal(syscall.SIGCONT, checker)
	s.survive("the return of the VIP", old, "d1")
	s.tidy()
}

// The former owner's clusterd is killed, and keepalived takes the VIP there before the deadline.
func silenceEndsForKeepalived(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old, _ := s.beginDrain()
	s.eventually(5*time.Second, "d1 has left the fence", func() string {
		return s.run("d1", "nft list set arp quorate-fence held4 | grep elements; true")
	})
	s.kill("d1")
	s.staysSilent(old)
	s.keepalived("d1", s.write("d1.conf", waitingConf{}.String()))
	s.ownsAgain()
	s.leaves("d2")
	probe := "nft 'table netdev t { chain c { type filter hook egress device absent priority 0; }; }' 2>&1; true"
	if s.run("k1", probe) != "" { // before Linux 6.16, the administrator has to end the rule
		const first = "ip address del"
		_, remedy, _ := strings.Cut(s.tryCtl("d1", "doctor").out, first)
		remedy, _, _ = strings.Cut(remedy, "\n")
		s.run("d1", first+remedy)
	}
	s.answersARP()
}

// Release 0.12.0 has set the sysctls on both directors. d1 is upgraded during its drain, and the administrator of
// d2 had chosen other values.
func silenceReplacesSysctls(t *testing.T) {
	needReleases(t)
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	for _, d := range pair {
		s.install(d, filepath.Join(os.Getenv(binEnv), lastRelease))
	}
	s.sysctls("d2", "ipv4.conf.eth0.arp_ignore=1", "ipv4.conf.eth0.arp_announce=1")
	s.begin()
	old, drain := s.beginDrain()
	if got := s.arpSysctls("d1"); got != "eth0/arp_ignore:3 eth0/arp_announce:2" {
		s.Fatalf("the release has set %q", got)
	}
	expectNone := s.watchARP(vip, "d2")
	stop := s.askForever(vip)
	for k, d := range pair {
		s.install(d, os.Getenv(binEnv))
		s.check(s.director(d).Upgrade(s.ctx))
		s.ready(d, pair...)
		want := []string{"", "eth0/arp_ignore:1 eth0/arp_announce:1"}[k]
		s.eventually(5*time.Second, d+" has its own sysctls", func() string {
			got := s.arpSysctls(d)
			return either(got == want, "", "it has "+got)
		})
	}
	stop()
	expectNone()
	s.staysSilent(old)
	closeAll(old)
	s.returns(drain)
	s.tidy()
}

// The rule is in force before the address appears on lo and after it has left, also at a stop.
func silenceEnclosesAddress(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old := s.wait(localPort, "d1")
	stop := s.askForever(vip)
	s.drain("d1")
	s.eventually(10*time.Second, "the VIP leaves d1", func() string {
		return s.run("d1", "ip address show dev eth0 | grep -F "+vip.String()+"/; true")
	})
	expectNone := s.watchARP(vip, "d2")
	s.survive("a drain", old, "d1")
	s.stopDaemon("d1")
	stop()
	expectNone()
	if left := s.run("d1", "nft list tables | grep kept; ip address show dev lo | grep dynamic; true"); left != "" {
		s.Errorf("a stop has left %s", left)
	}
}

// askForever makes k1 broadcast an ARP probe for an address every millisecond.
func (s drainingSite) askForever(a netip.Addr) (stop func()) {
	var fd int
	var card *net.Interface
	s.check(s.lab.Host("k1").Do(func() (err error) {
		if card, err = net.InterfaceByName("eth0"); err == nil {
			fd, err = syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, 0)
		}
		return err
	}))
	probe := slices.Concat(slices.Repeat([]byte{0xff}, 6), card.HardwareAddr, []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1},
		card.HardwareAddr, make([]byte, 10), a.AsSlice())
	ctx, cancel := context.WithCancel(s.ctx)
	go func() {
		defer func() { _ = syscall.Close(fd) }()
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			_ = syscall.Sendto(fd, probe, 0, &syscall.SockaddrLinklayer{Ifindex: card.Index})
		}
	}()
	s.Cleanup(cancel)
	return cancel
}
