package netnstests

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/manual"
	"quorate/internal/poll"
	"quorate/internal/testenv"
)

const (
	patronictl = "patronictl -c /run/patroni.yml "
	startEtcd  = "trap '' HUP; setsid etcd --data-dir /run/etcd --listen-client-urls http://192.168.2.212:2379 " +
		"--advertise-client-urls http://192.168.2.212:2379 </dev/null >>/run/etcd.log 2>&1 & echo $! >/run/etcd.pid; " +
		"until grep -q 'serving insecure\\|serving client' /run/etcd.log; do sleep 0.1; done"
	// followLimit is the time from a promotion until the VIP is on the new primary.
	followLimit = 1500 * time.Millisecond
)

// patroniSite runs examples/patroni.conf with Patroni on d1 and d2, and etcd on the witness.
type patroniSite struct {
	*pgSite
	primary, replica string
}

func TestPatroniSoak(t *testing.T) {
	if !testenv.Soak() {
		return
	}
	t.Parallel()
	testenv.Need(t, "patroni", "patronictl", "psql", "etcd", "nft")
	s := &patroniSite{pgSite: newPair(t), primary: "d1", replica: "d2"}
	t.Cleanup(s.showPatroni)
	s.sh("d3", startEtcd)
	s.startPatroni("d1")
	s.eventually(time.Minute, "d1 is the primary", func() string { return s.notPrimary("d1") })
	s.sh("d1", "psql -h 127.0.0.1 -U postgres -c 'CREATE TABLE orders (id int)'")
	s.startPatroni("d2")
	s.sh("d1", "clusterctl push examples/patroni.conf")

	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); wg.Wait() })
	s.client.t, s.client.host = t, s.lab.Host("client")
	wg.Go(func() { s.client.run(ctx) })
	s.healthy()

	s.stale.Store(s.replica, true)
	wg.Go(func() { s.watch(ctx) })
	for _, host := range []string{s.replica, s.primary} {
		s.sh(host, "clusterd --upgrade")
		s.steady(3*time.Second, s.primary, vip, "d1", "d2")
		s.steady(time.Second, s.replica, replicaVIP, "d1", "d2")
		s.healthy()
	}
	s.stale.Delete(s.replica)

	s.changes("switchover", func() {
		s.sh(s.primary, "trap '' HUP; setsid -f "+patronictl+"switchover --force --candidate "+s.replica+
			" >/run/switchover.log 2>&1")
	}, func() {})
	s.changes("stopped Patroni", func() { s.sh(s.primary, "kill $(cat /run/patroni.pid)") }, func() {
		s.owned(20*time.Second, s.primary, replicaVIP, "d1", "d2")
		s.prints("d3", "clusterctl status --check", "DEGRADED")
		s.startPatroni(s.replica)
	})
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

func (s *patroniSite) showPatroni() {
	for _, host := range []string{"d1", "d2"} {
		if s.Failed() {
			log, _ := s.typed(manual.Step{Host: host, Command: "tail -n 25 /run/patroni.log /run/switchover.log"})
			s.Logf("---- %s\n%s", host, strings.Join(log, "\n"))
		}
	}
}

// healthy waits until Patroni can fail over, and then expects quorate and the clients to agree.
func (s *patroniSite) healthy() {
	s.Helper()
	s.prints(s.primary, patronictl+"list -f tsv | grep -w "+s.replica, "Sync Standby\trunning")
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

// notPrimary asks a host's PostgreSQL directly. It returns "" if that accepts writes.
func (s *patroniSite) notPrimary(host string) string {
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	conn, err := s.lab.Host("client").DialContext(ctx, "tcp", net.JoinHostPort(addresses[host], "5432"))
	if err != nil {
		return err.Error()
	}
	defer func() { _ = conn.Close() }()
	pg := pgConn{conn, bufio.NewReader(conn)}
	var rows []string
	if _, err = pg.exchange("", "\x00\x03\x00\x00user\x00postgres\x00"); err == nil {
		rows, err = pg.exchange("Q", "SELECT 1 WHERE NOT pg_is_in_recovery()")
	}
	if len(rows) == 0 {
		return fmt.Sprint("no primary: ", err)
	}
	return ""
}
