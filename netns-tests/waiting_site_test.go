package netnstests

import (
	"bytes"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// waitingSite is a pair whose clients wait on its VIPs, and send nothing:
//
//	client ---- gw ---- switch ---- d1, d2, and k1, which is a client on the directors' network
type waitingSite struct {
	*combinedSite
	conf waitingConf
}

// waitingConf is what varies in the file.
type waitingConf struct {
	primary  bool   // both instances track a primary
	instance string // more lines for each instance
	cluster  string
	scripts  string // vrrp_script blocks
	without  string // a director that has no instance
}

const (
	releaseOn = " release_clients on\n"
	// releaseLimit is the time from the VIP's arrival until every client has an error.
	releaseLimit = 2 * time.Second
	// knownAfter is the age from which the backups know a connection.
	knownAfter = time.Second
)

var waitingVIPs = []netip.Addr{vip, netip.MustParseAddr("fd02::241")}

func (c waitingConf) String() string {
	text, track := "global_defs {\n script_user root\n enable_script_security\n}\n"+c.scripts, ""
	if c.primary {
		text += fmt.Sprintf("vrrp_script role {\n HTTP_GET {\n  connect_port %d\n  url {\n   path /\n  }\n }\n"+
			" interval 0.25\n timeout 10\n primary\n}\n", rolePort)
		track = " track_script {\n  role\n }\n"
	}
	for k, a := range waitingVIPs {
		instance := fmt.Sprintf("vrrp_instance VI_%c {\n interface eth0\n virtual_router_id %d\n @d1 priority 250\n"+
			" @d2 priority 200\n virtual_ipaddress {\n  %v/%d\n }\n%s%s}\n", 'A'+k, 51+k, a, []int{24, 64}[k], track, c.instance)
		for line := range strings.Lines(instance) {
			text += either(c.without == "" || strings.HasPrefix(line, " @"), "", "@^"+c.without+" ") + line
		}
	}
	if c.cluster != "" {
		text += "cluster {\n" + c.cluster + "}\n"
	}
	return text
}

// newWaitingSite builds the lab, and starts no daemon.
func newWaitingSite(t testing.TB, conf waitingConf, store trait) *waitingSite {
	testenv.Need(t, "nft", "ss")
	c := parseCombination("pair-plain-dual-" + string(store))
	s := &waitingSite{conf: conf, combinedSite: &combinedSite{world: openWorld(t, netns.Options{IPv6: true}), combination: c,
		file: siteFile{directors: pair}, stopServing: map[string]func(){}, down: map[string]bool{}, demote: func() {}}}
	s.check(s.stop())
	s.stop = nil
	s.Cleanup(func() {
		for _, stop := range s.stopServing {
			stop()
		}
		s.demote()
	})
	s.addRouter()
	s.addHost("k1")
	for _, d := range pair {
		s.boot(d)
	}
	if conf.primary {
		s.promote("d1")
	}
	return s
}

// queuedWaitingSite is newWaitingSite for a parallel test.
func queuedWaitingSite(t *testing.T, conf waitingConf, store trait) *waitingSite {
	t.Parallel()
	needLab(t)
	occupy(t, inNamespaces, estimate(t))
	return newWaitingSite(t, conf, store)
}

func (s *waitingSite) push() {
	s.ctl("d1", "push", s.write("keepalived.conf", s.conf.String()), "--watch", "0")
}

// begin forms the cluster, and returns when d1 has the VIPs.
func (s *waitingSite) begin() {
	s.formCluster()
	s.push()
	s.arrives("d1")
	s.comesToPrint(15*time.Second, "d2", "status", "HEALTHY")
}

// hasVIP also looks at virtual interfaces.
func (s *waitingSite) hasVIP(host string, a netip.Addr) bool {
	var all []net.Addr
	s.check(s.lab.Host(host).Do(func() (err error) {
		all, err = net.InterfaceAddrs()
		return err
	}))
	return slices.ContainsFunc(all, func(o net.Addr) bool { return strings.HasPrefix(o.String(), a.String()+"/") })
}

// leaves waits until a host has no VIP.
func (s *waitingSite) leaves(host string) {
	s.Helper()
	s.eventually(10*time.Second, "the VIPs leave "+host, func() string {
		return either(slices.ContainsFunc(waitingVIPs, func(a netip.Addr) bool { return s.hasVIP(host, a) }), "they stay", "")
	})
}

// arrives returns when a host has both VIPs.
func (s *waitingSite) arrives(host string) time.Time {
	s.Helper()
	lacks := func(a netip.Addr) bool { return !s.hasVIP(host, a) }
	for end := time.Now().Add(15 * time.Second * patience); slices.ContainsFunc(waitingVIPs, lacks); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			s.Fatalf("%s does not get the VIPs", host)
		}
	}
	return time.Now()
}

