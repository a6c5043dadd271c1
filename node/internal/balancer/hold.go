package balancer

import (
	"cmp"
	"slices"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
)

// With net.ipv4.vs.expire_nodest_conn, the kernel ends the connections of a real server that leaves the table. That
// releases the clients of a dead server at once. But a failed check may only mean that this director cannot reach the
// server, and the sysctl applies to all servers alike. So a server that the pool takes out is held: it stays in the
// table with weight 0 until its last connection has ended, or for holds.limit. It leaves at once only if an operator
// removed it, or on evidence that the server itself has failed.

// evidence says why a check's failure is the server's own.
type evidence uint8

const (
	noEvidence  evidence = iota
	rejected             // the server refused the last probe, or answered wrongly
	missedByAll          // see inquiry.go
)

// expiry is what happens to the connections of a real server that fails its checks.
type expiry uint8

const (
	expireOnEvidence expiry = iota // they end only on evidence; otherwise the server is held
	expireAlways                   // the server leaves the table, and they end
	expireNever                    // the server leaves the table, and they stay, as with keepalived's defaults
	expireAsHost                   // the server leaves the table, and the host's own value of the sysctl decides
)

const (
	// firstHoldPoll is how soon the table is read after a server is held. A server without connections leaves then.
	firstHoldPoll = time.Second
	holdPoll      = 5 * time.Second
	// pollPerServer lengthens both, so that reading a large table takes a small share of the time.
	pollPerServer = 500 * time.Microsecond
	// The kernel's default timeouts of an established connection and of a UDP flow.
	defaultTCPTimeout, defaultUDPTimeout = 15 * time.Minute, 5 * time.Minute
)

// holds decides which real servers stay in the table for the sake of their connections.
type holds struct {
	out         *outbox
	readTableBy func(time.Duration)

	setting   config.Value[string] // lvs_expire_nodest_conn
	usesDH    bool
	timeouts  ipvs.Timeouts
	hostFixed bool // see event.TableRead.ExpiryFixed
	adopted   bool // the kernel's table has been read since the first configuration
	services  []*service
	begun     []*service    // those that have held another server in this step
	slowdown  time.Duration // see pollPerServer
}

func (h *holds) expiry() expiry {
	switch {
	case h.setting.V == "on":
		return expireAlways
	case h.setting.V == "off":
		return expireNever
	case h.hostFixed && !h.setting.Set:
		return expireAsHost
	case h.usesDH: // that scheduler refuses the clients that hash to a server of weight 0
		return expireNever
	}
	return expireOnEvidence
}

// configure reports whether the rule has changed, so that all services must be updated.
func (h *holds) configure(c *config.Config, d *diff) (changed bool) {
	was := h.expiry()
	h.setting = c.Global.LVSExpireNoDest
	h.timeouts = ipvs.Timeouts{TCP: cmp.Or(c.Global.LVSTimeoutTCP.V, defaultTCPTimeout),
		UDP: cmp.Or(c.Global.LVSTimeoutUDP.V, defaultUDPTimeout)}
	h.usesDH = slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool { return v.LBAlgo.V == "dh" })
	h.services = slices.DeleteFunc(h.services, d.removes)
	return h.expiry() != was
}

// update sets server.held after a change to a service's pool or evidence.
func (h *holds) update(v *service) {
	mayHold, holding := h.expiry() == expireOnEvidence, false
	for k, r := range each(v.servers) {
		inPool, was := v.pool.Line(h.out.now, k).In, r.held
		leftWithConnections := !inPool && r.used
		r.held = leftWithConnections && mayHold && !r.mustRelease()
		r.used = inPool || r.held
		if r.held && !was {
			h.readTableBy(h.out.now + firstHoldPoll + h.slowdown)
			h.begun, r.heldAt = append(h.begun, v), h.out.now
		}
		holding = holding || r.held
	}
	if holding == v.holding {
		return
	}
	if v.holding = holding; holding {
		h.services = append(h.services, v)
	} else {
		h.services = slices.DeleteFunc(h.services, func(o *service) bool { return o == v })
	}
}

