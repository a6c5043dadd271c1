package netnstests

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// addedVIP is the VIP that withAddedVIP adds.
var addedVIP = netip.MustParseAddr("192.168.2.241")

const pairConf = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    virtual_ipaddress {
        192.168.2.240
    }
}
`

const pairService = `virtual_server 192.168.2.240 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 192.168.2.221 80 {
    }
    real_server 192.168.2.222 80 {
    }
}
`

func withAddedVIP(text string) string {
	return strings.Replace(text, "192.168.2.240\n", "192.168.2.240\n        192.168.2.241\n", 1)
}

// mismatch describes the first text that r lacks. A text that starts with "!" must be absent instead.
func (r result) mismatch(texts []string) string {
	for _, text := range texts {
		if rest, absent := strings.CutPrefix(text, "!"); strings.Contains(r.String(), rest) == absent {
			return fmt.Sprintf("want %q in:\n%v", text, r)
		}
	}
	return ""
}

// prints runs a clusterctl command once, and checks its exit code and output.
func (w *world) prints(host, command string, code int, texts ...string) {
	w.Helper()
	r := w.tryCtl(host, strings.Fields(command)...)
	w.Logf("%s# clusterctl %s: %v", host, command, r)
	if bad := r.mismatch(append(texts, fmt.Sprintf("exit %d\n", code))); bad != "" {
		w.Fatal(bad)
	}
}

// comesToPrint repeats a clusterctl command until its output matches.
func (w *world) comesToPrint(limit time.Duration, host, command string, texts ...string) {
	w.Helper()
	var r result
	w.eventually(limit, "clusterctl "+command+" on "+host, func() string {
		r = w.tryCtl(host, strings.Fields(command)...)
		bad := r.mismatch(texts)
		if bad != "" {
			time.Sleep(limit / 30) // each attempt starts a process
		}
		return bad
	})
	w.Logf("%s# clusterctl %s: %v", host, command, r)
}

// One director of a pair is down, and the other one needs changes meanwhile.
func TestPairWithOneDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	w.form("d1", "d2")
	text := pairConf + pairService
	w.ctl("d1", "push", w.write("first.conf", text))
	w.prints("d1", "status", 0, "d1 MASTER", "!NO OWNER", "!clusterd restarted")
	w.ctl("d1", "rs", "weight", "192.168.2.222", "7")
	w.comesToPrint(5*time.Second, "d2", "services --node d2", "weight 7")
	w.kill("d1")
	w.owned(15*time.Second, "d2", vip, "d2")
	w.prints("d2", "events 192.168.2.240", 0, "BACKUP -> MASTER")
	w.comesToPrint(10*time.Second, "d2", "status", "NO QUORUM")

	w.write("next.conf", withAddedVIP(text))
	w.write("vrid.conf", strings.Replace(text, " 51", " 52", 1))
	w.write("typo.conf", strings.Replace(text, "eth0", "eth9", 1))
	for _, command := range []string{"push next.conf", "rs drain 192.168.2.221", "member replace d1"} {
		w.prints("d2", command, 6, "--local")
	}
	w.prints("d2", "push --local vrid.conf", 7, "split brain")
	w.prints("d2", "push --local typo.conf", 4, "typo.conf:2", "eth9")
	w.prints("d2", "push --local --confirm 1m next.conf", 2, "cannot be combined")
	w.prints("d2", "push --local --dry-run next.conf", 0, "192.168.2.241")
	w.prints("d2", "local show", 0, "no local changes")
	w.prints("d2", "rs maint --local 192.168.2.221 -m broken", 0, "local adopt")
	w.prints("d2", "rs undrain --local 192.168.2.222", 0)
	w.prints("d2", "push --local next.conf -m urgent", 0, "local adopt")
	w.owned(2*time.Second, "d2", addedVIP, "d2")

	w.end("d2", "clusterd", syscall.SIGTERM)
	w.clusterd("d2")
	w.owned(15*time.Second, "d2", addedVIP, "d2")
	w.prints("d2", "services --node d2", 0, "maint (local)", "!weight 7")
	w.prints("d2", "get --local", 0, "192.168.2.241")
	w.prints("d2", "local adopt rs", 6)

	// d1 has the higher priority, but preempting would undo the changes.
	w.clusterd("d1")
	w.ready("d1", "d1", "d2")
	w.owned(5*time.Second, "d2", vip, "d1", "d2")
	w.steady(5*time.Second, "d2", vip, "d1", "d2")
	w.prints("d1", "status", 0, "local adopt", "local discard", "192.168.2.221: maint", "urgent",
		"d1: at ", "it was killed", "!d2: at ")
	w.prints("d1", "services --node d1", 0, "!maint", "weight 7")
	w.prints("d1", "push "+w.write("other.conf", text+"# other\n"), 4, "d2 runs a local configuration")
	w.prints("d2", "local show", 0, "+        192.168.2.241")

	// Adopting also works after the VIP has left the director that has the changes.
	w.prints("d1", "drain d2 -y", 7, "192.168.2.241 would have no owner")
	w.prints("d1", "drain d2 -y --force", 1, "d2 has local changes that the VIPs' new owner lacks",
		"do not stop d2")
	w.prints("d1", "status", 0, "no director holds the VIP 192.168.2.241",
		"on d2: apply the local changes to all directors (clusterctl local adopt)")
	w.prints("d1", "rs weight --local 192.168.2.221 9", 0)
	w.prints("d2", "local adopt", 0, "generation 2")
	w.prints("d1", "local adopt", 7, "192.168.2.221 has a newer cluster-wide override")
	w.prints("d1", "local discard rs -y", 0)
	w.prints("d2", "services --node d2", 0, "maint", "!(local)")
	w.prints("d2", "local show", 0, "no local changes")
	w.owned(15*time.Second, "d1", addedVIP, "d1", "d2")
	w.prints("d1", "services --node d1", 0, "maint", "broken", "!(local)", "!weight 7")

	w.prints("d1", "push --local -y first.conf", 0)
	w.prints("d1", "local discard -y", 0, "discarded")
	w.owned(2*time.Second, "d1", addedVIP, "d1", "d2")
}

// Drains work while VRRP runs but the cluster port is blocked, and survive a restart without quorum.
func TestDrainWithoutQuorum(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2")
	w.form("d1", "d2")
	w.ctl("d1", "push", w.write("pair.conf", pairConf))
	w.prints("d1", "drain d1 -y", 0)
	w.dropPort("d1", clusterPort)
	w.end("d1", "clusterd", syscall.SIGTERM)
	w.clusterd("d1")
	w.steady(7*time.Second, "d2", vip, "d1", "d2")
	w.prints("d1", "status", 0, "NO QUORUM", "d1: drained by")

	w.prints("d1", "drain --local d2", 2, "this director (d1)")
	w.prints("d1", "undrain --local", 0)
	w.owned(45*time.Second, "d1", vip, "d1", "d2")
	w.prints("d1", "drain --local -y -m upgrade", 0, "done after")
	w.owned(5*time.Second, "d2", vip, "d1", "d2")
	w.prints("d1", "status", 0, "drained locally")
	w.prints("d1", "undrain --local", 0)

	w.sh("d1", "nft delete table inet block")
	w.ready("d1", "d1", "d2")
	w.prints("d2", "status", 0, "DEGRADED", "undrained locally")
	w.prints("d1", "local adopt", 0)
	w.comesToPrint(10*time.Second, "d2", "status", "HEALTHY", "d1 MASTER", "!clusterctl undrain")
}

// dropPort makes a host's firewall drop incoming TCP packets from or to a port.
func (w *world) dropPort(host, port string) {
	w.Helper()
	w.sh(host, "nft 'table inet block { chain in { type filter hook input priority 0; tcp dport "+port+
		" drop; tcp sport "+port+" drop; }; }'")
}

// A director that a recovery has dropped returns with the highest priority and an old file.
func TestDroppedDirectorReturns(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	w.form("d1", "d2")
	text := strings.Replace(pairConf, "    virtual_ipaddress", fmt.Sprintf(
		"    unicast_peer {\n@^d1 %s\n@^d2 %s\n}\n    virtual_ipaddress", addresses["d1"], addresses["d2"]), 1)
	w.ctl("d1", "push", w.write("pair.conf", text))
	w.end("d1", "clusterd", syscall.SIGTERM)
	w.comesToPrint(30*time.Second, "d2", "member add d1", "clusterctl recover --help")
	w.comesToPrint(30*time.Second, "d2", "recover --lost d1 -y", "exit 0\n")
	w.comesToPrint(10*time.Second, "d2", "status --check", "DEGRADED", "d2 is the only director")
	// With another VRID, d1 does not even hear the owner.
	w.prints("d2", "push --if-rev 1 --watch 0 "+w.write("next.conf", strings.Replace(withAddedVIP(text), " 51", " 52", 1)), 0)
	w.owned(10*time.Second, "d2", addedVIP, "d2")

	w.clusterd("d1")
	w.steady(6*time.Second, "d2", vip, "d1", "d2")
	w.prints("d1", "status --check", 1, "d1 must rejoin: it was dropped from the cluster")
	w.prints("d1", "status", 0, "clusterctl join --name d1")
	w.prints("d2", "status", 0, "clusterctl join --name d1", "!CRITICAL")

	// An old configuration is better than none.
	w.end("d2", "clusterd", syscall.SIGTERM)
	w.owned(5*time.Second, "d1", vip, "d1", "d2")
	w.clusterd("d2")
	w.owned(15*time.Second, "d2", vip, "d1", "d2")

	// The file lists d1 as a unicast peer, so it needs no push after rejoining.
	w.end("d1", "clusterd", syscall.SIGTERM)
	w.sh("d1", "mv "+w.stateDir("d1")+" "+w.stateDir("d1")+".old")
	w.joinAs("d2", "d1", "d1")
	w.owned(15*time.Second, "d1", addedVIP, "d1", "d2")
	w.prints("d1", "status", 0, "!unicast_peer")
}
