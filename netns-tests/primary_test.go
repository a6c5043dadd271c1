package netnstests

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/internal/harness/manual"
)

// replicaVIP is the second VIP of examples/patroni.conf.
var replicaVIP = netip.MustParseAddr("192.168.2.241")

// newPair makes d1 and d2 directors, and d3 their witness.
func newPair(t *testing.T) *pgSite {
	steps := []manual.Step{
		{Host: "d1", Command: "clusterctl init --name d1 --address 192.168.2.210 --uses 2 && systemctl start clusterd"},
		{Host: "d2", Command: "clusterctl join --name d2 --address 192.168.2.211 && systemctl start clusterd"},
		{Host: "d3", Command: "clusterctl join --witness --name d3 --address 192.168.2.212 && systemctl start clusterd"},
	}
	s := &pgSite{desk: newDesk(t, "", steps)}
	for _, step := range steps {
		s.sh(step.Host, step.Command)
	}
	return s
}

// mockPatroni answers the paths of examples/patroni.conf and /replica on a host, and accepts connections for
// PostgreSQL. It returns the switch for its role. The path /once passes one time on the primary.
func (w *world) mockPatroni(host string, primary bool) *atomic.Bool {
	role, asked := new(atomic.Bool), new(atomic.Bool)
	role.Store(primary)
	server := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		leads := role.Load() && (r.URL.Path == "/primary" || r.URL.Path == "/once" && !asked.Swap(true))
		if r.URL.Path != "/read-only" && r.URL.Path != "/health" && !leads && (r.URL.Path != "/replica" || role.Load()) {
			out.WriteHeader(http.StatusServiceUnavailable)
		}
	})}
	w.Cleanup(func() { _ = server.Close() })
	for _, addr := range []string{"127.0.0.1:8008", "127.0.0.1:5432"} {
		ln, err := w.lab.Host(host).Listen("tcp", addr)
		w.check(err)
		go func() { _ = server.Serve(ln) }()
	}
	return role
}

// fails runs a command that must fail, and print all of want.
func (s *pgSite) fails(host, command string, want ...string) {
	s.Helper()
	lines, err := s.typed(manual.Step{Host: host, Command: command})
	out := strings.Join(strings.Fields(strings.Join(lines, " ")), " ")
	if err == nil || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(out, w) }) {
		s.Fatalf("%s: %v, want a failure with %q:\n%s", command, err, want, strings.Join(lines, "\n"))
	}
}

// settled waits until the two VIPs are on these hosts, and the status is healthy.
func (s *pgSite) settled(primary, replica string) {
	s.Helper()
	s.owned(20*time.Second, primary, vip, "d1", "d2")
	s.owned(20*time.Second, replica, replicaVIP, "d1", "d2")
	s.sh("d3", "clusterctl wait --for=healthy --timeout 60s")
}

func TestPrimary(t *testing.T) {
	t.Parallel()
	s := newPair(t)
	d1, d2 := s.mockPatroni("d1", false), s.mockPatroni("d2", true)
	conf := string(readFile(t, "../examples/patroni.conf"))

	// The replica's FAULT does not roll back the push that introduces the check.
	plain := strings.Replace(conf, "        leader\n", "        readable\n", 1)
	plain = strings.Replace(plain, "leader weight 50 reverse", "", 1)
	s.sh("d1", "clusterctl push --watch 0 "+s.write("plain.conf", plain))
	s.sh("d1", "clusterctl push examples/patroni.conf")
	s.settled("d2", "d1")
	s.prints("d1", "clusterctl status", "d1 standby")
	s.sh("d1", "! clusterctl doctor | grep -e vrrp.fault -e vrrp.priority")

	s.fails("d1", "clusterctl failover PRIMARY --yes", "the database decides", "patronictl switchover")

	// A wrong check is refused before it can move the VIP. One that fails only later is rolled back.
	push := func(path string) string {
		return "clusterctl push " + s.write("wrong.conf", strings.Replace(conf, "path /primary", "path "+path, 1))
	}
	stayed := s.watchVIP("d2", []string{"d1", "d2"})
	s.fails("d1", push("/primry"), "leader marks no primary", "503", "nothing was changed")
	s.fails("d1", push("/read-only"), "leader marks more than one primary", "nothing was changed")
	s.fails("d1", push("/replica"), "leader marks d1 as the primary, but the running check marks d2")
	s.fails("d1", push("/primry")+" --dry-run", "leader marks no primary")
	s.fails("d1", "clusterctl push "+s.write("wrong.conf", strings.Replace(conf, "8008", "8009", 1)),
		"leader marks no primary", "connection refused")
	s.fails("d1", "clusterctl push "+s.write("wrong.conf", strings.Replace(conf, "timeout 6", "primary", 1)),
		"wrong.conf:", "TCP_CHECK cannot tell a primary from a replica")
	stayed()
	s.fails("d1", push("/once"), "was rolled back", "leader marks no primary", "503")
	s.settled("d2", "d1")

	d2.Store(false)
	s.prints("d1", "clusterctl status --check", "leader: NO PRIMARY: the check fails on d1, d2 (HTTP_GET")
	s.eventually(10*time.Second, "the VIP leaves the former primary", func() string {
		return strings.Join(s.owners(vip, "d1", "d2"), " ")
	})
	d1.Store(true)
	s.settled("d1", "d2")
	s.prints("d1", "clusterctl why PRIMARY", "which marks the primary, stopped passing")

	d2.Store(true)
	s.prints("d1", "clusterctl status --check", "MORE THAN ONE PRIMARY: the check passes on d1 and d2")
	d2.Store(false)
	s.settled("d1", "d2")

	// A drain moves the replica VIP off the primary. The other one stays, and follows a switchover afterwards.
	s.sh("d1", "clusterctl failover REPLICA --to d1 --yes")
	s.fails("d1", "clusterctl drain d1 --yes", "REPLICA (192.168.2.241) moved from d1 to d2",
		"PRIMARY (192.168.2.240) stays on d1")
	s.settled("d1", "d2")
	d1.Store(false)
	d2.Store(true)
	s.settled("d2", "d2")
	s.sh("d1", "clusterctl undrain d1")
	s.settled("d2", "d1")

	// The database still has its primary when that host's director is gone.
	s.sh("d2", "systemctl stop clusterd")
	s.prints("d1", "clusterctl status --check", "PRIMARY: NO OWNER among the reachable members")
	s.sh("d1", "! clusterctl status | grep 'NO PRIMARY'")
	s.prints("d1", "clusterctl why PRIMARY", "adverts from the last owner, d2, stopped")
}

// A standalone replica knows of the primary only by its adverts.
func TestPrimaryStandalone(t *testing.T) {
	t.Parallel()
	s := &pgSite{desk: newDesk(t, "", []manual.Step{{Command: "clusterctl init"}})} // without a cluster
	for _, host := range []string{"d1", "d2"} {
		s.mockPatroni(host, host == "d1")
		s.sh(host, "cp examples/patroni.conf /etc/keepalived/keepalived.conf && clusterd -f /etc/keepalived/keepalived.conf")
	}
	s.owned(20*time.Second, "d1", vip, "d1", "d2")
	s.owned(20*time.Second, "d2", replicaVIP, "d1", "d2")
	time.Sleep(16 * time.Second) // a FAULT that has just begun is never reported as an outage
	for _, host := range []string{"d1", "d2"} {
		s.prints(host, "clusterctl status --check", "HEALTHY")
	}
}
