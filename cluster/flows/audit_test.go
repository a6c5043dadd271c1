package flows

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// count answers a Count after the injections before it. Nobody counts the marks of these tests.
func (d *director) count(c Count) {
	work := d.work
	d.after(max(0, d.givenAt-d.now), func() {
		if d.work != work || !d.counts {
			return
		}
		out := Counted{ID: c.ID, Page: connsync.Page{Of: len(d.pools)}}
		for _, p := range d.pools {
			n := connsync.PoolCount{Pool: p, Active: d.halfOpen, Absent: p == d.absent, Partial: p == d.absent}
			for key := range d.kernel {
				k, has := d.has(key)
				switch e := entry(d, k); {
				case !has || k.Virtual.Addr() != p.VIP || k.Server.Addr() != p.Server:
				case e.IsTemplate():
					n.Templates++
				case isCounted(e):
					n.Active++
				}
			}
			n.Opened = uint64(d.opened)
			out.Pools = append(out.Pools, n)
		}
		d.step(out)
	})
}

// auditedPair has an owner with 1,000 synced connections and 100 templates.
func auditedPair(t *testing.T) (w *world, d1, d2 *director) {
	w, d1, d2 = pairWithOwner(t)
	list := unmarked(many(0, 1100, 1))
	for k := range list[:100] {
		list[k].Flags, list[k].Client = connsync.Template, netip.AddrPortFrom(netip.AddrFrom4([4]byte{9, 9, 9, byte(k)}), 0)
	}
	servers := map[netip.Addr]bool{otherServer.Addr(): true}
	for _, c := range list {
		servers[c.Server.Addr()] = true
	}
	for _, s := range slices.SortedFunc(maps.Keys(servers), netip.Addr.Compare) {
		w.pools = append(w.pools, connsync.Pool{VIP: vip, Server: s})
	}
	w.counts = true
	d1.says(list...)
	w.run(time.Minute)
	if s := d2.relay.Audit(); s.Rounds == 0 || s.Kernel != 1100 || s.Missing != 0 {
		t.Fatalf("the audit of a complete backup: %+v", s)
	}
	return w, d1, d2
}

var otherServer = netip.MustParseAddrPort("10.0.0.99:80")

func unmarked(list []connsync.Conn) []connsync.Conn {
	for k := range list {
		list[k].Mark = 0
	}
	return list
}

func TestAuditRepairsABackup(t *testing.T) {
	w, d1, d2 := auditedPair(t)
	for _, key := range slices.Sorted(maps.Keys(d2.kernel))[:3] {
		delete(d2.kernel, key)
	}
	for key, c := range d2.kernel {
		if c.Flags&connsync.Template != 0 { // a plain injection does not move it
			c.Server = otherServer
			d2.kernel[key] = c
			break
		}
	}
	w.run(40 * time.Second)
	for key, c := range d1.kernel {
		if copied, has := d2.has(key); !has || copied.Server != c.Server {
			t.Errorf("the owner has %+v, and the backup %+v", c, copied)
		}
	}
	if s := d2.relay.Audit(); s.Missing != 0 {
		t.Errorf("after the repair: %+v", s)
	}
}

// The kernel has the connections for which a scan has guessed a firewall mark, although it counts them for the VIP.
func TestAuditToleratesGuessedMarks(t *testing.T) {
	w, d1, d2 := auditedPair(t)
	guessed := many(3000, 8, 1)
	for k := range guessed {
		guessed[k].Mark, guessed[k].Server = 7, otherServer
	}
	w.pools = append(w.pools, connsync.Pool{Mark: 7, Server: otherServer.Addr()})
	d1.says(guessed...)
	w.run(time.Minute)
	if s := d2.relay.Audit(); s.Missing != 0 || s.Kernel != 1108 {
		t.Errorf("the backup has all: %+v", s)
	}
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(d2.kernel)), func(k string) bool { return d2.kernel[k].Mark == 0 })[:3]
	d2.refuses = func(key string) bool { return slices.Contains(lost, key) }
	for _, key := range lost {
		delete(d2.kernel, key)
	}
	if w.run(time.Minute); d2.relay.Audit().Lasting != 3 {
		t.Errorf("three are lost: %+v", d2.relay.Audit())
	}
}

// A kernel that takes no entries is reported with their number, and the repairs become rare.
func TestAuditReportsALastingLoss(t *testing.T) {
	w, _, d2 := auditedPair(t)
	lost := slices.Sorted(maps.Keys(d2.kernel))[:7]
	d2.refuses = func(key string) bool { return slices.Contains(lost, key) }
	for _, key := range lost {
		delete(d2.kernel, key)
	}
	w.run(30 * time.Second)
	if s := d2.relay.Audit(); s.Missing != 7 || s.Lasting != 7 {
		t.Errorf("seven are lost: %+v", s)
	}
	before := d2.relay.sink.seq
	if w.run(8 * time.Minute); d2.relay.sink.seq-before > 30 {
		t.Errorf("%d injections in eight minutes", d2.relay.sink.seq-before)
	}
}

func TestAuditFindsUnreportedConnections(t *testing.T) {
	w, d1, d2 := auditedPair(t)
	d1.holds(unmarked(many(5000, 2, 1)))
	d1.opened += 2
	if w.run(45 * time.Second); len(d2.kernel) != 1102 {
		t.Errorf("the backup has %d of 1102 entries", len(d2.kernel))
	}
}

