package balancer

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node/internal/event"
)

// expiry decides net.ipv4.vs.expire_nodest_conn, which applies to all services alike. With 0, the kernel drops the
// packets of a removed real server's connections. With 1, it forgets those connections, so their clients are reset.
// It is 1 only after a removal by this machine, so a server that is deleted with ipvsadm and added again loses nothing.
type expiry struct {
	setting   config.Value[string] // lvs_expire_nodest_conn
	hostFixed bool                 // see event.TableRead.ExpiryFixed
	stalls    bool                 // a removed server may return
	// removed are the destinations whose connections the kernel still has, because they stall.
	removed map[connsync.Destination]bool
	// expired are those whose connections are reset at their next packet, which can come until resetsUntil.
	expired     map[connsync.Destination]bool
	resetsUntil time.Duration
}

// idleLife is the kernel's default timeout of an established TCP connection.
const idleLife = 15 * time.Minute

// resets reports whether the sysctl is 1.
func (e *expiry) resets() bool {
	return !e.stalls && (!e.followsDoubts() || len(e.removed)+len(e.expired) > 0)
}

// followsDoubts reports whether the doubts decide. Otherwise the value is fixed.
func (e *expiry) followsDoubts() bool { return e.setting.V == "auto" || !e.setting.Set && !e.hostFixed }

// decide sets stalls for a state of the doubts.
func (e *expiry) decide(inDoubt bool) {
	e.stalls = e.setting.V == "off" || e.followsDoubts() && inDoubt
}

// note follows the operations on the table.
func (e *expiry) note(ops []ipvs.Op) {
	for _, op := range each(ops) {
		switch d := syncedDestination(op.Service.Key, op.Destination.AddrPort()); op.Kind {
		case ipvs.DeleteDestination:
			e.removed[d] = true
		case ipvs.AddDestination:
			delete(e.removed, d)
			delete(e.expired, d)
		default:
		}
	}
}

// adopt notes the servers that are in doubt when the worker starts, because its predecessor has removed them.
func (e *expiry) adopt(services []*service) {
	for _, v := range services {
		for k, r := range v.eachDoubt() {
			if !r.inDoubt {
				continue
			}
			for _, d := range v.syncedDestinations(k) {
				e.removed[d] = true
			}
		}
	}
}

func (e *expiry) isRemoved(d connsync.Destination) bool { return e.removed[d] }

// syncedDestinations returns a server's destination for each address of its service.
func (v *service) syncedDestinations(server int) (list []connsync.Destination) {
	d := v.destination(server)
	for _, f := range v.frontends {
		if d.Forward != ipvs.NAT {
			d.Port = f.Port
		}
		list = append(list, syncedDestination(f.Key, d.AddrPort()))
	}
	return list
}

func syncedDestination(k ipvs.Key, server netip.AddrPort) connsync.Destination {
	if k.FWMark != 0 {
		return connsync.Destination{Mark: k.FWMark, Server: server}
	}
	return connsync.Destination{Protocol: byte(k.Protocol), Virtual: netip.AddrPortFrom(k.Addr, k.Port), Server: server}
}

// expiredPerAction keeps an Expired within one message between workers.
const expiredPerAction = 64

// flush tells connection sync of the removed destinations, once their connections no longer stall.
func (e *expiry) flush(out *outbox, synced bool, tcpTimeout time.Duration) {
	if e.stalls || len(e.removed) == 0 {
		return
	}
	if synced {
		for list := range slices.Chunk(slices.SortedFunc(maps.Keys(e.removed), compareDestinations), expiredPerAction) {
			out.Emit(event.Expired{Destinations: list})
		}
	}
	maps.Copy(e.expired, e.removed)
	e.resetsUntil = out.now + max(idleLife, tcpTimeout)
	clear(e.removed)
}

func compareDestinations(a, b connsync.Destination) int {
	return cmp.Or(a.Virtual.Compare(b.Virtual), cmp.Compare(a.Mark, b.Mark), cmp.Compare(a.Protocol, b.Protocol),
		a.Server.Compare(b.Server))
}
