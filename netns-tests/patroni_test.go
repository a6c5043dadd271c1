package netnstests

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/manual"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

const (
	patronictl = "patronictl -c /run/patroni.yml "
	startEtcd  = "trap '' HUP; setsid etcd --data-dir /run/etcd --listen-client-urls http://192.168.2.212:2379 " +
		"--advertise-client-urls http://192.168.2.212:2379 </dev/null >>/run/etcd.log 2>&1 & echo $! >/run/etcd.pid; " +
		"until grep -q 'serving insecure\\|serving client' /run/etcd.log; do sleep 0.1; done"
	// followLimit is the time from a promotion until the VIP is on the new primary.
	followLimit = 1500 * time.Millisecond
)

// patroniSite runs examples/patroni.conf with Patroni on d1 and d2, and etcd on the witness. Replication is
// asynchronous, as by default.
type patroniSite struct {
	*pgSite
	primary, replica string
}

func newPatroniSite(t *testing.T) *patroniSite {
	s := startPatroniOn(t, newPair)
	s.sh("d1", "clusterctl push examples/patroni.conf")
	s.startClient()
	s.healthy()
	return s
}

func startPatroniOn(t *testing.T, hosts func(*testing.T) *pgSite) *patroniSite {
	t.Parallel()
	testenv.Need(t, "patroni", "patronictl", "psql", "etcd", "nft")
	s := &patroniSite{pgSite: hosts(t), primary: "d1", replica: "d2"}
	t.Cleanup(s.showPatroni)
	s.sh("d3", startEtcd)
	s.startPatroni("d1")
	s.eventually(time.Minute, "d1 is the primary", func() string { return s.notPrimary("d1") })
	s.sh("d1", "psql -h 127.0.0.1 -U postgres -c 'CREATE TABLE orders (id int)'")
	s.startPatroni("d2")
	return s
}

func (s *patroniSite) startClient() {
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	s.Cleanup(func() { cancel(); wg.Wait() })
	s.client.t, s.client.host = s, s.lab.Host("client")
	wg.Go(func() { s.client.run(ctx) })
}

func TestPatroni(t *testing.T) {
	s := newPatroniSite(t)
	t.Log("Patroni stalls on both hosts")
	s.undisturbed(func() {
		s.signal("STOP", "d1", "d2")
		time.Sleep(2 * time.Second) // keep_if_silent counts its 5 s from the last pass, up to a second earlier
		s.signal("CONT", "d1", "d2")
	})
	s.changes("switchover", s.switchOver, func() {})

	t.Log("Patroni is paused, stopped and started again")
	session, err := s.connect(vip.String())
	s.check(err)
	defer func() { _ = session.Close() }()
	s.sh(s.primary, patronictl+"pause --wait")
	// Its next cycle would release the lock of a stopped PostgreSQL, which the last step needs.
	s.sh(s.primary, patronictl+"edit-config --force --quiet -s ttl=300 -s loop_wait=100")
	s.stopPatroni("d1", "d2")
	time.Sleep(5 * time.Second) // the end of keep_if_silent
	s.noOwner(vip)
	s.restartPatroni("d1", "d2")
	s.settled(s.primary, s.replica)
	s.serves(s.primary)
	if _, err := session.exchange("Q", "SELECT 1"); err != nil {
		t.Errorf("a session did not survive the restart: %v", err)
	}

	t.Log("PostgreSQL stops, and Patroni keeps the lock")
	s.postgres(s.primary, "stop")
	s.noOwner(vip)
	s.owned(5*time.Second, s.replica, replicaVIP, "d1", "d2")
	// A worker reports its status 50 ms after it has changed the kernel.
	s.eventually(time.Second, "status is CRITICAL", func() string {
		lines, err := s.typed(manual.Step{Host: "d3", Command: "clusterctl status --check"})
		if out := strings.Join(lines, "\n") + "\n"; err == nil || !strings.Contains(out, "CRITICAL") {
			return out
		}
		return ""
	})
	s.postgres(s.replica, "stop")
	s.noOwner(replicaVIP)
	if status := s.askPatroni(s.primary, "/primary"); status != http.StatusOK {
		t.Errorf("Patroni answers %d, so it has not kept the lock", status)
	}
}

// In TestPatroniDeposedSoak, another host is promoted while the old primary stays writable.
func TestPatroniDeposedSoak(t *testing.T) {
	s := newPatroniSite(t)
	s.changes("stalled Patroni", func() { s.signal("STOP", s.primary) }, func() {
		s.deposed()
		s.signal("KILL", s.replica) // Patroni 3.0.2 can take the lock back if it wakes up after its ttl
		s.startPatroni(s.replica)
	})
	s.sh("d1", "clusterctl drain "+s.replica+" --yes") // both now have priority 1
	s.changes("killed Patroni", func() { s.signal("KILL", s.primary) }, func() {
		s.deposed()
		s.sh("d1", "clusterctl undrain "+s.primary)
		s.startPatroni(s.replica)
	})
}