func (s *waitingSite) onSwitch(script string) {
	s.Helper()
	if out, err := s.lab.Switch().Command(s.ctx, "sh", "-c", script).CombinedOutput(); err != nil {
		s.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (s *waitingSite) switchTo(d string) {
	s.demote()
	s.promote(d)
}

// cutPower leaves the director's programs no chance to say goodbye.
func (s *waitingSite) cutPower(d string) {
	s.down[d] = true
	s.check(lab.CutPower(s.lab.Host(d)))
}

// connect opens a connection that has had one answer from a server, and has no keepalive.
func (s *waitingSite) connect(from string, to netip.AddrPort, server string) net.Conn {
	s.Helper()
	var conn net.Conn
	s.eventually(5*time.Second, fmt.Sprint(server, " answers at ", to), func() string {
		err := s.lab.Host(from).Do(func() (err error) {
			conn, err = (&net.Dialer{Timeout: time.Second, KeepAlive: -1}).DialContext(s.ctx, "tcp", to.String())
			return err
		})
		if err != nil {
			return err.Error()
		}
		if got := answerOn(conn); got != server {
			_ = conn.Close()
			return got
		}
		return ""
	})
	s.Cleanup(func() { _ = conn.Close() })
	return conn
}

// answerOn returns the name of the lab's server at the other end, or an error's text.
func answerOn(conn net.Conn) string {
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	reply := make([]byte, 1000)
	_, err := conn.Write([]byte("GET / HTTP/1.1\r\nHost: lab\r\n\r\n"))
	if err != nil {
		return err.Error()
	}
	n, err := conn.Read(reply)
	if err != nil {
		return err.Error()
	}
	_, name, _ := strings.Cut(string(reply[:n]), "\r\n\r\n")
	return strings.TrimSpace(name)
}

// wait opens one connection from each client to each VIP.
func (s *waitingSite) wait(port uint16, server string) (list []net.Conn) {
	s.Helper()
	for _, from := range []string{"client", "k1"} {
		for _, a := range waitingVIPs {
			list = append(list, s.connect(from, netip.AddrPortFrom(a, port), server))
		}
	}
	return list
}

// sockets returns a host's established connections that match a filter of ss.
func (w *world) sockets(host, filter string) []string {
	w.Helper()
	out, err := w.lab.Host(host).Command(w.ctx, "ss", "-Htn", "state", "established", filter).Output()
	w.check(err)
	return slices.Collect(strings.Lines(string(out)))
}

func onVIPs(end string) string {
	return fmt.Sprintf("%s %v or %[1]s [%[3]v]", end, waitingVIPs[0], waitingVIPs[1])
}

// waiting returns the clients' connections to the VIPs, as their own kernels have them.
func (s *waitingSite) waiting() []string {
	return slices.Concat(s.sockets("client", onVIPs("dst")), s.sockets("k1", onVIPs("dst")))
}

// releasesAt causes a move, and checks that it ends all of the clients' connections. It returns their number.
func (s *waitingSite) releasesAt(name, to string, cause func()) (count int) {
	s.Helper()
	time.Sleep(knownAfter)
	count = len(s.waiting())
	var causing sync.WaitGroup // a command may return only after the move
	causing.Go(cause)
	defer causing.Wait()
	arrived, limit := s.arrives(to), releaseLimit
	if !testenv.Soak() {
		limit *= patience
	}
	for left := s.waiting(); len(left) > 0; left = s.waiting() {
		if time.Since(arrived) > limit {
			s.Fatalf("%s: %d of %d clients still wait after %v:\n%s", name, len(left), count, limit, strings.Join(left, ""))
		}
		time.Sleep(20 * time.Millisecond)
	}
	s.Logf("%s: %d clients had an error within %v", name, count, time.Since(arrived).Round(10*time.Millisecond))
	return count
}

// closes waits until a host has no connection that matches a filter of ss.
func (s *waitingSite) closes(host, filter string) {
	s.Helper()
	s.eventually(releaseLimit, host+" closes its side", func() string { return strings.Join(s.sockets(host, filter), "") })
}

// survive checks that connections still lead to a server.
func (s *waitingSite) survive(after string, conns []net.Conn, server string) {
	s.Helper()
	for _, c := range conns {
		if got := answerOn(c); got != server {
			s.Fatalf("after %s, the connection from %v to %v has ended: %s", after, c.LocalAddr(), c.RemoteAddr(), got)
		}
	}
}

// noClientOnDisk fails if a director's state or run directory has a client's address.
func (s *waitingSite) noClientOnDisk(d string) {
	s.Helper()
	root := os.DirFS(s.dir)
	s.check(fs.WalkDir(root, d, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			data, _ := fs.ReadFile(root, path) // it may be gone
			if bytes.Contains(data, []byte("203.0.113.10")) || bytes.Contains(data, []byte{203, 0, 113, 10}) {
				s.Errorf("%s has the client's address", path)
			}
		}
		return nil
	}))
	if strings.Contains(s.logOf(d), "203.0.113.10") {
		s.Errorf("the log of %s has the client's address", d)
	}
}
