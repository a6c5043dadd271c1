package netnstests

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A director that is removed has handed its address over when the command returns, and takes none
// again. One that was away learns of its removal when it is back.
func TestRemovedOwner(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	w.ctl("d1", "push", w.example("lvs-dr.conf"), "-m", "first")
	w.owned(15*time.Second, "d1", vip, directors...)

	if err := w.lab.Host("d1").Link(false); err != nil {
		t.Fatal(err)
	}
	w.owned(15*time.Second, "d2", vip, directors...)
	w.ready("d2", "d2", "d3")
	w.ctl("d2", "member", "remove", "d1", "--yes")
	if err := w.lab.Host("d1").Link(true); err != nil {
		t.Fatal(err)
	}
	w.removed("d1")
	w.steady(6*time.Second, "d2", vip, directors...) // longer than d1 would wait before it preempts

	w.says("d3", "d2")
	if r := w.tryCtl("d3", "member", "remove", "d2"); r.code != 2 || !strings.Contains(r.err, "d2 owns ") {
		t.Errorf("not asked before the owner is removed: %v", r)
	}
	w.ctl("d3", "member", "remove", "d2", "--yes")
	w.owned(100*time.Millisecond, "d3", vip, directors...) // it was handed over before
	w.removed("d2")
	w.kill("d2")
	w.clusterd("d2")
	w.removed("d2")
	w.steady(5*time.Second, "d3", vip, directors...)
}

// removed waits until a director says that it was taken out.
func (w *world) removed(host string) {
	w.Helper()
	w.eventually(15*time.Second, host+" knows that it was removed", func() string {
		r := w.tryCtl(host, "status")
		if strings.Contains(r.out, host+" was removed from cluster quorate") &&
			strings.Contains(r.out, "has released its VIPs") {
			return ""
		}
		return r.String()
	})
}

// From three directors to five with unicast adverts. The newcomers have the highest priorities and
// are nobody's peers: they take nothing until a push has passed with them, and at no time there are
// two owners.
func TestGrowWithUnicastPeers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2")
	first, all := []string{"d1", "d2", "d3"}, []string{"d1", "d2", "d3", "rs1", "rs2"}
	conf := func(peers ...string) string {
		var b strings.Builder
		b.WriteString("vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51\n")
		for i, h := range all {
			fmt.Fprintf(&b, "    @%s priority %d\n", h, []int{130, 120, 110, 200, 210}[i])
		}
		b.WriteString("    unicast_peer {\n")
		for _, h := range peers {
			fmt.Fprintf(&b, "        @^%s %s\n", h, addresses[h])
		}
		fmt.Fprintf(&b, "    }\n    virtual_ipaddress {\n        %s/24\n    }\n}\n", vip)
		return w.write("unicast.conf", b.String())
	}
	w.form(first...)
	w.ctl("d1", "push", conf(first...))
	w.owned(15*time.Second, "d1", vip, all...)
	for _, h := range all[3:] {
		w.joinAs("d1", h, h)
	}
	w.ready("d1", all...)
	w.runs(1, all...)
	w.steady(5*time.Second, "d1", vip, all...) // a master-down interval is 3.2 s
	if out := w.ctl("rs1", "status"); !strings.Contains(out,
		"rs1 cannot become owner: rs1 joined after generation 1 was pushed") {
		t.Errorf("status does not say why:\n%s", out)
	}
	r := w.tryCtl("d1", "push", conf("d1", "d2", "d3", "rs1"))
	if r.code != 4 || !strings.Contains(r.out+r.err, "add to unicast_peer: @^rs2 "+addresses["rs2"]) {
		t.Errorf("a file without rs2: %v", r)
	}
	w.ctl("d1", "push", conf(all...))
	w.owned(15*time.Second, "rs2", vip, all...)
	w.steady(4*time.Second, "rs2", vip, all...)
}

// The owner lives, but nothing of the cluster reaches it. A push of another address says that it
// has not got there, and nobody is named as its owner.
func TestPushPastLivingOwner(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf := w.example("lvs-dr.conf")
	w.ctl("d2", "push", conf)
	w.owned(15*time.Second, "d1", vip, directors...)
	w.says("d2", "d1")
	w.nft("d1", "table inet shut {\nchain in { type filter hook input priority 0; tcp dport "+clusterPort+
		" drop; tcp sport "+clusterPort+" drop; }\n}\n")
	w.ready("d2", "d2", "d3")
	text := strings.Replace(string(readFile(t, conf)), "virtual_ipaddress {",
		"virtual_ipaddress {\n        192.168.2.241/24", 1)
	r := w.tryCtl("d2", "push", w.write("more.conf", text))
	if r.code != 8 || !strings.Contains(r.err,
		"has not reached d1 (owner of VI_1), which is still running and sending adverts") {
		t.Errorf("push: %v", r)
	}
	w.eventually(10*time.Second, "status names no owner for the new address", func() string {
		for _, v := range w.status("d2").VIPs {
			if strings.HasPrefix(v.VIP, "192.168.2.241") == (v.Owner != "") {
				return fmt.Sprintf("%+v", v)
			}
		}
		return ""
	})
}
