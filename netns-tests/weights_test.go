package netnstests

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// weightsSite has three directors with the same service, each on a VIP of its own: the member d1, clusterd under the
// name keepalived on d2, and keepalived on k1.
type weightsSite struct {
	*world
	vips  map[string]netip.Addr
	stops map[string]func() // of the real servers
}

func weightsConf(vip netip.Addr, scheduler string, servers ...string) string {
	text := fmt.Sprintf("virtual_server %v 80 {\nprotocol TCP\nlb_algo %s\nlb_kind DR\ndelay_loop 2\n", vip, scheduler)
	for _, server := range servers {
		text += fmt.Sprintf("real_server %s 80 {\nweight 3\nTCP_CHECK {\nconnect_timeout 3\n}\n}\n", addresses[server])
	}
	return text + "}\n"
}

func newWeightsSite(t *testing.T, scheduler string, servers ...string) *weightsSite {
	s := &weightsSite{world: newWorld(t, "d1", "d2", "k1", "rs1", "rs2", "rs3", "client"), stops: map[string]func(){},
		vips: map[string]netip.Addr{"d1": vip, "d2": vip.Next(), "k1": vip.Next().Next()}}
	for _, server := range []string{"rs1", "rs2", "rs3"} {
		s.stops[server] = s.web(server)
		for _, addr := range s.vips {
			s.check(lab.AcceptDirect(s.lab.Host(server), addr))
		}
	}
	for director, addr := range s.vips {
		s.check(s.lab.Host(director).AddAddress("eth0", addr.String()+"/32"))
		conf := s.write(director+".conf", weightsConf(addr, scheduler, servers...))
		if director == "d1" {
			s.form("d1")
			s.ctl("d1", "push", conf)
		} else {
			s.start(director, s.keepalivedProgram(director == "d2"), "-n", "-l", "-C", "-f", conf,
				"-p", s.pidFile(director), "-c", s.pidFile(director+"-checker"))
		}
	}
	for director := range s.vips {
		s.hasWeight(director, servers[len(servers)-1], 3)
	}
	return s
}

func (s *weightsSite) pidFile(name string) string { return s.dir + "/" + name + ".pid" }

func (s *weightsSite) line(director, server string) string {
	return fmt.Sprintf("-t %v:80 -r %s:80 -g -w ", s.vips[director], addresses[server])
}

// hasWeight waits until a server has a weight, or with -1 until it has left the table.
func (s *weightsSite) hasWeight(director, server string, weight int) {
	s.Helper()
	s.eventually(20*time.Second, fmt.Sprintf("%s has weight %d on %s", server, weight, director), func() string {
		table, line := s.table(director), s.line(director, server)
		if weight < 0 && !strings.Contains(table, line) || strings.Contains(table, fmt.Sprint(line, weight)) {
			return ""
		}
		time.Sleep(200 * time.Millisecond)
		return "the table is\n" + table
	})
}

// answers counts the answers to new clients by server, and the failures under "".
func (s *weightsSite) answers(director string) map[string]int {
	got := map[string]int{}
	for range 12 {
		name, _ := s.askFor(2*time.Second, s.lab.Host("client").Addr(), s.vips[director])
		got[name]++
	}
	return got
}

func (s *weightsSite) getsNoClient(server, when string, directors ...string) {
	s.Helper()
	for _, d := range directors {
		if got := s.answers(d); got[server]+got[""] > 0 {
			s.Fatalf("%s, the clients of %s got %v", when, d, got)
		}
	}
}

func TestLoweredWeightStays(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newWeightsSite(t, "rr", "rs1", "rs2")
	all := []string{"k1", "d2", "d1"}
	lower := func(directors ...string) {
		for _, d := range directors {
			s.sh(d, "ipvsadm -e "+s.line(d, "rs1")+"0")
		}
	}
	lower(all...)
	time.Sleep(33 * time.Second) // clusterd reads the table every 30 s
	s.getsNoClient("rs1", "after ipvsadm", all...)
	restore := "ipvsadm -e " + s.line("d1", "rs1") + "3"
	s.comesToPrint(10*time.Second, "d1", "status -o json", `"lowered_weight": 0`, `"ipvs.lowered"`, restore)
	s.prints("d1", "status", 0, "HEALTHY", "ipvsadm")
	s.prints("d1", "services", 0, "weight 0, set with ipvsadm")

	s.ctl("d1", "rs", "add", poolService, addresses["rs3"])
	killed := s.worker("d1", "checker", nil)
	s.signal(syscall.SIGKILL, killed)
	s.worker("d1", "checker", map[int]bool{killed: true})
	s.sh("d1", "ipvsadm -d -t "+poolService+" -r "+addresses["rs3"]+":80")
	s.hasWeight("d1", "rs3", 3)
	s.getsNoClient("rs1", "after rs add and a new worker", "d1")

	s.stops["rs1"]()
	for _, d := range all {
		s.hasWeight(d, "rs1", -1)
	}
	s.web("rs1")
	for _, d := range all {
		s.hasWeight(d, "rs1", 3)
	}

	lower("d1", "d2")
	s.ctl("d1", "rs", "ready", addresses["rs1"])
	s.sh("d2", "kill -HUP $(cat "+s.pidFile("d2")+")")
	s.hasWeight("d1", "rs1", 3)
	s.hasWeight("d2", "rs1", 3)
}

func TestAddedServerWaitsForItsCheck(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newWeightsSite(t, "rr", "rs1")
	s.stops["rs2"]()
	s.sh("rs2", "iptables-legacy -A INPUT -d "+addresses["rs2"]+" -j DROP") // its check takes 3 s, and clients are refused
	added := make(chan result)
	go func() { added <- s.tryCtl("d1", "rs", "add", poolService, addresses["rs2"]) }()
	failed := 0
	for end := time.Now().Add(8 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		failed += s.answers("d1")[""]
	}
	if r := <-added; failed > 0 || r.code != 0 || !strings.Contains(r.out, "is DOWN") {
		t.Errorf("%d clients failed after rs add: %v", failed, r)
	}
	s.ctl("d1", "rs", "add", poolService, addresses["rs3"])
	s.hasWeight("d1", "rs3", 3)

	// A file that replaces the only server leaves no gap, even if the first check is slow.
	s.sh("rs3", "iptables-legacy -A INPUT -d "+addresses["rs3"]+" -j DROP")
	for _, d := range []string{"k1", "d2"} {
		s.write(d+".conf", weightsConf(s.vips[d], "rr", "rs3"))
		s.sh(d, "kill -HUP $(cat "+s.pidFile(d)+")")
		s.hasWeight(d, "rs3", 3)
	}
}
