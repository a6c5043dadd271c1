package balancer

import (
	"iter"
	"slices"
	"time"

	"quorate/checker"
	"quorate/ipvs"
	"quorate/node/internal/vserver"
)

// A server that the pool takes out leaves the table, as under keepalived. Unless an operator has removed it, it is then
// in doubt if it has connections: no failed check proves that they are lost. While any server is in doubt, the
// connections of all removed servers stall, and go on if their server returns. See expiry.go.

const (
	// doubtLimit outlasts the restart of a switch, and is below the kernel's default timeout of a UDP flow.
	doubtLimit = 4 * time.Minute
	// maxCounted is up to how many real servers the table is read before a removal, to see whether there are
	// connections. A larger table would delay the removal.
	maxCounted = 2000
)

// doubts decides which servers are in doubt.
type doubts struct {
	out         *outbox
	readTableBy func(time.Duration)

	adopted   bool          // the kernel's table has been read since the first configuration
	large     bool          // it had more than maxCounted real servers at the last reading
	services  []*service    // those with a server in doubt
	uncounted bool          // the next reading precedes the removal of such a server
	next      time.Duration // no doubt ends before this time
}

// update begins and ends doubts after a change to a service's pool.
func (d *doubts) update(v *service) {
	now, doubted := d.out.now, false
	for k, r := range v.eachDoubt() {
		in, was := v.inTable(now, k), r.inDoubt
		leaves := !in && r.inTable && d.adopted
		staysOut := !in && was
		r.inDoubt = (leaves || staysOut) && !v.removedByOperator(k)
		if r.inDoubt && !was {
			d.begin(v, r)
		}
		r.inTable, doubted = in, doubted || r.inDoubt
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
func (d *doubts) begin(v *service, r *doubt) {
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

// eachDoubt iterates over the real servers, and then over a sorry server that is none of them. The sorry server has the
// index len(v.servers).
func (v *service) eachDoubt() iter.Seq2[int, *doubt] {
	return func(yield func(int, *doubt) bool) {
		hasOwnSorry := v.cfg.SorryServer != nil
		for k, r := range each(v.servers) {
			hasOwnSorry = hasOwnSorry && !r.is(vserver.SorryDestination(v.cfg))
			if !yield(k, &r.doubt) {
				return
			}
		}
		if hasOwnSorry {
			yield(len(v.servers), &v.sorry)
		}
	}
}

func (v *service) isSorry(k int) bool { return k == len(v.servers) }

func (v *service) destination(k int) ipvs.Destination {
	if v.isSorry(k) {
		return vserver.SorryDestination(v.cfg)
	}
	return vserver.Destination(v.cfg, v.servers[k].cfg)
}

// inTable reports whether the table has a server. A real server may be there as the sorry server.
func (v *service) inTable(now time.Duration, k int) bool {
	if v.isSorry(k) {
		return v.pool.SorryLine().In
	}
	return v.pool.Line(now, k).In || v.pool.SorryLine().In && v.servers[k].is(vserver.SorryDestination(v.cfg))
}

func (v *service) removedByOperator(k int) bool {
	return !v.isSorry(k) && (v.servers[k].drained || poolOrder(v.servers[k].override).Mode == checker.Maint)
}

// standsBy reports whether a server is normally out of the table, so its absence does not suggest a recent removal.
func (v *service) standsBy(k int) bool {
	return v.isSorry(k) || v.servers[k].cfg.Backup && v.pool.Up(k) && v.pool.Held()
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
	d.large = isLarge(t)
	if !d.adopted {
		d.adopted = true
		for _, v := range services {
			for k, r := range v.eachDoubt() {
				r.inTable = hasConnections && !v.standsBy(k)
			}
			d.update(v)
		}
	}
	if !d.uncounted {
		return
	}
	d.uncounted = false
	for _, v := range d.services {
		for k, r := range v.eachDoubt() {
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
		for _, r := range v.eachDoubt() {
			if r.inDoubt && r.doubtEnds <= d.out.now {
				r.inDoubt = false
			} else if r.inDoubt {
				v.doubted, d.next = true, min(d.next, r.doubtEnds)
			}
		}
		return !v.doubted
	})
}

// serverCount is what the kernel has of a server, summed over the addresses of its service.
type serverCount struct {
	hasService, hasServer bool

	open    uint32 // connections whose clients have not finished, as far as the protocol shows that
	streams uint32 // connections other than UDP flows
}

func (v *service) count(server int, t ipvs.Table) (n serverCount) {
	d := v.destination(server)
	for _, f := range v.frontends {
		e, found := t.Get(f.Key)
		n.hasService = n.hasService || found
		for _, x := range e.Destinations {
			if x.Addr != d.Addr || x.Forward == ipvs.NAT && x.Port != d.Port {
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
