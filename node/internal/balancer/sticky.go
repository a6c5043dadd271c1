package balancer

import (
	"slices"
	"time"

	"quorate/ipvs"
)

const (
	stickyRecount = 100 * time.Millisecond // collects the changes of servers that fail together
	stickyPoll    = time.Second            // to notice a weight of 0 that was set with ipvsadm
)

// stickyClients decides net.ipv4.vs.expire_quiescent_template. With 1, the kernel takes the sticky clients away from
// every real server of weight 0, in all services of the host. Only those of a failed or draining server should leave,
// so the sysctl is 1 only while the kernel's table shows that no other client would.
type stickyClients struct {
	readTableBy func(time.Duration)
	move        bool // the sysctl is 1
	large       bool // the table is too large to be read often
}

// isQuiescent reports whether the sysctl affects a destination of a persistent service.
func isQuiescent(d ipvs.Destination) bool { return d.Weight == 0 && d.PersistentConns > 0 }

// read decides from the kernel's weights, because they include manual edits and the services of other programs.
func (c *stickyClients) read(now time.Duration, services []*service, t ipvs.Table) {
	affected := map[ipvs.Key][]ipvs.Destination{}
	for _, e := range t {
		if e.Service.Persistence > 0 && slices.ContainsFunc(e.Destinations, isQuiescent) {
			affected[e.Service.Key] = e.Destinations
		}
	}
	c.large, c.move = isLarge(t), len(affected) > 0 && allLeave(services, affected)
	if c.move && !c.large {
		c.readTableBy(now + stickyPoll)
	}
}

// allLeave reports whether the sticky clients of all quiescent destinations should move, and have a server to move to.
func allLeave(services []*service, affected map[ipvs.Key][]ipvs.Destination) bool {
	leaving := 0
	for _, v := range services {
		stays := func(d ipvs.Destination) bool { return isQuiescent(d) && !v.isLeaving(d) }
		for _, f := range v.frontends {
			if list := affected[f.Key]; slices.ContainsFunc(list, v.takesClients) && !slices.ContainsFunc(list, stays) {
				leaving++
			}
		}
	}
	return leaving == len(affected)
}

func (v *service) isLeaving(d ipvs.Destination) bool {
	for k, r := range each(v.servers) {
		if r.is(d) {
			return !v.pool.Up(k) || r.draining()
		}
	}
	return false
}

// takesClients is false for a sorry server, on which a sticky client could stay after its own server has returned.
func (v *service) takesClients(d ipvs.Destination) bool {
	return d.Weight > 0 && v.pool.SorryLine().Weight == 0
}

// plan precedes a change of the table. A weight of 0 in it may be new, so no client moves until the next reading.
func (c *stickyClients) plan(now time.Duration, want ipvs.Table) {
	isZero := func(d ipvs.Destination) bool { return d.Weight == 0 }
	hasZero := func(e ipvs.Entry) bool {
		return e.Service.Persistence > 0 && slices.ContainsFunc(e.Destinations, isZero)
	}
	if !slices.ContainsFunc(want, hasZero) {
		return
	}
	c.move = false
	if c.large {
		c.readTableBy(now + drainPoll)
	} else {
		c.readTableBy(now + stickyRecount)
	}
}
