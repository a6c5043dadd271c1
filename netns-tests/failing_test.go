package netnstests

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/textproto"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorate/internal/base/textdiff"
	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/certtest"
)

// failingSite has clusterd on d1 and keepalived on k1, with the same services on a VIP each, and the same real servers.
type failingSite struct {
	*world
	services []failingService
	vips     map[string]netip.Addr // by director
	weights  map[string]int        // in the files
	states   sync.Map              // by server; see set
	round    *failingRound
	rounds   int
}

// After every failure, return and new weight of a real server, clusterd's table has keepalived's servers and weights, and
// no removed server gets a packet. No more connections break than under keepalived, and no more sticky clients leave a
// working server.
func TestFailingServersLikeKeepalived(t *testing.T) {
	if !inGuest(t) {
		return
	}
	testenv.Need(t, "iptables")
	r := rand.New(rand.NewPCG(testenv.SoakSeeds(1), 0))
	s := newFailingSite(t, failingServices(r))
	s.play("rs2 503", "rs2 works", "rs2 weight 0", "rs1 script", "rs1 works", "rs2 weight 2",
		"rs2 script", "rs3 vanishes", "rs2 works", "rs1 refuses", "rs3 works", "rs1 works")
	s.play("rs3 ipvsadm 0", "rs2 503", "rs2 works", "rs3 ipvsadm 3", "rs1 re-added")
	states := []string{"script", "vanishes", "refuses", "503", "works", "works"}
	for range testenv.SoakSize(0, 8) {
		k, how := r.IntN(3), []string{"weight", "ipvsadm"}[r.IntN(2)]
		steps := []string{fmt.Sprintf("%s %s 0", failingServers[k], how)}
		for range 5 {
			steps = append(steps, failingServers[r.IntN(3)]+" "+states[r.IntN(len(states))])
		}
		s.play(append(steps, "rs1 works", "rs2 works", "rs3 works", fmt.Sprintf("%s %s %d", failingServers[k], how, k+1))...)
	}
}

// play runs a round. It must be shorter than the four minutes for which connections may stall.
func (s *failingSite) play(steps ...string) {
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	s.round = &failingRound{ctx: ctx, ending: make(chan struct{}), sticky: map[serviceClient]string{}, moved: s.perService()}
	for n := range clientsPerStep { // new addresses, which no earlier failure has made stick to the remaining servers
		s.round.clients[n] = failingClient(s.rounds*clientsPerStep + n)
		s.check(s.lab.Host("client").AddAddress("eth0", s.round.clients[n].String()+"/24"))
	}
	s.rounds++
	s.compare("the start")
	for _, step := range steps {
		switch f := strings.Fields(step); f[1] {
		case "weight":
			s.weights[f[0]], _ = strconv.Atoi(f[2])
			s.writeFiles()
			s.reload("d1")
			s.sh("k1", "kill -HUP $(cat "+filepath.Join(s.dir, "k1.pid")+")")
			time.Sleep(2 * time.Second)
		case "ipvsadm":
			for director := range s.vips {
				s.sh(director, fmt.Sprintf(`ipvsadm -Sn | sed -n '/ -r %s:/{s/^-a/-e/; s/-w [0-9]*/-w %s/p}' | ipvsadm -R`,
					addresses[f[0]], f[2]))
			}
		case "re-added":
			for director := range s.vips {
				s.sh(director, fmt.Sprintf(`saved=$(ipvsadm -Sn | grep ' -r %s:')
echo "$saved" | sed -E 's/^-a(.* -r [^ ]*).*/-d\1/' | ipvsadm -R; sleep 1; echo "$saved" | ipvsadm -R || true`,
					addresses[f[0]]))
			}
		default:
			wait := 4 * time.Second // an interval, and two probes
			if f[1] == "vanishes" || s.state(f[0]) == "vanishes" {
				wait = 7 * time.Second // the probes time out
			}
			s.set(f[0], f[1])
			time.Sleep(wait)
		}
		s.compare(step)
	}
	s.countLosses()
}

