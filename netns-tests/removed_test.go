package netnstests

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// on returns the held connections that a real server has answered.
func (s *twoArmed) on(server string) lab.Conns {
	s.Helper()
	conns := slices.DeleteFunc(slices.Clone(s.held), func(c *lab.Conn) bool { return c.Last().Server != server })
	if len(conns) == 0 {
		s.Fatalf("%s serves none of %d connections", server, len(s.held))
	}
	return conns
}

// established counts the connections that a director's kernel lists as established.
func (s *twoArmed) established(director string, conns lab.Conns) (n int) {
	out, err := s.lab.Host(director).Command(s.ctx, "ipvsadm", "-Lnc").Output()
	s.check(err)
	for _, c := range conns {
		n += strings.Count(string(out), "ESTABLISHED "+c.LocalAddr().String()+" ")
	}
	return n
}

// areReset requires that each connection ends at its next request, and forgets them.
func (s *twoArmed) areReset(event string, conns lab.Conns) {
	s.Helper()
	began := time.Now()
	if broken, _ := conns.Ask(); broken != len(conns) || time.Since(began) > 5*time.Second {
		s.Errorf("%s: %d of %d connections ended within %v", event, broken, len(conns), time.Since(began))
	}
	s.held = slices.DeleteFunc(s.held, func(c *lab.Conn) bool { return slices.Contains(conns, c) })
}

// staysClosed requires that no director has the connections after their server has returned, and an audit has run.
func (s *twoArmed) staysClosed(event string, conns lab.Conns) {
	s.Helper()
	s.awaitServers("d1", 4)
	s.awaitServers("d2", 4)
	time.Sleep(15 * time.Second)
	for _, d := range pair {
		if n := s.established(d, conns); n > 0 {
			s.Errorf("%s: %s has %d connections that were reset", event, d, n)
		}
	}
}

// The connections of a silent server outlast an upgrade from 0.11.0, which holds the server at weight 0, and a failover.
// Those of a server that refuses its checks wait too, until an operator resets them for good.
func TestConnectionsOfRemovedServers(t *testing.T) {
	needReleases(t)
	if !inGuest(t) {
		return
	}
	s := newCutSite(t)
	for _, d := range pair {
		s.install(d, filepath.Join(os.Getenv(binEnv), heldRelease))
	}
	s.startCluster()
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	s.open()
	s.openPatient(ctx)
	s.shared(len(s.held), pair...)
	switchRestarts := realCuts()[0]
	s.inSwitch(switchRestarts.make)
	for _, d := range []string{"d2", "d1"} {
		s.awaitServers(d, 0)
		s.install(d, os.Getenv(binEnv))
		s.check(s.director(d).Upgrade(s.ctx))
		s.eventually(10*time.Second, d+" removes the held servers", func() string {
			if table := s.table(d); strings.Contains(table, " -r ") {
				return table
			}
			return ""
		})
	}
	s.owned(30*time.Second, "d1", vip, pair...) // in a guest, a worker may take longer to start than VRRP waits
	s.comesToPrint(20*time.Second, "d1", "services", "its connections wait")
	s.fail("d1")
	s.owned(30*time.Second, "d2", vip, "d2")
	time.Sleep(3 * time.Second) // for the patient clients' next packets
	s.inSwitch(switchRestarts.heal)
	s.awaitServers("d2", 4)
	s.survive("an upgrade and a failover while the servers were unreachable")
	stop()

	_, err := s.lab.AddHost("d1", addresses["d1"]+"/24")
	s.check(err)
	s.check(os.RemoveAll(s.runDir("d1")))
	s.plugInner("d1")
	s.startClusterd("d1")
	s.owned(60*time.Second, "d1", vip, pair...)
	s.shared(len(s.held), pair...)
	const reject = "iptables-legacy %s INPUT -p tcp --syn -j REJECT --reject-with tcp-reset"
	s.sh("rs1", fmt.Sprintf(reject, "-A"))
	s.awaitServers("d1", 2)
	s.sh("rs1", fmt.Sprintf(reject, "-D"))
	s.awaitServers("d1", 4)
	s.survive("the server has refused its checks")

	s.sh("rs1", fmt.Sprintf(reject, "-A"))
	s.awaitServers("d1", 2)
	refused := s.on("rs1")
	s.ctl("d1", "rs", "maint", "10.0.0.221")
	s.areReset("rs maint", refused)
	s.sh("rs1", fmt.Sprintf(reject, "-D"))
	s.ctl("d1", "rs", "ready", "10.0.0.221")
	s.staysClosed("rs maint", refused)
	s.survive("another server's connections were reset")
}

// heldRelease is the only one that keeps failed servers in the table: 0.11.0.
const heldRelease = "c2d9d1ed"

// A dead server's TCP connections are reset after four minutes, or when an operator or the file says so. If it has only
// UDP flows, those move at once.
func TestDeadServersAreReleased(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newCutSite(t)
	s.conf += "virtual_server 192.168.2.240 53 {\n delay_loop 2\n protocol UDP\n lb_algo rr\n lb_kind DR\n"
	for _, rs := range []string{"rs1", "rs2"} {
		stop, err := lab.Serve(s.lab.Host(rs), lab.UDP, 53)
		s.check(err)
		t.Cleanup(stop)
		s.conf += " real_server " + addresses[rs] + " 53 {\n TCP_CHECK {\n connect_ip 10.0.0.22" + rs[2:] +
			"\n connect_port 80\n connect_timeout 1\n }\n }\n"
	}
	s.conf += "}\n"
	s.startCluster()
	s.awaitServers("d1", 4)
	dies := func() {
		s.inSwitch("ip link set in-rs1 down")
		s.awaitServers("d1", 2)
	}
	const returns = "ip link set in-rs1 up"

	client := s.clientOf(netip.AddrPortFrom(vip, 53))
	client.Protocol = lab.UDP
	var err error
	s.held, err = client.OpenMany(s.ctx, 4)
	s.check(err)
	flows := s.on("rs1")
	dies()
	s.eventually(5*time.Second, "the UDP flows move", func() string {
		if broken, why := flows.Ask(); broken < len(flows) || !errors.Is(why, lab.ErrServerChanged) {
			return fmt.Sprint(broken, " have ended: ", why)
		}
		return ""
	})
	s.held = nil
	s.inSwitch(returns)
	s.awaitServers("d1", 4)

	for _, end := range []struct {
		event string
		do    func()
	}{
		{"four minutes", func() { time.Sleep(4*time.Minute + 5*time.Second) }},
		{"rs maint", func() { s.ctl("d1", "rs", "maint", "10.0.0.221") }},
		{"lvs_expire_nodest_conn on", func() {
			s.ctl("d1", "push", s.write("keepalived.conf", "global_defs {\n lvs_expire_nodest_conn on\n}\n"+s.conf), "--watch", "0")
		}},
	} {
		s.open()
		s.shared(len(s.held), pair...)
		dead := s.on("rs1")
		dies()
		if broken, why := dead[:1].Ask(); broken != 1 || !errors.Is(why, os.ErrDeadlineExceeded) {
			t.Errorf("before %s, a request ends with %v instead of stalling", end.event, why)
		}
		end.do()
		s.areReset(end.event, dead)
		if s.inSwitch(returns); end.event == "rs maint" {
			s.ctl("d1", "rs", "ready", "10.0.0.221")
		}
		s.staysClosed(end.event, dead[1:])
		s.survive(end.event)
	}
}
