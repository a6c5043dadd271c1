package invariant

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// S9: a connection to an active-active VIP keeps its real server, for as long as that server is in the pool.
// Two mechanisms ensure that, and a connection may move only if both fail:
//
//   - Hashing covers a director whose mh pool equals the pool that the connection began with.
//   - Sync covers a director that has shared a settled group for syncDelay with one that has the connection.
const (
	// syncDelay covers the kernel's sync daemon, a batch, the log and the injection.
	syncDelay = 300 * time.Millisecond
	// regroup is how long a sync group may need after a change of its members, links or pools. A
	// proposal that was lost is repeated after five seconds.
	regroup = 6 * time.Second
	// reorder is how long the order of the real servers may be wrong after a change.
	reorder = 1100 * time.Millisecond
)

// routedHost is what S8, S9 and L3 remember about a director.
type routedHost struct {
	conf          *config.Config
	vips          []netip.Addr // that conf announces
	worker        *Services
	decidingSince time.Duration
	joinedAt      time.Duration // the sync group
	tables        int           // the length of the IPVS history
	ordered       int           // its length when the real servers were last known to be in order
	sessionAt     time.Duration
	preferred     []netip.Addr
}

// pool is the input of a scheduling decision.
type pool struct {
	ipvs.Entry
	generation int64
	ordered    bool
}

// conn is a connection to an active-active VIP.
type conn struct {
	client, virtual, server netip.AddrPort
	pool                    pool
	known                   map[*Host]bool // the directors that must have it
	syncedAt                time.Duration  // when a whole group first had it
	checkedAt               time.Duration
	closedBy                *Host
	closedAt                time.Duration
	dropped                 bool // nothing is promised any more
}

type connState struct {
	list      []*conn
	byKey     map[[2]netip.AddrPort]*conn
	group     []*Host // the directors that sync with each other
	changedAt time.Duration
	coverage  map[string]int
}

// ConnCoverage counts how connections fared when they reached another director.
func (j *Checker) ConnCoverage() map[string]int { return j.conns.coverage }

func (h *Host) pool(e ipvs.Entry) pool {
	return pool{e, h.Generation(), h.routed.ordered == len(h.IPVSHistory())}
}

// hashesLike reports whether two pools must choose alike. A server at weight 0 keeps the slots of its
// configured weight, which may differ between generations.
func (p pool) hashesLike(o pool) bool {
	return p.ordered && o.ordered && p.Service.Scheduler == "mh" && p.Service == o.Service &&
		p.Service.Persistence == 0 && slices.EqualFunc(p.Destinations, o.Destinations, func(a, b ipvs.Destination) bool {
		return a.AddrPort() == b.AddrPort() && a.Weight == b.Weight && a.UpperThreshold+b.UpperThreshold == 0 &&
			(a.Weight > 0 || p.generation == o.generation)
	})
}

// Balanced must be called for each packet to a virtual server. f.Server is invalid if IPVS left the packet to
// the host, which resets the connection.
func (j *Checker) Balanced(h *Host, e ipvs.Entry, f kernel.Flow, t wire.TCP) {
	if j.routes.samples == 0 || !h.shares(f.Virtual.Addr()) {
		return
	}
	key := [2]netip.AddrPort{f.Client, f.Virtual}
	switch c := j.conns.byKey[key]; {
	case t.Flags&wire.SYN != 0 && c == nil:
		c = &conn{client: f.Client, virtual: f.Virtual, server: f.Server, pool: h.pool(e), known: map[*Host]bool{}}
		j.conns.byKey[key], j.conns.list = c, append(j.conns.list, c)
	case c == nil || c.dropped || c.closedBy != nil || t.Flags&wire.SYN != 0:
	case f.Server != c.server:
		j.moved(h, c, h.pool(e), f)
	case t.Flags&(wire.FIN|wire.RST) != 0:
		c.closedBy, c.closedAt = h, j.world.Now()
		// A close that is reported late cannot be told from that of an earlier connection with the same ports.
		// Just after an outage, it can still wait behind a lost proposal, with a revision from before the outage.
		c.dropped = !slices.Contains(j.conns.group, h) || c.closedAt-h.routed.joinedAt < settled
	default:
		if !c.known[h] {
			if c.known[h] = true; len(c.known) > 1 && !f.Injected {
				j.conns.coverage["connection kept by hashing"]++
			}
		}
		if f.Injected && !c.pool.hashesLike(h.pool(e)) {
			j.conns.coverage["synced connection that survives a change of real servers"]++
		}
	}
}

