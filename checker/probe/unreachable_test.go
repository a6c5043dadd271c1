package probe_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/checker/probe"
	"quorate/internal/harness/testenv"
)

// networkCheck is a type of check that sends packets, with settings that a healthy server passes.
type networkCheck struct{ name, kind, settings string }

var networkChecks = []networkCheck{{"udp", "UDP_CHECK", ""}, {"udp with a reply", "UDP_CHECK", "payload 01;require_reply 01"},
	{"tcp", "TCP_CHECK", ""}, {"http", "HTTP_GET", "url {;path /;}"}, {"tls", "SSL_GET", "url {;path /;}"},
	{"smtp", "SMTP_CHECK", ""}, {"dns", "DNS_CHECK", ""}, {"ping", "PING_CHECK", ""}, {"redis", "REDIS_CHECK", ""}}

// family is an address family, with the networks of the guest.
type family struct {
	name     string
	loopback netip.Addr
	prefix   string   // of the networks, with a verb for their number
	rejects  [][2]int // ICMP types and codes that say that the destination is unreachable
	losses   [][2]int // those that report a routing loop or a bad header
}

var families = []family{
	{"IPv4", netip.MustParseAddr("127.0.0.1"), "10.%d.0.0/16",
		[][2]int{{3, 0}, {3, 1}, {3, 2}, {3, 3}, {3, 9}, {3, 10}, {3, 13}}, [][2]int{{11, 0}, {12, 0}}},
	{"IPv6", netip.IPv6Loopback(), "2001:db8:%d::/64",
		[][2]int{{1, 0}, {1, 1}, {1, 3}, {1, 4}, {1, 5}, {1, 6}}, [][2]int{{3, 0}, {4, 1}}},
}

// The networks of the guest.
const (
	netRouter    = iota + 1 // see reject
	netUnplugged            // nobody answers ARP or ND
	netNoCarrier            // the director's own cable is pulled
	netNoRoute              // the rest differ in their route
	netUnreachable
	netProhibit
	netBlackhole
)

// address returns the address in a network that ends with two given bytes.
func (f family) address(network, x, y int) netip.Addr {
	b := netip.MustParsePrefix(fmt.Sprintf(f.prefix, network)).Addr().AsSlice()
	b[len(b)-2], b[len(b)-1] = byte(x), byte(y)
	a, _ := netip.AddrFromSlice(b)
	return a
}

func (s *oddSite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// buildNetworks must run in a guest.
func (s *oddSite) buildNetworks() {
	for key, value := range map[string]string{"ipv4/icmp_ratemask": "0", "ipv6/icmp/ratemask": "\n",
		"ipv6/conf/default/accept_dad": "0"} {
		s.must(os.WriteFile("/proc/sys/net/"+key, []byte(value), 0))
	}
	router := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: "router", TxQLen: 5000}, Mode: netlink.TUNTAP_MODE_TUN,
		Flags: netlink.TUNTAP_NO_PI, Queues: 1}
	veth := func(name string) netlink.Link {
		return &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: name + "-far"}
	}
	for network, link := range map[int]netlink.Link{netRouter: router, netUnplugged: veth("switch"),
		netNoCarrier: veth("pulled")} {
		s.must(netlink.LinkAdd(link))
		s.must(netlink.LinkSetUp(link))
		for _, f := range families {
			a, err := netlink.ParseAddr(fmt.Sprintf(f.prefix, network))
			s.must(err)
			a.IP, a.Flags = f.address(network, 0, 1).AsSlice(), unix.IFA_F_NODAD
			s.must(netlink.AddrAdd(link, a))
		}
	}
	s.must(netlink.LinkSetUp(veth("switch-far")))
	for network, kind := range map[int]int{netUnreachable: unix.RTN_UNREACHABLE, netProhibit: unix.RTN_PROHIBIT,
		netBlackhole: unix.RTN_BLACKHOLE} {
		for _, f := range families {
			_, to, err := net.ParseCIDR(fmt.Sprintf(f.prefix, network))
			s.must(err)
			s.must(netlink.RouteAdd(&netlink.Route{Dst: to, Type: kind}))
		}
	}
	go func() {
		for buf := make([]byte, 1500); ; {
			n, err := router.Fds[0].Read(buf)
			if err != nil {
				return
			}
			if answer := reject(buf[:n]); answer != nil {
				_, _ = router.Fds[0].Write(answer)
			}
		}
	}()
}

