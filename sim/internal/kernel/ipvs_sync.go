package kernel

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/sim/wire"
)

// This file models the IPVS sync daemons on lo (ip_vs_sync.c), with sync_threshold "3 0" and
// sync_refresh_period 10. The master daemon sends a connection when it is established, closed or
// reset, and every ten seconds while it has traffic. The backup daemon binds a received connection to
// the real servers that are in the table at that moment, and never later. Received connections are
// not sent on.

// syncRefresh is sync_refresh_period.
const syncRefresh = 10 * time.Second

// syncDelay is how long a connection takes to reach user space, as measured on real kernels.
var syncDelay = wire.Range{Min: 20 * time.Millisecond, Max: 120 * time.Millisecond}

// TCP states of a connection (ip_vs.h).
const (
	stateEstablished = 1
	stateSynRecv     = 3
	stateFinWait     = 4
	stateClose       = 6
	stateAssured     = 1 // of a template
)

// syncQueue holds the connections that the master daemon has not sent yet.
type syncQueue struct {
	entries []byte
	count   int
	chance  *wire.Stream
}

// forwards maps forwarding methods to the kernel's numbers.
var forwards = map[ipvs.Forward]connsync.Flags{ipvs.NAT: 0, ipvs.Tunnel: 2, ipvs.Direct: 3}

// StartSync starts the sync daemons and reports whether they were running already.
func (k *Kernel) StartSync() (wasRunning bool) {
	l := k.useIPVS()
	if l.sync != nil {
		return true
	}
	l.sync = &syncQueue{chance: wire.NewStream(k.net.seed, fmt.Sprintf("sync/%s/%v", k.name, k.now()))}
	return false
}

// StopSync stops the sync daemons.
func (k *Kernel) StopSync() { k.useIPVS().sync = nil }

// queueSync adds a connection to the master daemon's next message.
func (k *Kernel) queueSync(c connsync.Conn) {
	s := k.lvs.sync
	e, err := c.Entry()
	if s == nil || err != nil {
		return
	}
	s.entries = connsync.AppendEntry(s.entries, e)
	if s.count++; s.count > 1 {
		return // a message is already scheduled
	}
	l := k.lvs
	k.net.sched.After(s.chance.Between(syncDelay), func() {
		if k.lvs != l {
			return // the host has crashed
		}
		entries, count := s.entries, s.count
		s.entries, s.count = nil, 0
		k.user.SyncMessage(entries, count)
	})
}

// syncConn sends a connection if its state has changed or a refresh is due.
func (k *Kernel) syncConn(c *ipvsConn, wait time.Duration) {
	if c.state == stateSynRecv || c.state == c.syncedState && k.now()-c.synced < syncRefresh {
		return
	}
	k.sendConn(c, wait)
}

func (k *Kernel) sendConn(c *ipvsConn, wait time.Duration) {
	c.synced, c.syncedState = k.now(), c.state
	k.queueSync(k.describe(c, wait))
}

func (k *Kernel) describe(c *ipvsConn, wait time.Duration) connsync.Conn {
	flags := forwards[c.fwd]
	if k.lvs.sloppy && c.state != stateEstablished { // Linux always sets it, but it matters only with several writers
		flags |= connsync.Inactive
	}
	return connsync.Conn{Protocol: wire.ProtoTCP, Flags: flags, State: c.state,
		Client:  c.key.client,
		Virtual: c.key.virtual, Server: c.dest.dest, Timeout: uint32(max(wait, time.Second) / time.Second)}
}

// SyncTakes is the longest that a report takes to reach user space.
func SyncTakes() time.Duration { return syncDelay.Max }

