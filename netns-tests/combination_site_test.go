package netnstests

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// A site's BFD sessions outlast the restart of a worker on a busy machine.
const (
	siteBFDInterval   = 300 * time.Millisecond
	siteBFDMultiplier = 10
)

// combinedSite is the lab of one combination:
//
//	client ---- gw ---- switch ---- directors, w (witness), n1 (etcd), rs1, rs2, k1 (a spare real server)
type combinedSite struct {
	*world
	combination
	file         siteFile
	notifyScript string
	router       *routerlab.Router // nil without BGP
	sessions     []netip.Addr      // the directors' addresses, in the order of the router's protocols
	stopServing  map[string]func() // by host
	down         map[string]bool   // directors whose clusterd does not run
	primary      string            // the director that serves rolePort, or ""
	healed       bool              // it has had its automatic failover
	demote       func()
	judge        *siteJudge
}

func (s *combinedSite) scriptInterval() time.Duration {
	if s.needsIPVS() && !s.has(builtInCheck, onPrimary) {
		return 3 * time.Second // a process is expensive in a guest
	}
	return time.Second
}

// buildSite builds the lab, and starts no daemon. The directors have a release if one is named, and otherwise
// this tree.
func buildSite(t *testing.T, c combination, release string) *combinedSite {
	s := &combinedSite{world: openWorld(t, netns.Options{IPv6: !c.has(ipv4Only)}), combination: c,
		file: siteFile{directors: []string{"d1", "d2"}}, stopServing: map[string]func(){}, down: map[string]bool{}}
	s.check(s.stop()) // a capture of many minutes would fill the memory
	s.stop, s.clusterOnIPv6 = nil, c.has(vipAsSource) && c.has(ipv6Only)
	if c.has(memberTrio) {
		s.file.directors = append(s.file.directors, "d3")
	}
	t.Cleanup(func() {
		for _, stop := range s.stopServing {
			stop()
		}
	})
	s.notifyScript = s.script("notify.sh", `echo "$1 $3 $4" >>notify.txt`)
	s.write("notify.txt", "")
	s.addRouter()
	if c.needsIPVS() {
		for _, name := range []string{"rs1", "rs2", "k1"} {
			s.addServer(name)
		}
	}
	for _, d := range s.file.directors {
		s.boot(d)
		if release != "" {
			s.install(d, filepath.Join(os.Getenv(binEnv), release))
		}
	}
	if c.has(onPrimary) {
		s.promote("d2") // not the director with the highest priority
		t.Cleanup(func() { s.demote() })
	}
	return s
}

// promote makes a director the primary.
func (s *combinedSite) promote(d string) {
	s.Helper()
	s.primary, s.demote = d, sync.OnceFunc(s.listen(d, rolePort))
}

// formSite is buildSite, but returns when the directors run the configuration.
func formSite(t *testing.T, c combination, release string) *combinedSite {
	s := buildSite(t, c, release)
	if c.has(standalonePair) {
		s.writeFile()
		for _, d := range s.file.directors {
			s.startDaemon(d)
		}
		return s
	}
	s.formCluster()
	s.ctl("d1", "push", s.writeFile(), "--watch", "0")
	return s
}

func (s *combinedSite) formCluster() {
	s.form(s.file.directors...)
	if s.has(witnessedPair) {
		s.addHost("w")
		s.join("w", "--witness")
	}
	if s.has(onEtcd) {
		s.addHost("n1")
		endpoint := s.etcd("n1")
		s.eventually(20*time.Second, "etcd listens", func() string {
			conn, err := s.lab.Host("d1").DialContext(s.ctx, "tcp", strings.TrimPrefix(endpoint, "http://"))
			if err != nil {
				return err.Error()
			}
			_ = conn.Close()
			return ""
		})
		s.ctl("d1", "migrate", "--to", "etcd", "--etcd", endpoint)
	}
}

// join adds a member as docs/directors.md says.
func (s *combinedSite) join(host string, flags ...string) {
	var made struct{ Token string }
	s.check(json.Unmarshal([]byte(s.ctl(s.operator(), "token", "create", "-o", "json")), &made))
	s.check(os.MkdirAll(s.runDir(host), 0o755))
	s.ctl(host, append([]string{"join", made.Token, "--name", host, "--address", s.address(host), "--state-dir",
		s.stateDir(host)}, flags...)...)
	s.check(s.director(host).Start(s.ctx))
	s.ready(s.operator(), append(s.running(), host)...)
}

// running returns the directors whose clusterd runs.
func (s *combinedSite) running() []string {
	return slices.DeleteFunc(slices.Clone(s.file.directors), func(d string) bool { return s.down[d] })
}

// operator is the director on which commands are run.
func (s *combinedSite) operator() string { return s.running()[0] }

func (s *combinedSite) writeFile() string { return s.write("keepalived.conf", s.render(s.file)) }

