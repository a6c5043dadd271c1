package netnstests

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
	"quorate/node/host/supervisor"
)

// TestIPVSBesideKeepalived covers daemons that share one kernel's IPVS table.
func TestIPVSBesideKeepalived(t *testing.T) {
	if !inGuest(t) {
		return
	}
	t.Run("take over", takeOverServices)
	t.Run("one namespace", balancersInOneNamespace)
}

// balancedServer is a real_server block with both notify scripts.
func balancedServer(host, port int, more string) string {
	return fmt.Sprintf(` real_server 192.168.2.%[1]d %[2]d {
  notify_up "NOTIFY up %[1]d:%[2]d"
  notify_down "NOTIFY down %[1]d:%[2]d"
  %[3]s
 }
`, host, port, more)
}

func balancedService(port int, more string, servers ...string) string {
	return fmt.Sprintf(`virtual_server 192.168.2.240 %[1]d {
 protocol TCP
 lb_algo rr
 lb_kind DR
 delay_loop 1
 retry 1
 delay_before_retry 1
 quorum_up "NOTIFY quorum up %[1]d"
 quorum_down "NOTIFY quorum down %[1]d"
 %[2]s
%[3]s}
`, port, more, strings.Join(servers, ""))
}

// takeOverServices replaces a keepalived whose services have dead, inhibited and sorry servers. A wrong
// configuration is refused first. Throughout, the table stays the same and no script runs.
func takeOverServices(t *testing.T) {
	w := newWorld(t, "d1", "rs1", "rs2", "k1", "client")
	for _, rs := range []string{"rs1", "rs2", "k1"} {
		w.direct(rs)
	}
	w.web("rs1")
	stopRS2 := w.web("rs2") // k1 refuses connections
	calls := w.write("calls", "")
	script := w.write("notify.sh", "#!/bin/sh\necho \"$@\" >>"+calls+"\n")
	w.check(os.Chmod(script, 0o755))
	const check = "TCP_CHECK {\n connect_port 80\n connect_timeout 10\n }"
	rs1, rs2, dead := balancedServer(221, 80, check), balancedServer(222, 80, check), balancedServer(231, 80, check)
	const head = "global_defs {\n script_user root\n lvs_flush_on_stop\n}\n"
	web := balancedService(80, "", rs1, rs2, dead)
	alpha := balancedService(81, "alpha\n omega\n inhibit_on_failure", balancedServer(221, 81, check),
		balancedServer(231, 81, check))
	others := balancedService(82, "quorum 2\n sorry_server 192.168.2.222 82", balancedServer(221, 82, check),
		balancedServer(231, 82, check)) +
		// Its quorum holds only because of the hysteresis.
		balancedService(83, "quorum 3\n hysteresis 1\n sorry_server 192.168.2.222 83",
			balancedServer(221, 83, "weight 2\n"+check), balancedServer(231, 83, "weight 2\n"+check))
	file := func(name, services string) string {
		return w.write(name, head+strings.ReplaceAll(services, "NOTIFY", script))
	}
	conf := file("keepalived.conf", web+alpha+others)
	w.check(w.lab.Host("d1").AddAddress("eth0", vip.String()+"/32"))
	w.start("d1", w.keepalivedProgram(false), "-nl", "-f", conf)
	w.form("d1")
	var lines []string
	for port, servers := range map[int][]string{80: {"221 1", "222 1"}, 81: {"221 1", "231 0"}, 82: {"222 1"},
		83: {"221 2"}} {
		lines = append(lines, fmt.Sprintf("-A -t %s:%d -s rr", vip, port))
		for _, s := range servers {
			host, weight, _ := strings.Cut(s, " ")
			lines = append(lines, fmt.Sprintf("-a -t %s:%d -r 192.168.2.%s:%[2]d -g -w %[4]s", vip, port, host, weight))
		}
	}
	w.tableIs(10*time.Second, "d1", lines...)
	notified := func() string { return string(readFile(t, calls)) }
	w.eventually(5*time.Second, "keepalived's scripts have run", func() string {
		return lacks(notified(), "down 231:80", "up 221:81", "quorum up 81", "down 231:82", "quorum down 82",
			"down 231:83", "down 231:81")
	})
	table, before := w.table("d1"), notified()

	client := w.clientOf(netip.AddrPortFrom(vip, 80))
	client.Strict = true
	open, err := client.OpenMany(w.ctx, 2)
	w.check(err)
	defer open.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	asking.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if e := client.Ask(w.ctx); e.Err != nil {
				t.Errorf("a request failed: %v", e.Err)
			}
		}
	})

	// As many services as keepalived has, but one on another port, and one without rs2.
	w.ctl("d1", "push", "--watch", "0", file("wrong.conf",
		balancedService(80, "", rs1, dead)+balancedService(91, "", balancedServer(221, 91, ""))+others))
	r := w.tryCtl("d1", "take-over", "--timeout", "2s")
	if wrong := lacks(strings.Join(strings.Fields(r.err), " "), "lacks the service TCP 192.168.2.240:81",
		"would not use 192.168.2.222:80"); wrong != "" || r.code == 0 || len(w.running("d1", "keepalived")) < 2 {
		t.Fatalf("take-over must refuse and leave keepalived running: %s\n%v", wrong, r)
	}
	w.ctl("d1", "push", "--watch", "0", conf)
	w.tableIs(5*time.Second, "d1", lines...)
	w.ctl("d1", "take-over")
	if pids := w.running("d1", "keepalived"); len(pids) > 0 {
		t.Errorf("keepalived still runs: %v", pids)
	}
	w.eventually(5*time.Second, "clusterd has checked every server", func() string {
		if out := w.ctl("d1", "services", "-o", "json"); strings.Count(out, `"checked"`) != 9 {
			return out
		}
		return ""
	})
	cancel()
	asking.Wait()
	if broken, err := open.Ask(); broken > 0 {
		t.Errorf("%d open connections broke: %v", broken, err)
	}
	if now := w.table("d1"); now != table {
		t.Errorf("the table is\n%s\nwant\n%s", now, table)
	}
	if now := notified(); now != before {
		t.Errorf("notified during the takeover:\n%s", strings.TrimPrefix(now, before))
	}

	stopRS2()
	w.eventually(5*time.Second, "clusterd removes a server and notifies", func() string {
		if now := w.table("d1"); strings.Contains(now, "222:80") {
			return now
		}
		return lacks(notified(), "down 222:80")
	})

	// On the way back, keepalived would start with the dead servers too.
	staying, err := client.OpenMany(w.ctx, 2)
	w.check(err)
	defer staying.Close()
	if r := w.tryCtl("d1", "leave", conf); r.code != 7 || !strings.Contains(r.err, "real server 192.168.2.222:80 of") {
		t.Fatalf("leave must refuse while a real server is down:\n%v", r)
	}
	table = w.table("d1")
	w.start("d1", w.keepalivedProgram(false), "-nl", "-f", conf)
	w.eventually(5*time.Second, "keepalived starts", func() string {
		if len(w.running("d1", "keepalived")) < 2 {
			return "it has no checker"
		}
		return ""
	})
	w.ctl("d1", "leave", conf, "--force")
	w.tableIs(10*time.Second, "d1", strings.Split(strings.TrimSpace(table), "\n")...)
	if broken, err := staying.Ask(); broken > 0 {
		t.Errorf("%d open connections broke on the way back: %v", broken, err)
	}
}

