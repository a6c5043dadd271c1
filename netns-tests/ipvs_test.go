package netnstests

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// lvsDR is a lab for examples/lvs-dr.conf: directors, two real servers with the address on lo that
// serve, and a client with several addresses.
func lvsDR(t *testing.T) (w *world, users []netip.Addr) {
	t.Helper()
	w = newWorld(t, "d1", "d2", "d3", "rs1", "rs2", "client")
	for _, rs := range []string{"rs1", "rs2"} {
		w.direct(rs)
		w.web(rs)
	}
	client := w.lab.Host("client")
	users = []netip.Addr{client.Addr()}
	for i := byte(30); i < 37; i++ {
		a := netip.AddrFrom4([4]byte{192, 168, 2, i})
		if err := client.AddAddress("eth0", a.String()+"/24"); err != nil {
			t.Fatal(err)
		}
		users = append(users, a)
	}
	return w, users
}

// direct gives a real server the virtual address, about which it is quiet.
func (w *world) direct(server string) {
	w.Helper()
	w.check(lab.AcceptDirect(w.lab.Host(server), vip))
}

// listed waits until "clusterctl services" on a backup has each line of "ipvsadm -Ln" on the owner,
// with the state behind it, and until the kernel has counted the clients.
func (w *world) listed(owner, backup string) {
	w.Helper()
	path, _ := testenv.Find("ipvsadm")
	w.eventually(10*time.Second, backup+" lists what the kernel of "+owner+" has", func() string {
		out, err := w.lab.Host(owner).Command(w.ctx, path, "-Ln").Output()
		if err != nil {
			return err.Error()
		}
		shown := w.ctl(backup, "services")
		for line := range strings.Lines(string(out[bytes.IndexByte(out, '\n')+1:])) {
			line = strings.TrimSpace(line)
			if !strings.Contains(line, private) && !slices.ContainsFunc(strings.Split(shown, "\n"),
				func(l string) bool { return strings.HasPrefix(strings.TrimSpace(l), line) }) {
				return fmt.Sprintf("%q is missing in\n%s", line, shown)
			}
		}
		if strings.Count(shown, "up since ") != 2 || !strings.Contains(shown, owner+": 2/2 up\n") {
			return shown
		}
		stats := w.ctl(backup, "services", vip.String(), "--stats")
		if !regexp.MustCompile(`TCP  192.168.2.240:80 +[1-9]\d* +[1-9]`).MatchString(stats) {
			return stats
		}
		return ""
	})
}

// private is in what directors that share connections have in the kernel for themselves.
const private = "127.81.0."

