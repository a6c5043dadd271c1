package netnstests

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// hostFile is the keepalived.conf of one host of a pair.
const hostFile = `global_defs {
    script_user root
}
vrrp_instance WEB {
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    garp_master_delay 5
    authentication {
        auth_type PASS
        auth_pass first
    }
    virtual_ipaddress {
        192.168.2.240/24
    }
    notify NOTIFY
}
`

// road is a world whose hosts each have their own keepalived.conf, and no systemd.
type road struct {
	*world
	calls string // the notify scripts' log
}

// newRoad writes the files, in which the hosts have falling priorities. replace has pairs of old and new text.
func newRoad(t *testing.T, hosts []string, replace ...string) *road {
	r := &road{world: newWorld(t, append([]string{"client"}, hosts...)...)}
	r.calls = r.write("calls", "")
	script := r.write("notify.sh", "#!/bin/sh\necho $3 >>"+r.calls+"\n")
	r.check(os.Chmod(script, 0o755))
	for k, h := range hosts {
		text := strings.NewReplacer(replace...).Replace(hostFile)
		r.write(h+".conf", strings.NewReplacer("PRIORITY", fmt.Sprint(150-10*k), "NOTIFY", script).Replace(text))
		r.check(os.Mkdir(filepath.Join(r.dir, h+"-tmp"), 0o755))
		r.web(h)
	}
	return r
}

func (r *road) file(host string) string { return filepath.Join(r.dir, host+".conf") }

// command is the command line that runs a keepalived with a host's file.
func (r *road) command(host string, program ...string) []string {
	return append(append([]string{"env", "TMPDIR=" + filepath.Join(r.dir, host+"-tmp")}, program...),
		"-nl", "-f", r.file(host), "-i", host)
}

// startKeepalived starts the real one, or another program.
func (r *road) startKeepalived(host string, program ...string) {
	r.Helper()
	if program == nil {
		program = []string{r.keepalivedProgram(false)}
	}
	line := r.command(host, program...)
	r.start(host, line[0], line[1:]...)
}

// restartKeepalived starts the real one for a leave, and waits for its vrrp process.
func (r *road) restartKeepalived(host string) {
	r.Helper()
	r.startKeepalived(host)
	r.eventually(5*time.Second, "keepalived starts", func() string {
		return either(len(r.running(host, "keepalived")) >= 2, "", "it has no child")
	})
}

// tryConvert runs init --convert, or join --convert with a token from a member.
func (r *road) tryConvert(host, member string) result {
	r.Helper()
	if len(r.running(host, "clusterd")) == 0 {
		r.startClusterd(host)
		r.eventually(10*time.Second, "clusterd waits", func() string { return lacks(r.logOf(host), "no cluster yet") })
	}
	args := []string{"--convert", "--name", host, "--address", r.address(host), "--state-dir", r.stateDir(host)}
	if member == "" {
		return r.tryCtl(host, append([]string{"init"}, args...)...)
	}
	var created struct{ Token string }
	r.check(json.Unmarshal([]byte(r.ctl(member, "token", "create", "-o", "json")), &created))
	return r.tryCtl(host, append([]string{"join", created.Token}, args...)...)
}

func (r *road) convert(host, member string) {
	r.Helper()
	r.expect(r.tryConvert(host, member), 0)
}

func (r *road) edit(host, old, now string) {
	r.Helper()
	text := string(readFile(r, r.file(host)))
	if !strings.Contains(text, old) {
		r.Fatalf("the file of %s lacks %q", host, old)
	}
	r.write(host+".conf", strings.Replace(text, old, now, 1))
}

func (r *road) reloadFile(host string) result { return r.tryCtl(host, "reload", r.file(host)) }

// expect requires an exit code, and words in the output.
func (r *road) expect(got result, code int, words ...string) {
	r.Helper()
	if wrong := lacks(strings.Join(strings.Fields(got.out+got.err), " "), words...); got.code != code || wrong != "" {
		r.Fatalf("want exit %d: %s\n%v", code, wrong, got)
	}
}

