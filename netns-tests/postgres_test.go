package netnstests

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/manual"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

const (
	pgAdmin = "/etc/keepalived/postgres-admin.sh "
	pgCheck = "/etc/keepalived/postgres-check.sh"
	pgData  = "/var/lib/postgresql/15/main"
	// pgTakeover is longer than a host that may own the VIP needs to get it.
	pgTakeover = 8 * time.Second
)

// pgSite runs examples/postgres.conf with d1 as the primary, d2 in sync, and a client that writes.
type pgSite struct {
	*desk
	client pgClient
	stale  sync.Map // the names of hosts that must not have the VIP
}

// slowRole wraps the notify script. With /run/slow, its run for BACKUP outlasts a takeover.
const slowRole = `#!/bin/sh
echo "begin $3" >>/run/order
if [ "$3" = BACKUP ] && [ -e /run/slow ]; then sleep 6; fi
/etc/keepalived/role "$@"
echo "end $3" >>/run/order
`

func newPGSite(t *testing.T) *pgSite {
	t.Parallel()
	testenv.Need(t, "pg_ctlcluster", "psql", "nft")
	s := newPair(t)
	for _, h := range []string{"d1", "d2"} {
		s.sh(h, "./postgres.sh "+h+" && install -m 755 examples/postgres-*.sh /etc/keepalived/ && cd /etc/keepalived && "+
			"mv postgres-role.sh role && install -m 755 "+s.write("role", slowRole)+" postgres-role.sh")
	}
	s.sh("d1", "psql -h 192.168.2.210 -U postgres -c 'CREATE TABLE orders (id int)'")
	s.sh("d1", pgAdmin+"primary && clusterctl push examples/postgres.conf --watch 0")

	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); wg.Wait() })
	s.client.t, s.client.host = t, s.lab.Host("client")
	wg.Go(func() { s.client.run(ctx) })
	wg.Go(func() { s.watch(ctx) })
	s.serves("d1")
	s.rebuild("d2")
	return s
}

func (s *pgSite) watch(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for host := range s.stale.Range {
			if has, err := s.lab.Host(host.(string)).HasAddress(vip); has || err != nil {
				s.Errorf("%s has the VIP with stale data (%v)", host, err)
				s.stale.Delete(host)
			}
		}
	}
}

func (s *pgSite) sh(host, command string) {
	s.Helper()
	if s.must(manual.Step{Host: host, Command: command}); s.Failed() {
		s.FailNow()
	}
}

// prints waits until a command's output contains want.
func (s *pgSite) prints(host, command, want string) {
	s.Helper()
	s.eventually(15*time.Second, command+" prints "+want, func() string {
		lines, _ := s.typed(manual.Step{Host: host, Command: command})
		if out := strings.Join(lines, "\n") + "\n"; !strings.Contains(out, want) {
			time.Sleep(500 * time.Millisecond)
			return out
		}
		return ""
	})
}

// serves waits until host has the VIP and acknowledges writes.
func (s *pgSite) serves(host string) {
	s.Helper()
	began := time.Now()
	s.owned(20*time.Second, host, vip, "d1", "d2")
	from := s.client.count.Load()
	s.check(poll.Until(s.ctx, 15*time.Second*patience, host+" accepts writes",
		poll.True(func() bool { return s.client.count.Load() > from+2 })))
	s.Logf("%5.1f s  until %s serves", time.Since(began).Seconds(), host)
}

func (s *pgSite) rebuild(host string) {
	s.Helper()
	s.sh(host, pgAdmin+"rebuild")
	s.stale.Delete(host)
	s.sh(host, "clusterctl wait --for=healthy --timeout 60s")
}

func (s *pgSite) failover(from, to string) {
	s.Helper()
	time.Sleep(2 * time.Second) // a host that has just left FAULT is refused until it has heard an advert
	s.sh(from, "clusterctl failover DB --to "+to+" --yes")
	s.owned(5*time.Second, to, vip, from, to)
	s.stale.Store(from, true)
}

// cut ends a host without running any script, and drops what a reboot would.
func (s *pgSite) cut(host string) {
	s.Helper()
	s.check(lab.CutPower(s.lab.Host(host)))
	s.sh(host, "ip address flush dev eth0 to "+vip.String()+"/31 && nft flush ruleset && "+
		"rm -rf /run/quorate /run/keepalived/* /run/postgresql/*")
}

// boot starts PostgreSQL as Debian does, whatever its role was.
func (s *pgSite) boot(host string) {
	s.Helper()
	s.check(s.lab.Host(host).Link(true))
	s.sh(host, "pg_ctlcluster 15/main start; systemctl start clusterd")
}

func TestPostgresFormerPrimary(t *testing.T) {
	s := newPGSite(t)
	s.cut("d1")
	s.stale.Store("d1", true)
	s.serves("d2")

	// The former primary has quorum with the witness, and nobody else wants the VIP.
	s.cut("d2")
	s.boot("d1")
	time.Sleep(pgTakeover)
	s.prints("d1", pgCheck, "d2 is the primary")
	s.sh("d1", "! pg_isready && ! clusterctl status --check")

	// The primary returns by itself, although its script for BACKUP is still running when it gets the VIP.
	s.sh("d2", "touch /run/slow && rm /run/order")
	s.boot("d2")
	s.serves("d2")
	s.prints("d2", "cat /run/order", "begin BACKUP\nend BACKUP\nbegin MASTER\nend MASTER\n")
}