func (s *failingSite) writeFiles() {
	for director, addr := range s.vips {
		s.write(director+".conf", failingConf(s.services, addr, s.dir, s.weights))
	}
}

func (s *failingSite) state(server string) any {
	state, _ := s.states.Load(server)
	return state
}

func newFailingSite(t *testing.T, services []failingService) *failingSite {
	s := &failingSite{world: newWorld(t, "d1", "k1", "rs1", "rs2", "rs3", "rs4", "client"), services: services,
		vips: map[string]netip.Addr{"d1": vip, "k1": vip.Next()}, weights: map[string]int{"rs1": 1, "rs2": 2, "rs3": 3}}
	var marks, counters string
	for _, v := range services {
		for _, addr := range s.vips {
			rule := fmt.Sprintf("-A PREROUTING -d %v -p %s --dport %d", addr, v.protocol, v.port)
			if counters += rule + "\n"; v.marked {
				marks += fmt.Sprintf("%s -j MARK --set-mark %d\n", rule, v.port)
			}
		}
	}
	mangle := func(host, rules string) {
		s.sh(host, "iptables-legacy-restore <"+s.write("rules", "*mangle\n"+rules+"COMMIT\n"))
	}
	for _, server := range append([]string{"rs4"}, failingServers...) {
		mangle(server, counters)
		s.set(server, "works")
		s.answerChecks(server)
		for _, addr := range s.vips {
			s.check(lab.AcceptDirect(s.lab.Host(server), addr))
		}
		for _, v := range services {
			s.serve(server, v.protocol, v.port)
		}
	}
	keepalived, _ := testenv.Find("keepalived")
	for director, addr := range s.vips {
		mangle(director, marks)
		s.check(s.lab.Host(director).AddAddress("eth0", addr.String()+"/32"))
		s.check(s.lab.Host(director).Sysctl("net.ipv4.ping_group_range", "0 0"))
	}
	s.writeFiles()
	s.start("k1", keepalived, "-n", "-l", "-C", "-f", filepath.Join(s.dir, "k1.conf"), "-p", filepath.Join(s.dir, "k1.pid"))
	s.start("d1", program(t, "clusterd"), "-n", "--state-dir", s.stateDir("d1"), "--run-dir", s.runDir("d1"),
		"-f", filepath.Join(s.dir, "d1.conf"))
	return s
}

func (s *failingSite) serve(server string, protocol lab.Protocol, port uint16) {
	stop, err := lab.Serve(s.lab.Host(server), protocol, port)
	s.check(err)
	s.Cleanup(stop)
}

// answerChecks starts the services that failingChecks ask.
func (s *failingSite) answerChecks(server string) {
	h := s.lab.Host(server)
	s.serve(server, lab.UDP, 80)
	listen := func(address string) net.Listener {
		ln, err := h.Listen("tcp", address)
		s.check(err)
		s.Cleanup(func() { _ = ln.Close() })
		return ln
	}
	cert := certtest.Issue(s, server, nil, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	secure, mail := tls.NewListener(listen(":443"), &tls.Config{Certificates: []tls.Certificate{*cert}}), listen(":25")
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if s.state(server) == "503" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, "ok")
	})}
	for _, ln := range []net.Listener{listen(":80"), secure} {
		go func() { _ = web.Serve(ln) }()
	}
	go func() {
		for conn, err := mail.Accept(); err == nil; conn, err = mail.Accept() {
			go func() {
				session := textproto.NewConn(conn)
				for _, reply := range []string{"220 ready", "250 hello", "221 bye"} {
					_ = session.PrintfLine("%s", reply)
					_, _ = session.ReadLine()
				}
				_ = session.Close()
			}()
		}
	}()
	names := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) { _ = w.WriteMsg(new(dns.Msg).SetReply(q)) })}
	s.check(h.Do(func() (err error) {
		names.PacketConn, err = new(net.ListenConfig).ListenPacket(s.ctx, "udp", ":53")
		return err
	}))
	s.Cleanup(func() { _ = names.PacketConn.Close() })
	go func() { _ = names.ActivateAndServe() }()
}

