package netnstests

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/lab"
)

// Sync is broken behind clusterd's back, on either side. It says so with a count, and repairs the loss.
func TestSyncIsMeasured(t *testing.T) {
	inSyncSite(t, false, func(s *syncSite) {
		tcp := func(prefix string) []connSet { return s.open(prefix)[:1] }
		const loseInjections = "INPUT -i lo -p udp --dport 8912 -m length --length 40:65535 -j DROP"
		s.script("d2", "iptables-legacy -A "+loseInjections)
		s.handshakes(50)
		s.comesToPrint(20*time.Second, "d1", "sync status", "lacks 50 connections", "not on d2")
		s.comesToPrint(40*time.Second, "d1", "status", "lacks at least 50 of the owner's connections")
		conns := tcp("not injected")
		const loseAll = "INPUT -i lo -p udp -j DROP"
		s.script("d2", "iptables-legacy -A "+loseAll+"; iptables-legacy -D "+loseInjections)
		s.comesToPrint(40*time.Second, "d1", "status", "keeps failing: updates sent over lo", "firewall")
		s.comesToPrint(10*time.Second, "d1", "drain d1", "d2 would fail clients", "lacks some of the owner's connections", "--force")
		s.comesToPrint(10*time.Second, "d1", "drain d1 --force", "clients may have to reconnect: the kernel of d2 lacks 122")
		s.script("d2", "iptables-legacy -D "+loseAll)
		s.shared(50, pair...)
		s.ctl("d1", "drain", "d1", "--yes")
		s.owned(30*time.Second, "d2", vip, pair...)
		s.survive("repair of a backup", conns)

		for k, change := range []string{"echo 1 >/proc/sys/net/ipv4/vs/sync_persist_mode", "ipvsadm --stop-daemon master"} {
			s.script("d2", change)
			s.sendRaw(20*(k+1), unix.IPPROTO_TCP, 21, tcpSegment(0x02), tcpSegment(0x10))
			s.shared(50, pair...)
			if copied, _ := s.counters("d1", "-t", 21); copied < 20*(k+1) {
				s.Errorf("in sync after %q, but the backup has %d connections", change, copied)
			}
		}

		// A small table would be scanned, and so repaired, even while the reports are lost.
		s.sendRaw(21_000, unix.IPPROTO_UDP, 53, []byte{0, 8, 0, 0})
		time.Sleep(2 * time.Second)
		const loseReports = "INPUT -i lo -p udp --dport 8848 -j DROP"
		s.script("d2", "iptables-legacy -A "+loseReports)
		conns = tcp("not reported") // 72, of which the 8 uncounted copies of FTP data hide as many
		s.prints("d1", "sync status", 0, "not confirmed")
		s.comesToPrint(30*time.Second, "d1", "status", "stopped reporting connections, so a failover would break at least 64")
		s.script("d2", "iptables-legacy -D "+loseReports)
		s.shared(50, pair...)
		s.script("d2", "iptables-legacy -A "+loseReports)
		s.handshakes(150) // 100 of them are new
		s.prints("d1", "undrain d1", 0, "sync is incomplete: d1 lacks at least 92 connections", "of d2 has stopped reporting")
		s.comesToPrint(20*time.Second, "d1", "status", "stays owner for now")
		s.owned(time.Second, "d2", vip, pair...)
		s.script("d2", "iptables-legacy -D "+loseReports)
		s.owned(30*time.Second, "d1", vip, pair...)
		s.survive("repair of an owner", conns)
	})
}

