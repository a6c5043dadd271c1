package balancer

import (
	"slices"
	"time"

	"quorate/checker"
	"quorate/ipvs"
	"quorate/node/internal/vserver"
)

// A real server that the pool takes out leaves the table, as under keepalived. It is then in doubt if it has connections
// and may be fine: it is only unreachable, a script has failed, or the service has lost its quorum. While any server is
// in doubt, the connections of all removed servers stall, and go on if their server returns. See expiry.go.

const (
	// doubtLimit outlasts the restart of a switch, and is below the kernel's default timeout of a UDP flow.
	doubtLimit = 4 * time.Minute
	// maxCounted is up to how many real servers the table is read before a removal, to see whether there are
	// connections. A larger table would delay the removal.
	maxCounted = 2000
)

// doubts decides which real servers are in doubt.
type doubts struct {
	out         *outbox
	readTableBy func(time.Duration)

	adopted   bool          // the kernel's table has been read since the first configuration
	large     bool          // it had more than maxCounted real servers at the last reading
	services  []*service    // those with a server in doubt
	uncounted bool          // the next reading precedes the removal of such a server
	next      time.Duration // no doubt ends before this time
	changed   []*service    // those in which a doubt has begun or ended in this step
}

// update begins and ends doubts after a change to a service's pool, or to the reason of a failure.
func (d *doubts) update(v *service) {
	now, doubted := d.out.now, false
	for k, r := range each(v.servers) {
		in, was := v.inTable(now, k), r.inDoubt
		leaves := !in && r.inTable && d.adopted
		staysOut := !in && was
		r.inDoubt = (leaves || staysOut) && v.mayBeFine(k)
		if r.inDoubt && !was {
			d.begin(v, r)
		}
		if r.inTable, doubted = in, doubted || r.inDoubt; r.inDoubt != was {
			d.changed = append(d.changed, v)
		}
	}
	if doubted && !v.doubted {
		d.services = append(d.services, v)
	} else if !doubted && v.doubted {
		d.services = slices.DeleteFunc(d.services, func(o *service) bool { return o == v })
	}
	v.doubted = doubted
}

// begin starts a doubt. One without a reason to wait still lasts until the server has been removed: a removal with
// expire_nodest_conn makes the kernel drop the connections of the servers that follow within the next moments too.
func (d *doubts) begin(v *service, r *server) {
	now := d.out.now
	r.doubtEnds = now + doubtLimit
	if !slices.ContainsFunc(v.frontends, func(f ipvs.Service) bool { return f.Protocol != ipvs.UDP }) {
		r.doubtEnds = now
	} else if !d.large {
		d.uncounted = true
		d.readTableBy(now)
	}
	d.next = min(d.next, r.doubtEnds)
}

// inTable reports whether the table has a real server, perhaps as the sorry server.
func (v *service) inTable(now time.Duration, k int) bool {
	return v.pool.Line(now, k).In || v.pool.SorryLine().In && v.servers[k].is(vserver.SorryDestination(v.cfg))
}

// mayBeFine reports whether a removed server has neither failed by itself, nor been removed on purpose.
func (v *service) mayBeFine(k int) bool {
	r := &v.servers[k]
	byOperator := r.drained || poolOrder(r.override).Mode == checker.Maint
	return !byOperator
}

func isLarge(t ipvs.Table) bool {
	servers := 0
	for _, e := range t {
		servers += len(e.Destinations)
	}
	return servers > maxCounted
}

// read ends the doubts about servers that are about to be removed, and have no connections in t. The first reading
// instead finds the servers that are out already: a previous worker may have doubted them, or kept them at weight 0.
func (d *doubts) read(services []*service, t ipvs.Table, hasConnections bool) {
	servers := 0
	for _, e := range t {
		servers += len(e.Destinations)
	}
	d.large = servers > maxCounted
	if !d.adopted {
		d.adopted = true
		for _, v := range services {
			for _, r := range each(v.servers) {
				r.inTable = hasConnections
			}
			d.update(v)
		}
	}
	if !d.uncounted {
		return
	}
	d.uncounted = false
	for _, v := range d.services {
		for k, r := range each(v.servers) {
			if !r.inDoubt {
				continue
			}
			if n := v.count(k, t); n.hasServer && n.streams == 0 {
				r.doubtEnds, d.next = d.out.now, d.out.now
			}
		}
	}
}

// expire ends the doubts whose time is up. Their servers must have been removed.
func (d *doubts) expire() {
	if len(d.services) == 0 || d.out.now < d.next {
		return
	}
	d.next = d.out.now + doubtLimit
	d.services = slices.DeleteFunc(d.services, func(v *service) bool {
		v.doubted = false
		for _, r := range each(v.servers) {
			if r.inDoubt && r.doubtEnds <= d.out.now {
				r.inDoubt, d.changed = false, append(d.changed, v)
			} else if r.inDoubt {
				v.doubted, d.next = true, min(d.next, r.doubtEnds)
			}
		}
		return !v.doubted
	})
}

// serverCount is what the kernel has of a real server, summed over the addresses of its service.
type serverCount struct {
	hasService, hasServer bool

	open    uint32 // connections whose clients have not finished, as far as the protocol shows that
	streams uint32 // connections other than UDP flows
}

func (v *service) count(server int, t ipvs.Table) (n serverCount) {
	for _, f := range v.frontends {
		e, found := t.Get(f.Key)
		n.hasService = n.hasService || found
		for _, x := range e.Destinations {
			if !v.servers[server].is(x) {
				continue
			}
			n.hasServer = true
			n.open, n.streams = n.open+x.ActiveConns, n.streams+x.ActiveConns
			if f.Protocol != ipvs.TCP { // only TCP shows when a client has finished
				n.open += x.InactiveConns
			}
			if f.FWMark == 0 && f.Protocol != ipvs.UDP { // a half-closed connection is inactive, but so is a UDP flow
				n.streams += x.InactiveConns
			}
		}
	}
	return n
}
