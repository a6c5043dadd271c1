package netnstests

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/manual"
	"quorate/internal/harness/testenv"
)

// plainCheckConf is what a user of keepalived writes for a VIP that follows a database's primary.
const plainCheckConf = `global_defs {
    script_user root
}
vrrp_script primary {
    script "%s"
    interval 1
    timeout 1
    fall 2
}
vrrp_instance DB {
    interface eth0
    virtual_router_id 56
    priority 100
    nopreempt
    version 3
    advert_int 0.2
    virtual_ipaddress {
        192.168.2.240/24
    }
    track_script {
        primary
    }
}
`

const asksRedis = `/bin/sh -c 'redis-cli role | grep -q master'`

// newStandaloneSite has the hosts of newPair, but no cluster.
func newStandaloneSite(t *testing.T) *pgSite {
	return &pgSite{desk: newDesk(t, "", []manual.Step{{Command: "clusterctl init"}})}
}

// runStandalone starts clusterd or keepalived on d1 and d2.
func (s *pgSite) runStandalone(program, conf string) {
	s.Helper()
	path := s.write("standalone.conf", conf)
	for _, host := range []string{"d1", "d2"} {
		if program == "keepalived" {
			s.keepalived(host, path)
		} else {
			s.sh(host, "cp "+path+" /etc/keepalived/keepalived.conf && clusterd -i "+host+" -f /etc/keepalived/keepalived.conf")
		}
	}
}

// Patroni dies on the primary, whose PostgreSQL stays writable. Replication is asynchronous, and there is no watchdog.
// The client fails the test if the new primary lacks an acknowledged row.
func TestPatroniKilled(t *testing.T) {
	t.Parallel()
	kill := func(s *patroniSite) {
		s.startClient()
		s.serves("d1")
		s.streams()
		s.signal("KILL", "d1")
		s.eventually(time.Minute, "the promotion of d2", func() string { return s.notPrimary("d2") })
		s.serves("d2")
		if why := s.notPrimary("d1"); why != "" {
			s.Errorf("d1 has not stayed writable: %s", why)
		}
	}
	t.Run("quorate", func(t *testing.T) {
		s := startPatroniOn(t, newPair)
		s.sh("d1", "clusterctl push "+s.write("copied.conf", string(readFile(t, "testdata/copied/patroni.conf"))))
		kill(s)
	})
	t.Run("keepalived", func(t *testing.T) {
		testenv.Need(t, "curl")
		s := startPatroniOn(t, newStandaloneSite)
		s.runStandalone("keepalived", fmt.Sprintf(plainCheckConf, "/usr/bin/curl -sf http://127.0.0.1:8008/primary"))
		kill(s)
	})
}

// Sentinels replace a master that is away, which then returns and still calls itself the master. That master is on d2,
// which wins an election by its address.
func TestRedisReplaced(t *testing.T) {
	t.Parallel()
	copied := string(readFile(t, "testdata/copied/redis.conf"))
	preempting := strings.NewReplacer("REDIS_CHECK {\n    }", `script "`+asksRedis+`"`, "nopreempt", "",
		"priority 100", "@d1 priority 100\n@d2 priority 150").Replace(copied)
	for _, x := range []struct {
		name, program, conf string
		fault               func(*pgSite) (end func())
	}{
		{"host-paused", "clusterd", copied, pauseHost},
		{"host-paused-in-cluster", "", copied, pauseHost},
		{"cut-off", "clusterd", copied, cutOffHost},
		{"database-paused", "clusterd", copied, pauseRedis},
		{"database-paused-then-slow", "clusterd", copied, thenSlow(pauseRedis)},
		{"cut-off-then-slow", "clusterd", copied, thenSlow(cutOffHost)},
		{"host-paused-until-slow", "clusterd", copied, untilSlow(pauseHost)},
		{"cut-off-until-slow", "clusterd", copied, untilSlow(cutOffHost)},
		{"database-paused-script-preempts", "clusterd", preempting, pauseRedis},
		{"database-paused-keepalived", "keepalived", fmt.Sprintf(plainCheckConf, asksRedis), pauseRedis},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, "redis-server", "redis-cli", "nft")
			var s *pgSite
			if x.program == "" {
				s = newPair(t)
				s.startSentinels()
				s.sh("d1", "clusterctl push "+s.write("redis.conf", x.conf))
			} else {
				s = newStandaloneSite(t)
				s.startSentinels()
				s.runStandalone(x.program, x.conf)
			}
			s.owned(20*time.Second, "d2", vip, "d1", "d2")
			time.Sleep(time.Second) // d1 hears the owner

			end := x.fault(s)
			stop := s.writeToRedis()
			s.prints("d1", "redis-cli role", "master")
			time.Sleep(3 * time.Second) // long enough for a takeover
			end()
			s.prints("d2", "redis-cli role", "master")
			time.Sleep(3 * time.Second)
			s.owned(20*time.Second, "d1", vip, "d1", "d2")
			acked := stop()

			stored, err := s.typed(manual.Step{Host: "d1", Command: "redis-cli --raw smembers orders"})
			s.check(err)
			lost := slices.DeleteFunc(slices.Clone(acked), func(id string) bool { return slices.Contains(stored, id) })
			if len(lost) > 0 || len(acked) == 0 {
				t.Errorf("%d of %d acknowledged writes are lost", len(lost), len(acked))
			}
		})
	}
}