// table is the kernel's IPVS table of a host, in the words of ipvsadm, sorted.
func (w *world) table(host string) string {
	w.Helper()
	path, _ := testenv.Find("ipvsadm")
	out, err := w.lab.Host(host).Command(w.ctx, path, "-Sn").Output()
	if err != nil {
		w.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	lines = slices.DeleteFunc(lines, func(l string) bool { return strings.Contains(l, private) })
	sort.Strings(lines)
	return strings.Join(lines, "\n")
}

// tableIs waits until the kernel's table is this.
func (w *world) tableIs(limit time.Duration, host string, lines ...string) {
	w.Helper()
	sort.Strings(lines)
	want := strings.Join(lines, "\n")
	w.eventually(limit, "IPVS table of "+host, func() string {
		if got := w.table(host); got != want {
			return fmt.Sprintf("is\n%s\nwant\n%s", got, want)
		}
		return ""
	})
}

// askAll asks once from every address and returns how many answers each server gave; a failure
// counts for its error.
func (w *world) askAll(users []netip.Addr) map[string]int {
	var mu sync.Mutex
	var wg sync.WaitGroup
	got := map[string]int{}
	for _, u := range users {
		wg.Go(func() {
			name, err := w.askFor(5*time.Second, u, vip)
			if err != nil {
				name = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			got[name]++
		})
	}
	wg.Wait()
	return got
}

const (
	service = "-A -t 192.168.2.240:80 -s wlc -p 60"
	server1 = "-a -t 192.168.2.240:80 -r 192.168.2.221:80 -g -w 3"
	server2 = "-a -t 192.168.2.240:80 -r 192.168.2.222:80 -g -w 3"
)

// refuse has a real server refuse a director's connections, and takes them again with back.
func (w *world) refuse(server, director string) (back func()) {
	w.Helper()
	rule := func(verb string) {
		w.Helper()
		out, err := w.lab.Host(server).Command(w.ctx, "iptables-legacy", verb, "INPUT", "-p", "tcp", "-s",
			addresses[director], "-j", "REJECT").CombinedOutput()
		if err != nil {
			w.Fatalf("%v: %s", err, out)
		}
	}
	rule("-A")
	return func() { rule("-D") }
}

// On a kernel with IPVS: what is pushed is what the kernels have; clients are balanced over both
// real servers; one that the owner alone does not reach leaves within the bound of its check and
// comes back; another push changes what differs; when the owner is killed the next director sends
// all clients where they were last, though its own kernel has had both servers all the time.
func TestIPVS(t *testing.T) {
	if !inGuest(t) {
		return
	}
	w, users := lvsDR(t)
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf := w.example("lvs-dr.conf")
	w.ctl("d1", "push", conf, "-m", "first")
	w.owned(20*time.Second, "d1", vip, directors...)
	for _, d := range directors {
		w.tableIs(20*time.Second, d, service, server1, server2)
	}
	if got := w.askAll(users); got["rs1"] == 0 || got["rs2"] == 0 || len(got) != 2 {
		t.Errorf("%d addresses were served by %v, want both real servers and no error", len(users), got)
	}

	w.listed("d1", "d2")
	conns := w.ctl("d2", "conn", "--virtual", vip.String()+":80", "--list", "100")
	for _, u := range users {
		if !regexp.MustCompile(`TCP +` + regexp.QuoteMeta(u.String()) +
			`:\d+ +192.168.2.240:80 +192.168.2.22[12]:80 +[A-Z_]+ .* d1\n`).MatchString(conns) {
			t.Errorf("no connection of %s in\n%s", u, conns)
		}
	}
	if strings.Contains(conns, " d2\n") { // which has copies in its kernel
		t.Errorf("d2 balances\n%s", conns)
	}

	// delay_loop 6, then retry 3 with delay_before_retry 3: out within 15 s.
	const bound = 15 * time.Second
	back := w.refuse("rs1", "d1")
	stopped := time.Now()
	w.tableIs(bound, "d1", service, server2)
	t.Logf("rs1 out %v after it stopped", time.Since(stopped).Round(100*time.Millisecond))
	if got := w.askAll(users); got["rs2"] != len(users) {
		t.Errorf("without rs1: %v, want all %d served by rs2", got, len(users))
	}
	back()
	w.tableIs(5*time.Second, "d2", service, server1, server2)
	w.tableIs(6*time.Second, "d1", service, server1, server2)

	changed := strings.Replace(string(readFile(t, conf)), "weight 3", "weight 5", 1)
	changed = strings.Replace(changed, "persistence_timeout 60", "persistence_timeout 90", 1)
	conf = w.write("changed.conf", changed)
	w.ctl("d2", "push", conf, "-m", "second")
	table := []string{"-A -t 192.168.2.240:80 -s wlc -p 90", strings.Replace(server1, "-w 3", "-w 5", 1),
		server2}
	for _, d := range directors {
		w.tableIs(20*time.Second, d, table...)
	}

	before := w.askAll(users)
	w.kill("d1")
	w.owned(20*time.Second, "d2", vip, "d2", "d3")
	w.eventually(bound, "the clients are served by way of d2, from the same real servers",
		func() string {
			got := w.askAll(users)
			mac, err := w.lab.Host("client").Neighbour(vip)
			if maps.Equal(got, before) && err == nil && mac.String() == w.mac("d2") {
				return ""
			}
			return fmt.Sprintf("%v, before %v, by way of %s", got, before, w.hostOf(mac))
		})

	// The way back to keepalived: it goes on with what both have.
	path, _ := testenv.Find("keepalived")
	w.start("d2", path, "-n", "-l", "-D", "-f", conf, "-i", "d2")
	w.eventually(30*time.Second, "keepalived is owner of the address as well", func() string {
		if _, since, _ := strings.Cut(w.logOf("d2"), "Starting Keepalived"); !strings.Contains(since,
			"Entering MASTER STATE") {
			return "not yet"
		}
		return ""
	})
	time.Sleep(time.Second) // for its next advert
	w.end("d2", "clusterd", termSignal)
	if got := w.askAll(users); got["rs1"]+got["rs2"] != len(users) {
		t.Errorf("without clusterd: %v, want answers from real servers alone", got)
	}
	w.tableIs(5*time.Second, "d2", table...)
}

func readFile(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