// balancersInOneNamespace runs a daemon for each listener, as Octavia does. All name their group alike, two
// listeners differ only in their protocol, and one has no pool yet.
func balancersInOneNamespace(t *testing.T) {
	w := newWorld(t, "d1", "rs1", "client")
	w.direct("rs1")
	stop, err := lab.Serve(w.lab.Host("rs1"), lab.UDP, 53)
	w.check(err)
	defer stop()
	w.check(w.lab.Host("d1").AddAddress("eth0", vip.String()+"/32"))
	conf := func(protocol string, weight int) string {
		return fmt.Sprintf("global_defs {\n lvs_expire_nodest_conn on\n}\n"+
			"virtual_server_group ipv4-group {\n %s 53\n}\nvirtual_server group ipv4-group {\n"+
			" lb_algo rr\n lb_kind DR\n protocol %s\n real_server 192.168.2.221 53 {\n weight %d\n }\n}\n",
			vip, protocol, weight)
	}
	entry := func(flag string, weight int) []string {
		return []string{fmt.Sprintf("-A %s %s:53 -s rr", flag, vip),
			fmt.Sprintf("-a %s %s:53 -r 192.168.2.221:53 -g -w %d", flag, vip, weight)}
	}
	// The first daemon, which sets the sysctls, replaces a real keepalived.
	first := w.embed("d1", "first", false, conf("TCP", 1))
	w.tableIs(5*time.Second, "d1", entry("-t", 1)...)
	theirs := first.read("pid")
	w.start("d1", w.keepalivedProgram(true), "--take-over", "-nl", "-f", first.dir+".conf", "-p", first.dir+"/pid",
		"-c", first.dir+"/checker")
	w.eventually(5*time.Second, "the new daemon runs", func() string {
		if now := first.read("pid"); now == theirs || now == "" {
			return "it contains " + now
		}
		return lacks(w.logOf("d1"), "keepalived maintains 1 IPVS service")
	})
	w.shellOn("d1", program(w, "clusterctl")+" take-over --daemon "+first.dir+"/pid")
	const sysctls = "cd /proc/sys/net/ipv4/vs; cat expire_nodest_conn expire_quiescent_template"
	stays := w.embed("d1", "stays", true, conf("UDP", 1))
	w.embed("d1", "idle", true, "global_defs {\n router_id idle\n}\n")
	w.tableIs(5*time.Second, "d1", append(entry("-t", 1), entry("-u", 1)...)...)
	client := w.clientOf(netip.AddrPortFrom(vip, 53))
	client.Protocol = lab.UDP
	flow, err := client.Open(w.ctx)
	w.check(err)
	defer flow.Close()
	expect := func(after string, more ...string) {
		t.Helper()
		t.Log("after", after)
		w.tableIs(5*time.Second, "d1", append(entry("-u", 1), more...)...)
		w.check(flow.Ask())
		if now := w.shellOn("d1", sysctls); now != "1\n0\n" {
			t.Errorf("after %s, the sysctls are %q", after, now)
		}
	}

	w.write("first.conf", conf("TCP", 2))
	first.signal(syscall.SIGHUP)
	expect("a reload", entry("-t", 2)...)
	first.stop()
	expect("a stop")
	first = w.embed("d1", "first", true, conf("TCP", 3))
	expect("a start", entry("-t", 3)...)
	first.signal(syscall.SIGKILL)
	w.eventually(5*time.Second, "the killed daemon's workers end", func() string { return first.read("checker") })
	expect("a kill")
	if log := w.logOf("d1"); strings.Contains(log, "another program") {
		t.Error("a daemon had to repair its services")
	}
	stays.stop()
	w.tableIs(5*time.Second, "d1")
}