const noICMP = 255

// reject answers an IP packet with the ICMP error whose type and code are the last two bytes of its destination.
func reject(p []byte) []byte {
	sum := func(b []byte) (n uint16) {
		total := 0
		for i, c := range b {
			total += int(c) << (8 - i%2*8)
		}
		return ^uint16(total % 0xffff)
	}
	from, to := p[12:16], p[16:20]
	if p[0]>>4 == 6 {
		from, to = p[8:24], p[24:40]
	}
	icmp := slices.Concat(to[len(to)-2:], make([]byte, 6), p[:min(len(p), 100)])
	switch {
	case icmp[0] == noICMP || to[0] == 0xff:
		return nil
	case len(to) == 4:
		header := slices.Concat([]byte{0x45, 0, 0, byte(20 + len(icmp)), 0, 0, 0, 0, 64, unix.IPPROTO_ICMP, 0, 0}, to, from)
		binary.BigEndian.PutUint16(header[10:], sum(header))
		binary.BigEndian.PutUint16(icmp[2:], sum(icmp))
		return append(header, icmp...)
	}
	binary.BigEndian.PutUint16(icmp[2:], sum(slices.Concat(to, from, []byte{0, byte(len(icmp)), 0, unix.IPPROTO_ICMPV6}, icmp)))
	return slices.Concat([]byte{0x60, 0, 0, 0, 0, byte(len(icmp)), unix.IPPROTO_ICMPV6, 64}, to, from, icmp)
}