func TestPatroniSoak(t *testing.T) {
	s := newPatroniSite(t)
	s.undisturbed(func() {
		for _, host := range []string{s.replica, s.primary} {
			s.sh(host, "clusterd --upgrade")
			time.Sleep(3 * time.Second)
			s.healthy()
		}
	})
	s.changes("switchover", s.switchOver, func() {})
	s.changes("stopped Patroni", func() { s.sh(s.primary, "kill $(cat /run/patroni.pid)") }, func() {
		s.owned(20*time.Second, s.primary, replicaVIP, "d1", "d2")
		s.prints("d3", "clusterctl status --check", "DEGRADED")
		s.startPatroni(s.replica)
	})
	s.synchronous() // otherwise a power loss can lose the last rows under any daemon
	s.changes("power loss", func() { s.cut(s.primary) }, func() {
		s.owned(20*time.Second, s.primary, replicaVIP, s.primary)
		s.check(s.lab.Host(s.replica).Link(true))
		s.sh(s.replica, "systemctl start clusterd")
		s.startPatroni(s.replica)
	})

	// Without etcd, Patroni demotes the primary. Reads continue.
	s.sh("d3", "kill -KILL $(cat /run/etcd.pid) && rm /run/etcd.log")
	s.prints("d3", "clusterctl status --check", "NO PRIMARY")
	s.eventually(10*time.Second, "the VIP leaves the former primary", func() string {
		return strings.Join(s.owners(vip, "d1", "d2"), " ")
	})
	s.prints("client", "psql -At -h 192.168.2.241 -U postgres -c 'SELECT pg_is_in_recovery()'", "t\n")
	s.sh("d3", startEtcd)
	if s.owned(time.Minute, "", vip, "d1", "d2") != s.primary {
		s.primary, s.replica = s.replica, s.primary
	}
	s.healthy()
}

func (s *patroniSite) startPatroni(host string) { s.sh(host, "./patroni.sh "+host+" "+addresses[host]) }

func (s *patroniSite) signal(name string, hosts ...string) {
	for _, host := range hosts {
		s.sh(host, "kill -"+name+" $(cat /run/patroni.pid)")
	}
}

// stopPatroni waits until the process has ended, or is a zombie.
func (s *patroniSite) stopPatroni(hosts ...string) {
	s.signal("TERM", hosts...)
	for _, host := range hosts {
		s.sh(host, "while grep -qs patroni /proc/$(cat /run/patroni.pid)/cmdline; do sleep 0.1; done")
	}
}

// restartPatroni starts Patroni beside a running PostgreSQL, and waits until it reports the right role.
func (s *patroniSite) restartPatroni(hosts ...string) {
	for _, host := range hosts {
		s.startPatroni(host)
	}
	for _, host := range hosts {
		path := map[string]string{s.primary: "/primary", s.replica: "/replica"}[host]
		s.check(poll.Until(s.ctx, time.Minute, "Patroni on "+host,
			poll.True(func() bool { return s.askPatroni(host, path) == http.StatusOK })))
	}
}

