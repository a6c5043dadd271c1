package live

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/overview"
	"quorate/internal/base/pulse"
	"quorate/node"
)

// Times of the Feed.
const (
	refresh  = 2 * time.Second        // of what is shown
	settle   = 200 * time.Millisecond // after an event, before the directors are asked what it has changed
	askLimit = 5 * time.Second        // for one answer
	Stale    = 6 * time.Second        // without an answer a screen says so
	linger   = time.Minute            // goes on after the last viewer, who may come back
	remember = 24 * time.Hour         // events, for the reasons of older moves
	again    = time.Minute            // the events are read whole again: directors may have been silent
	maxKept  = 5000                   // events
	Samples  = 60                     // of a service's rate
)

// Feed asks the directors while anybody watches, once for all.
type Feed struct {
	client *api.Client
	now    func() time.Time

	mu       sync.Mutex
	viewers  int
	stop     context.CancelFunc // nil: it does not run
	in       overview.Input
	answered time.Time // the last time that somebody did
	err      error     // why not since
	rates    map[string][]uint64
	fresh    chan struct{} // closed when there is something new
	nudge    chan struct{} // ask now
}

// New is one that asks by way of c.
func New(c *api.Client, now func() time.Time) *Feed {
	return &Feed{client: c, now: now, rates: map[string][]uint64{}, fresh: make(chan struct{}),
		nudge: make(chan struct{}, 1)}
}

// Join begins to ask, if nobody has watched until now. left ends it a while after the last viewer.
func (f *Feed) Join() (left func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.viewers++
	if f.stop == nil {
		ctx, cancel := context.WithCancel(context.Background())
		f.stop = cancel
		go f.run(ctx)
		go f.follow(ctx)
	}
	return sync.OnceFunc(func() {
		f.mu.Lock()
		f.viewers--
		f.mu.Unlock()
		time.AfterFunc(linger, f.rest)
	})
}

func (f *Feed) rest() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.viewers == 0 && f.stop != nil {
		f.stop()
		f.stop, f.in, f.answered = nil, overview.Input{}, time.Time{}
		f.rates = map[string][]uint64{} // somebody may still read the old one
	}
}

// Close ends the Feed at once.
func (f *Feed) Close() {
	f.mu.Lock()
	f.viewers = 0
	f.mu.Unlock()
	f.rest()
}

// Ask has the next answers come at once: something has happened.
func (f *Feed) Ask() {
	select {
	case f.nudge <- struct{}{}:
	default:
	}
}

func (f *Feed) run(ctx context.Context) {
	for ctx.Err() == nil {
		f.look(ctx)
		select {
		case <-ctx.Done():
		case <-time.After(refresh):
		case <-f.nudge:
			pulse.Sleep(ctx, settle)
		}
	}
}

// look asks for all but the events.
func (f *Feed) look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	var in overview.Input
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { in.Status, err = health.Of(ctx, f.client) })
	wg.Go(func() { in.Services = f.services(ctx) })
	wg.Go(func() { in.Sync, _ = f.client.Sync(ctx) })
	wg.Go(func() { in.Generations, _ = f.client.Generations(ctx) })
	wg.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	// Of what one busy director has not answered in time the last answer does.
	in.Services, in.Sync = cmp.Or(in.Services, f.in.Services), cmp.Or(in.Sync, f.in.Sync)
	if in.Generations == nil {
		in.Generations = f.in.Generations
	}
	if f.err = err; err == nil {
		in.Events = f.in.Events
		f.in, f.answered = in, f.now()
		f.count()
	}
	f.tell()
}

// services returns the first page of services, and later ones that need attention. It returns nil if
// there is no answer.
func (f *Feed) services(ctx context.Context) *api.Services {
	page, err := f.client.Services(ctx, api.ServicesRequest{})
	if err != nil || page.Next == "" {
		return page
	}
	more, err := f.client.Services(ctx, api.ServicesRequest{Without: slices.Collect(maps.Keys(page.Silent)),
		ServiceQuery: node.ServiceQuery{Down: true, After: page.Next}})
	if err == nil {
		page.Services = append(page.Services, more.Services...)
	}
	return page
}

// count keeps the recent rates of services, for View.Rates.
func (f *Feed) count() {
	if f.in.Services == nil {
		return
	}
	now := map[string][]uint64{}
	for _, s := range f.in.Services.Services {
		var rate uint64
		for _, k := range s.Fronts {
			rate += k.Rates.Conns
		}
		list := append(f.rates[s.Service], rate)
		now[s.Service] = list[max(0, len(list)-Samples):]
	}
	f.rates = now
}

func (f *Feed) tell() {
	close(f.fresh)
	f.fresh = make(chan struct{})
}

// follow keeps the events of all directors.
func (f *Feed) follow(ctx context.Context) {
	for ctx.Err() == nil {
		all, err := f.client.Events(ctx, f.now().Add(-remember))
		if err != nil {
			pulse.Sleep(ctx, refresh)
			continue
		}
		f.hear(all)
		since := f.now()
		if n := len(all.Entries); n > 0 {
			since = all.Entries[n-1].Time.Add(1)
		}
		wctx, cancel := context.WithTimeout(ctx, again)
		_ = f.client.Watch(wctx, since, func(n api.News) error {
			if n.Entry != nil {
				f.add(*n.Entry)
			}
			f.Ask()
			return nil
		})
		cancel()
		pulse.Sleep(ctx, refresh/4) // a director that ends the stream at once is not to be asked without end
	}
}

func (f *Feed) hear(all *api.Events) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all.Entries = all.Entries[max(0, len(all.Entries)-maxKept):]
	f.in.Events = all
	f.tell()
}

// add puts an event into its place. What readers hold is never changed.
func (f *Feed) add(e node.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.in.Events == nil {
		return
	}
	all := *f.in.Events
	at, _ := slices.BinarySearchFunc(all.Entries, e,
		func(a, b node.Entry) int { return a.Time.Compare(b.Time) })
	all.Entries = slices.Insert(slices.Clip(slices.Clone(all.Entries)), at, e)
	all.Entries = all.Entries[max(0, len(all.Entries)-maxKept):]
	f.in.Events = &all
}

// View is what is known now.
type View struct {
	overview.Input
	At   time.Time       // of the last answer; zero: there was none yet
	Err  error           // why nobody answers since
	Next <-chan struct{} // closed when there is something newer
}

func (f *Feed) View() View {
	f.mu.Lock()
	defer f.mu.Unlock()
	return View{Input: f.in, At: f.answered, Err: f.err, Next: f.fresh}
}

// First waits for the first answer.
func (f *Feed) First(ctx context.Context) View {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	for {
		v := f.View()
		if v.Status != nil && v.Events != nil || v.Err != nil || ctx.Err() != nil {
			return v
		}
		select {
		case <-v.Next:
		case <-ctx.Done():
		}
	}
}
