package deploy

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

var walkMoves = flag.String("moves", "", "the moves of TestRelease/walk, such as forward:2,reload:1, instead of seeded ones")

// The stations of the road.
const (
	atKeepalived = iota
	atPackage
	atCluster
)

// walker is what is known of a host of the walking pair, and of its twin in the control pair.
type walker struct {
	n         int // 1 or 2
	station   int
	priority  int
	format    string // of its packages
	installed bool   // the package quorate
	upgraded  bool   // to the next version
}

func (x *walker) name() string { return fmt.Sprint("d", x.n) }
func (x *walker) twin() string { return fmt.Sprint("k", x.n) }

// program is what the host's keepalived.service must run.
func (x *walker) program() string {
	if x.station == atKeepalived {
		return "keepalived"
	}
	return "clusterd"
}

// hasMembership is a command that succeeds if the host is a member exactly at the last station.
func (x *walker) hasMembership() string {
	if x.station == atCluster {
		return "test -e /var/lib/quorate/node.json"
	}
	return "test ! -e /var/lib/quorate/node.json"
}

// walk moves a pair along the road. A second pair stays with keepalived, and shows what each habit must do.
type walk struct {
	*hosts
	pair     [2]*walker
	password int
	second   bool // there is a second VIP
	remedied bool // the remedies for a stopped keepalived have been run
}

// tour passes every station in both directions, and is the start of CI's walk.
const tour = "forward-over-vrid:2,forward:2,forward-over-password:1,forward:1,purge:1,distribution:2," +
	"forward:1,needrestart:2,forward:2,role:1,distribution:1,forget:1,refuse:1,cold:1,reboot:1," +
	"back:2,home-over-vip:1,back:2"

// testWalk makes seeded moves on systemd hosts with the real packages. One host of each pair has apt, and the other dnf.
func testWalk(t *testing.T, dist, next string) {
	testenv.Need(t, "keepalived", "nginx", "curl", "jq", "apt-get", "dnf", "createrepo_c", "rpmbuild", "needrestart",
		"ansible-playbook")
	w := &walk{hosts: freshHosts(t, "d1=192.168.2.210", "d2=192.168.2.211", "k1=192.168.2.220", "k2=192.168.2.221",
		"client=192.168.2.10"), pair: [2]*walker{{n: 1, priority: 101, format: "deb"}, {n: 2, priority: 100, format: "rpm"}}}
	w.provide(map[string]string{"this": dist, "next": next})
	for _, x := range w.pair {
		w.habit(x, "bash distro.sh setup "+x.format+" && bash road.sh serve && "+w.write(x)+" && systemctl start keepalived")
	}
	w.settle()
	w.notified()

	steps, seeded := strings.Split(tour, ","), 2
	if *walkMoves != "" {
		steps, seeded = strings.Split(*walkMoves, ","), 0
	} else if testenv.Soak() {
		steps, seeded = nil, 60
	}
	for _, step := range steps {
		name, host, _ := strings.Cut(step, ":")
		at := slices.IndexFunc(moves, func(m move) bool { return m.name == name })
		if x := w.pair[strings.Index("12", host)]; at < 0 || !moves[at].fits(x) {
			t.Fatalf("%s is no possible move", step)
		} else {
			w.make(moves[at], x)
		}
	}
	rnd := rand.New(rand.NewPCG(testenv.SoakSeeds(1), 0))
	for seeded > 0 {
		m, x := moves[rnd.IntN(len(moves))], w.pair[rnd.IntN(2)]
		switch rnd.IntN(4) {
		case 0: // otherwise most of the walk would stay near keepalived
			m = habits[0]
		case 1, 2: // or consist of steps over flaws, of which there are many
			m = habits[rnd.IntN(len(habits))]
		}
		if m.fits(x) {
			w.make(m, x)
			seeded--
		}
	}
}

// make makes a move, and then compares the pairs.
func (w *walk) make(m move, x *walker) {
	w.Logf("---- %s:%d, with the hosts at stations %d and %d", m.name, x.n, w.pair[0].station, w.pair[1].station)
	owner := w.owner()
	if m.lossless {
		w.must("client", "bash pair.sh begin")
	}
	m.do(w, x)
	w.settle()
	w.expectNoFinding()
	if m.lossless {
		w.must("client", fmt.Sprint("bash pair.sh end ", owner.n))
	}
	for _, x := range w.pair {
		w.must(x.name(), "bash distro.sh runs "+x.program()+" && "+x.hasMembership())
	}
	w.compareNotifications(m.racy)
	w.breakNginx(w.owner())
	w.settle()
	w.compareNotifications(false)
}

func (w *walk) compareNotifications(racy bool) {
	w.Helper()
	if got := w.notified(); !racy && (got["d1"] != got["k1"] || got["d2"] != got["k2"]) {
		w.fail("the notify scripts ran differently than under keepalived: %q", got)
	}
}

