package netnstests

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/lab"
	"quorate/sim/netns"
)

// layoutSite is a pair of directors on a layout. d1 is the first owner.
type layoutSite struct {
	*world
	layoutCell
	kind       daemonKind
	conf       string // the file's path
	ownedSince time.Time

	began time.Time     // of the fault
	late  time.Duration // the longest delay of one of its steps
}

// newLayoutSite returns once d1 serves every client.
func newLayoutSite(t *testing.T, c layoutCell, kind daemonKind) *layoutSite {
	s := &layoutSite{world: openWorld(t, netns.Options{IPv6: c.layout.ipv6}), layoutCell: c, kind: kind}
	s.check(s.stop()) // recording every frame of every lab costs too much
	s.addNeighbours()
	// A switch floods to its newest port first. So if both directors answer an ARP request, d1 wins.
	for _, d := range slices.Backward(pair) {
		s.addDirector(d)
		s.configure(d)
	}
	if c.layout.ipv6 {
		time.Sleep(3 * time.Second) // duplicate address detection
	}
	s.writeFile()
	if kind == kindCluster {
		_, err := lab.Form(s.ctx, lab.FormOptions{Config: s.conf}, s.member("d1"), s.member("d2"))
		s.check(err)
	} else {
		s.startDaemon("d1")
		s.awaitAdvert()
		s.startDaemon("d2")
	}
	s.ownedSince = time.Now()
	return s
}

func (s *layoutSite) addHost(name, address string) *netns.Host {
	h, err := s.lab.AddHost(name, address+"/24")
	s.check(err)
	return h
}

// runScript runs one of the layout's scripts.
func (s *layoutSite) runScript(host, script string) {
	s.Helper()
	s.sh(host, fmt.Sprintf("set -e; PATH=$PATH:/usr/sbin:/sbin N=%d\n%s", s.lab.Host(host).Addr().As4()[3], script))
}

func (s *layoutSite) addNeighbours() {
	l := s.layout
	if !l.noGateway {
		gw := s.addHost("gw", addresses["gw"])
		s.check(s.addHost("far", "203.0.113.10").PlugInto(gw))
		s.runScript("gw", "sysctl -w net.ipv4.ip_forward=1; ip link set far up\n"+
			"ip address add 203.0.113.1/24 dev far\n"+l.gateway)
		s.runScript("far", "ip route add default via 203.0.113.1\n"+
			either(l.ipv6, "ip address add fd03::10/64 dev eth0 nodad; ip route add default via fd03::1", ""))
	}
	if slices.ContainsFunc(l.clients, func(c layoutClient) bool { return c.host == "client" }) {
		s.addHost("client", addresses["client"])
		s.runScript("client", l.client)
	}
	if l.inner != "" {
		s.check(s.addHost("k1", addresses["k1"]).AddCard("eth1", secondSwitch))
		s.runScript("k1", "ip link set eth0 down\n"+l.inner)
	}
}

func (s *layoutSite) addDirector(d string) {
	h := s.addHost(d, addresses[d])
	for i, switchName := range s.layout.cards {
		s.check(h.AddCard(fmt.Sprint("eth", i+1), switchName))
	}
}

const haproxyFrontend = `global
    nbthread 1
    maxconn 200
frontend web
    mode http
    bind :::80 v4v6
    timeout client 5m
    monitor-uri /%%
    http-request return status 200 content-type text/plain string %s
`

// configure sets up a director's network and starts its server, whose responses end with the director's name.
func (s *layoutSite) configure(d string) {
	s.runScript(d, s.layout.director)
	switch s.file.proxy {
	case "":
		s.web(d)
	case "haproxy":
		s.start(d, "haproxy", "-db", "-f", s.write(d+".cfg", fmt.Sprintf(haproxyFrontend, d)))
	case "nginx":
		conf := strings.Replace(fmt.Sprintf(nginxConf, d), "listen 80;", "listen [::]:80 ipv6only=off;", 1)
		if s.layout.relays {
			s.webOn(d, 8080)
			const upstream = "upstream app { server [fd02::210]:8080; server [fd02::211]:8080; }\n"
			conf = strings.NewReplacer("server {", upstream+"server {",
				"return 200", "proxy_pass http://app; proxy_set_body").Replace(conf)
		}
		dir := filepath.Join(s.dir, d+"-nginx")
		s.check(os.MkdirAll(dir, 0o755))
		s.start(d, "nginx", "-p", dir, "-c", s.write(d+"-nginx/nginx.conf", conf), "-e", "stderr")
	}
}

