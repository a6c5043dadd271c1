package netnstests

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// kinds are the services of testdata/flows.conf.
var kinds = []struct{ name, addr string }{
	{"NAT", "192.168.2.240:80"}, {"persistent", "192.168.2.240:81"}, {"IPv6", "[fd02::240]:80"},
	{"DR", "192.168.2.240:83"}, {"TUN", "192.168.2.240:84"}, {"fwmark", "192.168.2.240:85"},
}

// farm is a lab for testdata/flows.conf.
type farm struct {
	*world
	kept []keptConn
	loss int // percent of what directors say to each other, but for VRRP
}

type keptConn struct {
	kind string
	talk bool // a request now and then, else it is silent until it is asked
	*lab.Conn
}

func (f *farm) script(host, text string) {
	f.Helper()
	if out, err := f.lab.Host(host).Command(f.ctx, "sh", "-ec", text).CombinedOutput(); err != nil {
		f.Fatalf("%s on %s: %v\n%s", text, host, err, out)
	}
}

// forwards is what makes a host one that balances: it forwards, and marks port 85.
const forwards = `
cd /proc/sys/net
echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding
echo 0 >ipv4/conf/all/send_redirects; echo 0 >ipv4/conf/eth0/send_redirects
iptables-legacy -t mangle -A PREROUTING -d 192.168.2.240 -p tcp --dport 85 -j MARK --set-mark 1`

// serves is what a real server needs: masqueraded connections go back through the directors,
// others have the virtual address on lo.
const serves = `
cd /proc/sys/net
echo 1 >ipv4/conf/all/arp_ignore; echo 2 >ipv4/conf/all/arp_announce
echo 0 >ipv4/conf/all/accept_redirects; echo 0 >ipv4/conf/eth0/accept_redirects
echo 0 >ipv6/conf/eth0/accept_redirects # all share one wire
ip address add 192.168.2.240/32 dev lo
ip rule add from 10.0.0.0/24 table 9; ip route add default via 10.0.0.1 table 9
ip -6 rule add from fd00::/64 table 9; ip -6 route add default via fd00::1 table 9
ip link set tunl0 up`

// plug gives a host its other addresses: IPv6, and those of the inner network.
func (f *farm) plug(host string) {
	f.Helper()
	_, last, _ := strings.Cut(addresses[host], "192.168.2.")
	text := `
cd /proc/sys/net/ipv6/conf; echo 0 >eth0/accept_dad; echo 0 >eth0/router_solicitations
echo 0 >all/disable_ipv6
ip address add fd02::` + last + `/64 dev eth0`
	if host != "client" {
		text += "\nip address add fd00::" + last + "/64 dev eth0; ip address add 10.0.0." + last +
			"/24 dev eth0"
	}
	switch host[0] {
	case 'd':
		text += forwards
		if f.loss > 0 {
			// Only on the wire: a kernel's reports to its own daemon, over lo, have the same source address.
			text += fmt.Sprintf("\niptables-legacy -A INPUT -i eth0 -s 192.168.2.208/29 ! -p 112 -m statistic "+
				"--mode random --probability %.2f -j DROP", float64(f.loss)/100)
		}
	case 'r':
		text += serves
	}
	f.script(host, text)
}

func newFarm(t *testing.T) *farm {
	t.Helper()
	testenv.Need(t, "iptables")
	f := &farm{world: newWorld(t, "d1", "d2", "d3", "rs1", "rs2", "client")}
	for _, h := range f.lab.Hosts() {
		f.plug(h.Name())
	}
	for _, rs := range []string{"rs1", "rs2"} {
		for _, port := range []uint16{80, 83, 84} {
			f.webOn(rs, port)
		}
	}
	return f
}