func pauseHost(s *pgSite) (end func()) {
	s.check(s.lab.Host("d2").Kill(syscall.SIGSTOP))
	return func() { s.check(s.lab.Host("d2").Kill(syscall.SIGCONT)) }
}

func pauseRedis(s *pgSite) (end func()) {
	s.sh("d2", "kill -STOP $(cat /run/redis.pid)")
	return func() { s.sh("d2", "kill -CONT $(cat /run/redis.pid)") }
}

// thenSlow stalls the new master, as a slow command does, while the former one still calls itself the master.
func thenSlow(fault func(*pgSite) func()) func(*pgSite) func() {
	return func(s *pgSite) func() {
		end := fault(s)
		return func() {
			end()
			time.Sleep(1500 * time.Millisecond)
			s.sh("d1", "kill -STOP $(cat /run/redis.pid); sleep 2; kill -CONT $(cat /run/redis.pid)")
		}
	}
}

// untilSlow brings the former master back while the new one is stalled.
func untilSlow(fault func(*pgSite) func()) func(*pgSite) func() {
	return func(s *pgSite) func() {
		end := fault(s)
		return func() {
			s.sh("d1", "kill -STOP $(cat /run/redis.pid); sleep 1.6")
			end()
			s.sh("d1", "sleep 0.6; kill -CONT $(cat /run/redis.pid)")
		}
	}
}

// cutOffHost leaves d2 its carrier.
func cutOffHost(s *pgSite) (end func()) {
	nft := func(script string) { s.check(s.lab.Switch().Command(s.ctx, "nft", script).Run()) }
	nft(`table bridge cut { chain forward { type filter hook forward priority 0; iifname "d2" drop; oifname "d2" drop; }; }`)
	return func() { nft("delete table bridge cut") }
}

// startSentinels starts a master on d2, its replica on d1, and three Sentinels.
func (s *pgSite) startSentinels() {
	s.Helper()
	start := func(host, args string) {
		s.sh(host, "trap '' HUP; setsid -f redis-server "+args+" --dir /run --pidfile /run/redis.pid --protected-mode no "+
			"</dev/null >/run/redis.log 2>&1")
	}
	start("d2", "--save '' --repl-diskless-sync-delay 0")
	s.prints("d2", "redis-cli ping", "PONG")
	start("d1", "--save '' --replicaof "+addresses["d2"]+" 6379")
	s.prints("d1", "redis-cli info replication", "master_link_status:up")
	conf := s.write("sentinel.conf", "sentinel monitor db "+addresses["d2"]+" 6379 2\n"+
		"sentinel down-after-milliseconds db 3000\nsentinel failover-timeout db 5000\n")
	sentinels := []string{"d3", "rs1", "rs2"}
	for _, host := range sentinels {
		s.sh(host, "cp "+conf+" /run/sentinel.conf")
		start(host, "/run/sentinel.conf --sentinel")
	}
	for _, host := range sentinels {
		s.prints(host, "redis-cli -p 26379 info sentinel", "slaves=1,sentinels=3")
	}
}

// writeToRedis adds numbers to a set through the VIP, and reconnects after each error. stop returns those that were
// acknowledged.
func (s *pgSite) writeToRedis() (stop func() []string) {
	ctx, cancel := context.WithCancel(s.ctx)
	var acked []string
	tried := 0
	session := func() {
		dial, dialed := context.WithTimeout(ctx, time.Second)
		defer dialed()
		conn, err := s.lab.Host("client").DialContext(dial, "tcp", net.JoinHostPort(vip.String(), "6379"))
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		for in := bufio.NewReader(conn); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			tried++
			_ = conn.SetDeadline(time.Now().Add(time.Second)) // a failure shows in the reply
			_, _ = fmt.Fprintf(conn, "SADD orders %d\r\n", tried)
			if reply, _ := in.ReadString('\n'); reply != ":1\r\n" {
				return
			}
			acked = append(acked, strconv.Itoa(tried))
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			session()
		}
	})
	stop = func() []string { cancel(); wg.Wait(); return acked }
	s.Cleanup(func() { stop() })
	return stop
}