func (j *Checker) moved(h *Host, c *conn, p pool, f kernel.Flow) {
	c.dropped = true
	what := "reset it"
	if f.Server.IsValid() {
		what = "sent it to " + f.Server.String()
	}
	switch {
	case !h.inPool(c):
	case c.known[h]:
		j.violate(sticky, "%s knew that the connection from %v belongs to real server "+
			"%v, but %s", h.Name(), c.client, c.server, what)
	case p.hashesLike(c.pool):
		j.violate(sticky, "the connection from %v was using real server %v. %s should have chosen the "+
			"same server, but %s",
			c.client, c.server, h.Name(), what)
	default:
		j.conns.coverage["unsynced connection broken by a change of real servers"]++
	}
}

// inPool reports whether the director's table has the connection's real server, at any weight.
func (h *Host) inPool(c *conn) bool {
	table, _ := h.IPVSTable()
	return c.listedIn(table)
}

// keptServer reports whether the connection's real server has been in IPVS since the BGP session came up. The entries
// of a server that returns later are restored after it.
func (h *Host) keptServer(c *conn) bool {
	for _, t := range slices.Backward(h.IPVSHistory()) {
		if !c.listedIn(t.Table) {
			return false
		}
		if t.At <= h.routed.sessionAt {
			return true
		}
	}
	return false
}

func (c *conn) listedIn(table ipvs.Table) bool {
	e, _ := table.Get(c.pool.Service.Key)
	return slices.ContainsFunc(e.Destinations, func(d ipvs.Destination) bool { return d.AddrPort() == c.server })
}

// Rebooted must be called when a host has lost its connections.
func (j *Checker) Rebooted(h *Host) {
	h.routed = routedHost{}
	for _, c := range j.conns.list {
		delete(c.known, h)
	}
}

func (j *Checker) sampleConns() {
	s, now := &j.conns, j.world.Now()
	group := make([]*Host, 0, 8)
	for _, h := range j.hosts {
		if !h.Director {
			continue
		}
		j.sampleDirector(h)
		if _, id := h.ConnSync(); id != 0 && h.decides() && !h.DropsInput() {
			group = append(group, h)
		}
	}
	if 2*len(group) <= len(j.store.members) || !mesh(group) {
		group = nil
	}
	if !slices.Equal(group, s.group) {
		for _, h := range group {
			if !slices.Contains(s.group, h) {
				h.routed.joinedAt = now
			}
		}
		s.group, s.changedAt = slices.Clone(group), now
	}
	s.list = slices.DeleteFunc(s.list, func(c *conn) bool {
		if !c.dropped && now-s.changedAt >= regroup {
			j.checkSynced(c)
		}
		if c.dropped {
			delete(s.byKey, [2]netip.AddrPort{c.client, c.virtual})
		}
		return c.dropped
	})
}

func (j *Checker) sampleDirector(h *Host) {
	r, now, history := &h.routed, j.world.Now(), h.IPVSHistory()
	if r.worker != h.services || r.tables != len(history) {
		j.conns.changedAt = now
	}
	if !h.decides() || r.worker != h.services {
		r.decidingSince = now
	}
	for _, t := range history[r.tables:] {
		for _, c := range j.conns.list {
			if !c.listedIn(t.Table) {
				delete(c.known, h)
				c.dropped = c.dropped || c.closedBy == h // its report may no longer match the configuration
			}
		}
	}
	r.worker, r.tables = h.services, len(history)
	if n := len(history); n != r.ordered && now-max(r.decidingSince, history[n-1].At) > reorder {
		r.ordered = n
		j.compareMH(h)
	}
	if !h.BGP().DirectorUp && len(r.preferred) == 0 && !h.BGP().RouterUp {
		r.sessionAt = now
	}
	for _, vip := range r.vips {
		switch _, preferred := h.offer(vip); {
		case !preferred:
			r.preferred = slices.DeleteFunc(r.preferred, func(a netip.Addr) bool { return a == vip })
		case h.shares(vip) && !slices.Contains(r.preferred, vip):
			r.preferred = append(r.preferred, vip)
			j.checkAdmission(h, vip)
		}
	}
}

