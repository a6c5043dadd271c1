package netnstests

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Without drain_connections, a drain says how many connections it breaks.
func TestDrainCountsConnections(t *testing.T) {
	t.Parallel()
	const keyword = "drain_connections"
	// asks returns the question of a drain that is not confirmed. d2 has to ask the owner for the count.
	asks := func(s *waitingSite) string {
		r := s.tryCtl("d2", "drain", "d1")
		if r.code != 2 || !strings.Contains(r.err, "moves from d1 to d2") {
			s.Fatalf("a drain without --yes: %v", r)
		}
		return r.err
	}
	t.Run("programs", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{}, onRaft)
		container := s.addContainer("d1")
		s.addHost("rs1")
		s.serve("rs1", localPort)
		s.ip("rs1", "route replace default via "+vip.String())
		s.sysctls("d1", "ipv4.conf.all.send_redirects=0", "ipv4.conf.eth0.send_redirects=0")
		s.begin()
		s.connect("client", netip.AddrPortFrom(vip, 8083), "rs1")
		s.connect("client", netip.AddrPortFrom(lanAddress("d1", vip), localPort), "d1")
		if text := asks(s); strings.Contains(text, keyword) {
			t.Errorf("no connection would break, but: %s", text)
		}
		s.wait(localPort, "d1")
		s.wait(8081, container)
		s.connect("d1", netip.AddrPortFrom(vip, localPort), "d1")
		const warning = `the move breaks 9 connections to VI_A, VI_B on d1. With "` + keyword + ` SECONDS"`
		if text := asks(s); !strings.Contains(text, warning) {
			t.Errorf("the question lacks the count: %s", text)
		}
		r := s.tryCtl("d1", "drain", "d1", "--yes")
		if r.code != 0 || !strings.Contains(r.err, "warning: "+warning) {
			t.Errorf("with --yes: %v", r)
		}
		s.connect("client", netip.AddrPortFrom(vip, localPort), "d2")
		var result struct {
			Breaks []struct {
				Instance, From string
				Connections    int
			}
		}
		r = s.tryCtl("d1", "undrain", "d1", "-o", "json")
		s.check(json.Unmarshal([]byte(r.out), &result))
		if fmt.Sprint(result.Breaks) != "[{VI_A d2 1}]" || r.err != "" {
			t.Errorf("with -o json: %v", r)
		}
	})
	t.Run("primary", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{primary: true}, onRaft)
		s.begin()
		s.wait(localPort, "d1")
		if r := s.tryCtl("d2", "drain", "d1", "--yes"); strings.Contains(r.out+r.err, keyword) || r.code != 1 {
			t.Errorf("the keyword is refused for a primary, but: %v", r)
		}
	})
}

// A director of 0.11.0 gives no count, and keeps the keyword out of the cluster.
func TestDrainCommandWithOlderRelease(t *testing.T) {
	const keyword = "drain_connections"
	needReleases(t)
	s := queuedWaitingSite(t, waitingConf{}, onRaft)
	s.install("d2", filepath.Join(os.Getenv(binEnv), sixthRelease))
	s.begin()
	s.ctl("d1", "failover", "VI_A", "--to", "d2", "--yes")
	s.connect("client", netip.AddrPortFrom(vip, localPort), "d2")
	if r := s.tryCtl("d1", "drain", "d2", "--yes"); r.code != 0 || strings.Contains(r.out+r.err, keyword) {
		t.Errorf("an owner that cannot count: %v", r)
	}
	file := s.write("keyword.conf", waitingConf{cluster: " " + keyword + " 300\n"}.String())
	s.prints("d1", "push "+file, 7, keyword, "d2")
}
