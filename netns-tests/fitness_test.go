package netnstests

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/config"
	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// twoArmed is a lab for testdata/two-armed.conf.
type twoArmed struct {
	*farm
	conf  string
	delay time.Duration // delay_loop
	held  lab.Conns
	peer  bool // keepalived runs, whose losses are only logged
}

// newTwoArmed uses the default delay_loop in a soak.
func newTwoArmed(t *testing.T) *twoArmed {
	s := &twoArmed{farm: &farm{world: newWorld(t, "d1", "d2", "rs1", "rs2", "client")}, delay: time.Minute}
	line := ""
	if !testenv.Soak() {
		s.delay, line = 10*time.Second, "delay_loop 10"
	}
	s.conf = strings.ReplaceAll(string(readFile(t, "testdata/two-armed.conf")), "    DELAY", "    "+line)
	s.inSwitch("ip link add inner type bridge; ip link set inner up")
	for _, h := range []string{"d1", "d2", "rs1", "rs2"} {
		s.plugInner(h)
	}
	for _, rs := range []string{"rs1", "rs2"} {
		s.script(rs, `cd /proc/sys/net/ipv4/conf; echo 1 >all/arp_ignore; echo 2 >all/arp_announce
ip address add 192.168.2.240/32 dev lo; ip rule add from 10.0.0.0/24 to 192.168.2.0/24 table 9
ip route add default via 10.0.0.1 table 9`)
		s.webOn(rs, 80)
		s.webOn(rs, 83)
	}
	return s
}

func (s *twoArmed) inSwitch(script string) {
	s.Helper()
	if out, err := s.lab.Switch().Command(s.ctx, "sh", "-ec", script).CombinedOutput(); err != nil {
		s.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// plugInner gives a host eth1, whose cable ends in the switch's port in-HOST.
func (s *twoArmed) plugInner(host string) {
	s.Helper()
	var ns *os.File
	s.check(s.lab.Host(host).Do(func() (err error) {
		ns, err = os.Open("/proc/thread-self/ns/net")
		return err
	}))
	defer func() { _ = ns.Close() }()
	s.inSwitch("ip link del in-" + host + " 2>/dev/null || true") // of a host that has lost its power
	s.check(s.lab.Switch().Do(func() error {
		return netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "in-" + host, TxQLen: -1},
			PeerName: "eth1", PeerNamespace: netlink.NsFd(ns.Fd())})
	}))
	s.inSwitch("ip link set in-" + host + " master inner up")
	s.script(host, fmt.Sprintf("ip address add 10.0.0.%d/24 dev eth1; ip link set eth1 up; "+
		"echo 1 >/proc/sys/net/ipv4/ip_forward", netip.MustParseAddr(addresses[host]).As4()[3]))
}

// open adds connections through NAT and DR.
func (s *twoArmed) open() {
	s.Helper()
	for _, port := range []uint16{80, 83} {
		conns, err := s.clientOf(netip.AddrPortFrom(vip, port)).OpenMany(s.ctx, 20)
		s.check(err)
		s.Cleanup(conns.Close)
		s.held = append(s.held, conns...)
	}
}

func (s *twoArmed) survive(event string) {
	s.Helper()
	switch broken, why := s.held.Ask(); {
	case s.peer:
		s.Logf("keepalived, %s: lost %d of %d connections", event, broken, len(s.held))
	case broken > 0:
		s.Fatalf("%s: lost %d of %d connections: %v", event, broken, len(s.held), why)
	default:
		s.Logf("%s: lost none of %d connections", event, len(s.held))
	}
}

var serverInService = regexp.MustCompile(`-r 10\..* -w [1-9]`)

// awaitServers waits until a director gives new clients to so many real servers.
func (s *twoArmed) awaitServers(host string, want int) {
	s.Helper()
	s.eventually(s.delay+30*time.Second, fmt.Sprintf("%s uses %d real servers", host, want), func() string {
		out, err := s.lab.Host(host).Command(s.ctx, "ipvsadm", "-Sn").Output()
		if s.check(err); len(serverInService.FindAll(out, -1)) == want {
			return ""
		}
		time.Sleep(500 * time.Millisecond)
		return "it has: " + string(out)
	})
}

func (s *twoArmed) startCluster() {
	s.form(pair...)
	s.ctl("d1", "push", s.write("keepalived.conf", s.conf), "--watch", "0")
	s.owned(60*time.Second, "d1", vip, pair...)
}

// pullCable has the owner's cable out until its checks have failed, if they depend on that cable.
func (s *twoArmed) pullCable(port string, synced func()) {
	s.open()
	synced()
	s.inSwitch("ip link set " + port + " down")
	s.owned(30*time.Second, "d2", vip, pair...)
	if port == "in-d1" {
		s.awaitServers("d1", 0)
	} else {
		time.Sleep(s.delay + 10*time.Second)
	}
	s.open()
	s.survive(port + " is out")
	s.inSwitch("ip link set " + port + " up")
	began := time.Now()
	s.owned(60*time.Second, "d1", vip, pair...)
	s.Logf("d1 took the VIP back after %v", time.Since(began).Round(100*time.Millisecond))
	if s.peer { // its clients wait for the next check
		s.awaitServers("d1", 4)
	}
	s.survive(port + " is back")
	s.open()
}

