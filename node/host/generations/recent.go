package generations

import (
	"slices"
	"sync"
	"time"

	"quorate/cluster"
)

const (
	// recentCount covers a push: the new generation, the active one, and the base of their deltas.
	recentCount = 3
	recentFor   = 5 * time.Minute
)

// Recent is a cluster.Cache of the most recently used generations. It empties itself when none has
// been added for a while. The zero value is ready, and is safe for concurrent use.
type Recent struct {
	mu     sync.Mutex
	list   []cluster.Generation // most recently used first
	expiry *time.Timer
}

// Get implements cluster.Cache.
func (r *Recent) Get(hash string) (cluster.Generation, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.list {
		if g.Hash == hash {
			r.promote(g)
			return g, true
		}
	}
	return cluster.Generation{}, false
}

// Put implements cluster.Cache.
func (r *Recent) Put(g cluster.Generation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.promote(g)
	if r.expiry == nil {
		r.expiry = time.AfterFunc(recentFor, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.list = nil
		})
	}
	r.expiry.Reset(recentFor)
}

func (r *Recent) promote(g cluster.Generation) {
	r.list = slices.DeleteFunc(r.list, func(o cluster.Generation) bool { return o.Hash == g.Hash })
	r.list = slices.Insert(r.list[:min(len(r.list), recentCount-1)], 0, g)
}