// A service passes from a daemon under the name keepalived to a member, and back. Each must know the host's own
// values, also after an upgrade.
func TestSysctlsAcrossConversion(t *testing.T) {
	if !inGuest(t) {
		return
	}
	r := newRoad(t, []string{"d1"})
	r.write("d1.conf", string(readFile(t, r.file("d1")))+"track_file down {\n file "+r.write("down", "0\n")+"\n}\n"+
		"virtual_server 192.168.2.240 81 {\n protocol TCP\n lb_algo rr\n lb_kind DR\n real_server 192.168.2.221 81 {\n }\n"+
		" real_server 192.168.2.222 81 {\n FILE_CHECK {\n track_file down\n weight 0\n }\n }\n}\n")
	sysctlsAre := func(want string) {
		t.Helper()
		r.eventually(10*time.Second, "the sysctls are "+want, func() string {
			now := r.shellOn("d1", "cd /proc/sys/net/ipv4/vs; echo $(cat expire_nodest_conn expire_quiescent_template)")
			return lacks(now, want)
		})
	}
	changeSysctl := func() { // by the failure of a server without connections
		t.Helper()
		r.write("down", "0\n")
		r.eventually(10*time.Second, "the server is in", func() string { return lacks(r.table("d1"), "192.168.2.222") })
		sysctlsAre("0 0")
		r.write("down", "1\n")
		sysctlsAre("1 0")
	}
	// Under the name keepalived, clusterd looks for the member in the default directories.
	private := fmt.Sprintf(`mount -t tmpfs lib /var/lib; ln -s %s /var/lib/quorate; ln -sfn %s /run/quorate; exec "$@"`,
		r.stateDir("d1"), r.director("d1").RunDir)
	r.startKeepalived("d1", "unshare", "--mount", "sh", "-ec", private, "sh", r.keepalivedProgram(true))
	r.owned(10*time.Second, "d1", vip, "d1")
	changeSysctl()
	r.convert("d1", "")
	r.check(r.director("d1").Upgrade(r.ctx))
	r.write("down", "0\n")
	r.healthy("d1")
	changeSysctl()
	r.expect(r.tryCtl("d1", "leave", r.file("d1")), 0)
	changeSysctl()
	r.end("d1", "keepalived", termSignal)
	sysctlsAre("0 0")
	if strings.Contains(r.logOf("d1"), "expire_nodest_conn is already on") {
		t.Error("a daemon took its predecessor's value for the operator's")
	}
}

