package overridecmd

import (
	"fmt"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/config"
	"quorate/internal/rules/finishing"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/directors"
	"quorate/vrrp"
)

const (
	// reportsWithin is how long a running checker worker may omit an instance that has drain_connections.
	reportsWithin = 10 * time.Second
	// overdueAfter is how long after the last deadline a director may take to report the end.
	overdueAfter = time.Minute
)

// remainder follows the connections that a drained director has under drain_connections. The lack of a report
// is no end, because the director's workers may be restarting.
type remainder struct {
	name string
	// open has the instances whose end has not been seen. The value says that the director has had their
	// connections during this command, so that its last outcome is news.
	open     map[string]bool
	deadline time.Time // the latest one, by this program's clock
	// omitted has the time since which the checker worker with the PID checker has not reported an instance.
	omitted map[string]time.Time
	checker int

	progress finishing.Progress
	results  []finishing.Result
	unsafe   []string

	counts    map[string]int // the last one of each instance
	undrained bool           // the drain has ended
}

// newRemainder takes the status from before the drain. The other directors' reports and files also show which
// instances have the keyword, in case the drained director was restarting then.
func newRemainder(name string, before *health.Status, files map[string]*config.Config,
	moves []directors.Move) *remainder {
	r := &remainder{name: name, open: map[string]bool{}, omitted: map[string]time.Time{},
		counts: map[string]int{}}
	own := lineOf(before, name)
	if _, runs := checkerOf(own); !runs && !isSilent(own) {
		return r
	}
	for _, n := range before.Nodes {
		for _, d := range n.Drains {
			r.open[d.Instance] = false
		}
	}
	for _, file := range files {
		for _, in := range own.Instances {
			if file != nil && file.Cluster.DrainTime(in.Name) > 0 {
				r.open[in.Name] = false
			}
		}
	}
	for instance := range r.open {
		if !isSilent(own) && directorOf(before, name).Instance(instance) == nil {
			delete(r.open, instance)
			continue
		}
		d, _ := drainOf(own, instance)
		r.open[instance] = d.Phase == stranded.Owning || d.Phase == stranded.Finishing ||
			slices.ContainsFunc(moves, func(m directors.Move) bool { return m.Instance == instance })
	}
	return r
}

// look takes a status, or nil if none could be had, and reports whether the wait goes on.
func (r *remainder) look(st *health.Status, now time.Time) (waits bool) {
	var own health.NodeLine
	if r.deadline.IsZero() {
		r.deadline = now
	}
	if r.progress = (finishing.Progress{}); st != nil {
		own = lineOf(st, r.name)
		r.progress = progressOf(st, own)
	}
	if r.undrained = isUndrained(own); r.undrained {
		r.unsafe = []string{mayReturn(r.name)}
		return false
	}
	if end := now.Add(r.progress.Left); r.progress.Left > 0 && end.After(r.deadline) {
		r.deadline = end
	}
	checker, _ := checkerOf(own)
	isCurrent := checker.Alive && checker.Applied > 0 && checker.Reported > 0
	if !isCurrent || checker.PID != r.checker {
		clear(r.omitted)
	}
	if r.checker = checker.PID; isCurrent {
		for _, d := range own.Drains {
			if d.Phase != stranded.Idle {
				r.open[d.Instance], r.counts[d.Instance] = true, d.Connections
			}
		}
		for _, instance := range r.pending() {
			r.judge(st, instance, now)
		}
	}
	if len(r.open) > 0 && now.Sub(r.deadline) > overdueAfter {
		r.unsafe = append(r.unsafe, fmt.Sprintf("%s does not report that its connections to %s have ended",
			r.name, node.Abridge(r.pending())))
	}
	return len(r.open) > 0 && len(r.unsafe) == 0
}

// judge closes an instance if the report of a running checker worker allows that.
func (r *remainder) judge(st *health.Status, instance string, now time.Time) {
	d, reported := drainOf(lineOf(st, r.name), instance)
	in := directorOf(st, r.name).Instance(instance)
	wasBusy := r.open[instance]
	switch {
	case in != nil && in.State == vrrp.Master.String():
		r.unsafe = append(r.unsafe, fmt.Sprintf("%s has returned to %s", instance, r.name))
	case reported && d.Phase != stranded.Idle:
		delete(r.omitted, instance)
	case reported && !wasBusy:
		delete(r.open, instance)
	case reported && d.Last != nil:
		r.results = append(r.results, finishing.Result{Instance: instance, From: r.name, Outcome: *d.Last})
		delete(r.open, instance)
	case r.omitted[instance].IsZero():
		r.omitted[instance] = now
	case now.Sub(r.omitted[instance]) >= reportsWithin:
		// A worker that stops resets the connections, and the next one knows nothing of them.
		if wasBusy && (!reported || r.counts[instance] > 0) {
			r.results = append(r.results, finishing.Result{Instance: instance, From: r.name,
				Outcome: stranded.Outcome{Cause: stranded.Stopped, Connections: r.counts[instance]}})
		}
		delete(r.open, instance)
	}
}

// pending returns the open instances in order.
func (r *remainder) pending() (names []string) {
	for instance := range r.open {
		names = append(names, instance)
	}
	slices.Sort(names)
	return names
}

// String says what the wait is for.
func (r *remainder) String() string {
	if r.progress.Active() {
		return "the VIPs have moved; " + r.progress.String()
	}
	return fmt.Sprintf("%s has not yet reported on its connections to %s", r.name,
		node.Abridge(r.pending()))
}

func checkerOf(n health.NodeLine) (_ api.WorkerStatus, runs bool) {
	at := slices.IndexFunc(n.Workers, func(w api.WorkerStatus) bool { return w.Worker == "checker" })
	if at < 0 {
		return api.WorkerStatus{}, false
	}
	return n.Workers[at], true
}

func drainOf(n health.NodeLine, instance string) (_ stranded.Drain, reported bool) {
	at := slices.IndexFunc(n.Drains, func(d stranded.Drain) bool { return d.Instance == instance })
	if at < 0 {
		return stranded.Drain{}, false
	}
	return n.Drains[at], true
}

func progressOf(st *health.Status, n health.NodeLine) finishing.Progress {
	return finishing.ProgressOf(n.Name, n.Drains, st.Time.Add(n.Ahead-lineOf(st, st.From).Ahead))
}
