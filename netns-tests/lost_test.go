package netnstests

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// joinAs makes a host the director of another name, through a present member.
func (w *world) joinAs(via, host, name string) {
	w.Helper()
	token := strings.TrimSpace(w.ctl(via, "token", "create"))
	w.ctl(host, "join", token, "--name", name, "--address", w.address(host), "--state-dir", w.stateDir(host))
	w.clusterd(host)
}

// pushed is what history says, without the marks of what is active.
func (w *world) pushed(host string) (messages []string) {
	w.Helper()
	for _, g := range w.history(host) {
		messages = append(messages, g.Message)
	}
	return messages
}

// Two of three directors are dead for good. The third one serves, goes on as the only member, and
// two new hosts make it three again: its address is never away.
func TestMajorityLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf := w.example("lvs-dr.conf")
	w.ctl("d1", "push", conf, "-m", "first")
	w.owned(15*time.Second, "d1", vip, directors...)
	for _, h := range []string{"d1", "d2"} {
		w.kill(h)
		if err := w.lab.Host(h).Link(false); err != nil {
			t.Fatal(err)
		}
	}
	w.owned(15*time.Second, "d3", vip, "d3")
	if r := w.tryCtl("d3", "push", w.second(conf)); r.code != 6 {
		t.Errorf("push without a majority: %v", r)
	}
	w.eventually(20*time.Second, "the adverts of d1 are long ago", func() string {
		if r := w.tryCtl("d3", "recover", "--lost", "d1,d2"); !strings.Contains(r.err,
			"d3 would continue without d1, d2") {
			return r.String()
		}
		return ""
	})
	recovered := make(chan result, 1)
	go func() { recovered <- w.tryCtl("d3", "recover", "--lost", "d1,d2", "--yes") }()
	w.steady(8*time.Second, "d3", vip, "d3", "rs1", "rs2")
	if r := <-recovered; r.code != 0 {
		t.Fatal(r)
	}
	w.joinAs("d3", "rs1", "d1")
	w.joinAs("d3", "rs2", "d2")
	w.ready("d3", directors...)
	w.ctl("d3", "push", w.second(conf), "-m", "second")
	w.runs(2, "d3")
	w.owned(15*time.Second, "rs1", vip, "d3", "rs1", "rs2") // it has the priority of d1
	if got := w.pushed("rs2"); len(got) != 2 || got[0] != "second" || got[1] != "first" {
		t.Errorf("history on a new host: %q", got)
	}
}

// All three directors are lost. Three new hosts get everything back from a backup: the same
// history, the same address, and the next push.
func TestRestoredOnNewHosts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2", "client")
	lost, fresh := []string{"d1", "d2", "d3"}, []string{"rs1", "rs2", "client"}
	w.form(lost...)
	conf := w.example("lvs-dr.conf")
	w.ctl("d1", "push", conf, "-m", "first")
	w.ctl("d2", "push", w.second(conf), "-m", "second")
	w.owned(15*time.Second, "d1", vip, lost...)
	pass := w.write("pass", "correct horse battery staple\n")
	w.sh("d3", "chmod 600 "+pass)
	file := filepath.Join(w.dir, "backup.age")
	w.ctl("d3", "snapshot", "save", file, "--passphrase-file", pass)
	restore := []string{"snapshot", "restore", file, "--unrestricted", "--passphrase-file", pass, "--name",
		"d1", "--address",
		w.address("rs1"), "--state-dir", w.stateDir("rs1")}
	if r := w.tryCtl("rs1", restore...); r.code == 0 || !strings.Contains(r.err, "is still running on d1, d2, d3") {
		t.Errorf("a second cluster beside the first: %v", r)
	}
	for _, h := range lost {
		w.kill(h)
		if err := w.lab.Host(h).Link(false); err != nil {
			t.Fatal(err)
		}
	}
	w.ctl("rs1", restore...)
	w.clusterd("rs1")
	w.owned(15*time.Second, "rs1", vip, fresh...)
	w.joinAs("rs1", "rs2", "d2")
	w.joinAs("rs1", "client", "d3")
	w.ready("rs1", lost...)
	if got := w.pushed("client"); len(got) != 2 || got[0] != "second" || got[1] != "first" {
		t.Errorf("history on a new host: %q", got)
	}
	w.ctl("client", "rollback", "--to", "1")
	w.kill("rs1")
	w.owned(15*time.Second, "rs2", vip, "rs2", "client")
	// An old director is started again: it is a stranger to the new ones, and no second owner.
	if err := w.lab.Host("d3").Link(true); err != nil {
		t.Fatal(err)
	}
	w.startClusterd("d3")
	w.steady(5*time.Second, "rs2", vip, "rs2", "client", "d3")
}