// TestFlushBesideKeepalived: lvs_flush and lvs_flush_on_stop delete a foreign service at a start and a stop, as
// under keepalived, and at no other time.
func TestFlushBesideKeepalived(t *testing.T) {
	if !inGuest(t) {
		return
	}
	w := newWorld(t, "d1")
	conf := func(weight int) string {
		return fmt.Sprintf("global_defs {\n lvs_flush\n lvs_flush_on_stop\n}\nvirtual_server %s 80 {\n lb_algo rr\n"+
			" lb_kind DR\n protocol TCP\n real_server 192.168.2.221 80 {\n weight %d\n }\n}\n", vip, weight)
	}
	const foreign = "-A -t 192.0.2.9:9 -s rr"
	ipvsadm, _ := testenv.Find("ipvsadm")
	addForeign := func() { w.shellOn("d1", ipvsadm+" "+foreign) }
	expect := func(weight int, more ...string) {
		t.Helper()
		w.tableIs(10*time.Second, "d1", append(more, fmt.Sprintf("-A -t %s:80 -s rr", vip),
			fmt.Sprintf("-a -t %s:80 -r 192.168.2.221:80 -g -w %d", vip, weight))...)
	}
	for _, ours := range []bool{false, true} {
		addForeign()
		d := w.embed("d1", "lb", ours, conf(1))
		expect(1)
		addForeign()
		d.stop()
		w.tableIs(5*time.Second, "d1")
	}

	d := w.embed("d1", "lb", false, conf(1))
	expect(1)
	addForeign()
	theirs := d.read("pid")
	w.start("d1", w.keepalivedProgram(true), "--take-over", "-nl", "-f", d.dir+".conf", "-p", d.dir+"/pid",
		"-c", d.dir+"/checker")
	w.eventually(5*time.Second, "the new daemon runs", func() string {
		if now := d.read("pid"); now == theirs || now == "" {
			return "it contains " + now
		}
		return lacks(w.logOf("d1"), "keepalived maintains 1 IPVS service")
	})
	w.shellOn("d1", program(w, "clusterctl")+" take-over --daemon "+d.dir+"/pid")
	expect(1, foreign)
	replaceWorker := func(end func()) func() {
		return func() {
			old := d.read("checker")
			end()
			w.eventually(10*time.Second, "a new checker worker runs", func() string {
				if now := d.read("checker"); now == old || now == "" {
					return "the PID file contains " + now
				}
				return ""
			})
		}
	}
	for k, step := range []func(){
		func() {},
		replaceWorker(func() { w.shellOn("d1", "kill -KILL "+d.read("checker")) }),
		replaceWorker(func() { d.signal(supervisor.SignalUpgrade) }),
	} {
		step()
		w.write("lb.conf", conf(k+2)) // the new weight shows that the worker has programmed the table
		w.eventually(10*time.Second, "the reload takes effect", func() string {
			d.signal(syscall.SIGHUP)
			return lacks(w.table("d1"), fmt.Sprintf("-w %d", k+2))
		})
		expect(k+2, foreign)
	}
}