// ip runs commands of ip(8) in one process. Those for IPv6 are left out on a site without it.
func (s *combinedSite) ip(host string, commands ...string) {
	s.Helper()
	commands = slices.DeleteFunc(commands, func(c string) bool { return s.has(ipv4Only) && strings.Contains(c, "::") })
	cmd := s.lab.Host(host).Command(s.ctx, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	_, err := cmd.Output()
	s.check(err)
}

func (s *combinedSite) sysctls(host string, settings ...string) {
	s.Helper()
	for _, setting := range settings {
		if key, value, _ := strings.Cut(setting, "="); !s.has(ipv4Only) || !strings.HasPrefix(key, "ipv6") {
			s.check(s.lab.Host(host).Sysctl("net."+key, value))
		}
	}
}

func (s *combinedSite) addHost(name string, commands ...string) {
	s.Helper()
	_, err := s.lab.AddHost(name, addresses[name]+"/24")
	s.check(err)
	commands = append(commands, fmt.Sprintf("address add %v/64 dev eth0 nodad", lanAddress(name, netip.IPv6Loopback())))
	if name != "gw" {
		commands = append(commands, "route add default via "+addresses["gw"], "route add ::/0 via fd02::1")
	}
	s.ip(name, commands...)
}

func (s *combinedSite) serve(host string, port uint16) {
	s.Helper()
	s.stopServing[host] = s.listen(host, port)
}

// listen starts a server. On an LVS director only checks use it, and a listener on a VIP would turn fast takeover off.
func (s *combinedSite) listen(host string, port uint16) (stop func()) {
	s.Helper()
	var err error
	if s.has(lvsVIP) && slices.Contains(s.file.directors, host) {
		stop, err = lab.ServeLoopback(s.lab.Host(host), port)
	} else {
		stop, err = lab.Serve(s.lab.Host(host), lab.TCP, port)
	}
	s.check(err)
	return stop
}

func (s *combinedSite) addServer(name string) {
	var commands []string
	for _, v := range s.vips() {
		if v.balanced {
			commands = append(commands, fmt.Sprintf("address add %v dev lo", v.addr))
		}
	}
	s.addHost(name)
	s.sysctls(name, "ipv4.conf.all.arp_ignore=1", "ipv4.conf.all.arp_announce=2")
	s.ip(name, commands...)
	s.serve(name, farmPort)
}

func (s *combinedSite) addRouter() {
	s.addHost("gw")
	client, err := s.lab.AddHost("client", "203.0.113.10/24")
	s.check(err)
	s.check(client.PlugInto(s.lab.Host("gw")))
	s.sysctls("gw", "ipv4.ip_forward=1", "ipv4.fib_multipath_hash_policy=1", "ipv6.conf.all.forwarding=1",
		"ipv6.fib_multipath_hash_policy=1")
	s.ip("gw", "link set client up", "address add 203.0.113.1/24 dev client", "address add fd03::1/64 dev client nodad")
	s.ip("client", "address add fd03::10/64 dev eth0 nodad", "route add default via 203.0.113.1", "route add ::/0 via fd03::1")
	if !speaksBGP(s.combination) {
		return
	}
	testenv.Need(s, "bird")
	o := routerlab.Options{Kind: routerlab.BIRD, Dir: filepath.Join(s.dir, "gw"), AS: 65000, GracefulRestart: true,
		BFDInterval: siteBFDInterval, BFDMultiplier: siteBFDMultiplier}
	for _, d := range []string{"d1", "d2", "d3", "d4"} {
		for _, v := range s.routedFamilies() {
			s.sessions = append(s.sessions, lanAddress(d, v.addr))
			o.Neighbors = append(o.Neighbors, routerlab.Neighbor{Addr: lanAddress(d, v.addr), AS: 65010, BFD: true,
				OwnFamily: true})
		}
	}
	s.router, err = routerlab.Start(s.ctx, routerlab.On(s.lab.Host("gw")), o)
	s.check(err)
}

// boot gives a director a fresh kernel, and starts its tracked service.
func (s *combinedSite) boot(d string) {
	s.addHost(d)
	s.serve(d, localPort)
}

// powerOff removes a director's kernel and run directory.
func (s *combinedSite) powerOff(d string) {
	s.down[d] = true
	s.check(lab.CutPower(s.lab.Host(d)))
	s.check(s.director(d).ForgetBoot())
	s.stopServing[d]()
	s.check(s.lab.Remove(d))
	s.check(os.RemoveAll(s.runDir(d)))
}

func (s *combinedSite) startDaemon(d string) {
	director := s.director(d)
	if s.has(standalonePair) {
		director.Flags = []string{"-f", filepath.Join(s.dir, "keepalived.conf"), "-i", d}
	}
	s.check(director.Start(s.ctx))
	delete(s.down, d)
}

func (s *combinedSite) stopDaemon(d string) {
	s.down[d] = true
	s.end(d, "clusterd", syscall.SIGTERM)
}