func TestPostgresSoak(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		play func(*pgSite)
	}{
		{"restarts", (*pgSite).restarts}, {"failback", (*pgSite).failback},
		{"standby-behind", (*pgSite).standbyBehind}, {"interrupted", (*pgSite).interrupted},
		{"partition", (*pgSite).partition},
	} {
		t.Run(c.name, func(t *testing.T) { c.play(newPGSite(t)) })
	}
}

func (s *pgSite) restarts() {
	s.stale.Store("d2", true) // not stale, but an upgrade must not move the VIP
	for _, h := range []string{"d2", "d1"} {
		s.sh(h, "clusterd --upgrade")
		s.steady(pgTakeover, "d1", vip, "d1", "d2")
		s.serves("d1")
	}

	// Both lose power. Nobody was promoted, so the primary returns without the standby.
	s.cut("d2")
	s.cut("d1")
	s.boot("d1")
	s.serves("d1")
	s.stale.Delete("d2")
	s.boot("d2")
	s.sh("d1", "clusterctl wait --for=healthy --timeout 60s")

	// A restart of clusterd is a failover while the standby is in sync. The next one must not undo it.
	s.sh("d1", "systemctl stop clusterd")
	s.stale.Store("d1", true)
	s.sh("d1", "systemctl start clusterd")
	s.serves("d2")
	s.sh("d2", "systemctl restart clusterd")
	s.serves("d2")
}

func (s *pgSite) failback() {
	// d2 gives up the VIP as soon as it is the primary, before d1's next check.
	s.failover("d1", "d2")
	s.sh("d2", `timeout 20 sh -c 'until clusterctl var get postgres | grep -Eq "^[0-9]+ d2"; do sleep 0.05; done' && `+
		"systemctl restart clusterd")
	s.serves("d2")
	s.prints("d2", pgAdmin+"rebuild", "d2 is the primary")
	s.prints("d1", pgAdmin+"primary", "add --force")
	s.rebuild("d1")
	s.prints("d1", pgAdmin+"rebuild", "needs no rebuild")
	s.failover("d2", "d1")
	s.serves("d1")
	s.rebuild("d2")
}

func (s *pgSite) standbyBehind() {
	// Replication stalls, while the standby's clusterd and queries work. The primary continues alone.
	const block = "nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; }; " +
		"add rule ip cut in tcp sport 5432 drop'"
	s.sh("d2", block)
	s.stale.Store("d2", true)
	s.serves("d1")
	s.prints("d2", pgCheck, "not in sync with d1")
	s.cut("d1")
	s.cut("d2")
	s.boot("d2")
	time.Sleep(pgTakeover)
	s.boot("d1")
	s.serves("d1")

	// It catches up by itself. When it is behind in replay only, it can take over.
	s.stale.Delete("d2")
	s.sh("d1", "clusterctl wait --for=healthy --timeout 60s")
	s.sh("d2", "psql -h 192.168.2.211 -U postgres -c 'SELECT pg_wal_replay_pause()'")
	s.serves("d1")
	s.cut("d1")
	s.serves("d2")
}

func (s *pgSite) interrupted() {
	// d2 loses power after it is recorded as the primary, and before PostgreSQL is promoted.
	s.sh("d2", fmt.Sprintf("kill -STOP $(pgrep -P $(head -n 1 %s/postmaster.pid) -f startup)", pgData))
	s.cut("d1")
	s.stale.Store("d1", true)
	s.prints("d2", "clusterctl var get postgres | cut -d ' ' -f 2- | sed 's/^/:/'", ":d2\n")
	s.cut("d2")
	s.sh("d2", "test -e "+pgData+"/standby.signal")
	s.boot("d1")
	s.boot("d2")
	s.serves("d2")

	// d1 loses power while it copies the data, and again between the two renames.
	s.sh("d1", "setsid -f "+pgAdmin+"rebuild >/dev/null 2>&1; "+
		"timeout 20 sh -c 'until [ -e "+pgData+".new/base ]; do sleep 0.01; done'")
	s.cut("d1")
	s.sh("d1", "mv "+pgData+" "+pgData+".old")
	s.boot("d1")
	s.sh("d2", "systemctl restart clusterd")
	s.serves("d2")
	s.rebuild("d1")
	s.cut("d2")
	s.serves("d1")
}

func (s *pgSite) partition() {
	s.check(s.lab.Host("d1").Link(false))
	s.serves("d2")
	s.stale.Store("d1", true)
	s.cut("d2")
	s.check(s.lab.Host("d1").Link(true))
	time.Sleep(pgTakeover)
	s.prints("d1", pgCheck, "d2 is the primary")

	// The operator gives up d2. It then is the former primary, although it has the newer data.
	s.stale.Delete("d1")
	s.stale.Store("d2", true)
	s.client.forget.Store(true)
	s.sh("d1", pgAdmin+"primary --force && pg_ctlcluster 15/main start")
	s.serves("d1")
	s.boot("d2")
	s.prints("d2", pgCheck, "d1 is the primary")
	s.rebuild("d2")
}