// The IP address of a director's host changes: that of d2 after the cluster was told, that of d3
// before, and clusterd there is started without the old one. Both are members as before, and the
// owner is never another.
func TestHostsGetOtherAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf := w.example("lvs-dr.conf")
	w.ctl("d1", "push", conf)
	w.owned(15*time.Second, "d1", vip, directors...)
	readdress := func(host, to string) {
		t.Helper()
		w.sh(host, "ip address add "+to+"/24 dev eth0; ip address del "+addresses[host]+
			"/24 dev eth0; ip address replace "+to+"/24 dev eth0")
	}
	if out := w.ctl("d1", "member", "address", "d2", "192.168.2.31"); !strings.Contains(out,
		"d2 will use the address 192.168.2.31:8377") {
		t.Errorf("before the host has it: %s", out)
	}
	// The address comes late, when the connections from the old one are dead.
	w.sh("d2", "ip address del "+addresses["d2"]+"/24 dev eth0")
	w.eventually(20*time.Second, "d1 knows why d2 is silent", func() string {
		if r := w.tryCtl("d1", "status"); !strings.Contains(r.out,
			"192.168.2.31:8377, which is not configured on its host yet") {
			return r.String()
		}
		return ""
	})
	w.sh("d2", "ip address add 192.168.2.31/24 dev eth0")
	w.eventually(15*time.Second, "d2 is known by it", func() string {
		if out := w.ctl("d1", "member", "list"); !strings.Contains(out, "192.168.2.31:8377") {
			return out
		}
		return ""
	})
	readdress("d3", "192.168.2.32")
	w.kill("d3")
	w.clusterd("d3")
	w.eventually(10*time.Second, "d3 says what is wrong", func() string {
		if r := w.tryCtl("d3", "status"); !strings.Contains(r.out,
			"clusterctl member address d3 192.168.2.32") {
			return r.String()
		}
		return ""
	})
	w.ready("d1", "d1", "d2") // a majority again
	if r := w.tryCtl("d1", "member", "address", "d3", "192.168.2.32"); !strings.Contains(r.err,
		"run this command on d3") {
		t.Errorf("d3 is not reached: %v", r)
	}
	w.ctl("d3", "member", "address", "d3", "192.168.2.32")
	w.ready("d1", directors...)
	out := w.ctl("d1", "member", "list")
	for _, a := range []string{"192.168.2.31:8377", "192.168.2.32:8377"} {
		if !strings.Contains(out, a) {
			t.Errorf("%s is not in the list:\n%s", a, out)
		}
	}
	w.ctl("d3", "push", w.second(conf))
	w.runs(2, directors...)
	w.steady(4*time.Second, "d1", vip, directors...)
}

// Two directors and a witness: when one of the two dies the other serves and takes pushes. The
// witness runs nothing but the cluster worker.
func TestWitness(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "rs1")
	directors := []string{"d1", "d2"}
	w.form(directors...)
	token := strings.TrimSpace(w.ctl("d1", "token", "create"))
	w.ctl("rs1", "join", token, "--witness", "--name", "w", "--address", w.address("rs1"), "--state-dir",
		w.stateDir("rs1"))
	w.clusterd("rs1")
	w.ready("d1", "d1", "d2", "w")
	conf := w.write("two.conf", strings.ReplaceAll(string(readFile(t, w.example("lvs-dr.conf"))), "@d3 ", "# "))
	w.ctl("rs1", "push", conf) // from anywhere
	w.owned(15*time.Second, "d1", vip, "d1", "d2", "rs1")
	list, err := w.lab.Host("rs1").Processes()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list {
		if strings.Contains(strings.Join(p.Args, " "), "vrrp") || strings.Contains(strings.Join(p.Args, " "),
			"checker") {
			t.Errorf("the witness runs %q", p.Args)
		}
	}
	w.says("rs1", "d1")
	if r := w.tryCtl("rs1", "status"); strings.Contains(r.out, " w: ") ||
		strings.Contains(r.out, "NO OWNER") {
		t.Errorf("something is wrong with the witness: %v", r)
	}
	w.kill("d1")
	w.owned(15*time.Second, "d2", vip, "d2", "rs1")
	w.ctl("d2", "push", w.second(conf))
	if out := w.ctl("d2", "member", "list"); !strings.Contains(out, "witness") {
		t.Error(out)
	}
}