// Queries and a service with "flows off" stay out of the backup's kernel. Streams beside them are synced, and
// so are bursts and the data connections that ip_vs_ftp creates.
func TestSyncIsSelective(t *testing.T) {
	inSyncSite(t, false, func(s *syncSite) {
		const tunnels = "virtual_server 192.168.2.240 84 {\n"
		s.ctl("d1", "push", "--watch", "0", "--if-rev", "1",
			s.write("off.conf", strings.Replace(s.conf, tunnels, tunnels+"flows off\n", 1)))
		s.runs(2, pair...)
		s.handshakes(100)
		udp := s.client(53, s.sources)
		bursts, err := udp.OpenMany(s.ctx, 100)
		s.check(err)
		s.Cleanup(bursts.Close)
		for range 2 {
			_, err = bursts.Ask()
			s.check(err)
		}
		s.eventually(10*time.Second, "the backup has the bursts", func() string {
			if _, n := s.counters("d2", "-u", 53); n != len(bursts) {
				return fmt.Sprint(n)
			}
			return ""
		})

		const queries = 5000
		s.sendRaw(queries, unix.IPPROTO_UDP, 53, []byte{0, 8, 0, 0})
		streams, err := udp.OpenMany(s.ctx, 8)
		s.check(err)
		s.Cleanup(streams.Close)
		sets := []connSet{{"UDP burst", bursts}, {"UDP stream", streams}, {"FTP data", s.passiveFTP()}}
		s.keep(sets[1:2], 500*time.Millisecond)
		time.Sleep(7 * time.Second) // longer than first reports are held
		_, own := s.counters("d1", "-u", 53)
		_, copied := s.counters("d2", "-u", 53)
		if own < queries || copied > len(bursts)+len(streams)+queries/100 {
			s.Errorf("after %d queries, the owner has %d UDP entries and the backup %d", queries, own, copied)
		}
		if n, _ := s.counters("d2", "-t", 84); n != 0 {
			s.Errorf(`the backup has %d connections of a service with "flows off"`, n)
		}
		s.prints("d1", "sync status", 0, " in sync\n\"In sync\" does not count UDP flows",
			"\nNot synced because of \"flows off\": tcp 192.168.2.240:84")
		s.prints("d1", "sync verify", 0, "all")
		resumed, err := s.client(84, s.sources[:8]).OpenMany(s.ctx, 8)
		s.check(err)
		s.Cleanup(resumed.Close)
		s.comesToPrint(10*time.Second, "d1", "drain d1", `connections of services with "flows off"`)
		s.ctl("d1", "push", "--watch", "0", "--if-rev", "2", s.write("on.conf", s.conf))
		s.ctl("d1", "drain", "d1", "--yes")
		s.owned(30*time.Second, "d2", vip, pair...)
		s.survive(`drain after "flows off" has gone`, append(sets, connSet{"TUN", resumed}))
	})
}

// passiveFTP opens data connections through ip_vs_ftp, which rewrites the server's answer to PASV.
func (s *syncSite) passiveFTP() (data lab.Conns) {
	s.Helper()
	for _, d := range pair { // the module needs conntrack and NAT
		s.script(d, "modprobe ip_vs_ftp; iptables-legacy -t nat -A PREROUTING -d 203.0.113.1 -j REDIRECT")
	}
	for rs, last := range map[string]int{"rs1": 221, "rs2": 222} {
		ln, err := s.lab.Host(rs).Listen("tcp", ":2121")
		s.check(err)
		s.Cleanup(func() { _ = ln.Close() })
		go answerPASV(ln, fmt.Sprintf("227 Entering Passive Mode (10,0,0,%d,156,64)\r\n", last)) // port 40000
	}
	dial := func(port string) net.Conn {
		c, err := s.lab.Host("client").DialContext(s.ctx, "tcp", "192.168.2.241:"+port)
		s.check(err)
		s.Cleanup(func() { _ = c.Close() })
		return c
	}
	for range 4 {
		control := dial("21")
		s.check(control.SetDeadline(time.Now().Add(10 * time.Second)))
		_, err := control.Write([]byte("PASV\r\n"))
		s.check(err)
		if line, err := bufio.NewReader(control).ReadString('\n'); !strings.Contains(line, "(192,168,2,241,156,64)") {
			s.Fatalf("the answer to PASV is %q: %v", line, err)
		}
		data = append(data, lab.NewConn(dial("40000")))
	}
	_, err := data.Ask()
	s.check(err)
	return data
}

func answerPASV(ln net.Listener, answer string) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = c.Close() }()
			for lines := bufio.NewScanner(c); lines.Scan(); {
				_, _ = c.Write([]byte(answer))
			}
		}()
	}
}
