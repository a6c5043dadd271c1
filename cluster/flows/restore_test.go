package flows

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// dropConnections does to the kernel what expire_nodest_conn does when a real server leaves, and returns that server.
func (d *director) dropConnections() (server netip.Addr, dropped []connsync.Conn) {
	for _, key := range slices.Sorted(maps.Keys(d.kernel)) {
		c := d.kernel[key]
		if c.Flags&connsync.Template != 0 || server.IsValid() && c.Server.Addr() != server {
			continue
		}
		server, dropped = c.Server.Addr(), append(dropped, c)
		delete(d.kernel, key)
	}
	return server, dropped
}

func TestOwnerRestoresAReturningServer(t *testing.T) {
	w, d1, _ := auditedPair(t)
	server, dropped := d1.dropConnections()
	d1.step(Programmed{VIPs: []netip.Addr{vip}, Servers: []netip.Addr{server}})
	if w.run(10 * time.Millisecond); len(dropped) == 0 || d1.lacks(dropped) > 0 {
		t.Errorf("the owner lacks %d of %d connections", d1.lacks(dropped), len(dropped))
	}
}

func TestAuditCoversTheOwner(t *testing.T) {
	w, d1, _ := auditedPair(t)
	direct := unmarked(many(2000, 100, established))
	for k := range direct {
		direct[k].Flags, direct[k].Server = direct[k].Flags&^connsync.ForwardMask|3, otherServer
	}
	d1.says(direct...)
	w.run(time.Second)
	for _, c := range direct[:30] {
		delete(d1.kernel, string(appendKey(nil, entry(t, c))))
	}
	d1.refuses = func(string) bool { return true }
	if w.run(time.Minute); d1.relay.Audit().Missing != 30 {
		t.Errorf("the owner lacks 30 connections, and its audit says %+v", d1.relay.Audit())
	}
	d1.refuses = nil
	if w.run(2 * time.Minute); d1.lacks(direct) > 0 || d1.relay.Audit().Missing != 0 {
		t.Errorf("the owner lacks %d connections, and its audit says %+v", d1.lacks(direct), d1.relay.Audit())
	}
}

// Connections that end in the usual ways are not lost, so the audit must not reopen them.
func TestAuditLeavesEndedConnections(t *testing.T) {
	w, d1, _ := auditedPair(t)
	for range 300 { // past the timeout of all, while the rows still have their margin
		w.run(5 * time.Second)
		if s := d1.relay.Audit(); s.Missing != 0 {
			t.Fatalf("%v: the audit says %+v", w.now, s)
		}
	}
	for key := range d1.kernel {
		if c, has := d1.has(key); has {
			t.Fatalf("the owner still has %+v", c)
		}
	}
}
