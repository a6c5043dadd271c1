package reconcile

import (
	"slices"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// DownChecks lists the health checks that are down. A worker that starts after a crash keeps their
// real servers out of the table, and assumes that all others were up.
type DownChecks struct {
	ids     []event.ProbeID // sorted
	added   []event.ProbeID // not merged into ids yet: thousands may go down in one step
	changed bool            // since the last checkpoint
}

// Add lists a check.
func (d *DownChecks) Add(id event.ProbeID) { d.added, d.changed = append(d.added, id), true }

// Remove undoes one Add.
func (d *DownChecks) Remove(id event.ProbeID) {
	if at, found := slices.BinarySearch(d.sorted(), id); found {
		d.ids, d.changed = slices.Delete(d.ids, at, at+1), true
	}
}

// Contains reports whether a check is listed.
func (d *DownChecks) Contains(id event.ProbeID) bool {
	_, found := slices.BinarySearch(d.sorted(), id)
	return found
}

// Len returns the number of listed checks.
func (d *DownChecks) Len() int { return len(d.ids) + len(d.added) }

// Reset forgets the previous worker's list.
func (d *DownChecks) Reset() { d.ids, d.added = nil, nil }

// sorted merges added into ids, from the back, so each element moves once.
func (d *DownChecks) sorted() []event.ProbeID {
	slices.Sort(d.added)
	end := len(d.ids)
	d.ids = append(d.ids, d.added...)
	for k, id := range slices.Backward(d.added) {
		at, _ := slices.BinarySearch(d.ids[:end], id)
		copy(d.ids[at+k+1:], d.ids[at:end])
		d.ids[at+k], end = id, at
	}
	d.added = nil
	return d.ids
}

// checkpoint produces RememberServices actions. A request only reserves a place in the output, and
// Flush fills it in, so ten thousand checks that fail together cost one action.
type checkpoint struct {
	down      *DownChecks
	saved     event.RememberServices
	requested bool
	keys      []ipvs.Key // of all requests since the last Flush; nil: unchanged
}

func (c *checkpoint) load(ev event.RecoveredServices) {
	c.down.ids = slices.Sorted(slices.Values(ev.Down))
	c.saved = event.RememberServices{Keys: slices.Clone(ev.Keys), Down: slices.Clone(c.down.ids)}
}

func (c *checkpoint) request(out Output) {
	if !c.requested {
		c.requested = true
		out.Emit(event.RememberServices{})
	}
}

// requestKeys is request with a new list of keys: those of a and b.
func (c *checkpoint) requestKeys(out Output, a, b []ipvs.Key) {
	c.request(out)
	if c.keys == nil {
		c.keys = make([]ipvs.Key, 0, len(a)+len(b))
	}
	c.keys = append(append(c.keys, a...), b...)
}

func (c *checkpoint) clear(out Output) {
	if len(c.saved.Keys) > 0 {
		c.saved = event.RememberServices{Keys: []ipvs.Key{}}
		out.Emit(c.saved)
	}
}

// Flush completes the actions emitted since the last Flush: it fills in the requested checkpoint, or
// removes it if nothing has changed.
func (r *Reconciler) Flush(actions []event.Action) []event.Action {
	c := &r.checkpoint
	if !c.requested {
		return actions
	}
	keys := c.saved.Keys
	if next := sortedSet(c.keys); c.keys != nil && !slices.Equal(next, keys) {
		keys = next
	}
	var down []event.ProbeID
	if len(keys) > 0 {
		down = c.down.sorted()
	}
	c.requested, c.keys, c.down.changed = false, nil, false
	at := slices.IndexFunc(actions, func(a event.Action) bool {
		_, is := a.(event.RememberServices)
		return is
	})
	if slices.Equal(keys, c.saved.Keys) && slices.Equal(down, c.saved.Down) {
		return slices.Delete(actions, at, at+1)
	}
	c.saved = event.RememberServices{Keys: keys, Down: slices.Clone(down)}
	actions[at] = c.saved
	return actions
}
