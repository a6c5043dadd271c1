package flows

import (
	"maps"
	"net/netip"
	"slices"

	"quorate/ipvs/connsync"
)

// The kernel does not report the connections that it drops with their real server. Their rows would come back with that
// server, and a failover would send their packets to it. So the VIP's owner reports them as closed.

// expiry is a walk through the table for the rows of some destinations.
type expiry struct {
	place Place
	of    map[connsync.Destination]bool
	// closed are the servers whose rows any walk has closed, until they return.
	closed map[netip.Addr]bool
}

// The kernel's states of a connection that has ended.
const (
	closedTCP, closedSCTP = 6, 13
	protocolTCP           = 6
)

// expire begins the walk again, with more destinations. Without the log, this director may be an owner that is cut off,
// whose verdict says nothing about the connections that another one serves.
func (r *Relay) expire(ev Expired) {
	if !r.joined || !r.Serves() {
		return
	}
	if r.expiry.place = (Place{}); r.expiry.of == nil {
		r.expiry.of, r.expiry.closed = map[connsync.Destination]bool{}, map[netip.Addr]bool{}
	}
	for _, d := range ev.Destinations {
		r.expiry.of[d] = true
	}
}

// spare ends the walk for real servers that have returned, because their next rows are of new connections. The kernel
// drops a connection that has stalled only at its next packet, so a scan reopens the rows of those that were idle.
func (r *Relay) spare(servers []netip.Addr) {
	x := &r.expiry
	maps.DeleteFunc(x.of, func(d connsync.Destination, _ bool) bool { return slices.Contains(servers, d.Server.Addr()) })
	for _, server := range servers {
		if x.closed[server] && r.t.Len() <= cheapScan {
			r.rescan()
		}
		delete(x.closed, server)
	}
}

// covers reports whether a row belongs to one of the destinations. A port of 0 stands for any.
func (x *expiry) covers(row connsync.Entry) bool {
	anyPort := func(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr(), 0) }
	for _, server := range []netip.AddrPort{row.Server(), anyPort(row.Server())} {
		if x.of[connsync.Destination{Mark: row.Mark(), Server: server}] ||
			x.of[connsync.Destination{Protocol: row.Protocol(), Virtual: row.Virtual(), Server: server}] ||
			x.of[connsync.Destination{Protocol: row.Protocol(), Virtual: anyPort(row.Virtual()), Server: server}] {
			return true
		}
	}
	return false
}

// advanceExpiry reports whether it has more to do at once.
func (r *Relay) advanceExpiry() (more bool) {
	x := &r.expiry
	if len(x.of) == 0 {
		return false
	}
	if r.t.Walk(&x.place, maxLooked, r.closeExpired); x.place.Done() || !r.joined {
		clear(x.of)
	}
	return len(x.of) > 0
}

func (r *Relay) closeExpired(row connsync.Entry) {
	if row.IsTemplate() || row.Over() || !r.expiry.covers(row) {
		return
	}
	a := r.find(virtual(row))
	owns := a != nil && a.here && a.mine
	// A pending report is newer than the row, for example of a UDP flow that has moved.
	if !owns || r.isPending(a, row) || !r.room(a, closing) {
		return
	}
	c := row.Conn()
	c.Flags, c.Timeout = c.Flags|connsync.Inactive, 1 // UDP has no state for it, and only times out
	if c.Protocol == protocolTCP {
		c.State, c.Timeout = closedTCP, overFor
	} else if c.Protocol != protocolUDP {
		c.State, c.Timeout = closedSCTP, overFor
	}
	if e, err := c.Entry(); err == nil {
		a.put(r.t.keyed(e), nil, closing, r.now)
		r.expiry.closed[row.Server().Addr()] = true
	}
}
