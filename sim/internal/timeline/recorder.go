package timeline

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/sim/internal/journal"
)

// Condition is a change of a host's condition. What is empty when the host runs normally.
type Condition struct {
	At         time.Duration
	Host, What string
}

// change is a new leader term of a director. Zero ends the previous one.
type change struct {
	at     time.Duration
	host   string
	number uint64
}

type tableAt struct {
	at    time.Duration
	table ipvs.Table
}

// Recorder collects state changes as they happen.
type Recorder struct {
	now         func() time.Duration
	conditions  []Condition
	tables      map[string][]tableAt // by director
	formed      time.Duration
	terms       []change
	generations []Condition
	storeStates []Condition
}

// NewRecorder returns a recorder that takes its time stamps from now.
func NewRecorder(now func() time.Duration) *Recorder {
	return &Recorder{now: now, tables: map[string][]tableAt{}}
}

// SetCondition records a host's new condition.
func (r *Recorder) SetCondition(host, what string) {
	r.conditions = append(r.conditions, Condition{r.now(), host, what})
}

// Conditions returns all changes of condition, in order.
func (r *Recorder) Conditions() []Condition { return r.conditions }

// SetTable records a director's IPVS table, or nil after a crash.
func (r *Recorder) SetTable(host string, t ipvs.Table) {
	if t != nil || len(r.tables[host]) > 0 {
		r.tables[host] = append(r.tables[host], tableAt{r.now(), t})
	}
}

// StoreFormed records that the cluster was created.
func (r *Recorder) StoreFormed() { r.formed = r.now() }

// SetTerm records that a director leads the store in a term, or with 0 that it no longer does.
func (r *Recorder) SetTerm(host string, term uint64) {
	r.terms = append(r.terms, change{r.now(), host, term})
}

// LastLeaderChange is the time of the last call of SetTerm.
func (r *Recorder) LastLeaderChange() time.Duration {
	if len(r.terms) == 0 {
		return r.formed
	}
	return r.terms[len(r.terms)-1].at
}

// SetGeneration records the generation that a director runs, or 0 if its daemon has ended.
func (r *Recorder) SetGeneration(host string, generation int64) {
	c := Condition{At: r.now(), Host: host}
	if generation > 0 {
		c.What = fmt.Sprintf("generation %d", generation)
	}
	r.generations = append(r.generations, c)
}

// SetStoreState records why a director's store failed, or with "" that it runs.
func (r *Recorder) SetStoreState(host, what string) {
	r.storeStates = append(r.storeStates, Condition{r.now(), host, what})
}

// spans turns the changes of one host into spans.
func (r *Recorder) spans(changes []Condition, host string) (list []Span) {
	for _, c := range changes {
		if c.Host != host {
			continue
		}
		closeSpan(list, c.At)
		if c.What != "" {
			list = append(list, Span{From: c.At, To: -1, What: c.What})
		}
	}
	closeSpan(list, r.now())
	return list
}

// Lane builds a director's lane from its conditions and the journal.
func (r *Recorder) Lane(host string, events []journal.Event) Lane {
	lane := Lane{Name: host, Condition: r.spans(r.conditions, host)}
	end := func(at time.Duration) {
		for i := range lane.Instances {
			closeSpan(lane.Instances[i].Spans, at)
		}
	}
	type step struct {
		at time.Duration
		do func()
	}
	var steps []step
	for _, e := range events {
		if e.Host == host && e.Kind == journal.Report && e.Entry.To != "" && e.Entry.From != "" {
			steps = append(steps, step{e.At, func() {
				t := track(&lane.Instances, e.Entry.Instance)
				closeSpan(t.Spans, e.At)
				t.Spans = append(t.Spans, Span{From: e.At, To: -1, What: e.Entry.To, Why: e.Text})
			}})
		}
	}
	for _, c := range r.conditions {
		if c.Host == host && (c.What == "crashed" || c.What == "killed" || c.What == "stopped") {
			steps = append(steps, step{c.At, func() { end(c.At) }})
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	for _, s := range steps {
		s.do()
	}
	end(r.now())
	return lane
}

// ServerLane builds the lane of a real server.
func (r *Recorder) ServerLane(host string, addr netip.Addr, directors []string) ServerLane {
	lane := ServerLane{Name: host, Addr: addr.String(), Condition: r.spans(r.conditions, host)}
	// A server that was ever in several services gets one track for each.
	var services []ipvs.Key
	for _, d := range directors {
		for _, t := range r.tables[d] {
			for _, e := range t.table {
				if weightOf(e, addr) >= 0 && !slices.Contains(services, e.Service.Key) {
					services = append(services, e.Service.Key)
				}
			}
		}
	}
	for _, d := range directors {
		for _, key := range services {
			name := d
			if len(services) > 1 {
				name += " " + serviceName(key)
			}
			tr := lane.Track(name)
			for _, t := range r.tables[d] {
				if t.table == nil {
					tr.Gone(t.at)
					continue
				}
				weight := -1
				if e, ok := t.table.Get(key); ok {
					weight = weightOf(e, addr)
				}
				tr.Weight(t.at, weight)
			}
		}
	}
	lane.Close(r.now())
	return lane
}

func serviceName(k ipvs.Key) string {
	if k.FWMark != 0 {
		return fmt.Sprintf("mark %d", k.FWMark)
	}
	return netip.AddrPortFrom(k.Addr, k.Port).String()
}

// weightOf is the weight of a server in a service, -1 if it is not there.
func weightOf(e ipvs.Entry, server netip.Addr) int {
	for _, d := range e.Destinations {
		if d.Addr == server {
			return d.Weight
		}
	}
	return -1
}

// StoreLanes builds the lanes of the replicated store.
func (r *Recorder) StoreLanes(members []string) *StoreLanes {
	s := &StoreLanes{}
	now := map[string]int{} // open span, by leader
	for _, t := range r.terms {
		if i, leads := now[t.host]; leads {
			s.Leaders[i].To = t.at
			delete(now, t.host)
		}
		if t.number > 0 {
			now[t.host] = len(s.Leaders)
			s.Leaders = append(s.Leaders, Span{From: t.at, To: r.now(), What: t.host,
				Why: fmt.Sprintf("term %d", t.number)})
		}
	}
	s.None = Gaps(s.Leaders, r.formed, r.now())
	for _, host := range members {
		s.Members = append(s.Members, Lane{Name: host, Instances: []Track{{Spans: r.spans(r.generations, host)}},
			Condition: r.spans(r.storeStates, host)})
	}
	return s
}