// ownKeywords matches the example's cluster block and its built-in check. No fault makes that check fail, and
// running curl in its place five times a second would load the machine.
var ownKeywords = regexp.MustCompile(`(?ms)^(cluster|vrrp_script \w+) \{$.*?^\}$|track_script \{ \w+ \}`)

func (s *layoutSite) writeFile() {
	text := s.layout.adapt(s.file.text(string(readFile(s, "../examples/nginx.conf"))))
	if s.kind == kindKeepalived && s.file.proxy != "" {
		// With short intervals quorate raises its own priority. keepalived must be told to.
		text = "global_defs {\nvrrp_priority -20\n}\n" + ownKeywords.ReplaceAllString(text, "")
	}
	s.conf = s.write("keepalived.conf", text)
}

func (s *layoutSite) member(d string) lab.Director {
	m := s.director(d)
	m.Address = strings.Replace(m.Address, "192.168.2", s.layout.members, 1)
	return m
}

func (s *layoutSite) startDaemon(d string) {
	if s.kind == kindCluster {
		s.startClusterd(d)
	} else {
		s.keepalived(d, s.conf)
	}
}

// awaitAdvert returns when the next advert enters any switch.
func (s *layoutSite) awaitAdvert() {
	filter, err := bpf.Assemble(controlFrames)
	s.check(err)
	var conn *packet.Conn
	s.check(s.lab.Switch().Do(func() (err error) {
		conn, err = packet.Listen(&net.Interface{}, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: filter})
		return err
	}))
	defer conn.Close()
	s.check(conn.SetDeadline(time.Now().Add(15 * time.Second * patience)))
	for frame := make([]byte, 128); ; {
		if _, _, err := conn.ReadFrom(frame); err != nil {
			s.Fatalf("%s sends no advert: %v", s.kind, err)
		}
		family := binary.BigEndian.Uint16(frame[12:])
		if family == unix.ETH_P_IP || family == unix.ETH_P_IPV6 && frame[20] == 112 {
			return
		}
	}
}

// layoutFault is an event in a site, whose last step comes after length.
type layoutFault struct {
	name      string
	length    time.Duration
	play      func(s *layoutSite)
	order     func(s *layoutSite) // for an event that a command causes; it returns when the event begins
	twoOwners bool                // it leaves both directors with the VIP, so chance would decide which answers ARP first
	on        []string            // the layouts that get it; the default is all
}

const (
	// downTime lets the survivor take over, and then ask its neighbours whether it is isolated.
	downTime = 8 * time.Second
	// spanningTree is how long a port that has just got its carrier passes nothing.
	spanningTree = 15 * time.Second
	switchOutage = 20 * time.Second
)

