package stranded

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"quorate/node"
	"quorate/vrrp"
)

// reports are the instances whose drain has begun and whose end is not reported yet.
type reports []report

type report struct {
	instance string
	begun    bool // its start has been reported
}

func (r *reports) begin(instance string, reported bool) {
	if !slices.ContainsFunc(*r, func(o report) bool { return o.instance == instance }) {
		*r = append(*r, report{instance, reported})
	}
}

// reportDrains reports each instance once at the start and once at the end, if it has had connections.
func (m *Machine) reportDrains() {
	var open reports
	for _, r := range m.drains {
		d := m.drainOf(r.instance)
		isCounted := !slices.ContainsFunc(m.vips,
			func(v *vip) bool { return v.Instance == r.instance && m.scanning(v) })
		switch {
		case d.Phase == Finishing:
			if !r.begun && isCounted && d.Connections > 0 {
				r.begun = true
				m.emit(Progress{r.instance, d.UntilAt - m.now, Outcome{Connections: d.Connections}})
			}
			open = append(open, r)
		case d.Last != nil && (r.begun || d.Last.Connections > 0):
			m.emit(Progress{Instance: r.instance, Outcome: *d.Last})
		}
	}
	m.drains = open
}

// Drains returns the state of the instances with drain_connections.
func (m *Machine) Drains() (list []Drain) {
	for _, v := range m.vips {
		if v.DrainTime > 0 && !slices.ContainsFunc(list, func(d Drain) bool { return d.Instance == v.Instance }) {
			d := m.drainOf(v.Instance)
			if d.Phase != Idle {
				d.Last = nil
			}
			list = append(list, d)
		}
	}
	return list
}

// drainOf sums up the VIPs of an instance.
func (m *Machine) drainOf(instance string) Drain {
	d := Drain{Instance: instance, Phase: Idle}
	for _, v := range m.vips {
		if v.Instance != instance {
			continue
		}
		d.Last = d.Last.plus(v.last)
		switch {
		case v.isFinishing():
			d.Phase, d.UntilAt = Finishing, max(d.UntilAt, v.keepsUntil)
		case v.standing.isMaster():
			d.Phase = Owning
		default:
			continue
		}
		d.Connections += v.open
		d.Paths = m.addPaths(d.Paths, v)
	}
	return d
}

// plus combines the outcomes of two VIPs. Either may be nil.
func (o *Outcome) plus(p *Outcome) *Outcome {
	if o == nil || p == nil {
		return cmp.Or(o, p)
	}
	sum := *o
	if o.Cause == Finished {
		sum = *p
	}
	sum.Connections = o.Connections + p.Connections
	return &sum
}

// addPaths keeps the first obstacle of each director.
func (m *Machine) addPaths(paths []Path, v *vip) []Path {
	for c := range m.entriesOf(v) {
		if !c.live(m.now) || m.latestOf(c) != c || v.DrainTime == 0 {
			continue
		}
		at := slices.IndexFunc(paths, func(p Path) bool { return p.Node == c.member })
		if at < 0 {
			at, paths = len(paths), append(paths, Path{Node: c.member})
		}
		paths[at].Obstacle = cmp.Or(paths[at].Obstacle, m.obstacleFrom(c, v))
	}
	slices.SortFunc(paths, func(a, b Path) int { return cmp.Compare(a.Node, b.Node) })
	return paths
}

// Entry returns the progress as an event of the journal.
func (p Progress) Entry() node.Entry {
	e := node.Entry{Event: node.EventClientsDraining, Instance: p.Instance,
		Facts: node.Facts{Facts: vrrp.Facts{Case: vrrp.Case(p.Cause)}, Connections: p.Connections}}
	if p.Cause == "" {
		e.Detail = fmt.Sprintf("finishing %s for at most %v; new clients go to the new owner",
			node.Plural(p.Connections, "connection"), p.For.Round(time.Second))
		return e
	}
	e.Event = node.EventClientsDrained
	e.Detail = p.Cause.Explain("this director", cmp.Or(p.Node, "the new owner"))
	switch {
	case p.Cause == Finished:
	case p.Cause == Returned:
		e.Detail += ", which goes on serving " + node.Plural(p.Connections, "connection")
	default:
		e.Detail, e.Warn = "gave up "+node.Plural(p.Connections, "connection")+", because "+e.Detail, p.Connections > 0
	}
	return e
}
