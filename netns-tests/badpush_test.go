package netnstests

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// badPushConf is changed by TestBadPushes. Two real servers answer on port 80, and nobody asks
// those of the other services.
var badPushConf = `vrrp_script chk {
    script "/bin/true"
    interval 1
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress {
        192.168.2.240
    }
    track_script {
        chk
    }
}
virtual_server 192.168.2.240 80 {
    delay_loop 1
    lb_kind DR
    protocol TCP
    real_server 192.168.2.221 80 {
        TCP_CHECK {
            connect_timeout 1
            connect_port 80
        }
    }
    real_server 192.168.2.222 80 {
        TCP_CHECK {
            connect_timeout 1
            connect_port 80
        }
    }
}
` + manyServices

var manyServices = func() (text string) {
	for port := 8001; port <= 8012; port++ {
		text += fmt.Sprintf("virtual_server 192.168.2.240 %d {\n    lb_kind DR\n    protocol TCP\n    real_server 192.168.2.221 %[1]d {\n    }\n}\n", port)
	}
	return text
}()

// A bad file of each class is refused, or taken back on every director that has run it, and the
// owner of the address never changes.
func TestBadPushes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2", "client")
	directors := []string{"d1", "d2", "d3"}
	w.web("rs1")
	w.web("rs2")
	w.form(directors...)
	w.keepalived("client", w.write("stranger.conf", strings.TrimSuffix(another(77, "192.168.2.244"),
		"vrrp_instance VI_1 {")))
	policy := filepath.Join(w.stateDir("d3"), "policy")
	if err := os.WriteFile(policy, []byte(w.ctl("d3", "policy")), 0o600); err != nil {
		t.Fatal(err)
	}
	w.ctl("d1", "push", w.write("good.conf", badPushConf), "-m", "good")
	w.owned(15*time.Second, "d1", vip, directors...)
	served := func() string {
		if r := w.tryCtl("d1", "services"); !strings.Contains(r.out, "2/2 up") {
			return r.String()
		}
		return ""
	}
	w.eventually(20*time.Second, "the real servers are up", served)
	w.eventually(20*time.Second, "the stranger is known", func() string {
		if r := w.tryCtl("d1", "vrid", "list"); !strings.Contains(r.out, "192.168.2.244") {
			return r.String()
		}
		return ""
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watching sync.WaitGroup
	var seen watched
	watching.Go(func() { seen = w.watch(ctx, map[netip.Addr]string{vip: "d1"}, directors) })

	last := int64(1)
	for _, c := range []struct {
		class, old, now string
		code            int
		says            string
		harm            string // a worker of d3 that ends whenever it runs this one
		signal          syscall.Signal
	}{
		{class: "syntax", old: "    virtual_router_id 51", now: "    virtual_router_di 51", code: 4,
			says: "did you mean virtual_router_id"},
		{class: "an interface is missing on one director", old: "interface eth0",
			now: "@d3 interface eth7\n    @^d3 interface eth0", code: 4, says: "eth7"},
		{class: "what the directors make of it does not fit together", old: "    virtual_router_id 51",
			now: "    @d1 virtual_router_id 51\n    @^d1 virtual_router_id 52", code: 4,
			says: "would own the VIPs at the same time"},
		{class: "the script is missing", old: "/bin/true", now: "/bin/missing", code: 4, says: "/bin/missing"},
		{class: "the script is forbidden on one director", old: "/bin/true", now: "/bin/sh -c true", code: 4,
			says: `policy.*\(for d3\)`},
		{class: "a stranger has the VRID", old: "vrrp_instance VI_1 {", now: another(77, "192.168.2.243"),
			code: 4, says: "virtual_router_id 77 is already used"},
		{class: "most services go", old: manyServices, now: "", code: 4, says: "--force"},
		{class: "another host has the address", old: "vrrp_instance VI_1 {", now: another(78, "192.168.2.10"),
			code: 8, says: "192.168.2.10"},
		{class: "the script fails", old: "/bin/true", now: "/bin/false", code: 8, says: "VI_1 is in FAULT"},
		{class: "the check fails", old: "connect_port 80", now: "connect_port 81", code: 8,
			says: "192.168.2.22[12]:80 of tcp 192.168.2.240:80 is down"},
		{class: "a worker crashes", old: "priority 50", now: "priority 51", code: 8, says: "d3.*vrrp worker",
			harm: "vrrp", signal: killSignal},
		{class: "a worker hangs", old: "priority 50", now: "priority 52", code: 8, says: "d3.*checker worker",
			harm: "checker", signal: syscall.SIGSTOP},
	} {
		began := time.Now()
		harm, end := context.WithCancel(ctx)
		var harming sync.WaitGroup
		if c.harm != "" {
			harming.Go(func() { w.harm(harm, "d3", c.harm, c.signal, last+1) })
		}
		r := w.tryCtl("d2", "push", w.write("bad.conf", strings.ReplaceAll(badPushConf, c.old, c.now)))
		end()
		harming.Wait()
		if r.code != c.code || !regexp.MustCompile(c.says).MatchString(r.err) {
			t.Errorf("%s: %v\nwant exit %d and %q", c.class, r, c.code, c.says)
		}
		if r.code == 8 {
			last += 2
		}
		w.runs(last, directors...)
		if text := w.ctl("d3", "get", "--show-secrets"); !strings.Contains(text, badPushConf) {
			t.Errorf("%s: the cluster has\n%s", c.class, text)
		}
		t.Logf("%s: exit %d after %v", c.class, r.code, time.Since(began).Round(time.Second/10))
	}
	w.eventually(20*time.Second, "the real servers are up again", served)
	cancel()
	watching.Wait()
	if len(seen.twice)+len(seen.absent) > 0 || seen.looks < 100 {
		t.Errorf("the address had other owners: %+v", seen)
	}
}

// another is an instance before VI_1.
func another(vrid int, vip string) string {
	return fmt.Sprintf("vrrp_instance VI_2 {\n    interface eth0\n    virtual_router_id %d\n    virtual_ipaddress {\n        %s\n    }\n}\nvrrp_instance VI_1 {",
		vrid, vip)
}

// harm sends a signal to each worker of a host while a generation is the active one there, as if
// that were to blame.
func (w *world) harm(ctx context.Context, host, worker string, sig syscall.Signal, generation int64) {
	active := filepath.Join(w.stateDir(host), "generations", "active")
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if b, _ := os.ReadFile(active); strings.TrimSpace(string(b)) != fmt.Sprint(generation) {
			continue
		}
		list, err := w.lab.Host(host).Processes()
		if err != nil {
			w.Error(err)
			return
		}
		for _, p := range list {
			if p.Args[0] == "clusterd: "+worker {
				_ = syscall.Kill(p.PID, sig)
			}
		}
	}
}