// The kernel counts half-open connections as active. Neither they nor old copies cause repeated work.
func TestAuditStaysQuiet(t *testing.T) {
	w, d1, d2 := auditedPair(t)
	scans := d1.scans
	for range 300 {
		d1.opened += 1000
		d1.halfOpen = min(d1.opened, 60_000)
		w.run(time.Second)
	}
	if d1.scans > scans {
		t.Errorf("a SYN flood caused %d scans", d1.scans-scans)
	}
	d1.halfOpen = 0
	d1.takes(vip, false)
	d2.takes(vip, true)
	for range 1000 { // the former owner's entries expire before the table's
		if w.run(time.Second); d1.relay.Audit().Missing > 0 {
			t.Fatalf("%v: %+v", w.now, d1.relay.Audit())
		}
	}
}

// A kernel that reports nothing looks idle, until markers show the difference.
func TestStalledKernel(t *testing.T) {
	w, d1, d2 := pairWithOwner(t)
	if w.run(time.Minute); d1.relay.Stalled() {
		t.Fatal("an idle kernel counts as stalled")
	}
	d1.mute = true
	d1.says(many(0, 50, 1)...)
	if w.run(15 * time.Second); !d1.relay.Stalled() || d2.relay.Stalled() {
		t.Fatalf("stalled: owner %v, backup %v", d1.relay.Stalled(), d2.relay.Stalled())
	}
	d1.mute = false
	if w.run(3 * time.Second); d1.relay.Stalled() || len(d2.kernel) != 50 {
		t.Errorf("stalled is %v, and the backup has %d of 50 connections", d1.relay.Stalled(), len(d2.kernel))
	}
}

// The kernel drops the connections of a real server that leaves its table.
func TestAbsentServerIsUnknown(t *testing.T) {
	w, _, d2 := auditedPair(t)
	d2.absent = w.pools[slices.IndexFunc(w.pools, func(p connsync.Pool) bool { return p.Server != otherServer.Addr() })]
	w.run(30 * time.Second)
	if s := d2.relay.Audit(); !slices.Equal(s.Unknown, []connsync.Pool{d2.absent}) {
		t.Errorf("%v is absent: %+v", d2.absent, s)
	}
	d2.absent = connsync.Pool{}
	if w.run(30 * time.Second); len(d2.relay.Audit().Unknown) > 0 {
		t.Errorf("it is back: %+v", d2.relay.Audit())
	}
}

// A director is complete by its kernel's counters, and not by what it has injected.
func TestCompleteNeedsTheCounters(t *testing.T) {
	w, _, d2 := auditedPair(t)
	lost := slices.Sorted(maps.Keys(d2.kernel))[:7]
	d2.refuses = func(key string) bool { return slices.Contains(lost, key) }
	for _, key := range lost {
		delete(d2.kernel, key)
	}
	d2.step(Current{ID: 5})
	if w.run(20 * time.Second); d2.complete != 0 {
		t.Error("it is complete without seven connections")
	}
	d2.refuses = nil
	if w.run(2 * time.Minute); d2.complete != 5 {
		t.Errorf("it is not complete: %+v", d2.relay.Audit())
	}
}

// A template that the kernel will not move is reported, but does not keep the VIP away.
func TestCompleteInSpiteOfTemplates(t *testing.T) {
	w, _, d2 := auditedPair(t)
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(d2.kernel)),
		func(k string) bool { return d2.kernel[k].Flags&connsync.Template == 0 })[:2]
	d2.refuses = func(key string) bool { return slices.Contains(lost, key) }
	for _, key := range lost {
		delete(d2.kernel, key)
	}
	d2.step(Current{ID: 5})
	if w.run(30 * time.Second); d2.complete != 5 || d2.relay.Audit().Lasting != 2 {
		t.Errorf("complete is %d: %+v", d2.complete, d2.relay.Audit())
	}
}

func TestPaused(t *testing.T) {
	w, d1, _ := auditedPair(t)
	d1.cut()
	if w.run(time.Second); d1.relay.Paused(w.now) {
		t.Error("it is paused at once")
	}
	d1.says(unmarked(many(2000, 10, 1))...)
	if w.run(2 * pausedAfter); !d1.relay.Paused(w.now) {
		t.Error("connections wait, but it is not paused")
	}
	d1.join()
	if w.run(pausedAfter); d1.relay.Paused(w.now) {
		t.Error("it is still paused")
	}
}

// When traffic begins, the kernel has connections whose reports are on their way, and has not yet counted them as opened.
func TestFirstTrafficCausesNoScan(t *testing.T) {
	w, d1, _ := auditedPair(t)
	scans := d1.scans
	w.run(d1.relay.audit.next - w.now - 200*time.Millisecond)
	d1.says(unmarked(many(2000, 10, 1))...)
	late := unmarked(many(2010, 10, 1))
	d1.holds(late)
	w.run(300 * time.Millisecond)
	d1.says(late...)
	d1.opened += 20
	if w.run(time.Minute); d1.scans != scans {
		t.Errorf("%d scans", d1.scans-scans)
	}
}