// Dump returns all existing connections, like a read of /proc/net/ip_vs_conn.
func (k *Kernel) Dump() (entries []byte, count int) {
	for _, key := range sortedConns(k.lvs) {
		c := k.lvs.conns[key]
		if e, err := k.describe(c, c.until-k.now()).Entry(); err == nil {
			entries, count = connsync.AppendEntry(entries, e), count+1
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(k.lvs.templates), func(a, b templateKey) int {
		return cmp.Or(a.client.Compare(b.client), a.service.Compare(b.service))
	}) {
		if t := k.lvs.templates[key]; k.now()+time.Second <= t.until {
			if e, err := k.describeTemplate(key, t).Entry(); err == nil {
				entries, count = connsync.AppendEntry(entries, e), count+1
			}
		}
	}
	return entries, count
}

// Counters returns services with the connection counters of their real servers.
func (k *Kernel) Counters(services []ipvs.Key) (ipvs.Table, error) {
	unwanted := func(e ipvs.Entry) bool { return !slices.Contains(services, e.Service.Key) }
	return k.withCounters(slices.DeleteFunc(k.useIPVS().table.Clone(), unwanted)), nil
}

func (k *Kernel) withCounters(table ipvs.Table) ipvs.Table {
	l, templates := k.useIPVS(), map[destKey]uint32{}
	for key, t := range l.templates {
		if k.now() < t.until {
			templates[destKey{key.service, t.dest}]++
		}
	}
	for _, e := range table {
		for at := range e.Destinations {
			d := &e.Destinations[at]
			key := destKey{e.Service.Key, d.AddrPort()}
			n := l.counts[key]
			d.ActiveConns, d.InactiveConns, d.PersistentConns = uint32(n.active), uint32(n.inactive), templates[key]
		}
	}
	return table
}

func sortedConns(l *ipvsState) []connKey {
	return slices.SortedFunc(maps.Keys(l.conns), func(a, b connKey) int {
		return cmp.Or(a.client.Compare(b.client), a.virtual.Compare(b.virtual))
	})
}

// syncTemplate sends a persistence template if it is new or a refresh is due.
func (k *Kernel) syncTemplate(key templateKey, t *template) {
	if t.synced != 0 && k.now()-t.synced < syncRefresh {
		return
	}
	t.synced = k.now()
	k.queueSync(k.describeTemplate(key, t))
}

func (k *Kernel) describeTemplate(key templateKey, t *template) connsync.Conn {
	return connsync.Conn{Protocol: wire.ProtoTCP, Flags: connsync.Template | connsync.Inactive,
		State:  stateAssured,
		Client: netip.AddrPortFrom(key.client, 0), Virtual: netip.AddrPortFrom(key.service.Addr, key.service.Port),
		Server: t.dest, Timeout: uint32((t.until - k.now()) / time.Second)}
}

// Inject passes connections to the backup daemon.
func (k *Kernel) Inject(entries []byte, count int) {
	m := connsync.Entries(entries, count)
	for e := m.Next(); e != nil; e = m.Next() {
		if c := e.Conn(); e.IsTemplate() {
			k.injectTemplate(c)
		} else {
			k.injectConn(c)
		}
	}
}

// injectTemplate adds or refreshes a template. An existing one keeps its real server.
func (k *Kernel) injectTemplate(c connsync.Conn) {
	key := templateKey{ipvs.Key{Protocol: ipvs.TCP, Addr: c.Virtual.Addr(), Port: c.Virtual.Port()},
		c.Client.Addr()}
	t := k.lvs.templates[key]
	if t == nil || k.now() >= t.until {
		t = &template{dest: c.Server}
		k.lvs.templates[key] = t
	}
	t.until = k.now() + time.Duration(c.Timeout)*time.Second
}

func (k *Kernel) injectConn(c connsync.Conn) {
	l := k.lvs
	key := connKey{c.Client, c.Virtual}
	old := l.conns[key]
	if old != nil {
		k.user.Overwriting(old.copy(), c.State == stateEstablished)
	}
	if old != nil && old.dest.dest != c.Server {
		if c.Flags&connsync.Inactive != 0 {
			return // a late update of the connection that old replaced
		}
		k.expire(old)
		old = nil
	}
	conn := old
	if conn == nil {
		conn = &ipvsConn{key: key, fwd: ipvs.NAT}
		conn.dest.dest = c.Server
		for f, n := range forwards {
			if n == c.Flags&connsync.ForwardMask {
				conn.fwd = f
			}
		}
		l.conns[key] = conn
	}
	if e, ok := l.find(c.Virtual); ok && !conn.bound {
		if d, there := destination(e, c.Server); there {
			k.uncount(conn)
			conn.bound, conn.fwd, conn.dest.service = true, d.Forward, e.Service.Key
		}
	}
	if conn.fwd == ipvs.NAT {
		l.back[connKey{c.Client, c.Server}] = conn
	}
	conn.state, conn.injected, conn.replicated = c.State, true, true
	wait := cmp.Or(time.Duration(c.Timeout)*time.Second, connEstablished)
	k.setTimeout(conn, c.State == stateEstablished, wait)
}

// MarkReplicated records that the cluster's log has these connection states, since a revision.
func (k *Kernel) MarkReplicated(entries []byte, count int, rev int64) {
	m := connsync.Entries(entries, count)
	for e := m.Next(); e != nil; e = m.Next() {
		logged := e.Conn()
		if c := k.lvs.conns[connKey{logged.Client, logged.Virtual}]; c != nil && c.state == logged.State && !c.replicated {
			c.replicated, c.loggedAt = true, rev
		}
	}
}

// UnmarkReplicated records that the cluster has lost its log after a revision.
func (k *Kernel) UnmarkReplicated(kept int64) {
	if k.lvs == nil {
		return
	}
	for _, c := range k.lvs.conns {
		c.replicated = c.replicated && c.loggedAt <= kept && kept > 0
	}
}