// breakNginx has the check script stop keepalived, which must move the VIPs. It then repairs the host.
func (w *walk) breakNginx(x *walker) {
	w.Helper()
	w.habit(x, "date +%s >/run/broken && systemctl mask --now nginx && timeout 20 sh -c "+
		"'until systemctl is-active keepalived | grep -x inactive; do sleep 0.2; done'")
	w.await(w.other(x))
	w.habit(x, "systemctl unmask nginx && systemctl start nginx")
	if x.station == atCluster && !w.remedied {
		w.runRemedies(x)
		w.remedied = true
	}
	w.habit(x, "systemctl start keepalived && timeout 20 sh -c 'until journalctl -t Keepalived_vrrp "+
		"--since @$(cat /run/broken) | grep \"Entering MASTER STATE\"; do sleep 0.5; done'") // as filters of the log expect
}

func (w *walk) fail(format string, args ...any) {
	w.Helper()
	for _, x := range w.pair {
		log, _ := w.try(x.name(), "clusterctl status; journalctl --no-pager -o short-precise -n 50 -u keepalived -u clusterd")
		w.Logf("---- %s\n%s", x.name(), log)
	}
	w.Fatalf(format, args...)
}

// habit runs a command on a host and on its twin. It must succeed on both.
func (w *walk) habit(x *walker, command string) {
	w.Helper()
	w.together(map[string]string{x.name(): command, x.twin(): command})
}

// together runs commands at the same time, by host, and returns their outputs.
func (w *walk) together(commands map[string]string) map[string]string {
	w.Helper()
	var mu sync.Mutex
	var all sync.WaitGroup
	outputs, failed := map[string]string{}, ""
	for host, command := range commands {
		all.Go(func() {
			began := time.Now()
			out, err := w.try(host, command)
			mu.Lock()
			defer mu.Unlock()
			w.Logf("%5.1f s  %s# %s", time.Since(began).Seconds(), host, command)
			if outputs[host] = out; err != nil {
				failed += fmt.Sprintf("%s: %v\n%s", host, err, out)
			}
		})
	}
	if all.Wait(); failed != "" {
		w.fail("%s", failed)
	}
	return outputs
}

// settings are the arguments of road.sh for a host's file.
func (w *walk) settings(x *walker) string {
	return fmt.Sprintf("%d secret%d %t", x.priority, w.password%100, w.second)
}

func (w *walk) write(x *walker) string { return "bash road.sh write " + w.settings(x) }

func (w *walk) other(x *walker) *walker { return w.pair[2-x.n] }

func (w *walk) owner() *walker {
	if w.pair[1].priority > w.pair[0].priority {
		return w.pair[1]
	}
	return w.pair[0]
}

// settle waits until the host with the higher priority serves.
func (w *walk) settle() { w.Helper(); w.await(w.owner()) }

// await waits until a host and its twin answer for all VIPs, and no other host has one.
func (w *walk) await(x *walker) {
	w.Helper()
	want := fmt.Sprint(x.n, "-")
	if w.second {
		want = fmt.Sprint(x.n) + fmt.Sprint(x.n)
	}
	got, holders := "", ""
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(200 * time.Millisecond) {
		got, _ = w.try("client", "bash road.sh owners")
		holders = ""
		for _, host := range []string{w.other(x).name(), w.other(x).twin()} {
			if out, err := w.try(host, "ip -o addr | grep '192.168.2.2[45]'"); err == nil {
				holders += out
			}
		}
		if got == want+want && holders == "" {
			return
		}
	}
	w.fail("the VIPs of both pairs are answered by %s, want %s%[2]s; also held: %s", got, want, holders)
}

// notified returns and forgets what the notify scripts were told, by host.
func (w *walk) notified() map[string]string {
	time.Sleep(time.Second)
	all := map[string]string{}
	for _, host := range []string{"d1", "d2", "k1", "k2"} {
		path := filepath.Join(w.dir, "home", "notified-"+host)
		text, _ := os.ReadFile(path) // it is missing if there was nothing
		_ = os.Remove(path)
		all[host] = strings.Join(strings.Fields(string(text)), " ")
	}
	return all
}

// expectNoFinding requires that a healthy site gets no remedy from status or doctor.
func (w *walk) expectNoFinding() {
	w.Helper()
	commands := map[string]string{}
	for _, x := range w.pair {
		if x.station != atKeepalived {
			commands[x.name()] = "clusterctl wait --for=healthy --timeout 30s && clusterctl doctor"
		} else if x.installed {
			commands[x.name()] = "clusterctl doctor"
		}
	}
	w.together(commands)
}

// runRemedies runs what status and doctor recommend on a member, and requires that they recommend something.
func (w *walk) runRemedies(x *walker) {
	w.Helper()
	out := w.must(x.name(), "timeout 30 sh -c 'until bash road.sh remedies | grep .; do sleep 0.5; done'")
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(out))) {
		host, command, _ := strings.Cut(strings.TrimSpace(line), " ")
		w.must(host, command)
	}
}
