package netnstests

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// etcd starts one with a member on each of the hosts, or starts it again.
func (w *world) etcd(hosts ...string) (endpoints string) {
	w.Helper()
	testenv.Need(w, "etcd")
	path, _ := testenv.Find("etcd")
	var members, clients []string
	for _, h := range hosts {
		members = append(members, fmt.Sprintf("%s=http://%s:2380", h, addresses[h]))
		clients = append(clients, "http://"+addresses[h]+":2379")
	}
	dir := w.dir
	if os.Getenv(guestEnv) != "" { // which has no room in memory
		dir = fmt.Sprintf("/tmp/etcd-%s-%d", filepath.Base(w.dir), os.Getpid()) // the same after a restart
		w.check(os.MkdirAll(dir, 0o700))
		w.Cleanup(func() { _ = os.RemoveAll(dir) })
	}
	for i, h := range hosts {
		peer := "http://" + addresses[h] + ":2380"
		w.start(h, path, "--name", h, "--data-dir", filepath.Join(dir, h), "--log-level", "error",
			"--initial-cluster", strings.Join(members, ","), "--initial-advertise-peer-urls", peer,
			"--listen-peer-urls", peer, "--listen-client-urls", clients[i], "--advertise-client-urls",
			clients[i])
	}
	return strings.Join(clients, ",")
}

// A cluster moves into an etcd of three members, which then dies, and moves back when it lives
// again. Nothing of it touches an address: an owner that is killed meanwhile is replaced as ever.
// Only a push fails, and says why.
func TestEtcdIsGone(t *testing.T) {
	t.Parallel()
	directors, etcd := []string{"d1", "d2", "d3"}, []string{"rs1", "rs2", "client"}
	w := newWorld(t, append(etcd, directors...)...)
	endpoints := w.etcd(etcd...)
	w.form(directors...)
	text := string(readFile(w, w.example("lvs-dr.conf")))
	conf := func(n int) string { return w.write("this.conf", fmt.Sprintf("%s# %d\n", text, n)) }
	w.ctl("d1", "push", conf(1))
	w.runs(1, directors...)
	w.owned(15*time.Second, "d1", vip, directors...)

	migrate := func(args ...string) {
		moved := make(chan result)
		go func() { moved <- w.tryCtl("d2", append([]string{"migrate"}, args...)...) }()
		for {
			w.steady(100*time.Millisecond, "d1", vip, directors...)
			select {
			case r := <-moved:
				if r.code != 0 || !strings.Contains(r.out, "d1, d2, d3") {
					t.Fatalf("migrate %v: %v", args, r)
				}
				return
			default:
			}
		}
	}
	migrate("--to", "etcd", "--etcd", endpoints)
	w.ctl("d3", "push", conf(2))
	w.runs(2, directors...)

	for _, h := range etcd {
		w.kill(h)
	}
	w.steady(4*time.Second, "d1", vip, directors...) // longer than a backup waits for an advert
	if r := w.tryCtl("d3", "push", conf(3)); r.code != 6 || !strings.Contains(r.err, "etcd at ") {
		t.Errorf("push without the etcd: %v", r)
	}
	w.kill("d1")
	w.owned(15*time.Second, "d2", vip, "d2", "d3")
	w.clusterd("d1") // boots without the etcd
	w.owned(15*time.Second, "d1", vip, directors...)

	w.etcd(etcd...)
	w.eventually(20*time.Second, "a push when the etcd is back", func() string {
		if r := w.tryCtl("d3", "push", conf(3)); r.code != 0 {
			return r.String()
		}
		return ""
	})
	w.runs(3, directors...)
	migrate("--to", "raft")
	for _, h := range etcd {
		w.kill(h)
	}
	w.ctl("d2", "push", conf(4))
	w.runs(4, directors...)
}

// The director that moves the cluster to another store is killed at every stage of that. The others
// either have moved or have not, it follows them when it is back, and no push is lost.
func TestMigrationKilled(t *testing.T) {
	t.Parallel()
	directors := []string{"d1", "d2", "d3"}
	w := newWorld(t, append([]string{"rs1"}, directors...)...)
	endpoints := w.etcd("rs1")
	w.form(directors...)
	text := string(readFile(w, w.example("lvs-dr.conf")))
	push := func(n int) {
		w.eventually(30*time.Second, "a push", func() string {
			if r := w.tryCtl("d1", "push", "-m", fmt.Sprint("number ", n), w.write("this.conf",
				fmt.Sprintf("%s# %d\n", text, n))); r.code != 0 {
				return r.String()
			}
			return ""
		})
		w.runs(int64(n), directors...)
	}
	push(1)
	moved := 0
	for i, after := range []time.Duration{100, 400, 800, 1100, 1300, 1600} {
		args := []string{"migrate", "--to", "raft"}
		was := w.status("d1").Etcd
		if was == "" {
			args = []string{"migrate", "--to", "etcd", "--etcd", endpoints}
		}
		go w.tryCtl("d2", args...)
		time.Sleep(after * time.Millisecond)
		w.kill("d2")
		w.clusterd("d2")
		push(i + 2)
		if now := w.status("d2").Etcd; (now == "") != (w.status("d1").Etcd == "") {
			t.Fatalf("after %v: d2 has its store in %q, d1 does not", after*time.Millisecond, now)
		} else if (now == "") != (was == "") {
			moved++
		}
		if h := w.history("d2"); len(h) != i+2 {
			t.Fatalf("after %v: %d of %d generations: %+v", after*time.Millisecond, len(h), i+2, h)
		}
	}
	if moved == 0 {
		t.Error("it was always killed before anything had happened")
	}
}

// Directors whose store is in an etcd share their clients' connections there.
func TestFlowsInEtcd(t *testing.T) {
	if !inGuest(t) {
		return
	}
	f := newFarm(t)
	endpoints := f.etcd("client")
	f.form("d1", "d2")
	f.ctl("d1", "push", f.write("keepalived.conf", string(readFile(t, "testdata/flows.conf"))),
		"--force-vrid")
	f.owned(60*time.Second, "d1", vip, "d1", "d2")
	f.ctl("d1", "migrate", "--to", "etcd", "--etcd", endpoints)
	f.eventually(60*time.Second, "the connections have moved, too", func() string {
		if log := f.logOf("d1") + f.logOf("d2"); !strings.Contains(log, "started a new connection sync log in etcd") {
			return log
		}
		return ""
	})
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.hold(ctx, 2)
	want := map[string]int{}
	for _, k := range kinds {
		want[k.name] = 2
	}
	f.eventually(60*time.Second, "both have all", func() string {
		if r := f.tryCtl("d2", "show", "sync"); strings.Count(r.out, " in sync") != 2 {
			return r.String()
		}
		return ""
	})
	time.Sleep(3 * time.Second) // the kernel tells of a connection after two seconds at the latest
	t.Logf("%s", f.tryCtl("d2", "show", "sync"))
	f.fail("d1")
	f.owned(20*time.Second, "d2", vip, "d2")
	if alive, why := f.survivors(); !maps.Equal(alive, want) {
		t.Errorf("%v are left, want %v\n%v", alive, want, why)
	}
}