// mustRelease reports whether there is a reason to end the server's connections.
func (r *server) mustRelease() bool { return r.removedByOperator() || r.isDead() }

func (r *server) removedByOperator() bool {
	return r.drained || poolOrder(r.override).Mode == checker.Maint
}

// weigh updates the evidence with a probe's result.
func (c *check) weigh(r checker.Result) {
	c.missed = misses(r)
	switch {
	case r.Rejected:
		c.evidence = rejected
	case r.OK, c.evidence == rejected:
		c.evidence = noEvidence
	}
}

// isDead reports whether a check has taken the server out, with evidence that the server is at fault.
func (r *server) isDead() bool {
	for _, c := range each(r.checks) {
		if c.evidence != noEvidence && !c.opinion().Up {
			return true
		}
	}
	return false
}

// adopt finds the servers whose connections predate this worker, although their checks have not passed yet. A worker
// leaves its servers in the table. A daemon that stops removes them, and leaves only their connections.
func (h *holds) adopt(services []*service, t ipvs.Table, hasConnections bool) {
	h.adopted = true
	for _, v := range services {
		for k, r := range each(v.servers) {
			if !r.used {
				n := v.count(k, t)
				r.used = n.hasServer || !n.hasService && hasConnections
			}
		}
	}
}

// limit is the longest hold. Under keepalived, the entries of a removed server expire after that time, even if their
// clients keep sending. Those of a held server would not, so a UDP client could stay with a dead server for ever.
func (h *holds) limit(v *service) time.Duration {
	if slices.ContainsFunc(v.frontends, func(f ipvs.Service) bool { return f.Protocol != ipvs.UDP }) {
		return h.timeouts.TCP
	}
	return h.timeouts.UDP
}

// dropIdle stops holding the servers that have no connections in t or have reached the limit, and returns their services.
func (h *holds) dropIdle(t ipvs.Table) (changed []*service) {
	servers := 0
	for _, e := range t {
		servers += len(e.Destinations)
	}
	h.slowdown = (time.Duration(servers) * pollPerServer).Truncate(time.Second)
	for _, v := range h.services {
		dropped := false
		for k, r := range each(v.servers) {
			if !r.held {
				continue
			}
			// A server with a weight was read before its hold was applied, and may have got clients since.
			n := v.count(k, t)
			if idle := n.hasServer && !n.hasWeight && n.entries == 0; idle || h.out.now-r.heldAt >= h.limit(v) {
				r.used, dropped = false, true
			}
		}
		if dropped {
			changed = append(changed, v)
		}
	}
	if len(h.services) > 0 {
		h.readTableBy(h.out.now + holdPoll + h.slowdown)
	}
	return changed
}

// serverCount is what the kernel has of a real server, summed over the addresses of its service.
type serverCount struct {
	hasService, hasServer, hasWeight bool

	open    uint32 // connections whose clients have not finished, as far as the protocol shows that
	entries uint32 // all connections and persistence templates
}

func (v *service) count(server int, t ipvs.Table) (n serverCount) {
	for _, f := range v.frontends {
		e, found := t.Get(f.Key)
		n.hasService = n.hasService || found
		for _, x := range e.Destinations {
			if x.AddrPort() != v.servers[server].endpoint() {
				continue
			}
			n.hasServer, n.hasWeight = true, n.hasWeight || x.Weight > 0
			n.entries += x.ActiveConns + x.InactiveConns + x.PersistentConns
			if n.open += x.ActiveConns; f.Protocol != ipvs.TCP { // only TCP shows when a client has finished
				n.open += x.InactiveConns
			}
		}
	}
	return n
}

// describe returns the detail of a server's status.
func (r *server) describe(up bool) string {
	switch {
	case !r.held:
		return r.detail
	case up:
		return r.detail + "; it keeps its connections"
	}
	return r.detail + "; it may be only unreachable, so its connections are kept"
}
