package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"quorate/vrrp"
)

// Timeline is a run in the form that pictures need: VRRP states, VIP owners and client outages. The
// simulator and the runners for real kernels each build one.
type Timeline struct {
	Scenario string
	Comment  string // what the scenario proves
	Backend  string // sim, netns, uml
	Seed     uint64
	Trace    string // fingerprint, sim only
	End      time.Duration
	Hosts    []Lane
	VIPs     []Bar
	Servers  []ServerLane
	Store    *StoreLanes // nil without a store
	Clients  []Strip
	Faults   []Fault
	Expects  []Verdict
	Events   []Moment
	Frames   []Moment // adverts and announcements as they left a card
	Dropped  int      // frames that did not fit into Frames
}

// Span is a period of time. What is a state, a host name or a condition such as "crashed".
type Span struct {
	From, To time.Duration
	What     string
	Why      string
}

// Lane is a director: the states of its instances, and its condition (crashed, paused, killed,
// stopped, down).
type Lane struct {
	Name      string
	Instances []Track
	Condition []Span
}

// Track is the sequence of states of one instance.
type Track struct {
	Name  string
	Spans []Span
}

// Bar shows the owners of a VIP. In Spans, What is a host name. Shared are the periods with several
// owners.
type Bar struct {
	VIP    string
	Spans  []Span
	Shared []Span
	None   []Span
}

// Strip lists a client's outages on one VIP.
type Strip struct {
	Client, VIP string
	From        time.Duration
	Outages     []Span
	Longest     time.Duration
}

// Moment is an event or a frame.
type Moment struct {
	At    time.Duration
	Host  string
	Kind  string // report, kernel, client, owners, violation, notify, advert, garp
	Text  string
	Frame uint64 // number in the capture, 0 for none
}

// Fault is a directive that changed the simulated world.
type Fault struct {
	At   time.Duration
	Text string
}

// Verdict is the result of an expect or check directive.
type Verdict struct {
	At   time.Duration
	Text string
	OK   bool
	Said string
}

func closeSpan(list []Span, at time.Duration) {
	if n := len(list); n > 0 && list[n-1].To < 0 {
		list[n-1].To = at
	}
}

// track returns the track with a name, and appends it if it is new.
func track(list *[]Track, name string) *Track {
	i := slices.IndexFunc(*list, func(t Track) bool { return t.Name == name })
	if i < 0 {
		i, *list = len(*list), append(*list, Track{Name: name})
	}
	return &(*list)[i]
}

// MakeBar builds the bar of a VIP from its changes of owner.
func MakeBar(vip string, end time.Duration, each func(func(at time.Duration, held []string))) Bar {
	b := Bar{VIP: vip}
	each(func(at time.Duration, held []string) {
		for i := range b.Spans {
			if b.Spans[i].To < 0 && !slices.Contains(held, b.Spans[i].What) {
				b.Spans[i].To = at
			}
		}
		for _, name := range held {
			if !slices.ContainsFunc(b.Spans, func(s Span) bool { return s.What == name && s.To < 0 }) {
				b.Spans = append(b.Spans, Span{From: at, To: -1, What: name})
			}
		}
		closeSpan(b.Shared, at)
		closeSpan(b.None, at)
		switch {
		case len(held) == 0:
			b.None = append(b.None, Span{From: at, To: -1})
		case len(held) > 1:
			b.Shared = append(b.Shared, Span{From: at, To: -1})
		}
	})
	for _, list := range [][]Span{b.Spans, b.Shared, b.None} {
		for i := range list {
			if list[i].To < 0 {
				list[i].To = end
			}
		}
	}
	return b
}

// Gaps returns the periods between from and to that no span covers. The spans must be sorted by
// their start.
func Gaps(spans []Span, from, to time.Duration) (list []Span) {
	for _, s := range spans {
		if s.From > from {
			list = append(list, Span{From: from, To: s.From})
		}
		from = max(from, s.To)
	}
	if from < to {
		list = append(list, Span{From: from, To: to})
	}
	return list
}

// Owners returns the hosts that hold a VIP at an instant.
func (t Timeline) Owners(vip string, at time.Duration) (names []string) {
	for _, b := range t.VIPs {
		for _, s := range b.Spans {
			if b.VIP == vip && s.From <= at && at < s.To && !slices.Contains(names, s.What) {
				names = append(names, s.What)
			}
		}
	}
	return names
}

// Masters returns the directors on which an instance is MASTER at an instant.
func (t Timeline) Masters(instance string, at time.Duration) (names []string) {
	for _, h := range t.Hosts {
		for _, i := range h.Instances {
			for _, s := range i.Spans {
				if i.Name == instance && s.What == vrrp.Master.String() && s.From <= at && at < s.To {
					names = append(names, h.Name)
				}
			}
		}
	}
	return names
}

// ServerLane is a real server: its condition (empty while it serves) and its weight in each
// director's IPVS table. A track is named after the director, plus the service if the server is in
// several. What is a weight or Out.
type ServerLane struct {
	Name, Addr string
	Condition  []Span
	Tables     []Track
}

// Out marks a period in which a real server is not in the table, because a health check removed it
// or there is no table yet.
const Out = "out"

// StoreLanes shows the replicated store: its leaders and terms, the periods without a leader, and
// the generation that each director ran.
type StoreLanes struct {
	Leaders []Span // What is a director, Why its term
	None    []Span
	Members []Lane // one track of generations each
}

// TableSpans records a real server's weights in one director's table.
type TableSpans struct {
	lane  *ServerLane
	track string
}

// Track returns the track with that name. It is created on first use.
func (l *ServerLane) Track(name string) TableSpans { return TableSpans{l, name} }

// Weight records the weight from an instant on, or -1 for Out.
func (t TableSpans) Weight(at time.Duration, weight int) {
	what := Out
	if weight >= 0 {
		what = fmt.Sprintf("weight %d", weight)
	}
	spans := &track(&t.lane.Tables, t.track).Spans
	if n := len(*spans); n > 0 && (*spans)[n-1].To < 0 && (*spans)[n-1].What == what {
		return
	}
	closeSpan(*spans, at)
	*spans = append(*spans, Span{From: at, To: -1, What: what})
}

// Gone records that the director has crashed.
func (t TableSpans) Gone(at time.Duration) {
	for i := range t.lane.Tables {
		if t.lane.Tables[i].Name == t.track {
			closeSpan(t.lane.Tables[i].Spans, at)
		}
	}
}

// Close ends all open spans and sorts the tracks by name.
func (l *ServerLane) Close(end time.Duration) {
	closeSpan(l.Condition, end)
	for i := range l.Tables {
		closeSpan(l.Tables[i].Spans, end)
	}
	slices.SortStableFunc(l.Tables, func(a, b Track) int { return cmp.Compare(a.Name, b.Name) })
}
