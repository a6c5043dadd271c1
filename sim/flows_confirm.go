package sim

import (
	"slices"
	"time"

	"quorate/cluster/flows"
)

const (
	// confirmPause is for a group that cannot be asked now.
	confirmPause = 200 * time.Millisecond
	// flushPoll is how often a director looks whether the owners have flushed.
	flushPoll = 25 * time.Millisecond
)

// confirm tells the relay when the table has everything that the owners' kernels had at question id.
func (f *sharing) confirm(id uint64) {
	f.asked = id
	f.barrier(id, func() {
		wanted := map[*sharing]uint64{}
		owners := f.owners()
		for _, o := range owners {
			o.flushes++
			wanted[o] = o.flushes
			o.feed(flows.Flush{ID: o.flushes})
		}
		var await func()
		await = func() {
			switch {
			case f.d.sharing != f || f.asked != id:
			case slices.ContainsFunc(f.owners(), func(o *sharing) bool { return o.flushed < wanted[o] }):
				f.d.w.after(flushPoll, await)
			default:
				f.barrier(id, func() { f.feed(flows.Current{ID: id}) })
			}
		}
		if len(owners) == 0 {
			f.feed(flows.Current{ID: id})
			return
		}
		await()
	})
}

// owners returns the other directors that have a VIP and would answer a request.
func (f *sharing) owners() (list []*sharing) {
	for _, o := range f.d.w.members {
		if s := o.sharing; o != f.d && s != nil && !s.Paused() && s.relay.Serves() && f.d.k.Linked(o.k.View) {
			list = append(list, s)
		}
	}
	return list
}

// barrier calls then when the table has all that is committed now, unless there is a later question.
func (f *sharing) barrier(id uint64, then func()) {
	current := func() bool { return f.d.sharing == f && f.asked == id }
	again := func() {
		f.d.w.after(confirmPause, func() {
			if current() {
				f.barrier(id, then)
			}
		})
	}
	m := f.group
	if m == nil || !m.joined {
		again()
		return
	}
	m.Read(func(err error) {
		if err != nil {
			again()
		} else if current() {
			then()
		}
	})
}