// hold opens connections of each kind. Every other one talks.
func (f *farm) hold(ctx context.Context, each int) {
	f.Helper()
	for _, k := range kinds {
		client := f.clientOf(netip.MustParseAddrPort(k.addr))
		// A bound socket gets a port of its own. Otherwise connections to two NAT services could share one, and
		// the real server would take them for the same connection.
		if client.To.Addr().Is4() {
			client.From = []netip.Addr{client.Host.Addr()}
		}
		for n := range each {
			c := keptConn{kind: k.name, talk: n%2 == 0}
			f.eventually(20*time.Second, "a connection to "+k.addr, func() string { // the kernel may not have all services yet
				ctx, cancel := context.WithTimeout(f.ctx, 3*time.Second)
				defer cancel()
				var err error
				if c.Conn, err = client.Open(ctx); err != nil {
					return err.Error()
				}
				return ""
			})
			if c.talk {
				go c.Keep(ctx, 300*time.Millisecond)
			}
			f.kept = append(f.kept, c)
		}
	}
}

// survivors asks on every connection once more, and returns how many of each kind are answered.
func (f *farm) survivors() (alive map[string]int, why error) {
	alive = map[string]int{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, c := range f.kept {
		wg.Go(func() {
			err := c.Ask()
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				alive[c.kind]++
			} else {
				why = errors.Join(why, fmt.Errorf("%s, talks %v: %w", c.kind, c.talk, err))
			}
		})
	}
	wg.Wait()
	return alive, why
}

// fail takes a director's power away.
func (f *farm) fail(host string) {
	f.Helper()
	if err := f.lab.Remove(host); err != nil {
		f.Fatal(err)
	}
}

// boot gives a director its power back. Its kernel knows no connection.
func (f *farm) boot(host string) {
	f.Helper()
	if _, err := f.lab.AddHost(host, addresses[host]+"/24"); err != nil {
		f.Fatal(err)
	}
	f.plug(host)
	if err := os.RemoveAll(f.runDir(host)); err != nil { // it was in memory
		f.Fatal(err)
	}
}

// formedEnv is where a guest finds the state directories of directors.
const formedEnv = "QUORATE_TEST_FORMED"

// formed makes a cluster that runs a file, ends it, and says where its state is. In a guest that
// would take most of the time.
func formed(t *testing.T, conf string, directors ...string) (env []string) {
	dir := t.TempDir()
	t.Run("form", func(t *testing.T) {
		w := newWorld(t, directors...)
		w.form(directors...)
		w.ctl(directors[0], "push", w.write("keepalived.conf", conf), "-m", "first")
		w.runs(1, directors...)
		for _, d := range directors {
			w.end(d, "clusterd", termSignal)
			if out, err := exec.Command("cp", "-a", w.stateDir(d),
				filepath.Join(dir, d)).CombinedOutput(); err != nil {
				t.Fatalf("%v %s", err, out)
			}
		}
	})
	return []string{formedEnv + "=" + dir}
}

// member starts a director that was formed.
func (f *farm) member(host string) {
	f.Helper()
	if _, err := os.Stat(f.stateDir(host)); err != nil {
		f.script(host, fmt.Sprintf("mkdir -p %s; cp -a %s/%s %s", f.runDir(host), os.Getenv(formedEnv), host,
			f.stateDir(host)))
	}
	f.startClusterd(host)
}

// shared waits until the kernels of directors have each other's connections, so many at least.
func (f *farm) shared(conns int, directors ...string) {
	f.Helper()
	f.eventually(40*time.Second, "the directors share connections", func() string {
		r := f.tryCtl(directors[0], "show", "sync")
		for _, d := range directors {
			var n int
			_, line, _ := strings.Cut(r.out, "\n"+d+" ")
			line, _, _ = strings.Cut(line, "\n")
			if _, err := fmt.Sscan(line, &n); err != nil || n < conns ||
				!strings.HasSuffix(line, " in sync") {
				return r.String()
			}
		}
		return ""
	})
}

// pair are the directors of a sharing.
var pair = []string{"d1", "d2"}

// sharing is a way for directors to have each other's connections.
type sharing struct {
	name, global string
	run          func(f *farm, host string)
	told         func(f *farm) // waits until they have
	// whether connections of every kind live on when their director fails, and when it comes back
	failed, backed bool
}

// sharings are ours, none, and the kernel's own.
var sharings = []sharing{
	{"cluster", "", (*farm).member, func(f *farm) { f.shared(len(f.kept), pair...) }, true, true},
	{"alone", "", (*farm).alone, func(*farm) {}, false, false},
	{"multicast", "global_defs {\n lvs_sync_daemon eth0 VI_1\n}\n", (*farm).alone, (*farm).multicast, true, false},
}

