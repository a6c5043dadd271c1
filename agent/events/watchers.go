package events

import (
	"context"
	"maps"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/api"
)

// watchers get the events of all directors as they come. The directors are asked only while there
// is one.
type watchers struct {
	mu   sync.Mutex
	all  map[chan api.News]string // and who reads them
	stop context.CancelFunc
	// ready is closed once every director is followed, or is known not to answer.
	ready chan struct{}
}

// join adds a watcher, and begins to ask with the first one. Of too many one goes of whoever has the
// most, so that nobody keeps others out; nil: that would be who asks.
func (w *watchers) join(ask func(ctx context.Context, ready chan<- struct{}), who string) chan api.News {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.all) >= maxWatchers {
		count, busiest := map[string]int{}, who
		for _, of := range w.all {
			if count[of]++; count[of] > count[busiest] {
				busiest = of
			}
		}
		if count[busiest] <= count[who]+1 {
			return nil
		}
		for c, of := range w.all {
			if of == busiest {
				w.drop(c)
				break
			}
		}
	}
	if len(w.all) == 0 {
		ctx, cancel := context.WithCancel(context.Background())
		w.all, w.stop, w.ready = map[chan api.News]string{}, cancel, make(chan struct{})
		go ask(ctx, w.ready)
	}
	c := make(chan api.News, watcherQueue)
	w.all[c] = who
	return c
}

// awaitReady waits until the watchers get all further events. A director that is slow to answer
// delays it for at most fleet.StatusBudget.
func (w *watchers) awaitReady() {
	w.mu.Lock()
	ready := w.ready
	w.mu.Unlock()
	select {
	case <-ready:
	case <-time.After(fleet.StatusBudget):
	}
}

func (w *watchers) leave(c chan api.News) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drop(c)
}

func (w *watchers) drop(c chan api.News) {
	if _, ok := w.all[c]; !ok {
		return
	}
	delete(w.all, c)
	close(c)
	if len(w.all) == 0 {
		w.stop()
	}
}

func (w *watchers) tell(n api.News) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range maps.Clone(w.all) {
		select {
		case c <- n:
		default:
			w.drop(c)
		}
	}
}