// shared requires lines in the cluster's configuration, each once and with no other prefix.
func (r *road) shared(lines ...string) {
	r.Helper()
	text := r.ctl("d1", "get", "--show-secrets")
	for _, want := range lines {
		if n := strings.Count(text, " "+want+"\n"); n != 1 || !strings.Contains(text, "  "+want+"\n") {
			r.Fatalf("want one line %q in\n%s", want, text)
		}
	}
}

func (r *road) statusSays(host string, words ...string) {
	r.Helper()
	r.eventually(10*time.Second, "the status", func() string {
		return lacks(strings.Join(strings.Fields(r.tryCtl(host, "status").out), " "), words...)
	})
}

func (r *road) healthy(host string) { r.Helper(); r.ctl(host, "wait", "--for=healthy") }

// undisturbed runs f while a client asks for the VIP. The owner must give every answer, and no notify script may run.
func (r *road) undisturbed(owner string, f func()) {
	r.Helper()
	before, done := string(readFile(r, r.calls)), make(chan struct{})
	var asking sync.WaitGroup
	asking.Go(func() {
		for {
			if name, err := r.askFor(3*time.Second, r.lab.Host("client").Addr(), vip); err != nil || name != owner {
				r.Errorf("the VIP was answered by %q: %v", name, err)
			}
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})
	defer asking.Wait()
	defer close(done)
	f()
	if now := string(readFile(r, r.calls)); now != before {
		r.Errorf("notified: %q", strings.TrimPrefix(now, before))
	}
}

// elect starts keepalived on the hosts, and waits until the first one has notified that it owns the VIP.
func (r *road) elect(program []string, hosts ...string) {
	r.Helper()
	for _, h := range hosts {
		r.startKeepalived(h, program...)
	}
	r.owned(10*time.Second, hosts[0], vip, hosts...)
	r.eventually(5*time.Second, "the election is notified", func() string { return lacks(string(readFile(r, r.calls)), "MASTER") })
	time.Sleep(1500 * time.Millisecond) // the backups hear the owner
}

// A pair that has become a cluster is still managed by editing each host's file.
func TestReloadOnMembers(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1", "d2"})
	r.elect(nil, "d1", "d2")
	both := func(old, now string) {
		var all sync.WaitGroup
		got := make([]result, 2)
		for k, d := range []string{"d1", "d2"} {
			r.edit(d, old, now)
			all.Go(func() { got[k] = r.reloadFile(d) })
		}
		all.Wait()
		r.expect(got[0], 0)
		r.expect(got[1], 0)
		r.shared(now)
	}
	r.undisturbed("d1", func() {
		r.expect(r.tryConvert("d2", ""), 0, "added to the script policy", "run exactly "+r.dir+"/notify.sh")
		r.healthy("d2")
		r.convert("d1", "d2")
		if text := r.ctl("d1", "get"); strings.Contains(text, "peer") {
			t.Errorf("a member is still a peer:\n%s", text)
		}
		r.expect(r.tryCtl("d1", "push", r.file("d1")), 7, "@d1 and @d2", "runs the file already")
		r.expect(r.tryCtl("d1", "reload"), 2, r.file("d1"))

		both("garp_master_delay 5", "garp_master_delay 6")
		both("auth_pass first", "auth_pass second")

		const releasing = "cluster {\n    release_clients on\n}\nvrrp_instance"
		r.edit("d2", "vrrp_instance", releasing)
		r.expect(r.reloadFile("d2"), 0, `d2 reads "release_clients on", but d1 does not`)
		r.edit("d2", releasing, "vrrp_instance")
		r.expect(r.reloadFile("d2"), 0, "active")

		r.edit("d2", "auth_pass second", "auth_pass third")
		r.statusSays("d1", "d2.conf on d2: the file was modified")
		r.expect(r.reloadFile("d2"), 0, "waiting", "reloaded on d1")
		r.statusSays("d1", "valid only once all directors have it")
		r.edit("d1", "auth_pass second", "auth_pass typo")
		r.expect(r.reloadFile("d1"), 7, "do not agree")
		r.shared("auth_pass second")
		r.edit("d1", "auth_pass typo", "auth_pass third")
		r.expect(r.reloadFile("d1"), 0, "active")
		r.shared("auth_pass third")
		r.healthy("d1")

		// Later pushes stay, also those of a line whose edit has waited.
		pushed := strings.NewReplacer("delay 6", "delay 9", "third", "pushed").Replace(r.ctl("d1", "get", "--show-secrets"))
		r.ctl("d1", "push", "--watch", "0", r.write("pushed.conf", pushed))
		r.edit("d2", "priority 140", "priority 130")
		r.expect(r.reloadFile("d2"), 0, "active")
		r.shared("garp_master_delay 9", "auth_pass pushed", "@d2 priority 130", "@d1 priority 150")
		r.edit("d2", "delay 6", "delay 7")
		r.expect(r.reloadFile("d2"), 7, `the file has "garp_master_delay 7", but the cluster has "garp_master_delay 9"`)
		r.statusSays("d1", "A reload has failed")
		r.edit("d2", "delay 7", "delay 9")
		r.expect(r.reloadFile("d2"), 0, "unchanged")
		r.edit("d2", "virtual_router_id 51", "")
		r.expect(r.reloadFile("d2"), 4, "virtual_router_id")
		r.edit("d2", "priority 130", "virtual_router_id 51\n    priority 130")
		r.expect(r.reloadFile("d2"), 0)
		r.edit("d2", "2.240/24", "2.2400/24")
		r.expect(r.reloadFile("d2"), 4, r.file("d2")+":15:", "without it the directors would differ")
		r.edit("d2", "2.2400/24", "2.240/24")
		r.edit("d2", "    }\n    notify ", "    notify ")
		r.expect(r.reloadFile("d2"), 4, "is not closed before notify", "add the }")
		r.expect(r.tryCtl("d2", "reload", "--force", r.file("d2")), 4, "is not closed before notify")
		r.shared("notify " + r.dir + "/notify.sh")
		r.edit("d2", "    notify ", "    }\n    notify ")
		r.edit("d2", "interface eth0", "interface eht0")
		r.expect(r.reloadFile("d2"), 4, r.file("d2")+":5:", "and reload again")
		r.edit("d2", "interface eht0", "interface eth0")
		r.expect(r.tryCtl("d2", "reload", "/dev/zero"), 4, "limit of 64 MiB")
		r.expect(r.reloadFile("d2"), 7, "has no new edit", "auth_pass")
		r.healthy("d1")

		// A member of an earlier release has no record of its file.
		record := filepath.Join(r.stateDir("d1"), "keepalived-file.json")
		r.check(os.Remove(record))
		r.expect(r.reloadFile("d1"), 7, "has no new edit")
		r.check(os.Remove(record))
		r.edit("d1", "priority 150", "priority 160")
		refused := r.reloadFile("d1")
		r.expect(refused, 7, "cannot tell what was edited")
		r.expect(r.follow("d1", refused, "to update the file: "), 0, "written")
		r.edit("d1", "priority 150", "priority 160")
		r.expect(r.reloadFile("d1"), 0, "active")
		r.shared("@d1 priority 160", "auth_pass pushed")
	})

	// During a partition, both hosts get the same edit.
	r.undisturbed("d1", func() {
		r.dropPort("d2", clusterPort)
		r.statusSays("d1", "NO QUORUM")
		var all sync.WaitGroup
		got := make([]result, 2)
		for k, d := range []string{"d1", "d2"} {
			r.edit(d, "delay 9", "delay 8")
			all.Go(func() { got[k] = r.reloadFile(d) })
		}
		all.Wait()
		r.expect(got[0], 0, "local change")
		r.expect(got[1], 0, "local change")
		r.sh("d2", "nft delete table inet block")
		r.ready("d1", "d1", "d2")
		r.statusSays("d1", "share them with clusterctl reload "+r.file("d1"))
		r.edit("d1", "auth_pass pushed", "auth_pass fourth")
		r.expect(r.reloadFile("d1"), 0, "waiting")
		if st := r.tryCtl("d1", "status").out; !strings.Contains(st, "an edit of the file") || strings.Contains(st, "was modified") {
			t.Errorf("the status lags behind the reload:\n%s", st)
		}
		r.edit("d2", "auth_pass third", "auth_pass pushed")
		r.expect(r.reloadFile("d2"), 0, "active")
		r.edit("d2", "auth_pass pushed", "auth_pass fourth")
		r.expect(r.reloadFile("d2"), 0, "active")
		r.shared("garp_master_delay 8", "auth_pass fourth")
		r.healthy("d1")
	})

	r.end("d2", "clusterd", termSignal)
	r.statusSays("d1", "NO QUORUM")
	r.edit("d1", "    notify ", "    virtual_ipaddress_excluded {\n        192.168.2.243/24\n    }\n    notify ")
	r.expect(r.reloadFile("d1"), 0, "local change")
	r.owned(5*time.Second, "d1", netip.MustParseAddr("192.168.2.243"), "d1")
	r.clusterd("d2")
	r.ready("d1", "d1", "d2")
	r.expect(r.reloadFile("d1"), 0)
	r.edit("d2", "    notify ", "    virtual_ipaddress_excluded {\n        192.168.2.243/24\n    }\n    notify ")
	r.expect(r.reloadFile("d2"), 0, "active")
	r.shared("192.168.2.243/24")
	r.healthy("d1")
}

// The owner of a trio returns to keepalived with a built-in check, which must still move the VIP.
func TestLeave(t *testing.T) {
	t.Parallel()
	directors := []string{"d1", "d2", "d3"}
	r := newRoad(t, directors, "    notify NOTIFY\n", "    notify_fault NOTIFY\n")
	for _, d := range directors {
		r.startKeepalived(d)
	}
	r.owned(10*time.Second, "d1", vip, directors...)
	stop := r.webOn("d1", 81)
	r.webOn("d2", 81)
	r.webOn("d3", 81)
	leave := func() result { return r.tryCtl("d1", "leave", r.file("d1")) }
	r.undisturbed("d1", func() {
		r.convert("d2", "")
		r.convert("d3", "d2") // the owner is no member yet
		r.steady(4*time.Second, "d1", vip, directors...)
		r.healthy("d3")
		r.convert("d1", "d2")
		text := "vrrp_script port {\n TCP_CHECK {\n connect_port 81\n }\n interval 0.5\n}\n" +
			strings.Replace(r.ctl("d1", "get", "--show-secrets"), "interface eth0", "interface eth0\n track_script {\n port\n }", 1)
		r.ctl("d1", "push", "--watch", "0", r.write("own.conf", strings.Replace(text, "eth0", "eth0\n preempt_below 99", 1)))
		r.expect(r.tryCtl("d1", "render", "--show-secrets"), 0, "no TCP_CHECK", "no preempt_below")
		r.expect(leave(), 4, "own.conf:", "keepalived has no preempt_below")
		r.ctl("d1", "push", "--watch", "0", "--if-rev", fmt.Sprint(r.status("d1").Generation), r.write("own.conf", text))
		r.expect(leave(), 7, "no systemd: start keepalived")
		r.startKeepalived("d1")
		r.eventually(5*time.Second, "keepalived starts", func() string { return lacks(r.logOf("d1"), "VRRP_Script(port) succeeded\n") })
		r.expect(leave(), 0, "has left the cluster")
		r.steady(4*time.Second, "d1", vip, directors...)
	})
	if st := r.status("d2"); len(st.Nodes) != 2 || st.Verdict != "HEALTHY" || len(r.running("d1", "clusterd")) > 0 {
		t.Errorf("after d1 has left: %+v", st)
	}
	stop()
	r.owned(10*time.Second, "d2", vip, directors...)
}
