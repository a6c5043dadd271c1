package netnstests

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/sim/held"
)

// An address moves to and fro by order while clients open one connection after the other, and at
// last its owner is stopped. None is lost, not even those that the next owner has not heard of yet.
//
// Known defect (docs/ipvs.md): after the failover the former owner's kernel may lack one
// connection of each of the two clients, and the stop then breaks these. They are tolerated, but
// not by make soak.
func TestPlannedMoves(t *testing.T) {
	if !inGuest(t, func() []string { return []string{"QUORATE_SOAK=" + os.Getenv("QUORATE_SOAK")} }) {
		return
	}
	tolerated := 2
	if os.Getenv("QUORATE_SOAK") != "" {
		tolerated = 0
	}
	f := newFarm(t)
	for _, d := range []string{"d1", "d2"} { // kernels of guests have no nftables for IP, see kernel.Arrived
		f.script(d, "iptables-legacy -A OUTPUT -s 192.168.2.240 -p tcp --tcp-flags RST RST -j DROP")
	}
	f.form("d1", "d2")
	conf := string(readFile(t, "testdata/flows.conf"))
	f.write("keepalived.conf", strings.Replace(conf, "advert_int 0.3", "advert_int 1", 1))
	f.ctl("d1", "push", f.dir+"/keepalived.conf", "--force-vrid")
	f.owned(60*time.Second, "d1", vip, "d1", "d2")
	f.eventually(60*time.Second, "all kernels have all connections", func() string {
		out := f.tryCtl("d1", "show", "sync").out
		if strings.Count(out, "has all\n") != 2 {
			return out
		}
		return ""
	})

	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	var mu sync.Mutex
	var kept []*held.Conn
	var failed []error
	var wg sync.WaitGroup
	for _, addr := range []string{"192.168.2.240:80", "192.168.2.240:83"} {
		wg.Go(func() {
			for ctx.Err() == nil {
				dctx, done := context.WithTimeout(f.ctx, 10*time.Second)
				conn, err := f.lab.Host("client").DialContext(dctx, "tcp", addr)
				done()
				if err == nil {
					c := held.New(conn)
					if err = c.Ask(); err == nil {
						mu.Lock()
						kept = append(kept, c)
						mu.Unlock()
					}
				}
				if err != nil {
					mu.Lock()
					failed = append(failed, err)
					mu.Unlock()
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	for _, order := range [][]string{{"drain", "d1", "--yes"}, {"undrain", "d1"},
		{"failover", vip.String(), "--to", "d2", "--yes"}} {
		time.Sleep(time.Second)
		f.eventually(30*time.Second, "the order is taken", func() string { // a director of a slow guest may answer late
			if r := f.tryCtl("d1", order...); r.code != 0 && !strings.Contains(r.err, " already") {
				return r.String()
			}
			return ""
		})
	}
	time.Sleep(time.Second)
	if r := f.tryCtl("d1", "sync", "verify", "--timeout", "50s"); r.code != 0 { // a guest is slow
		if t.Log(r.String()); tolerated == 0 || !strings.Contains(r.out, "d1 lacks") {
			t.Fail()
		}
	}
	f.end("d2", "clusterd", termSignal) // as when its host is maintained
	time.Sleep(time.Second)
	cancel()
	wg.Wait()
	lost := 0
	for _, c := range kept {
		if err := c.Ask(); err != nil {
			failed = append(failed, err)
			if lost++; lost == 5 { // each takes its time
				break
			}
		}
	}
	t.Logf("%d connections, %d lost", len(kept), lost)
	if len(failed) > lost || lost > tolerated || len(kept) < 20 {
		t.Errorf("%d or more of %d connections are lost: %v", lost, len(kept),
			errors.Join(failed[:min(5, len(failed))]...))
	}
}