// askPatroni returns the status of a path, or 0.
func (s *patroniSite) askPatroni(host, path string) int {
	client := http.Client{Timeout: 5 * time.Second,
		Transport: &http.Transport{DialContext: s.lab.Host("client").DialContext, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + net.JoinHostPort(addresses[host], "8008") + path)
	if err != nil {
		return 0
	}
	defer func() { _ = resp.Body.Close() }()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

func (s *patroniSite) switchOver() {
	s.sh(s.primary, "trap '' HUP; setsid -f "+patronictl+"switchover --force --candidate "+s.replica+
		" >/run/switchover.log 2>&1")
}

// postgres runs pg_ctl behind Patroni's back.
func (s *patroniSite) postgres(host, action string) {
	s.sh(host, "cd / && setpriv --reuid postgres --regid postgres --init-groups "+
		"$(find /usr/lib/postgresql -name pg_ctl | sort -V | tail -n 1) -D /var/lib/patroni-lab/data "+
		"-l /var/lib/patroni-lab/log "+action)
}

func (s *patroniSite) noOwner(addr netip.Addr) {
	s.Helper()
	s.eventually(2*time.Second, addr.String()+" is released", func() string {
		return strings.Join(s.owners(addr, "d1", "d2"), " ")
	})
}

// synchronous makes commits wait for the replica.
func (s *patroniSite) synchronous() {
	s.Helper()
	s.sh(s.primary, patronictl+"edit-config --force --quiet -s synchronous_mode=true")
	s.prints(s.primary, "psql -At -h 127.0.0.1 -U postgres -c \"SELECT 'is ' || sync_state FROM pg_stat_replication\"",
		"is sync")
}

// deposed expects that the former primary, which still accepts writes, has neither VIP.
func (s *patroniSite) deposed() {
	s.Helper()
	if why := s.notPrimary(s.replica); why != "" {
		s.Errorf("%s has not stayed writable: %s", s.replica, why)
	}
	s.owned(5*time.Second, s.primary, replicaVIP, "d1", "d2")
	s.steady(4*time.Second, s.primary, replicaVIP, "d1", "d2")
	s.steady(time.Second, s.primary, vip, "d1", "d2")
	s.prints("d3", "clusterctl why PRIMARY", "which marks the primary")
}

// undisturbed expects that neither VIP moves while act runs and for a second afterwards, and that a session
// through each of them goes on.
func (s *patroniSite) undisturbed(act func()) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait() }()
	owners := map[netip.Addr]string{vip: s.primary, replicaVIP: s.replica}
	wg.Go(func() {
		if seen := s.world.watch(ctx, owners, []string{"d1", "d2"}); len(seen.absent) > 0 {
			s.Errorf("of %d polls, these did not find %v: %v", seen.looks, owners, seen.absent)
		}
	})
	for addr := range owners {
		pg, err := s.connect(addr.String())
		s.check(err)
		wg.Go(func() {
			defer func() { _ = pg.Close() }()
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if _, err := pg.exchange("Q", "SELECT count(*) FROM orders"); err != nil {
					s.Errorf("the session through %s: %v", addr, err)
					return
				}
			}
		})
	}
	act()
	time.Sleep(time.Second)
	s.serves(s.primary)
}

func (s *patroniSite) showPatroni() {
	for _, host := range []string{"d1", "d2"} {
		if s.Failed() {
			log, _ := s.typed(manual.Step{Host: host, Command: "tail -n 25 /run/patroni.log /run/switchover.log"})
			s.Logf("---- %s\n%s", host, strings.Join(log, "\n"))
		}
	}
}

// streams waits until Patroni knows that the replica runs, and that replica receives the primary's changes.
func (s *patroniSite) streams() {
	s.Helper()
	s.prints(s.primary, patronictl+"list -f tsv | grep -w "+s.replica, "\trunning")
	s.prints(s.primary, "psql -At -h 127.0.0.1 -U postgres -c 'SELECT state FROM pg_stat_replication'", "streaming")
}

// healthy waits until Patroni can fail over, and then expects quorate and the clients to agree.
func (s *patroniSite) healthy() {
	s.Helper()
	s.streams()
	s.settled(s.primary, s.replica)
	s.serves(s.primary)
	s.prints("client", "psql -At -h 192.168.2.241 -U postgres -c 'SELECT pg_is_in_recovery()'", "t\n")
}

// changes causes a fault after which Patroni promotes the replica, and measures how soon the VIP follows.
func (s *patroniSite) changes(name string, fault, repair func()) {
	s.Helper()
	testenv.Measure(s, 200*time.Millisecond, func() error {
		fault()
		s.primary, s.replica = s.replica, s.primary
		var promoted time.Time // the last time at which it was certainly not yet the primary
		s.check(poll.Until(s.ctx, time.Minute*patience, "the promotion of "+s.primary, poll.True(func() bool {
			asked := time.Now()
			if s.notPrimary(s.primary) == "" {
				return true
			}
			promoted = asked
			return false
		})))
		s.owned(20*time.Second, s.primary, vip, s.primary)
		took := time.Since(promoted)
		s.Logf("%s: the VIP followed the promotion after %v", name, took.Round(time.Millisecond))
		s.serves(s.primary)
		repair()
		s.healthy()
		if took > followLimit {
			return fmt.Errorf("%s: the VIP followed after %v, want at most %v", name, took, followLimit)
		}
		return nil
	})
}

// connect opens a session from the client.
func (s *patroniSite) connect(addr string) (pgConn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	conn, err := s.lab.Host("client").DialContext(ctx, "tcp", net.JoinHostPort(addr, "5432"))
	if err != nil {
		return pgConn{}, err
	}
	pg := pgConn{conn, bufio.NewReader(conn)}
	if _, err = pg.exchange("", "\x00\x03\x00\x00user\x00postgres\x00"); err != nil {
		_ = conn.Close()
	}
	return pg, err
}

// notPrimary asks a host's PostgreSQL directly. It returns "" if that accepts writes.
func (s *patroniSite) notPrimary(host string) string {
	pg, err := s.connect(addresses[host])
	if err != nil {
		return err.Error()
	}
	defer func() { _ = pg.Close() }()
	if rows, err := pg.exchange("Q", "SELECT 1 WHERE NOT pg_is_in_recovery()"); len(rows) == 0 {
		return fmt.Sprint("no primary: ", err)
	}
	return ""
}
