package balancer

import (
	"fmt"
	"slices"
	"time"

	"quorate/checker"
	"quorate/ipvs"
	"quorate/node/announce"
	"quorate/node/internal/event"
)

const (
	drainTimeout = 15 * time.Minute // the remaining connections are dropped then
	drainPoll    = 5 * time.Second
	drainRecount = 200 * time.Millisecond // for the kernel to count the connections that it has received
)

// drain is a server that gets no new clients, and leaves the table when the last one has gone.
type drain struct {
	service *service
	server  int
	since   time.Duration
	// A director that has just started or resumed lacks the other directors' connections. So when it
	// first counts none, it asks for connection sync, and counts again afterwards.
	question  uint64 // the ID of the AwaitSync; 0 until then
	recountAt time.Duration
}

func (r *server) draining() bool { return poolOrder(r.override).Mode == checker.Drain && !r.drained }

func (o *overrides) poll() {
	if len(o.drains) > 0 {
		o.readTableBy(o.out.now + drainPoll)
	}
}

// finishDrains removes the draining servers that have no connections in t, or have timed out.
func (o *overrides) finishDrains(t ipvs.Table, sync *connSync) {
	o.awaitSync(t, sync)
	o.drains = slices.DeleteFunc(o.drains, func(d drain) bool {
		v, r, conns := d.service, &d.service.servers[d.server], d.count(t).open
		if (conns > 0 || r.inDoubt || o.out.now < d.recountAt) && o.out.now-d.since < drainTimeout {
			return false
		}
		detail := r.name() + " has no connections left"
		if conns > 0 {
			detail = fmt.Sprintf("%s has not drained after %v; dropping %s", r.name(), drainTimeout,
				event.Plural(int(conns), "remaining connection"))
		}
		o.out.Report(event.Entry{Instance: v.name, Event: event.EventServerDrained, Detail: detail})
		r.drained = true
		v.pool.Step(o.out.now, checker.Ordered{Server: d.server, Order: checker.Order{Mode: checker.Maint}})
		o.pools.settle(v, "")
		return true
	})
	o.poll()
}

// awaitSync asks for connection sync on behalf of the drains that have no connections in t.
func (o *overrides) awaitSync(t ipvs.Table, sync *connSync) {
	now, question := o.out.now, uint64(0)
	for _, d := range each(o.drains) {
		n := d.count(t)
		// An empty kernel is read before the members are known. If only the server is missing, its drain
		// ended before this worker started.
		incomplete := n.hasServer && sync.enabled() || !n.hasService && sync.possible()
		if n.open == 0 && d.question == 0 && incomplete {
			d.question, d.recountAt = uint64(now)+1, now+sync.wait
			if !n.hasService || sync.activeActive { // traffic may arrive much later, once sync has finished
				d.recountAt = d.since + drainTimeout
			}
		}
		if now < d.recountAt {
			question = max(question, d.question)
			o.readTableBy(d.recountAt)
		}
	}
	if question != 0 { // repeated at each reading, because the answer can be lost
		o.out.Emit(event.RoutingAction{Action: announce.AwaitSync{ID: question}})
	}
}

// synced schedules the second count. IDs are instants, so the answer to a later question is as good.
func (o *overrides) synced(id uint64) {
	at := o.out.now + drainRecount
	for _, d := range each(o.drains) {
		if d.question <= id && at < d.recountAt {
			d.recountAt = at
			o.readTableBy(at)
		}
	}
}

func (d drain) count(t ipvs.Table) serverCount { return d.service.count(d.server, t) }