// set makes a server work, refuse new connections, vanish, answer 503 on its health page, or fail only its script and
// file. Scripts also notice a server that refuses or has vanished.
func (s *failingSite) set(server, state string) {
	s.states.Store(server, state)
	if state == "vanishes" { // keepalived 2.2.7 never ends an SSL_GET whose server falls silent during the handshake
		s.sh(server, "iptables-legacy -I INPUT -p tcp --syn -j DROP")
		time.Sleep(time.Second)
	}
	rules := map[string]string{"vanishes": "-A INPUT -j DROP\n",
		"refuses": "-A INPUT -p tcp --syn -j REJECT --reject-with tcp-reset\n-A INPUT -p udp -j REJECT\n"}[state]
	s.sh(server, "iptables-legacy-restore <"+s.write("rules", "*filter\n"+rules+"COMMIT\n"))
	if state == "works" || state == "503" {
		s.check(os.RemoveAll(filepath.Join(s.dir, server+".failed")))
		s.write(server+".number", "0\n")
	} else {
		s.write(server+".failed", "")
		s.write(server+".number", "1\n")
	}
}

func (s *failingSite) output(host string, argv ...string) string {
	out, err := s.lab.Host(host).Command(s.ctx, argv[0], argv[1:]...).Output()
	s.check(err)
	return string(out)
}

// servers returns a director's real servers by service, as "ADDRESS WEIGHT", sorted.
func (s *failingSite) servers(director string) [][]string {
	list, at := make([][]string, len(s.services)), -1
	for line := range strings.Lines(s.output(director, "ipvsadm", "-Ln")) {
		if f := strings.Fields(line); f[0] != "->" {
			at = slices.IndexFunc(s.services, func(v failingService) bool { return v.name(s.vips[director]) == f[0]+" "+f[1] })
		} else if address, _, _ := strings.Cut(f[1], ":"); at >= 0 {
			list[at] = append(list[at], address+" "+f[3])
		}
	}
	return list
}

func (s *failingSite) compare(after string) {
	s.Helper()
	var ours [][]string
	s.eventually(5*time.Second, "the tables agree after "+after, func() string {
		time.Sleep(300 * time.Millisecond)
		var want, got string
		ours = s.servers("d1")
		for k, theirs := range s.servers("k1") {
			v, own := s.services[k], ours[k]
			name := fmt.Sprintf("%d %.4s %s %q", v.port, v.check, v.scheduler, v.settings)
			if want, got = want+fmt.Sprintln(name, theirs), got+fmt.Sprintln(name, own); len(own)+len(theirs) == 0 && after == "the start" {
				return "there is no table yet"
			}
		}
		return textdiff.Unified("keepalived", "clusterd", want, got)
	})
	for _, server := range failingServers {
		s.sh(server, "iptables-legacy -t mangle -Z")
	}
	served := s.addClients(ours)
	time.Sleep(2 * time.Second) // for the earlier clients
	removed := 0
	for _, server := range failingServers {
		counters := s.output(server, "iptables-legacy-save", "-c", "-t", "mangle")
		for k, v := range s.services {
			if entryOf(ours[k], server) != "" {
				continue
			}
			if removed++; !strings.Contains(counters, fmt.Sprintf("[0:0] -A PREROUTING -d %v/32 -p %s -m %[2]s --dport %d\n", vip,
				v.protocol, v.port)) {
				s.Errorf("after %s, the removed %s gets packets of %+v", after, server, v)
			}
		}
	}
	for k, v := range s.services {
		if served["d1"][k] == 0 && served["k1"][k] == clientsPerStep && !s.usesFailedServer(ours[k]) {
			s.Errorf("after %s, only keepalived serves new clients of %+v", after, v)
		}
	}
	s.Logf("after %s, %d servers are removed, and new clients were served %v times", after, removed, served)
}

// usesFailedServer reports whether a server has failed without its check noticing. Which clients get it is chance.
func (s *failingSite) usesFailedServer(table []string) bool {
	return slices.ContainsFunc(failingServers, func(server string) bool {
		return entryOf(table, server) != "" && strings.Contains(s.output(server, "iptables-legacy", "-S", "INPUT"), "-A INPUT")
	})
}