// compareMH checks that equal pools give equal lookup tables, whatever their history.
func (j *Checker) compareMH(h *Host) {
	table, _ := h.IPVSTable()
	for _, e := range table {
		key := e.Service.Key
		if !slices.Contains(h.Config().Cluster.ActiveVIPs(), key.Addr) {
			continue
		}
		for _, o := range j.hosts {
			other, _ := o.IPVSTable()
			if oe, ok := other.Get(key); ok && h.Generation() == o.Generation() && h.pool(e).hashesLike(o.pool(oe)) &&
				!slices.Equal(h.MHServers(key), o.MHServers(key)) {
				j.violate(sticky, "%s and %s have the same real servers for %v, but different "+
					"mh hash tables", h.Name(), o.Name(), key)
			}
		}
	}
}

// checkAdmission checks that a director which begins to attract traffic has the connections that were synced
// before its session came up. It may stop waiting for them after flows_wait.
func (j *Checker) checkAdmission(h *Host, vip netip.Addr) {
	wait := config.FlowsWait
	if w := h.Config().Cluster.FlowsWait; w.Set {
		wait = w.V
	}
	if table, _ := h.ConnSync(); table == nil || j.world.Now()-h.routed.sessionAt > wait-reaction {
		return
	}
	for _, c := range j.conns.list {
		if c.virtual.Addr() != vip || c.syncedAt == 0 || c.syncedAt > h.routed.sessionAt || c.closedBy != nil || c.dropped {
			continue
		}
		// The log is in memory, so it lasts only as long as one of the workers that had it.
		kept := slices.ContainsFunc(j.conns.group, func(o *Host) bool { return o.routed.decidingSince < c.syncedAt })
		if _, has := h.Flow(c.client, c.virtual); !has && kept && h.keptServer(c) {
			j.violate(served, "%s announces %v before connection sync has delivered the connection "+
				"of client %v", h.Name(), vip, c.client)
			return
		}
	}
}

// checkSynced checks that every kernel of a settled group learns of a connection, and of its end.
func (j *Checker) checkSynced(c *conn) {
	group, due := j.conns.group, j.world.Now()-syncDelay-8*j.world.MaxDelay()
	if c.closedBy != nil {
		c.dropped = c.closedAt <= due
		if !c.dropped || !slices.Contains(group, c.closedBy) || c.closedBy.routed.decidingSince >= c.closedAt {
			return
		}
		for _, h := range group {
			if f, _ := h.Flow(c.client, c.virtual); f.Active && h.inPool(c) && c.closedBy.inPool(c) {
				j.violate(synced, "%s still lists the connection from %v as established, although %s has "+
					"already seen it close", h.Name(), c.client,
					c.closedBy.Name())
			}
		}
		return
	}
	// A report is lost with the worker that received it, until the kernel refreshes the connection.
	reported := func(h *Host) bool {
		f, _ := h.Flow(c.client, c.virtual)
		since := h.routed.decidingSince
		return h.inPool(c) && (c.checkedAt > since || f.SyncedEstablished && f.Synced > since && f.Synced <= due)
	}
	if c.checkedAt > j.conns.changedAt || !slices.ContainsFunc(group, reported) {
		return
	}
	c.checkedAt, c.syncedAt = j.world.Now(), cmp.Or(c.syncedAt, j.world.Now())
	for _, h := range group {
		if !h.inPool(c) {
			continue
		}
		c.known[h] = true
		if f, _ := h.Flow(c.client, c.virtual); f.Server != c.server {
			j.violate(synced, "%s is missing the connection from %v to real server %v, although "+
				"connection sync has finished",
				h.Name(), c.client, c.server)
		}
	}
}
