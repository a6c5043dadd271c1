package netnstests

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// docs/from-keepalived.md, without take-over: directors that run keepalived become a cluster
// while it runs, and then it is stopped, the owner's last; and the way back. clusterd may be
// restarted while both run. A client that asks all the time is answered each time, and the address
// moves to no other director, not for a moment.
func TestMigration(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived")
	w := newWorld(t, "d1", "d2", "d3", "client")
	directors, backupsFirst := []string{"d1", "d2", "d3"}, []string{"d3", "d2", "d1"}
	conf := w.example("lvs-dr.conf")
	for _, d := range directors {
		w.web(d)
		w.keepalived(d, conf)
	}
	w.owned(15*time.Second, "d1", vip, directors...)
	takeovers := func() (n int) {
		for _, d := range []string{"d2", "d3"} {
			n += strings.Count(w.logOf(d), "Entering MASTER STATE")
		}
		return n
	}
	before := takeovers()

	client := w.lab.Host("client").Addr()
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	asked, lost := 0, 0
	asking.Go(func() {
		for ctx.Err() == nil {
			_, err := w.askFor(3*time.Second, client, vip)
			if asked++; err != nil {
				lost++
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	masters := func(n int) { // of d1, both programs' together
		t.Helper()
		w.eventually(15*time.Second, "d1 is owner once more", func() string {
			if strings.Count(w.logOf("d1"), "Entering MASTER STATE") < n {
				return "not yet"
			}
			return ""
		})
	}
	w.form(directors...)
	if out := w.tryCtl("d1", "doctor").out; !strings.HasPrefix(out, "d1 (") || strings.Contains(out, "$ systemctl disable") {
		t.Errorf("keepalived alone serves, and doctor says\n%s", out)
	}
	w.ctl("d1", "push", conf, "-m", "as before")
	w.runs(1, directors...)
	masters(2)
	time.Sleep(time.Second) // for an advert of keepalived
	w.end("d1", "clusterd", termSignal)
	w.clusterd("d1")
	masters(3)
	for _, d := range backupsFirst {
		w.end(d, "keepalived", termSignal)
		time.Sleep(2 * time.Second) // longer than a skew time
	}
	for _, d := range backupsFirst {
		w.keepalived(d, conf)
		if d == "d1" {
			masters(4)
			time.Sleep(time.Second)
		}
		w.end(d, "clusterd", termSignal)
	}
	w.steady(4*time.Second, "d1", vip, directors...)
	cancel()
	asking.Wait()
	out, err := w.lab.Host("client").Command(w.ctx, "nstat", "-aszj", "TcpExtTCPSynRetrans").Output()
	var counters struct{ Kernel map[string]int }
	w.check(errors.Join(err, json.Unmarshal(out, &counters)))
	late, counted := counters.Kernel["TcpExtTCPSynRetrans"]
	t.Logf("%d requests, %d lost, %d SYNs repeated", asked, lost, late)
	// keepalived takes the address away for milliseconds as it starts, and as it stops. A request
	// whose first segment is lost then is answered after a second.
	if lost > 0 || !counted || late > 2 {
		t.Errorf("%d of %d requests lost, %d SYNs repeated", lost, asked, late)
	}
	if n := takeovers() - before; n > 0 {
		t.Errorf("another director became owner %d times", n)
	}
}
