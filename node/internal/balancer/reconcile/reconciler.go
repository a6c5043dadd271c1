package reconcile

import (
	"fmt"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

const (
	readInterval = 30 * time.Second
	retryFailed  = 5 * time.Second
	retryMissing = time.Minute // the kernel has no IPVS
	// maxReadFirst is up to how many real servers the table is read before each change of a weight.
	maxReadFirst = 2000
)

// Output receives a Reconciler's actions and journal entries.
type Output interface {
	Emit(event.Action)
	Report(event.Entry)
}

// Reconciler owns the model of the kernel's table and the list of services that this director manages.
type Reconciler struct {
	out         Output
	configured  bool // without a configuration, what an earlier worker left in the kernel stays
	hasServices bool

	model    ipvs.Model
	known    bool // the model is valid
	stale    bool // the model includes rejected operations, so the next plan needs a read first
	reading  bool // a ReadTable is outstanding
	readAt   time.Duration
	lastRead time.Duration
	large    bool // it had more than maxReadFirst real servers
	invalid  bool // any service may differ from the model

	managed  []ipvs.Key // installed and not yet deleted, sorted
	released []ipvs.Key // given up since the last plan; another virtual server may claim them

	failure  event.TableFailed // zero while the table can be read
	failedAt time.Duration
	drifts   []time.Duration // the last times that another program changed the table

	count      counter
	rejected   rejections
	checkpoint checkpoint
}

// New returns a Reconciler that does nothing until it is configured. Its checkpoints include down.
func New(out Output, down *DownChecks) *Reconciler {
	return &Reconciler{out: out, checkpoint: checkpoint{down: down}}
}

// Recover loads the previous worker's checkpoint.
func (r *Reconciler) Recover(ev event.RecoveredServices) {
	r.managed = slices.SortedFunc(slices.Values(ev.Keys), ipvs.Key.Compare)
	r.checkpoint.load(ev)
}

// Configure notes that a configuration was applied, or that none is available yet.
func (r *Reconciler) Configure(now time.Duration, configured, hasServices bool) {
	r.configured, r.hasServices = configured, hasServices
	for k := range r.rejected {
		r.rejected[k].retryAt, r.invalid = now, true // a kernel module may have been loaded
	}
	if !r.known {
		r.readAt = now
	}
	if !r.active() {
		r.failure = event.TableFailed{}
	}
}

// active is false on a director that has no use for IPVS, so plain VRRP works on a kernel without it.
func (r *Reconciler) active() bool { return r.configured && (r.hasServices || len(r.managed) > 0) }

// Known reports whether there is a configuration and the kernel's table has been read.
func (r *Reconciler) Known() bool { return r.configured && r.known }

// Missing reports whether the kernel has no IPVS, with the error that showed it.
func (r *Reconciler) Missing() (why string, missing bool) {
	if !r.failure.Missing {
		return "", false
	}
	return r.failure.Err, true
}

// Manages reports whether this worker or the previous one installed a service.
func (r *Reconciler) Manages(k ipvs.Key) bool { return contains(r.managed, k) }

// Release makes the next plan delete these services, unless it still wants them.
func (r *Reconciler) Release(services []ipvs.Service) {
	for _, s := range services {
		r.released = append(r.released, s.Key)
	}
}

// Invalidate makes the next plan a full one.
func (r *Reconciler) Invalidate() { r.invalid = true }

// Reread makes the next plan a full one, after a new read of the table.
func (r *Reconciler) Reread() { r.stale, r.invalid = true, true }

// ReadBy schedules a read of the table for t at the latest.
func (r *Reconciler) ReadBy(t time.Duration) { r.readAt = min(r.readAt, t) }

// Deadline returns when Tick next has work to do.
func (r *Reconciler) Deadline() (time.Duration, bool) {
	if r.reading || !r.active() {
		return 0, false
	}
	if r.known && !r.count.waiting {
		return min(r.readAt, r.count.due), true
	}
	return r.readAt, true
}

// Tick asks for a read or a count of the table if one is due. changed says whether the desired table
// has changed since the last plan.
func (r *Reconciler) Tick(now time.Duration, changed bool) {
	if r.stale && r.dirty(changed) {
		r.ReadBy(now)
	}
	switch {
	case r.reading || !r.active():
	case r.readAt <= now:
		r.reading = true
		r.out.Emit(event.ReadTable{})
	case r.known && !r.count.waiting && r.count.due <= now:
		r.out.Emit(r.count.request())
	}
}

// Pending reports whether the next plan may change the table even if no service has changed: it has
// services to delete, or must compare all of them.
func (r *Reconciler) Pending() bool { return r.invalid || len(r.released) > 0 }

func (r *Reconciler) dirty(changed bool) bool {
	return changed || r.Pending() || r.checkpoint.down.changed
}

// WantsPlan reports whether Plan should be called now. changed is as for Tick.
func (r *Reconciler) WantsPlan(changed bool) bool {
	return r.dirty(changed) && r.Known() && !r.stale && !r.reading
}

// WantsAll reports whether Plan needs every service, rather than only the changed ones. Only a full
// plan shows whether a rejected operation is still wanted.
func (r *Reconciler) WantsAll() bool { return r.invalid || len(r.rejected) > 0 }

// Plan emits and returns the operations that install want and delete the services no longer wanted.
func (r *Reconciler) Plan(now time.Duration, want ipvs.Table) []ipvs.Op {
	keys := make([]ipvs.Key, len(want))
	for k := range want {
		keys[k] = want[k].Service.Key
	}
	slices.SortFunc(keys, ipvs.Key.Compare)
	all, old := r.WantsAll(), r.managed
	if !all {
		old = slices.DeleteFunc(r.released, func(k ipvs.Key) bool { return !r.Manages(k) || contains(keys, k) })
		slices.SortFunc(old, ipvs.Key.Compare)
	}
	r.released, r.invalid = nil, false
	ops := r.model.Plan(want, old)
	switch {
	case all:
		ops = r.withoutRejected(now, ops)
		r.manage(keys, old)
	case len(old) > 0 || slices.ContainsFunc(keys, func(k ipvs.Key) bool { return !r.Manages(k) }):
		kept := slices.DeleteFunc(slices.Clone(r.managed), func(k ipvs.Key) bool { return contains(old, k) })
		r.manage(sortedSet(append(kept, keys...)), old)
	case r.checkpoint.down.changed:
		r.checkpoint.request(r.out)
	}
	for k := range ops {
		r.count.apply(&ops[k], 1)
	}
	if len(ops) > 0 {
		r.out.Emit(event.ApplyOps{Ops: ops})
	}
	return ops
}

// manage replaces the managed keys. The checkpoint precedes the kernel change and includes the keys
// about to be deleted, so it lists everything that a worker killed in between may have left. The next
// read makes it exact.
func (r *Reconciler) manage(keys, old []ipvs.Key) {
	r.managed = keys
	r.checkpoint.requestKeys(r.out, keys, old)
}

func contains(sorted []ipvs.Key, k ipvs.Key) bool {
	_, found := slices.BinarySearchFunc(sorted, k, ipvs.Key.Compare)
	return found
}

func sortedSet(keys []ipvs.Key) []ipvs.Key {
	slices.SortFunc(keys, ipvs.Key.Compare)
	return slices.Compact(keys)
}

// ReadsFirst asks for a read if want would overwrite a weight that may have been lowered since the last one.
// Plan must then wait for the read.
func (r *Reconciler) ReadsFirst(now time.Duration, want ipvs.Table) bool {
	if r.lastRead == now || r.large || !slices.ContainsFunc(want, r.model.Reweighs) {
		return false
	}
	r.reading = true
	r.out.Emit(event.ReadTable{})
	return true
}

// Accept reports whether a weight that another program has set is no drift.
type Accept func(service ipvs.Key, planned, found ipvs.Destination) bool

// Read replaces the model with the kernel's table.
func (r *Reconciler) Read(now time.Duration, t ipvs.Table, accept Accept) {
	next := ipvs.NewModel(t)
	next.KeepReservedWeights(r.model)
	changed := r.model.Changed(next, r.managed)
	if r.known {
		planned, found := r.model.Table(changed), next.Table(changed)
		r.acceptWeights(planned, next, accept)
		if !r.stale {
			r.reportDrift(now, ipvs.Plan(planned, found, changed))
		}
	}
	r.invalid = r.invalid || !r.known || r.stale || len(changed) > 0
	if r.failure.Err != "" {
		r.out.Report(event.Entry{Event: event.EventIPVSOK, Detail: "the IPVS table can be read again"})
	}
	r.reading, r.known, r.stale, r.failure = false, true, false, event.TableFailed{}
	if !r.invalid && len(r.checkpoint.saved.Keys) != len(r.managed) {
		r.checkpoint.requestKeys(r.out, r.managed, nil) // the deletions are confirmed
	}
	servers := 0
	for _, e := range t {
		servers += len(e.Destinations)
	}
	r.model, r.lastRead, r.readAt, r.large = next, now, now+readInterval, servers > maxReadFirst
	r.count.reset(now, t)
}

// acceptWeights copies the accepted weights of actual into planned.
func (r *Reconciler) acceptWeights(planned ipvs.Table, actual ipvs.Model, accept Accept) {
	rejected := r.rejected.edits() // the model has their weights, but the kernel does not
	for _, e := range planned {
		for k := range e.Destinations {
			d := &e.Destinations[k]
			found, there := actual.Destination(e.Service, *d)
			differs := there && found.Weight != d.Weight && !rejected[e.Service.Key]
			if differs && accept(e.Service.Key, *d, found) {
				d.Weight, d.ReservedWeight = found.Weight, found.ReservedWeight
			}
		}
	}
}

// reportDrift logs the operations that undo another program's changes, if there are any.
func (r *Reconciler) reportDrift(now time.Duration, ops []ipvs.Op) {
	if len(ops) == 0 {
		return
	}
	r.drifts = append(r.drifts[max(0, len(r.drifts)-event.RepairsMany+1):], now)
	r.out.Report(event.Entry{Event: event.EventIPVSDrift, Warn: true, Repaired: "service",
		Detail: fmt.Sprintf("another program changed the IPVS table; clusterd is making %s to restore it, "+
			"starting with: %s",
			event.Plural(len(ops), "change"), ops[0])})
}

// Counted schedules a read if the number of services is not the expected one.
func (r *Reconciler) Counted(now time.Duration, ev event.TableCounted) {
	if !r.count.matches(now, ev) {
		r.readAt = now
	}
}

// Failed discards the model and schedules another read.
func (r *Reconciler) Failed(now time.Duration, ev event.TableFailed) {
	r.known, r.stale, r.reading, r.invalid, r.count.waiting = false, false, false, true, false
	kind, retry := event.EventIPVSError, retryFailed
	if ev.Missing {
		kind, retry = event.EventIPVSMissing, retryMissing
		r.managed = nil // a kernel without IPVS has no services
	}
	r.readAt = now + retry
	if !r.active() {
		return
	}
	if r.failure.Err == "" {
		r.failedAt = now
	}
	if r.failure.Err != ev.Err {
		r.out.Report(event.Entry{Event: kind, Detail: ev.Err, Warn: true})
	}
	r.failure = ev
}

// Shutdown deletes the managed services. It leaves them if otherDaemon names a program on this host
// that also uses IPVS.
func (r *Reconciler) Shutdown(otherDaemon string) {
	switch {
	case !r.Known():
	case otherDaemon == "":
		if ops := r.model.Plan(nil, r.managed); len(ops) > 0 {
			r.out.Emit(event.ApplyOps{Ops: ops})
		}
		r.checkpoint.clear(r.out)
	case len(r.managed) > 0:
		var names []string
		for _, k := range r.managed {
			names = append(names, vserver.KeyName(k))
		}
		r.out.Report(event.Entry{Event: event.EventIPVSLeft,
			Detail: fmt.Sprintf("%s also uses IPVS on this host, so clusterd left these services in place: %s",
				otherDaemon, event.Abridge(names))})
	}
}

// Conditions lists the problems of the table as a whole. See also Rejections.
func (r *Reconciler) Conditions(now time.Duration) (out []event.Condition) {
	if r.failure.Err != "" {
		c := event.Condition{Kind: event.EventIPVSError, Reported: true, SinceAt: r.failedAt,
			Text: "cannot program IPVS, so services are not updated: " + r.failure.Err,
			Todo: "check journalctl -u clusterd; clusterd retries automatically"}
		if r.failure.Missing {
			c.Kind = event.EventIPVSMissing
			c.Text = "the kernel has no IPVS, so virtual servers cannot run"
			c.Todo = "modprobe ip_vs, or boot a kernel with CONFIG_IP_VS"
		}
		out = append(out, c)
	}
	if n := len(r.drifts); n >= event.RepairsMany && now-r.drifts[n-1] < event.RepairsSpan &&
		r.drifts[n-1]-r.drifts[0] < event.RepairsSpan {
		out = append(out, event.Condition{Kind: event.EventIPVSDrift, Reported: true, SinceAt: r.drifts[0],
			Text: "another program keeps changing the IPVS table; clusterd repairs it each time",
			Todo: "find the program (keepalived, ldirectord, a script that runs ipvsadm) and stop it"})
	}
	return out
}
