package metrics

import (
	"maps"
	"slices"
	"time"
)

// ownerKeeps is how long what a director says of itself counts: it repeats that every second.
const ownerKeeps = 3 * time.Second

// Owners knows which directors say that they own an instance, and for how long two have said so at
// the same time. Instants are those of one clock that never jumps. The zero value knows no
// instance.
type Owners struct {
	instances map[string]*ownership
}

// ownership is what is known of one instance.
type ownership struct {
	said    map[string]reign // by director
	twice   time.Duration    // that there were two owners
	counted time.Duration    // until when that is
	periods []period         // the latest parts of twice
	// the last split brain that was added afterwards
	with   string
	lasted time.Duration
}

// period is a time with two owners.
type period struct{ from, to time.Duration }

// maxPeriods limits the periods that are kept per instance.
const maxPeriods = 32

// add counts the part of a period that is not counted yet.
func (i *ownership) add(p period) {
	i.twice += p.to - p.from
	union := p
	i.periods = slices.DeleteFunc(i.periods, func(q period) bool {
		common := min(p.to, q.to) - max(p.from, q.from)
		if common >= 0 {
			i.twice -= common
			union = period{min(union.from, q.from), max(union.to, q.to)}
		}
		return common >= 0
	})
	i.periods = append(i.periods[max(0, len(i.periods)-maxPeriods+1):], union)
	i.counted = max(i.counted, p.to)
}

// addFinished counts a split brain that ended at the given instant. In a partition the owners do not
// hear each other, so it is known only afterwards. Repeating the last one has no effect, and neither
// has one that ended before instant 0: the previous process has counted that.
func (o *Owners) addFinished(instance, with string, lasted, ended time.Duration) {
	i := o.instances[instance]
	if i == nil || lasted <= 0 || i.with == with && i.lasted == lasted {
		return
	}
	if i.with, i.lasted = with, lasted; ended > 0 {
		i.add(period{ended - lasted, ended})
	}
}

// reign is the time from the first word of a director to its last. In between it was owner, and
// nothing is known of what came after: one that has died says nothing any more.
type reign struct{ first, last time.Duration }

// Follow says which instances there are. What is said of others is not kept.
func (o *Owners) Follow(instances []string) {
	maps.DeleteFunc(o.instances, func(name string, _ *ownership) bool {
		return !slices.Contains(instances, name)
	})
	if o.instances == nil {
		o.instances = map[string]*ownership{}
	}
	for _, name := range instances {
		if o.instances[name] == nil {
			o.instances[name] = &ownership{said: map[string]reign{}}
		}
	}
}

// Hear takes a director's word: it owns these instances and no others.
func (o *Owners) Hear(now time.Duration, director string, owned []string) {
	has := make(map[string]bool, len(owned))
	for _, name := range owned {
		has[name] = true
	}
	for name, i := range o.instances {
		if !has[name] {
			delete(i.said, director)
			continue
		}
		r, known := i.said[director]
		if !known || now-r.last > ownerKeeps {
			r.first = now
		}
		r.last = now
		i.said[director] = r
		i.count(director)
	}
}

// count adds the time that the reign of a director, which has just become longer, has in common
// with that of the other owner who was heard last.
func (i *ownership) count(director string) {
	var other reign
	for name, r := range i.said {
		if name != director && (r.last > other.last || r.last == other.last && r.first < other.first) {
			other = r
		}
	}
	r := i.said[director]
	if from, to := max(r.first, other.first, i.counted), min(r.last, other.last); to > from {
		i.add(period{from, to})
	}
}

// Of is how many directors own an instance now, and for how long there were two. A director that
// has said nothing since another one became owner was replaced by it.
func (o *Owners) Of(now time.Duration, instance string) (owners int, twice time.Duration) {
	i := o.instances[instance]
	if i == nil {
		return 0, 0
	}
	var latest time.Duration
	for _, r := range i.said {
		if now-r.last <= ownerKeeps {
			latest = max(latest, r.first)
		}
	}
	for _, r := range i.said {
		if now-r.last <= ownerKeeps && r.last >= latest {
			owners++
		}
	}
	return owners, i.twice
}
