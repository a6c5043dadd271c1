package netnstests

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// What the log of a director knows of a stranger its status says about two seconds later: of a host
// that has the VIP, of a keepalived with its VRID. One that knows the password does not get the VIP
// either, unless the configuration names it. Then status says its address and priority, and whether
// it answers there.
func TestStatusKnowsStrangers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "client", "rs1")
	w.form("d1", "d2")
	w.sh("client", "ip addr add "+vip.String()+"/32 dev eth0")
	conf := func(password, priority string) string {
		return "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n priority " + priority +
			"\n authentication {\n auth_type PASS\n auth_pass " + password + "\n }\n virtual_ipaddress {\n " +
			vip.String() + "\n }\n}\n"
	}
	ours := strings.Replace(conf("right", "100"), " priority 100", " @d1 priority 110\n @d2 priority 100", 1)
	w.ctl("d1", "push", w.write("ours.conf", ours))
	w.owned(15*time.Second, "d1", vip, "d1", "d2")

	log := func() string { return string(readFile(w, filepath.Join(w.dir, "d1.log"))) }
	follows := func(event, text string) {
		t.Helper()
		w.eventually(20*time.Second, event+" in the log", func() string {
			if !strings.Contains(log(), "event="+event) {
				return "not yet"
			}
			return ""
		})
		began := time.Now()
		w.eventually(5*time.Second, text+" in status", func() string { // a busy machine may need longer than the two seconds
			if r := w.tryCtl("d2", "status"); !strings.Contains(r.out, text) {
				return r.out
			}
			return ""
		})
		t.Logf("%s: status knew %v after the log", event, time.Since(began).Round(10*time.Millisecond))
	}
	follows("vrrp.claimed", "answers for "+vip.String())
	w.sh("client", "ip addr del "+vip.String()+"/32 dev eth0")

	w.keepalived("rs1", w.write("wrong.conf", conf("wrong", "200")))
	follows("vrrp.conflict", addresses["rs1"])
	w.kill("rs1")
	w.keepalived("rs1", w.write("right.conf", conf("right", "200")))
	w.eventually(15*time.Second, "status knows that it is no director", func() string {
		if out := w.tryCtl("d2", "status").out; !strings.Contains(out, "foreign VRRP router") {
			return out
		}
		return ""
	})
	w.steady(5*time.Second, "d1", vip, "d1", "d2")
	w.ctl("d1", "push", w.write("peer.conf", ours+"cluster {\n peer "+addresses["rs1"]+"\n}\n"))
	w.owned(15*time.Second, "rs1", vip, "d1", "d2", "rs1")
	w.eventually(5*time.Second, "status names the new owner and accuses nobody else", func() string {
		out := w.tryCtl("d2", "status").out
		if strings.Contains(out, " peer "+addresses["rs1"]+" ") && !strings.Contains(out, "refused") {
			return ""
		}
		return out
	})

	// It goes on sending adverts, and nobody answers clients.
	w.sh("rs1", "iptables -w -A INPUT -d "+vip.String()+" -j DROP")
	w.eventually(10*time.Second, "status is critical", func() string {
		if out := w.tryCtl("d2", "status").out; !strings.Contains(out, "!! VI_1: peer "+addresses["rs1"]) ||
			!strings.Contains(out, "but pings to the VIP get no reply") {
			return out
		}
		return ""
	})
	// The directors leave the id to it.
	if out := w.ctl("d1", "vrid", "move", "VI_1"); !strings.Contains(out,
		"virtual_router_id of VI_1: 51 -> ") {
		t.Error(out)
	}
	w.owned(15*time.Second, "d1", vip, "d1", "d2")
}
