package netnstests

import (
	"context"
	"maps"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Clients' connections are shared whichever worker dies, and the next one of its kind goes on where
// it was. In the end clusterd leaves the kernel as it was.
func TestFlowsWorkersDie(t *testing.T) {
	if !inGuest(t) {
		return
	}
	f := newFarm(t)
	const state = `ipvsadm -Sn; ipvsadm -L --daemon; cd /proc/sys/net/ipv4/vs
grep . sync_threshold sync_refresh_period sync_version backup_only expire_nodest_conn`
	before := f.said("d2", state)
	f.form("d1", "d2")
	f.ctl("d1", "push", f.write("keepalived.conf", string(readFile(t, "testdata/flows.conf"))),
		"--force-vrid")
	f.owned(60*time.Second, "d1", vip, "d1", "d2")
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	want := map[string]int{}
	killed := map[int]bool{}
	for _, victim := range []struct{ host, worker string }{{"d1", "checker"}, {"d2", "cluster"},
		{"d2", "checker"},
		{"d1", "cluster"}} {
		f.hold(ctx, 1)
		pid := f.worker(victim.host, victim.worker, killed)
		killed[pid] = true
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		f.hold(ctx, 1)
		for _, k := range kinds {
			want[k.name] += 2
		}
		time.Sleep(3 * time.Second)
		t.Logf("without the %s worker of %s\n%s", victim.worker, victim.host, f.tryCtl("d2", "show", "sync"))
	}
	f.eventually(30*time.Second, "both have all", func() string {
		if r := f.tryCtl("d2", "show", "sync"); strings.Count(r.out, " in sync") != 2 {
			return r.String()
		}
		return ""
	})
	f.fail("d1")
	f.owned(20*time.Second, "d2", vip, "d2")
	if alive, why := f.survivors(); !maps.Equal(alive, want) {
		t.Errorf("%v are left, want %v\n%v", alive, want, why)
	}
	f.end("d2", "clusterd", syscall.SIGTERM)
	if after := f.said("d2", state); after != before {
		t.Errorf("before clusterd:\n%safterwards:\n%s", before, after)
	}
}

func (f *farm) said(host, script string) string {
	f.Helper()
	out, err := f.lab.Host(host).Command(f.ctx, "sh", "-c", script).CombinedOutput()
	if err != nil {
		f.Fatalf("%s on %s: %v\n%s", script, host, err, out)
	}
	return string(out)
}