var layoutFaults = []layoutFault{
	{name: "none"},
	{name: "power", play: func(s *layoutSite) { s.powerOff("d1") }},
	{name: "reboot-backup", length: downTime + spanningTree,
		play: func(s *layoutSite) { s.reboot("d2", netns.FirstSwitch) }},
	{name: "reboot-owner", length: downTime + spanningTree,
		play: func(s *layoutSite) { s.reboot("d1", netns.FirstSwitch) }},
	{name: "cut", length: downTime, play: func(s *layoutSite) {
		s.step(0, s.forwarding("d1", false))
		s.step(downTime, s.forwarding("d1", true))
	}},
	{name: "pause", length: downTime, play: func(s *layoutSite) {
		s.step(0, s.forwarding("d1", false))
		s.check(s.lab.Host("d1").Kill(unix.SIGSTOP))
		s.step(downTime, s.forwarding("d1", true))
		s.step(downTime, func() error { return s.lab.Host("d1").Kill(unix.SIGCONT) })
	}},
	{name: "move", order: (*layoutSite).move},
	// The owner's switch fails. The gateway was on it too, and returns on another port. The new owner then waits
	// for the port of another owner to open.
	{name: "switch", length: switchOutage + 10*time.Second, on: []string{"flat", "long-arp"}, play: func(s *layoutSite) {
		s.step(0, s.forwarding("gw", false))
		s.step(0, s.forwarding("d1", false))
		s.check(s.lab.Host("d1").Link(false))
		s.step(switchOutage, s.forwarding("gw", true))
		s.expireNeighbours("gw") // otherwise a random timer of its kernel would decide
	}},
	{name: "mute", twoOwners: true, on: []string{"flat", "unicast", "long-arp"}, play: func(s *layoutSite) {
		s.nft("d1", "table inet mute { chain out { type filter hook output priority 0; meta l4proto 112 drop; }; }")
	}},
	// Only the network for VRRP runs spanning tree.
	{name: "reboot-vrrp-port", length: downTime + spanningTree, on: []string{"vrrp-net", "crossover", "v6-heartbeat"},
		play: func(s *layoutSite) { s.reboot("d1", secondSwitch) }},
	// A full conntrack table drops what would need a new entry, and sending an advert fails with EPERM.
	{name: "table-full", twoOwners: true, on: []string{"flat", "unicast"}, play: func(s *layoutSite) {
		const rules = "meta l4proto 112 drop; iif != lo tcp flags == syn drop"
		s.nft("d1", "table inet full {\nchain in { type filter hook input priority 0; "+rules+"; }\n"+
			"chain out { type filter hook output priority 0; "+rules+"; }\n}\n")
		s.late = time.Since(s.began)
	}},
}

// step acts at an offset from the start of the fault, and records by how much it was late.
func (s *layoutSite) step(offset time.Duration, act func() error) {
	s.sleepUntil(offset)
	s.check(act())
	s.late = max(s.late, time.Since(s.began.Add(offset)))
}

func (s *layoutSite) sleepUntil(offset time.Duration) { time.Sleep(time.Until(s.began.Add(offset))) }

func (s *layoutSite) forwarding(host string, on bool, switches ...string) func() error {
	return func() error { return s.lab.Host(host).Forward(on, switches...) }
}

// powerOff blocks the ports first, because stopping the processes takes a varying time.
func (s *layoutSite) powerOff(d string) {
	s.step(0, s.forwarding(d, false))
	s.check(lab.CutPower(s.lab.Host(d)))
	s.check(s.director(d).ForgetBoot())
	s.check(os.RemoveAll(s.runDir(d)))
	s.check(s.lab.Remove(d))
}

// reboot gives a director a new kernel. Only one switch runs spanning tree.
func (s *layoutSite) reboot(d, blocking string) {
	s.powerOff(d)
	s.sleepUntil(downTime - time.Second)
	s.addDirector(d)
	s.check(s.lab.Host(d).Forward(false, blocking))
	s.configure(d)
	s.step(downTime, func() error { s.startDaemon(d); return nil })
	s.step(downTime+spanningTree, s.forwarding(d, true, blocking))
}

// move takes d1 out of service in the least disruptive way that its daemon offers, and waits until d2 has the VIP.
func (s *layoutSite) move() {
	if s.kind == kindKeepalived {
		s.signal(termSignal, s.running("d1", "keepalived")[0])
	} else {
		// The command runs until the last connection has ended. Its output goes to the director's log.
		s.start("d1", s.director("d1").Clusterctl, "--socket", s.socket("d1"), "drain", "d1", "--yes")
	}
	s.eventually(10*time.Second, fmt.Sprint(s.kind, " moves the VIP"), func() string {
		return either(s.hasMoved(), "", "d2 lacks it")
	})
}

// hasMoved reports whether d2 has the VIP.
func (s *layoutSite) hasMoved() bool {
	var all []net.Addr
	s.check(s.lab.Host("d2").Do(func() (err error) {
		all, err = net.InterfaceAddrs()
		return err
	}))
	return slices.ContainsFunc(all, func(a net.Addr) bool { return strings.HasPrefix(a.String(), s.layout.clients[0].vip+"/") })
}

// expireNeighbours makes hosts resolve their neighbours again, as they do every minute or so.
func (s *layoutSite) expireNeighbours(hosts ...string) {
	for _, h := range hosts {
		keeps := s.fault.twoOwners || h == "gw" && s.layout.keepsARP
		if s.lab.Host(h) != nil && !keeps {
			s.runScript(h, "ip neighbour flush all")
		}
	}
}
