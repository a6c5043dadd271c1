package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/sim/wire"
)

// observer does for a world what the cluster workers do for real directors: it keeps their journals, and asks
// them for their status. It uses only what each director could see, never the scenario.
type observer struct {
	w       *World
	read    int // events of the world's journal
	workers map[string]*clusterWorker
	noise   func(string) string // replaces each message; nil leaves them
}

// clusterWorker is one director's part of that.
type clusterWorker struct {
	journal    []node.Entry
	proc       *process
	quorum     health.QuorumWatch
	conditions []node.Condition
	// running is the file that a clean stop removes. It holds the number of the boot.
	running, boot int
}

func newObserver(w *World) *observer {
	o := &observer{w: w, workers: map[string]*clusterWorker{}}
	for _, d := range w.members {
		o.workers[d.Name] = &clusterWorker{boot: 1}
	}
	return o
}

func (o *observer) wall(at time.Duration) time.Time { return time.Unix(0, int64(epoch+at)).UTC() }

// stamp converts an instant of a director's monotonic clock.
func (o *observer) stamp(d *daemon, at time.Duration) time.Time {
	return o.wall(o.w.Now() - (d.k.Mono() - at))
}

func (o *observer) text(s string) string {
	if o.noise == nil || s == "" {
		return s
	}
	return o.noise(s)
}

// collect follows the journal and the lives of the daemons. It must run after each verb.
func (o *observer) collect() {
	for _, e := range o.w.Journal()[o.read:] {
		if c := o.workers[e.Host]; c != nil && e.Kind == EventReport {
			e.Entry.Time, e.Entry.Node = o.wall(e.At), e.Host
			if c.journal = append(c.journal, e.Entry); e.Entry.Event == node.EventVRRPStop {
				c.running = 0
			}
		}
	}
	o.read = len(o.w.Journal())
	for _, d := range o.w.members {
		c := o.workers[d.Name]
		if !d.k.On() && c.running == c.boot {
			c.boot++
		}
		if d.proc == nil || d.proc == c.proc {
			continue
		}
		if e := (node.Entry{Event: node.EventHostUncleanStop}); c.running != 0 {
			if e.Facts.Case = node.CaseKilled; c.running != c.boot {
				e.Facts.Case = node.CaseReboot
			}
			o.log(d, e)
		}
		c.proc, c.running, c.quorum, c.conditions = d.proc, c.boot, health.QuorumWatch{}, nil
	}
}

func (o *observer) log(d *daemon, e node.Entry) {
	e.Time, e.Node = o.wall(o.w.Now()), d.Name
	o.workers[d.Name].journal = append(o.workers[d.Name].journal, e)
}

// sample is what the workers do once a second.
func (o *observer) sample() {
	for _, d := range o.w.members {
		if !d.works() {
			continue
		}
		c := o.workers[d.Name]
		if e, ok := c.quorum.Sample(d.store != nil && d.store.Replica.Status().HasQuorum); ok {
			o.log(d, e)
		}
		now := d.proc.m.(*node.Elector).Conditions(d.k.Mono())
		lacks := func(list []node.Condition, x node.Condition) bool {
			return !slices.ContainsFunc(list, func(y node.Condition) bool { return x.Kind == y.Kind && x.Subject == y.Subject })
		}
		for _, x := range now {
			if !x.Reported && lacks(c.conditions, x) {
				e := node.Entry{Event: x.Kind, Instance: x.Subject, Detail: x.Text, Warn: true}
				e.Facts.Case = x.Case
				o.log(d, e)
			}
		}
		for _, x := range c.conditions {
			if lacks(now, x) && x.Kind != node.EventVRRPDouble {
				o.log(d, node.Entry{Event: x.Kind, Instance: x.Subject, To: "over"})
			}
		}
		c.conditions = now
	}
}

// ask returns what a director learns by asking each member.
func (o *observer) ask(from *daemon) (reports []health.Report, ev *api.Events) {
	ev = &api.Events{Silent: map[string]string{}, Failures: map[string]problem.Failure{}, Addresses: map[string]string{}}
	for _, d := range o.w.members {
		r := health.Report{Member: d.member()}
		r.Sources = []netip.Addr{api.HostOf(r.Member)}
		ev.Addresses[r.Sources[0].String()] = d.Name
		up := d.k.On() && !d.k.Frozen()
		switch {
		case d == from || d.works() && from.reaches(d):
			r.Status = o.status(d)
			for _, e := range o.workers[d.Name].journal {
				e.Detail, e.Trigger = o.text(e.Detail), o.text(e.Trigger)
				ev.Entries = append(ev.Entries, e)
			}
		case up && d.proc == nil && from.reaches(d):
			r.Failure = problem.NotListening
		case up && from.k.Reaches(d.k.View, 0, wire.ClassICMP) && d.k.Reaches(from.k.View, 0, wire.ClassICMP):
			r.Failure, r.Echo = problem.TimedOut, health.EchoAnswered
		default:
			r.Failure, r.Echo = problem.TimedOut, health.EchoSilent
		}
		if r.Status == nil {
			r.Err = o.text(string(r.Failure))
			ev.Silent[d.Name], ev.Failures[d.Name] = r.Err, r.Echo.Refine(r.Failure)
		}
		reports = append(reports, r)
	}
	slices.SortStableFunc(ev.Entries, func(a, b node.Entry) int { return a.Time.Compare(b.Time) })
	return reports, ev
}

func (o *observer) status(d *daemon) *api.NodeStatus {
	e, now := d.proc.m.(*node.Elector), o.wall(o.w.Now())
	st := &api.NodeStatus{Name: d.Name, Cluster: api.ClusterInfo{Name: "sim"}, Time: now, Orders: o.w.orders,
		Generation: api.GenerationStatus{Committed: d.generation, Saved: d.generation}, Store: d.store.Replica.Status(),
		Workers:   []api.WorkerStatus{{Worker: "vrrp", Alive: true, Seen: now, Applied: d.generation}},
		Instances: e.Status(), Conditions: e.Conditions(d.k.Mono()), Heard: e.Census(d.k.Mono()), Trackers: e.Trackers()}
	for k := range st.Instances {
		in := &st.Instances[k]
		in.Since, in.Detail, in.Lowered = o.stamp(d, in.ChangedAt), o.text(in.Detail), o.text(in.Lowered)
		if in.SplitBrain != nil {
			in.SplitBrain.Ended = o.stamp(d, in.SplitBrain.EndedAt)
		}
	}
	for k := range st.Conditions {
		c := &st.Conditions[k]
		if c.Since, c.Text, c.Todo = o.stamp(d, c.SinceAt), o.text(c.Text), o.text(c.Todo); c.LastAt != 0 {
			c.Last = o.stamp(d, c.LastAt)
		}
	}
	for k := range st.Heard {
		st.Heard[k].Last = o.stamp(d, st.Heard[k].LastAt)
	}
	return st
}