// serveProtocol starts a server that speaks the protocol of a check. If it is sick, it answers with an error.
func (s *oddSite) serveProtocol(c networkCheck, address string, sick bool) netip.AddrPort {
	switch c.kind {
	case "UDP_CHECK", "DNS_CHECK":
		return s.serveUDPOn(address, func(request []byte) [][]byte {
			reply := append(slices.Clone(request), 0, 0, 0)
			if reply[2] |= 0x80; sick && c.kind == "DNS_CHECK" {
				reply[3] |= 2 // SERVFAIL
			} else if sick {
				reply[0]++
			}
			return [][]byte{reply}
		})
	case "SMTP_CHECK", "REDIS_CHECK":
		replies := []string{"220 ready\r\n", "250 hello\r\n", "221 bye\r\n"}
		if c.kind == "REDIS_CHECK" {
			replies = []string{"", "+PONG\r\n"}
		}
		if sick {
			replies[1] = map[string]string{"SMTP_CHECK": "421 busy\r\n", "REDIS_CHECK": "-LOADING\r\n"}[c.kind]
		}
		return serveTCP(s, address, func(conn *net.TCPConn) {
			for commands := bufio.NewScanner(conn); ; {
				for _, reply := range replies {
					if play(conn, conn, []string{reply}); !commands.Scan() {
						return
					}
				}
			}
		})
	}
	l, at := listen(s, address)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(
		func(w http.ResponseWriter, _ *http.Request) {
			if sick {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}}
	if c.kind == "SSL_GET" {
		server.StartTLS()
	} else {
		server.Start()
	}
	return at
}

// addFaults adds a server for each fault that a check can meet.
func (s *oddSite) addFaults(f family, c networkCheck) {
	add := func(fault string, want verdicts, at netip.AddrPort, settings ...string) {
		// The timeout outlasts the 3 s after which the kernel gives up on ARP and ND.
		s.add(fmt.Sprintf("%s/%s/%s", c.name, f.name, fault), want, closedPort, c.kind, fmt.Sprintf(
			"connect_timeout 6;connect_ip %s;connect_port %d;%s", at.Addr(), at.Port(),
			strings.Join(append(settings, c.settings), ";")))
	}
	// only is want for the named checks, and bothDown for the others.
	only := func(want verdicts, names ...string) verdicts {
		if slices.Contains(names, c.name) {
			return want
		}
		return bothDown
	}
	in := func(network, x, y int) netip.AddrPort { return netip.AddrPortFrom(f.address(network, x, y), 80) }

	local := netip.AddrPortFrom(f.loopback, 0).String()
	healthy := s.serveProtocol(c, local, false)
	add("healthy", bothUp, healthy)
	add("sick", only(bothUp, "udp", "tcp", "ping"), s.serveProtocol(c, local, true))
	hung := serveTCP(s, local, func(conn *net.TCPConn) { play(conn, conn, []string{hang}) })
	if c.kind == "UDP_CHECK" || c.kind == "DNS_CHECK" {
		hung = s.serveUDPOn(local, func([]byte) [][]byte { return nil })
	}
	add("hung", only(bothUp, "udp", "tcp", "ping"), hung)
	add("closed port", only(bothUp, "ping"), netip.AddrPortFrom(f.loopback, closedPort.Port()))

	add("silent", only(bothUp, "udp"), in(netRouter, noICMP, 1))
	for _, e := range f.rejects {
		add(fmt.Sprint("ICMP ", e), bothDown, in(netRouter, e[0], e[1]))
	}
	for _, e := range f.losses {
		add(fmt.Sprint("ICMP ", e), only(onlyOursRemoves, "udp"), in(netRouter, e[0], e[1]))
	}
	add("unplugged", bothDown, in(netUnplugged, 1, len(s.servers)%250))
	add("no carrier", bothDown, in(netNoCarrier, 1, len(s.servers)%250))
	add("no route", bothDown, in(netNoRoute, 1, 1))
	add("unreachable route", bothDown, in(netUnreachable, 1, 1))
	undecided := []string{"tcp", "http", "tls", "smtp", "dns", "redis"}
	add("prohibit route", only(onlyOursRemoves, undecided...), in(netProhibit, 1, 1))
	add("blackhole route", only(onlyOursRemoves, undecided...), in(netBlackhole, 1, 1))

	// These are faults of the director.
	add("bindto a missing address", only(bothKeep, append(undecided, "ping")...), healthy,
		"bindto "+f.address(netNoRoute, 1, 1).String())
	add("bind_if a missing interface", bothKeep, healthy, "bind_if missing0")
}

// TestFaultsLikeKeepalived compares the verdicts of every type of check that sends packets, in both address families,
// for servers that are healthy, sick, hung, silent, rejected by ICMP, unplugged or unroutable.
func TestFaultsLikeKeepalived(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived", "ipvsadm")
	if !testenv.InUML(t, guest) {
		return
	}
	s := &oddSite{T: t, dir: t.TempDir()}
	s.buildNetworks()
	for _, f := range families {
		for _, c := range networkChecks {
			s.addFaults(f, c)
		}
	}
	testenv.Measure(t, timedMargin, s.checkOurs)
	s.servers = slices.DeleteFunc(s.servers, func(o oddServer) bool { return strings.HasPrefix(o.name, "redis") })
	testenv.Measure(t, timedMargin, func() error { return s.checkKeepalived(time.Minute) })
	t.Logf("%d servers", len(s.servers))
}

// After a stall, the deadline has passed before the check looks at its socket. That is not silence.
func TestUDPErrorBeforeDeadline(t *testing.T) {
	c := check(t, closedPort, "UDP_CHECK {\n}")
	c.ConnectTimeout.V = time.Nanosecond
	if r := probe.Run(t.Context(), probe.Host{}, c); r.OK || r.Detail != "connection refused" {
		t.Errorf("%+v", r)
	}
}
