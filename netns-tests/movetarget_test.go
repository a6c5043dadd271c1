package netnstests

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/internal/harness/testenv/certtest"
)

// serveTLS runs a TLS server on a director. It counts its connections.
func (s *graySite) serveTLS(d string, port int, presents *atomic.Pointer[tls.Certificate]) (
	connections *atomic.Int32, stop func()) {
	ln, err := s.lab.Host(d).Listen("tcp", fmt.Sprint(":", port))
	s.check(err)
	stop = func() { _ = ln.Close() }
	s.Cleanup(stop)
	connections = new(atomic.Int32)
	cfg := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return presents.Load(), nil }}
	serve := func(conn net.Conn) {
		_ = tls.Server(conn, cfg).HandshakeContext(s.ctx)
		_ = conn.Close()
	}
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			connections.Add(1)
			go serve(conn)
		}
	}()
	return connections, stop
}

// A planned move does not go to a certificate that has expired, unless the owner's has too.
func TestMoveOntoExpiredCertificate(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	const day = 24 * time.Hour
	withLeft := func(left time.Duration) *tls.Certificate {
		return certtest.Issue(t, "site", nil, time.Now().Add(left-90*day), time.Now().Add(left))
	}
	var owners, backups atomic.Pointer[tls.Certificate]
	owners.Store(withLeft(30 * day))
	backups.Store(owners.Load())
	s.serveTLS("d1", 443, &owners)
	s.serveTLS("d2", 443, &backups)
	onOtherPort, _ := s.serveTLS("d2", 8443, &backups)
	s.serveTLS("d1", 8443, &owners)
	s.startHealing(" vip_probe 192.168.2.240 443\n vip_probe 192.168.2.240 8443\n")
	s.comesToPrint(10*time.Second, "d2", "doctor", "!certificate")

	backups.Store(withLeft(8 * day))
	s.comesToPrint(10*time.Second, "d2", "doctor", "d1 presents another certificate")
	s.prints("d1", "status", 0, "HEALTHY", "on d2: the certificate expires on", "!another certificate")

	backups.Store(withLeft(-day))
	for _, move := range []string{"drain d1 --yes", "failover VI_1 --yes", "drain d1 --local --yes"} {
		s.prints("d1", move, 7, "d2 ", "presents a certificate that has expired")
	}
	s.comesToPrint(25*time.Second, "d1", "status", "DEGRADED", "on d2: the certificate expired on")

	owners.Store(backups.Load())
	s.prints("d1", "drain d1 --yes", 0, "done after")
	s.prints("d1", "status", 0, "DEGRADED", "the certificate expired on")
	s.ctl("d1", "undrain", "d1")
	s.owned(15*time.Second, "d1", vip, pair...)
	owners.Store(withLeft(90 * day))
	s.prints("d2", "drain d1 --yes", 7, "presents a certificate that has expired")
	backups.Store(owners.Load())
	s.prints("d2", "drain d1 --yes", 0, "done after")
	if n := onOtherPort.Load(); n > 0 {
		t.Errorf("a port that may not speak TLS has had %d connections", n)
	}
}

// The director with the higher priority returns with an expired certificate.
func TestNoPreemptionWithExpiredCertificate(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	var valid, expired atomic.Pointer[tls.Certificate]
	valid.Store(certtest.Issue(t, "site", nil, time.Now().Add(-time.Hour), time.Now().Add(time.Hour)))
	expired.Store(certtest.Issue(t, "site", nil, time.Now().Add(-time.Hour), time.Now().Add(-time.Minute)))
	_, stop := s.serveTLS("d1", 443, &valid)
	s.serveTLS("d2", 443, &valid)
	s.conf = "vrrp_script tls {\n interval 0.5\n TCP_CHECK {\n connect_port 443\n }\n}\n" +
		strings.Replace(s.conf, "interface eth0", "interface eth0\n track_script {\n tls\n }", 1)
	s.startHealing(" vip_probe 192.168.2.240 443\n")
	stop()
	s.owned(15*time.Second, "d2", vip, pair...)
	time.Sleep(time.Second)
	s.serveTLS("d1", 443, &expired)
	s.steady(20*time.Second, "d2", vip, pair...)
	s.prints("d2", "status", 0, "DEGRADED", "on d1: the certificate expired on")
}

// A planned move does not go behind a firewall that drops the replies or admits only the directors,
// whether or not a client is known.
func TestMoveBehindAllowList(t *testing.T) {
	t.Parallel()
	s := newGraySite(newWorld(t), false, pair...)
	const native = "nft 'table ip filter { chain input { type filter hook input priority 0; " +
		"ip saddr != { %s } tcp dport 80 drop; }; }'"
	admit := func(d, sources string) { s.sh(d, "nft delete table ip filter; "+fmt.Sprintf(native, sources)) }
	s.formServing(s.write("gray.conf", s.conf+"cluster {\n"+healOn+"}\n"), pair...)
	s.owned(15*time.Second, "d1", vip, pair...)
	s.comesToPrint(20*time.Second, "d1", "status", "HEALTHY")
	s.sh("d2", "iptables -A OUTPUT -o eth0 -p tcp --sport 80 -j DROP")
	s.prints("d1", "drain d1 --yes", 7, "d2 would fail clients")
	s.prints("d2", "doctor", 1, "the firewall drops replies from tcp 192.168.2.240:80",
		"iptables -I OUTPUT -s 192.168.2.240 -p tcp --sport 80 -j ACCEPT")
	s.sh("d2", "iptables -I OUTPUT -s 192.168.2.240 -p tcp --sport 80 -j ACCEPT")
	s.prints("d2", "doctor", 1, "!drops replies")
	admit("d2", "192.168.2.208/30")
	for _, move := range []string{"drain d1 --yes", "failover VI_1 --yes"} {
		s.prints("d1", move, 7, "d2 ", "has a firewall that admits only some addresses")
	}

	admit("d1", "192.168.2.208/30, 203.0.113.0/24")
	s.keepFetching()
	time.Sleep(noticed)
	s.prints("d1", "drain d1 --yes", 7, "has a firewall that refuses the owner's clients")

	admit("d2", "0.0.0.0/0")
	s.sh("d2", "iptables -I OUTPUT -d 203.0.113.0/24 -j DROP")
	s.prints("d1", "drain d1 --yes", 7, "has a firewall that refuses the owner's clients")
	admit("d2", "192.168.2.208/30") // this replaces iptables' table too

	// The operator insists, and then does what status advises.
	s.prints("d1", "failover VI_1 --force --yes", 1, "have not passed again")
	s.comesToPrint(20*time.Second, "d1", "status", "CRITICAL", "failover --undo VI_1")
	s.ctl("d1", "failover", "--undo", "VI_1")
	s.servedWithin(10*time.Second, time.Now())
	admit("d2", "192.168.2.208/30, 203.0.113.0/24")
	s.comesToPrint(20*time.Second, "d1", "status", "HEALTHY", "!automatic")
	s.prints("d1", "drain d1 --yes", 0, "done after")
}
