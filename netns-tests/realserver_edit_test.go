package netnstests

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	poolService = "192.168.2.240:80"
	poolConf    = `# the web pool
virtual_server 192.168.2.240 80 {
	delay_loop 1
	lb_algo rr
	lb_kind DR
	protocol TCP

	real_server 192.168.2.221 80 { # rs1
		TCP_CHECK {
			connect_ip 192.168.2.221
			connect_timeout 1
		}
	}
}
`
)

// ctlExits runs clusterctl, and checks its exit status and a part of its output.
func (w *world) ctlExits(code int, text, host string, args ...string) {
	w.Helper()
	if r := w.tryCtl(host, args...); r.code != code || !strings.Contains(r.out+r.err, text) {
		w.Errorf("clusterctl %q on %s: %v\nwant exit %d and %q", args, host, r, code, text)
	}
}

// serverStates returns the output of rs list, by server.
func (w *world) serverStates(host string, args ...string) map[string]string {
	w.Helper()
	var list struct {
		Servers []struct{ Server, State string }
	}
	if err := json.Unmarshal([]byte(w.ctl(host, append([]string{"rs", "list", "-o", "json"}, args...)...)), &list); err != nil {
		w.Fatal(err)
	}
	states := map[string]string{}
	for _, s := range list.Servers {
		states[s.Server] = s.State
	}
	return states
}

func TestRealServerEdits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2")
	directors := []string{"d1", "d2", "d3"}
	rs1, rs2 := addresses["rs1"], addresses["rs2"]
	w.web("rs1")
	w.form(directors...)
	w.ctlExits(1, "no configuration", "d1", "rs", "add", poolService, rs2)
	file := w.write("keepalived.conf", poolConf)
	w.ctl("d1", "push", file)
	becomes := func(state string) {
		t.Helper()
		w.eventually(20*time.Second, "rs2 is "+state, func() string {
			if got := w.serverStates("d3", rs2); len(got) != 1 || got[rs2+":80"] != state {
				return fmt.Sprint(got)
			}
			return ""
		})
	}
	w.ctlExits(1, "there is no service", "d1", "rs", "remove", "192.168.2.240:81", rs2)
	w.ctlExits(2, "expected", "d1", "rs", "remove", "", rs2)
	w.ctlExits(2, "invalid real server", "d1", "rs", "add", poolService, "web2")
	w.ctlExits(4, "keepalived.conf:2: ", "d1", "rs", "add", poolService, rs2+":81")
	w.ctlExits(2, "last real server", "d1", "rs", "remove", rs1)
	w.ctlExits(0, "checked", "d1", "rs", "add", poolService, rs2, "--dry-run")

	// A server that is not up yet stays in the file, and its check does not go to rs1.
	w.ctlExits(0, "generation 2 runs on 3 directors", "d1", "rs", "add", poolService, rs2, "-m", "scale out")
	w.ctlExits(0, "unchanged", "d2", "rs", "add", poolService, rs2)
	w.ctlExits(0, "scale out", "d2", "history")
	becomes("down")
	w.ctlExits(2, "loses service quorum", "d2", "rs", "remove", rs1)
	w.web("rs2")
	becomes("up")
	w.ctlExits(7, "rs add", "d1", "push", file)
	w.ctlExits(0, "undo       generation 2", "d1", "rollback", "--dry-run")

	// The drain of a removed server does not apply to the next one with its address.
	w.ctl("d1", "rs", "drain", poolService, rs2)
	becomes("out")
	w.ctl("d2", "rs", "remove", rs2)
	w.ctlExits(0, "unchanged", "d2", "rs", "remove", rs2)
	w.ctlExits(0, poolConf, "d3", "get")
	w.ctl("d3", "rs", "add", poolService, rs2)
	becomes("up")

	// Concurrent calls wait for a provisional generation, and survive its rollback.
	w.ctl("d1", "push", "--confirm", "1h",
		w.write("next.conf", strings.Replace(w.ctl("d1", "get"), "lb_algo rr", "lb_algo lc", 1)))
	w.ctlExits(9, "waiting for confirmation", "d2", "rs", "add", poolService, rs2, "--timeout", "1s")
	const calls = 30
	var wg sync.WaitGroup
	for i := range calls {
		wg.Go(func() { w.ctlExits(0, "active", directors[i%3], "rs", "add", poolService, fmt.Sprint("127.0.1.", 1+i)) })
	}
	w.ctlExits(9, "nothing was changed", "d2", "rs", "remove", rs2, "--timeout", "1s")
	began := time.Now()
	w.ctl("d1", "rollback")
	wg.Wait()
	t.Logf("%d concurrent additions took %v", calls, time.Since(began))
	for _, d := range directors {
		w.ctlExits(0, "lb_algo rr", d, "get")
		if got := w.serverStates(d); len(got) != 2+calls {
			t.Fatalf("%s has %d servers, want %d: %v", d, len(got), 2+calls, got)
		}
	}

	// Edits go on without one director.
	w.kill("d3")
	for i := range calls {
		wg.Go(func() { w.ctlExits(0, "", directors[i%2], "rs", "remove", fmt.Sprint("127.0.1.", 1+i)) })
	}
	wg.Wait()

	// Of two concurrent removals that would empty the service, one needs confirmation.
	var results [2]result
	for i, server := range []string{rs1, rs2} {
		wg.Go(func() { results[i] = w.tryCtl(directors[i], "rs", "remove", server) })
	}
	if wg.Wait(); results[0].code+results[1].code != 2 || len(w.serverStates("d1")) != 1 {
		t.Errorf("want one removal and one refusal: %v", results)
	}
	w.ctl("d1", "rs", "remove", "-y", rs1)
	w.ctl("d1", "rs", "remove", "-y", rs2)
	w.ctlExits(4, "--check", "d1", "rs", "add", poolService, rs2)
	w.ctlExits(0, "runs on 2 directors", "d1", "rs", "add", poolService, rs2, "--check", "tcp")
}

// The kernel's table follows rs remove and rs add, and clients reach the new server.
func TestRealServerEditsOnIPVS(t *testing.T) {
	if !inGuest(t) {
		return
	}
	w, users := lvsDR(t)
	w.form("d1")
	w.ctl("d1", "push", w.example("lvs-dr.conf"))
	w.ctl("d1", "rs", "remove", addresses["rs1"])
	w.tableIs(20*time.Second, "d1", service, server2)
	w.ctl("d1", "rs", "add", poolService, addresses["rs1"], "--weight", "3")
	w.tableIs(20*time.Second, "d1", service, server1, server2)
	w.owned(20*time.Second, "d1", vip, "d1")
	if got := w.askAll(users); got["rs1"] == 0 || got["rs1"]+got["rs2"] != len(users) {
		t.Errorf("clients were served by %v", got)
	}
}