// multicast waits until the kernels' sync daemons run, and d2 has d1's connections. A kernel keeps a message for 2 s,
// and looks at its age only once a second, so it can take more than 3 s. A lost message is not sent again.
func (f *farm) multicast() {
	f.Helper()
	f.eventually(3*time.Second, "the sync daemons", func() string {
		for host, role := range map[string]string{"d1": "master", "d2": "backup"} {
			out, err := f.lab.Host(host).Command(f.ctx, "ipvsadm", "-L", "--daemon").CombinedOutput()
			if err != nil || !strings.HasPrefix(string(out), role) {
				return fmt.Sprintf("%s runs %q, want the %s daemon: %v", host, out, role, err)
			}
		}
		return ""
	})
	const flushLimit = 5 * time.Second
	if f.loss > 0 {
		time.Sleep(flushLimit)
		return
	}
	began := time.Now()
	f.eventually(flushLimit, "d2 has the connections", func() string { return f.connDifferences("d1", "d2") })
	f.Logf("multicast: d2 has %d connections after %v", len(f.kept), time.Since(began).Round(10*time.Millisecond))
}

// alone starts a director without a cluster.
func (f *farm) alone(host string) {
	f.start(host, program(f, "clusterd"), "-n", "-l", "-D", "-f", "keepalived.conf", "-i", host, "--run-dir",
		f.runDir(host))
}

// play has the first director fail and come back, while there are so many connections of each kind.
func (f *farm) play(s sharing, conf string, each int) {
	f.Helper()
	began := time.Now()
	phase := func(what string, live bool) {
		f.Helper()
		alive, why := f.survivors()
		want := map[string]int{}
		for _, k := range kinds {
			if live {
				want[k.name] = each
			}
		}
		f.Logf("%s, %d %% lost: %s, after %v: %v are left", s.name, f.loss, what,
			time.Since(began).Round(100*time.Millisecond), alive)
		if !maps.Equal(alive, want) && (f.loss == 0 || s.name == "cluster") {
			f.Errorf("%s, %d %% lost: %s: %v are left, want %v\n%v", s.name, f.loss, what, alive, want, why)
		}
	}
	f.write("keepalived.conf", s.global+conf)
	for _, d := range pair {
		s.run(f, d)
	}
	f.owned(60*time.Second, "d1", vip, pair...)
	s.told(f) // on a busy machine the address may move once more before they share anything
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.hold(ctx, each)
	phase("open", true)
	s.told(f)
	f.fail("d1")
	f.owned(30*time.Second, "d2", vip, "d2")
	phase("d1 has failed", s.failed)
	f.boot("d1")
	if s.failed {
		s.run(f, "d1")
		f.owned(60*time.Second, "d1", vip, pair...)
		phase("d1 is back", s.backed)
	}
	for _, c := range f.kept {
		_ = c.Close()
	}
	f.kept = nil
	for _, d := range pair {
		f.fail(d)
		f.boot(d)
	}
}

// Clients hold connections of every kind open while their director loses its power, and while it
// comes back with an empty table and takes the address again. Without help they all die. The
// kernel's own daemon, by multicast, saves them the first time and not the second. Ours saves them
// both times, and directors say nothing to each other that is not TLS. In make soak some of what
// they say gets lost, too.
func TestConnectionsSurvive(t *testing.T) {
	conf := string(readFile(t, "testdata/flows.conf"))
	if !inGuest(t, func() []string { return formed(t, conf, pair...) }) {
		return
	}
	f := newFarm(t)
	f.play(sharings[0], conf, 3)
	t.Logf("%d bytes of TLS", f.onlyTLS(pair...))
	for _, s := range sharings[1:] {
		f.play(s, conf, 3)
	}
	if !testenv.Soak() {
		return
	}
	for _, f.loss = range []int{1, 10} {
		for _, d := range pair {
			f.fail(d)
			f.boot(d)
		}
		f.play(sharings[0], conf, 10)
		f.play(sharings[2], conf, 10)
	}
}
