package reconcile

import (
	"fmt"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// The backoff of a rejected operation doubles with each attempt.
const (
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

// rejection is an operation that the kernel refused, such as a scheduler without its module or a
// weight out of range. Plans leave it out until retryAt, so it does not block other changes.
type rejection struct {
	*ipvs.OpError
	since, retryAt time.Duration
	backoff        time.Duration
}

// rejections may have as many elements as the table has services.
type rejections []rejection

func (list rejections) index() map[ipvs.Op]int {
	index := make(map[ipvs.Op]int, len(list))
	for at, x := range list {
		index[x.Op] = at
	}
	return index
}

// edits returns the services in which the kernel has refused to edit a destination.
func (list rejections) edits() map[ipvs.Key]bool {
	keys := map[ipvs.Key]bool{}
	for _, x := range list {
		if x.Op.Kind == ipvs.EditDestination {
			keys[x.Op.Service.Key] = true
		}
	}
	return keys
}

// Rejected records operations that the kernel refused.
func (r *Reconciler) Rejected(now time.Duration, list ipvs.Refused) {
	index, reported := r.rejected.index(), map[ipvs.Key]bool{}
	for _, e := range list {
		r.count.apply(&e.Op, -1)
		at, known := index[e.Op]
		if !known {
			at = len(r.rejected)
			index[e.Op] = at
			r.rejected = append(r.rejected, rejection{since: now, backoff: minBackoff / 2})
			if k := e.Op.Service.Key; !reported[k] { // one entry per service
				reported[k] = true
				r.out.Report(event.Entry{Instance: vserver.KeyName(k), Event: event.EventIPVSRefused, Warn: true,
					Detail: fmt.Sprintf("%v; %s", e, e.Todo())})
			}
		}
		x := &r.rejected[at]
		x.OpError, x.backoff = e, min(2*x.backoff, maxBackoff)
		x.retryAt = now + x.backoff
	}
	r.stale, r.invalid = true, true
}

// withoutRejected removes from a full plan the operations that are in backoff, and those that depend
// on them. It forgets rejections that the plan no longer contains.
func (r *Reconciler) withoutRejected(now time.Duration, ops []ipvs.Op) (allowed []ipvs.Op) {
	if len(r.rejected) == 0 {
		return ops
	}
	index, planned := r.rejected.index(), make([]bool, len(r.rejected))
	absent := map[ipvs.Key]bool{} // a plan adds a service before its destinations
	for _, op := range ops {
		at, rejected := index[op]
		if rejected {
			planned[at] = true
		}
		switch {
		case rejected && r.rejected[at].retryAt > now:
			if op.Kind == ipvs.AddService {
				absent[op.Service.Key] = true
			}
		case op.Kind < ipvs.AddDestination || !absent[op.Service.Key]:
			allowed = append(allowed, op)
		}
	}
	r.keepRejections(now, planned)
	return allowed
}

// keepRejections forgets the rejections that are not marked, and schedules a read for the others.
func (r *Reconciler) keepRejections(now time.Duration, keep []bool) {
	before, seen := r.rejected, map[ipvs.Key]bool{}
	r.rejected = nil
	readAt := now + readInterval
	for at, x := range before {
		if !keep[at] {
			continue
		}
		r.rejected, seen[x.Op.Service.Key] = append(r.rejected, x), true
		if x.retryAt > now {
			readAt = min(readAt, x.retryAt)
		} else {
			readAt = min(readAt, now+minBackoff) // retried now; the read shows whether that worked
		}
		r.stale, r.readAt = true, readAt
	}
	for _, x := range before {
		if k := x.Op.Service.Key; !seen[k] {
			seen[k] = true
			r.out.Report(event.Entry{Instance: vserver.KeyName(k), Event: event.EventIPVSOK,
				Detail: "the kernel no longer rejects any change to this service"})
		}
	}
}

// RefusedServices returns the services that the kernel has refused to add.
func (r *Reconciler) RefusedServices() map[ipvs.Key]bool {
	keys := map[ipvs.Key]bool{}
	for _, x := range r.rejected {
		if x.Op.Kind == ipvs.AddService {
			keys[x.Op.Service.Key] = true
		}
	}
	return keys
}

// Rejections returns one condition for each service that has rejected operations.
func (r *Reconciler) Rejections() (out []event.Condition) {
	index := map[string]int{} // into out
	for _, x := range r.rejected {
		c := event.Condition{Kind: event.EventIPVSRefused, Subject: vserver.KeyName(x.Op.Service.Key),
			Reported: true, SinceAt: x.since, Critical: x.Op.Kind == ipvs.AddService,
			Text: "the kernel rejects part of this service: " + x.Error(), Todo: x.Todo()}
		if at, seen := index[c.Subject]; !seen {
			index[c.Subject] = len(out)
			out = append(out, c)
		} else if c.Critical && !out[at].Critical {
			out[at] = c
		}
	}
	return out
}
