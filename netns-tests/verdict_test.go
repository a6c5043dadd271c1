package netnstests

import (
	"os"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

const verdictConf = `
vrrp_script web {
    @d1 script "<WEB"
    @^d1 script "</dev/null"
    interval 1
    weight -60
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 120
    @d3 priority 100
    version 3
    advert_int 0.2
    virtual_ipaddress {
        192.168.2.240/24
    }
    track_script {
        web
    }
}
cluster {
    dead_interval 0.5
}
`

// HEALTHY is said only when it is true: what goes wrong beside the cluster, with real programs,
// becomes a line of its status with the next command, and the line goes when it is over.
func TestVerdict(t *testing.T) {
	testenv.Need(t, "keepalived", "iptables")
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "client")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	web := w.write("web", "")
	w.ctl("d1", "push", w.write("keepalived.conf", strings.ReplaceAll(verdictConf, "WEB", web)))
	w.owned(10*time.Second, "d1", vip, directors...)
	says := func(what string, lines ...string) {
		t.Helper()
		w.eventually(45*time.Second, what, func() string {
			out := w.ctl("d2", "status")
			for _, want := range lines {
				if !strings.Contains("\n"+out, "\n"+want) {
					return "no line " + want + "\n" + out
				}
			}
			return ""
		})
	}
	run := func(host string, args ...string) {
		t.Helper()
		if out, err := w.lab.Host(host).Command(w.ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v on %s: %v %s", args, host, err, out)
		}
	}
	says("all is well", "HEALTHY\n")

	// A script fails on the best director, the VIP is added by hand to the third, the leader's
	// state directory is gone.
	if err := os.Remove(web); err != nil {
		t.Fatal(err)
	}
	w.owned(10*time.Second, "d2", vip, "d1", "d2")
	run("d3", "ip", "addr", "add", "192.168.2.240/24", "dev", "eth0")
	leader := w.status("d2").Leader
	state := w.stateDir(leader)
	if err := os.Rename(state, state+".away"); err != nil {
		t.Fatal(err)
	}
	says("what went wrong", "DEGRADED: ",
		"- d3: clusterd reverted changes made by another program (1 address change)",
		"! VI_1: d1 has priority 90 instead of 150: web ", "! "+leader+": "+state+"/node.json was deleted")
	if r := w.tryCtl("d3", "status", "--check"); r.code != 1 {
		t.Errorf("status --check: %v", r)
	}
	// The new owner knows why, although it happened elsewhere.
	if out := w.ctl("d2", "why", "192.168.2.240"); !strings.HasPrefix(out, "VI_1 moved from d1 to d2 at ") ||
		!strings.Contains(out, "\nbecause     d1: script web failed: ") {
		t.Errorf("why:\n%s", out)
	}
	if err := os.Rename(state+".away", state); err != nil {
		t.Fatal(err)
	}
	w.write("web", "")
	says("all is repaired", "HEALTHY\n")

	// The owner's packet filter: first it lets nobody in to the cluster's port, then nothing at
	// all: another one takes over.
	run("d1", "iptables", "-w", "-A", "INPUT", "-i", "eth0", "-p", "tcp", "--dport", clusterPort, "-j",
		"DROP")
	ownerSays := func(what, want string) {
		w.eventually(45*time.Second, what, func() string {
			if out := w.ctl("d1", "status"); !strings.Contains(out, want) {
				return out
			}
			return ""
		})
	}
	ownerSays("the owner says that its port is closed", "! d1: d2, d3 cannot reach this member")
	run("d1", "iptables", "-w", "-I", "INPUT", "-i", "eth0", "-j", "DROP")
	says("nothing gets in", "DEGRADED: ", "! d1 does not answer at 192.168.2.210:8377; it sends adverts but appears to receive nothing, so other directors have taken over VI_1")
	ownerSays("the owner says that nothing gets in", "but no member answers its pings or status requests")
	run("d1", "iptables", "-w", "-F", "INPUT")
	says("it is open again", "HEALTHY\n")

	// Two keepalived that nobody stopped: one on a host of the segment with our VIP and VRID, one
	// beside clusterd.
	w.keepalived("client", w.write("stranger.conf",
		strings.ReplaceAll(keepalivedConf, "version 3\n    advert_int 0.2",
			"version 2\n    advert_int 1\n    priority 50")))
	w.keepalived("d3", w.write("beside.conf", strings.NewReplacer("51", "52", "2.240",
		"2.241").Replace(keepalivedConf)))
	says("keepalived runs in two places",
		"!! VI_1 on d1: 192.168.2.10 (02:00:c0:a8:02:0a) answers for 192.168.2.240 on eth0",
		"! d3: keepalived (pid ")
}
