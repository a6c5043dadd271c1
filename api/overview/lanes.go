package overview

import (
	"cmp"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/why"
	"quorate/node"
)

// Span is a part of a lane: who answered for an address during that time.
type Span struct {
	From, To time.Time
	Owners   []Name // none: nobody did; two: a split brain
	Unknown  bool   // the journals do not reach so far back, or one is missing
}

// Gap says whether nobody answered.
func (s Span) Gap() bool { return len(s.Owners) == 0 && !s.Unknown }

// handover is how long the old owner and the new one may overlap when one yields to the other.
const handover = time.Second

// reign is the time that one director was owner.
type reign struct {
	who      string
	from, to time.Time
	gap      time.Duration // before it, see node.Entry
	open     bool          // it has not said that it ended
}

// lane is the history of an instance from begin on. owners are those who have it now.
func lane(ev *api.Events, instance string, owners []string, begin, now time.Time, all names) []Span {
	var reigns []reign
	if ev != nil {
		reigns = reignsOf(ev, instance, begin)
	}
	for _, o := range owners { // since before what the journals remember
		if !slices.ContainsFunc(reigns, func(r reign) bool { return r.who == o && r.open }) {
			from := begin
			for _, r := range reigns {
				if r.to.After(from) {
					from = r.to
				}
			}
			reigns = append(reigns, reign{who: o, from: from, open: true})
		}
	}
	for k := range reigns {
		r := &reigns[k]
		if !r.open {
			continue
		}
		r.to = now
		if slices.Contains(owners, r.who) {
			continue
		}
		for _, next := range reigns { // it died without a word: whoever took over knows since when
			if next.who != r.who && next.from.After(r.from) && next.from.Add(-next.gap).Before(r.to) {
				r.to = next.from.Add(-next.gap)
			}
		}
	}
	spans := cut(reigns, begin, now, all)
	if ev != nil && len(ev.Silent) > len(ev.SilentWitnesses) {
		return doubted(spans, reigns)
	}
	return spans
}

// doubted is for a lane that lacks the journal of a director, which may have been owner during a
// gap. Only the end of a gap is certain: the next owner has measured it.
func doubted(spans []Span, reigns []reign) (out []Span) {
	for _, s := range spans {
		next := slices.IndexFunc(reigns, func(r reign) bool { return r.from.Equal(s.To) })
		if s.Gap() && next >= 0 {
			if certain := s.To.Add(-reigns[next].gap); certain.Sub(s.From) > handover {
				out = append(out, Span{From: s.From, To: certain, Unknown: true})
				s.From = certain
			}
		}
		if s.To.After(s.From) {
			out = append(out, s)
		}
	}
	return out
}

// reignsOf reads the journals of all directors. Of an owner that left before anybody became one
// nothing else is known than that it was there.
func reignsOf(ev *api.Events, instance string, begin time.Time) (out []reign) {
	for _, e := range ev.Entries {
		if e.Instance != instance || e.To == "" || e.Event.Subject() != "vrrp" {
			continue
		}
		at := slices.IndexFunc(out, func(r reign) bool { return r.who == e.Node && r.open })
		switch {
		case e.To == "MASTER" && at < 0:
			if len(out) == 0 {
				if old := before(ev, e); old != "" && old != e.Node {
					out = append(out, reign{who: old, from: listening(ev, e, begin), open: true})
				}
			}
			out = append(out, reign{who: e.Node, from: e.Time, gap: e.Gap, open: true})
		case e.From == "MASTER" && at >= 0:
			out[at].to, out[at].open = e.Time, false
		case e.From == "MASTER":
			out = append(out, reign{who: e.Node, from: begin, to: e.Time})
		}
	}
	return out
}

// listening is since when whoever took over would have known of another owner before that.
func listening(ev *api.Events, took node.Entry, begin time.Time) time.Time {
	for _, e := range ev.Entries {
		if e.Node == took.Node && e.Instance == took.Instance && e.From == "INIT" &&
			!e.Time.After(took.Time) &&
			e.Time.After(begin) {
			begin = e.Time
		}
	}
	return begin
}

// before is who had the addresses before the first takeover that the journals remember.
func before(ev *api.Events, took node.Entry) string {
	s, err := why.Takeover(ev, took)
	if err != nil {
		return ""
	}
	return s.From
}

// cut makes one row of reigns that may overlap or leave gaps.
func cut(reigns []reign, begin, now time.Time, all names) (out []Span) {
	slices.SortStableFunc(reigns, func(a, b reign) int { return a.from.Compare(b.from) })
	at := []time.Time{begin, now}
	for _, r := range reigns {
		for _, t := range []time.Time{r.from, r.to} {
			if t.After(begin) && t.Before(now) {
				at = append(at, t)
			}
		}
	}
	slices.SortFunc(at, time.Time.Compare)
	known := false
	for k, from := range at[:len(at)-1] {
		to := at[k+1]
		if !to.After(from) {
			continue
		}
		s := Span{From: from, To: to}
		for _, r := range reigns {
			if r.from.After(from) || !r.to.After(from) {
				continue
			}
			if to.Sub(from) < handover { // the newest one counts
				s.Owners = nil
			}
			if name := all.name(r.who); !slices.Contains(s.Owners, name) {
				s.Owners = append(s.Owners, name)
			}
		}
		slices.SortFunc(s.Owners, func(a, b Name) int { return cmp.Compare(a.Name, b.Name) })
		known = known || len(s.Owners) > 0
		s.Unknown = !known
		if n := len(out); n > 0 && slices.Equal(out[n-1].Owners, s.Owners) && out[n-1].Unknown == s.Unknown {
			out[n-1].To = to
			continue
		}
		out = append(out, s)
	}
	return out
}
