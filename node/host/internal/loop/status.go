package loop

import (
	"context"
	"os"
	"slices"
	"time"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// StatusChanged makes the loop send a status soon.
func (l *Loop) StatusChanged() { l.dirty = true }

// conditions returns those whose start and end the Reporter tracks.
func (l *Loop) conditions() []node.Condition {
	return slices.Concat(l.handler.Conditions(clock.Instant()), l.certificate.conditions(l.current, time.Now()))
}

// snapshot captures the status, and leaves the expensive encoding to the returned function.
func (l *Loop) snapshot() func() []supervisor.Message {
	st := l.handler.Status()
	conditions := slices.Concat(l.conditions(), l.report.Conditions())
	for i := range conditions {
		conditions[i].Since = clock.Wall(conditions[i].SinceAt)
		if at := conditions[i].LastAt; at != 0 {
			conditions[i].Last = clock.Wall(at)
		}
	}
	for i := range st.Instances {
		st.Instances[i].Since = clock.Wall(st.Instances[i].ChangedAt)
		if s := st.Instances[i].SplitBrain; s != nil {
			s.Ended = clock.Wall(s.EndedAt)
		}
		for k := range st.Instances[i].Later {
			st.Instances[i].Later[k].Since = clock.Wall(st.Instances[i].Later[k].SinceAt)
		}
	}
	for _, v := range st.Services {
		StampServers(v.Servers)
	}
	for i := range st.Heard {
		st.Heard[i].First, st.Heard[i].Last = clock.Wall(st.Heard[i].FirstAt), clock.Wall(st.Heard[i].LastAt)
	}
	for i, p := range st.Probes {
		if p.At != 0 {
			st.Probes[i].Time = clock.Wall(p.At)
		}
	}
	st.Drains = slices.Clone(st.Drains) // the handler may keep its list
	for i, d := range st.Drains {
		if d.UntilAt != 0 {
			st.Drains[i].Until = clock.Wall(d.UntilAt)
		}
	}
	if st.BGP != nil {
		for i, r := range st.BGP.Routes {
			st.BGP.Routes[i].Since = clock.Wall(r.SinceAt)
		}
	}
	head := supervisor.Message{Worker: l.cfg.Name, PID: os.Getpid(), Generation: l.generation,
		Late: l.lateness.Max(clock.Instant()), Spare: st.Spare, Keys: st.Keys, ARPs: st.ARPs,
		Counts:   st.Counts,
		Trackers: st.Trackers, Probes: st.Probes, Drains: st.Drains, BGP: st.BGP}
	return func() []supervisor.Message {
		return supervisor.SplitStatus(head, st.Instances, st.Services, conditions, st.Heard...)
	}
}

// StampServers converts the servers' times to wall-clock time.
func StampServers(list []node.RealServerStatus) {
	for k := range list {
		if r := &list[k]; !r.Sorry {
			r.Since = clock.Wall(r.ChangedAt)
			if r.CheckedAt != 0 {
				r.Checked = clock.Wall(r.CheckedAt)
			}
		}
	}
}

func (l *Loop) sendStatus() {
	l.report.Track(l.conditions())
	if !l.observed {
		return
	}
	select {
	case l.statuses <- l.snapshot():
	default:
		l.dirty = true // the sender is busy: retry shortly
	}
}

func (l *Loop) sendStatuses(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case f := <-l.statuses:
			_ = l.cfg.Conn.SendStatus(f()) // dropped and counted when nobody reads; repeated in 5 s
		}
	}
}
