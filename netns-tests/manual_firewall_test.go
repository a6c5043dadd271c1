package netnstests

import (
	"context"
	"net"
	"regexp"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A manualFirewall is a firewall for which docs/install.md has commands, under a heading of its name.
type manualFirewall struct {
	name        string
	startClosed func(s *graySite, d string)
	reload      string
}

var manualFirewalls = []manualFirewall{
	{"firewalld", func(s *graySite, d string) { prepareFirewalld(s, d); runFirewalld(s, d) }, "firewall-cmd --reload"},
	{"ufw", func(s *graySite, d string) { privateUFW(s, d); s.sh(d, "ufw --force enable") }, "ufw reload"},
	{"nftables", startClosedNftables, "nft -f /etc/nftables.conf"},
}

// closedRuleset ends its chain with a rule, so that a rule which is appended has no effect.
const closedRuleset = `flush ruleset
table inet filter {
	chain input {
		type filter hook input priority filter; policy drop;
		iif lo accept
		ct state established,related accept
		counter drop
	}
}
`

func startClosedNftables(s *graySite, d string) {
	s.sh(d, "mount --bind "+s.write(d+"-nftables.conf", closedRuleset)+" /etc/nftables.conf && nft -f /etc/nftables.conf")
}

// commands returns the first indented block of the firewall's section.
func (f manualFirewall) commands(t *testing.T) string {
	block := regexp.MustCompile(`\n### ` + f.name + `\n(?:[^#\n].*\n|\n)*?((?:    .*\n)+)`)
	found := block.FindSubmatch(readFile(t, "../docs/install.md"))
	if found == nil {
		t.Fatalf("docs/install.md has no commands under the heading %q", f.name)
	}
	return string(found[1])
}

// openAndServe opens the closed firewalls of a pair with the page's commands.
func (f manualFirewall) openAndServe(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.Need(t, "ping")
	commands := f.commands(t)
	s := newGraySite(newWorld(t), false, pair...)
	for _, d := range pair {
		f.startClosed(s, d)
	}
	s.wantClosed()
	for _, d := range pair {
		s.sh(d, "set -e\n"+commands)
	}
	s.formServing(s.write("firewall.conf", s.conf), pair...)
	s.wantOpen()

	for _, d := range pair {
		s.sh(d, promptly+f.reload)
	}
	s.wantOpen()
	s.steady(4*time.Second, "d1", vip, pair...) // longer than a backup waits for an advert
	s.comesToPrint(30*time.Second, "d2", "status", "HEALTHY")

	s.prints("d1", "drain d1 --yes", 0)
	s.owned(10*time.Second, "d2", vip, pair...)
	s.servedWithin(5*time.Second, time.Now())
}

// wantClosed fails if a director that runs no clusterd yet admits the cluster port, the service or VRRP.
func (s *graySite) wantClosed() {
	s.Helper()
	for i, d := range pair {
		ln, err := s.lab.Host(d).Listen("tcp", ":"+clusterPort)
		s.check(err)
		for _, port := range []string{clusterPort, "80"} {
			if s.connects(pair[1-i], d, port) {
				s.Errorf("port %s of %s is open before the manual's commands", port, d)
			}
		}
		s.check(ln.Close())
	}
	// Only one direction is tried, because connection tracking would admit a packet in the other as a reply.
	sender := s.vrrpSocket("d1")
	defer func() { _ = sender.Close() }()
	if s.receivesVRRP("d2", "d1", 300*time.Millisecond, func() {
		_, err := sender.WriteTo([]byte("advert"), &net.IPAddr{IP: net.ParseIP(addresses["d2"])})
		s.check(err)
	}) {
		s.Error("d2 admits VRRP before the manual's commands")
	}
}

// wantOpen waits until d1 alone serves the VIP, and new packets of each kind pass. One owner does not prove that
// adverts pass, because a backup asks its peers before it takes over. Nor does a working cluster prove that its port is
// open, because established connections outlast a reload.
func (s *graySite) wantOpen() {
	s.Helper()
	s.owned(15*time.Second, "d1", vip, pair...)
	s.servedWithin(5*time.Second, time.Now())
	if !s.receivesVRRP("d2", "d1", 3*time.Second*patience, func() {}) {
		s.Fatal("no advert of d1 passes the firewall of d2")
	}
	for i, d := range pair {
		peer := pair[1-i]
		s.sh(peer, "ping -c 1 -w 10 "+addresses[d])
		s.eventually(3*time.Second, peer+" connects to the cluster port of "+d, func() string {
			return either(s.connects(peer, d, clusterPort), "", "no connection")
		})
	}
}

func (s *graySite) connects(from, to, port string) bool {
	ctx, cancel := context.WithTimeout(s.ctx, 300*time.Millisecond)
	defer cancel()
	conn, err := s.lab.Host(from).DialContext(ctx, "tcp", net.JoinHostPort(addresses[to], port))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// vrrpSocket opens a raw socket, which gets only the packets that the host's firewall accepts.
func (s *graySite) vrrpSocket(host string) (conn net.PacketConn) {
	s.check(s.lab.Host(host).Do(func() (err error) {
		conn, err = net.ListenPacket("ip4:112", "0.0.0.0")
		return err
	}))
	return conn
}

// receivesVRRP calls send, and reports whether host gets a VRRP packet of from within the limit.
func (s *graySite) receivesVRRP(host, from string, limit time.Duration, send func()) bool {
	conn := s.vrrpSocket(host)
	defer func() { _ = conn.Close() }()
	send()
	s.check(conn.SetReadDeadline(time.Now().Add(limit)))
	for packet := make([]byte, 1500); ; {
		if _, source, err := conn.ReadFrom(packet); err != nil || source.String() == addresses[from] {
			return err == nil
		}
	}
}
