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

// The connections that an owner has dropped with their server do not come back with it, on any director.
func TestExpiredConnectionsStayClosed(t *testing.T) {
	w, d1, d2 := auditedPair(t)
	server, dropped := d1.dropConnections()
	var ev Expired
	for _, c := range dropped {
		ev.Destinations = append(ev.Destinations, connsync.Destination{Protocol: c.Protocol, Virtual: c.Virtual, Server: c.Server})
	}
	open := func(d *director) (n int) {
		for _, c := range dropped {
			if has, ok := d.has(string(appendKey(nil, entry(t, c)))); ok && !entry(t, has).Closes() {
				n++
			}
		}
		return n
	}
	d2.step(ev) // a backup's verdict concerns only its own kernel
	if w.run(time.Minute); open(d2) != len(dropped) {
		t.Fatalf("the backup has %d of %d connections", open(d2), len(dropped))
	}
	d1.dropConnections()
	d1.step(ev)
	w.run(time.Second)
	d1.step(Programmed{VIPs: []netip.Addr{vip}, Servers: []netip.Addr{server}})
	if w.run(time.Minute); open(d1)+open(d2) > 0 {
		t.Errorf("of %d connections, the owner has %d and the backup %d", len(dropped), open(d1), open(d2))
	}
}

// The kernel keeps an idle connection whose server returns before its next packet. The backups need it again.
func TestIdleConnectionsOutlastTheirExpiry(t *testing.T) {
	w, d1, d2 := auditedPair(t)
	kept := maps.Clone(d1.kernel)
	server, idle := d1.dropConnections()
	d1.kernel, w.counts = kept, false // the counters leave out a removed server
	var ev Expired
	for _, c := range idle {
		ev.Destinations = append(ev.Destinations, connsync.Destination{Protocol: c.Protocol, Virtual: c.Virtual, Server: c.Server})
	}
	open := func() (n int) {
		for _, c := range idle {
			if has, ok := d2.has(string(appendKey(nil, entry(t, c)))); ok && !entry(t, has).Closes() {
				n++
			}
		}
		return n
	}
	d1.step(ev)
	if w.run(time.Second); open() > 0 {
		t.Fatalf("the backup still has %d connections", open())
	}
	d1.step(Programmed{VIPs: []netip.Addr{vip}, Servers: []netip.Addr{server}})
	if w.run(time.Second); open() != len(idle) {
		t.Errorf("the backup has %d of %d connections", open(), len(idle))
	}
}