// A director whose cable returns takes the VIP back with its real servers and all connections. A soak has the
// default delay_loop, pulls both cables, and repeats that with standalone directors and with keepalived.
func TestCableReturns(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newTwoArmed(t)
	s.startCluster()
	synced := func() { s.shared(len(s.held), pair...) }
	s.pullCable("in-d1", synced)
	if !testenv.Soak() {
		return
	}
	s.pullCable("d1", synced)
	file := s.write("keepalived.conf", "global_defs {\n lvs_sync_daemon eth0 OUTSIDE\n}\n"+s.conf)
	keepalived, _ := testenv.Find("keepalived")
	for _, s.peer = range []bool{false, true} {
		s.held.Close()
		s.held = nil
		for _, d := range pair {
			s.reboot(d)
		}
		for _, d := range pair {
			if s.peer {
				s.start(d, keepalived, "-n", "-l", "-f", file, "-i", d)
			} else {
				s.alone(d)
			}
		}
		s.owned(60*time.Second, "d1", vip, pair...)
		s.awaitServers("d1", 4)
		s.pullCable("in-d1", func() { time.Sleep(3 * time.Second) })
	}
}

// reboot leaves a director with an empty kernel and no daemon.
func (s *twoArmed) reboot(host string) {
	s.Helper()
	s.fail(host)
	_, err := s.lab.AddHost(host, addresses[host]+"/24")
	s.check(err)
	s.check(os.RemoveAll(s.runDir(host)))
	s.plugInner(host)
}

// While etcd is down, a rebooted director leaves the VIP with the owner that has the connections. While etcd is
// too full, status says that sync is paused, and an undrained director waits.
func TestFitnessWithoutEtcd(t *testing.T) {
	if !inGuest(t) {
		return
	}
	t.Setenv("ETCD_QUOTA_BACKEND_BYTES", fmt.Sprint(32<<20))
	s := newTwoArmed(t)
	endpoint := s.etcd("client")
	s.startCluster()
	s.ctl("d1", "migrate", "--to", "etcd", "--etcd", endpoint)
	s.comesToPrint(60*time.Second, "d1", "status", "HEALTHY", "etcd")
	s.open()
	s.shared(len(s.held), pair...)

	s.end("client", "etcd", termSignal)
	s.reboot("d1")
	s.owned(30*time.Second, "d2", vip, pair...)
	s.startClusterd("d1")
	s.steady(config.FlowsWait+15*time.Second, "d2", vip, pair...)
	s.comesToPrint(10*time.Second, "d1", "status", "stays owner for now", "connection sync")
	s.survive("etcd is down")
	s.etcd("client")
	s.owned(60*time.Second, "d1", vip, pair...)
	s.survive("etcd is back")
	s.comesToPrint(60*time.Second, "d1", "status", "etcd ok")

	s.ctl("d1", "drain", "d1", "--yes")
	s.fillEtcd(endpoint, 18)
	time.Sleep(11 * time.Second) // until the directors look at its usage again
	s.open()
	s.comesToPrint(30*time.Second, "d1", "status", "DEGRADED", "connection sync is paused", "at least 40 connections", "quota")
	s.prints("d1", "sync status", 0, "paused", "quota", "!firewall")
	s.prints("d1", "undrain d1", 0, "has not moved back yet")
	s.steady(10*time.Second, "d2", vip, pair...)
	s.survive("etcd is full")
}

// fillEtcd stores so many MiB, as another user of that etcd would.
func (s *twoArmed) fillEtcd(endpoint string, mebibytes int) {
	client := http.Client{Transport: &http.Transport{DialContext: s.lab.Host("d1").DialContext}}
	for k := range mebibytes {
		body, err := json.Marshal(map[string][]byte{"key": fmt.Append(nil, "/other/", k), "value": make([]byte, 1<<20)})
		s.check(err)
		r, err := client.Post(endpoint+"/v3/kv/put", "application/json", bytes.NewReader(body))
		s.check(err)
		if _ = r.Body.Close(); r.StatusCode != http.StatusOK {
			s.Fatalf("etcd answers %s", r.Status)
		}
	}
}

// A firewall drops the probed port on the director with the higher priority. It gets the VIP only by --force,
// or when the owner is gone.
func TestFirewallOnBackup(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2", "client")
	w.web("d1")
	w.web("d2")
	w.form(pair...)
	w.ctl("d1", "push", w.write("probe.conf", pairConf+"cluster {\n vip_probe 192.168.2.240 80\n}\n"))
	w.owned(15*time.Second, "d1", vip, pair...)
	w.ctl("d1", "drain", "d1", "--yes")
	time.Sleep(6 * time.Second) // the host checks that followed the move are over
	w.dropPort("d1", "80")
	w.comesToPrint(5*time.Second, "d2", "status -o json", `"reason": "host"`) // the next periodic run is later
	w.comesToPrint(45*time.Second, "d2", "status", "DEGRADED", "the firewall drops client packets")
	served := func() {
		t.Helper()
		if e := w.clientOf(netip.AddrPortFrom(vip, 80)).Ask(w.ctx); e.Err != nil {
			t.Fatal(e.Err)
		}
	}

	w.prints("d1", "undrain d1", 0, "no VIP moves back", "d1 would drop client traffic")
	w.steady(6*time.Second, "d2", vip, pair...)
	w.comesToPrint(10*time.Second, "d2", "status", "stays owner for now", "would drop client traffic", "d1 !path.finding")
	w.comesToPrint(10*time.Second, "d2", "why VI_1", "d1 has not preempted since")
	w.prints("d2", "failover VI_1 --to d1 --yes", 7, "d1 would fail clients", "--force")
	w.prints("d2", "drain d2 --yes", 7, "d1 would fail clients", "--force")
	served()
	w.prints("d2", "failover VI_1 --to d1 --yes --force", 1, "warning: d1 may serve VI_1 worse than d2", "have not passed again")
	w.ctl("d2", "failover", "VI_1", "--to", "d2", "--yes")
	w.ctl("d2", "failover", "--undo", "VI_1")
	w.steady(6*time.Second, "d2", vip, pair...)
	served()

	w.sh("d1", "nft delete table inet block")
	w.owned(30*time.Second, "d1", vip, pair...)
	served()
}
