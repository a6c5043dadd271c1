package leases

import (
	"context"
	"errors"
	"sync"
	"time"

	"quorate/agent/rules"
	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/internal/base/pulse"
	"quorate/node/host/clock"
)

// Config is what a Keeper needs. All is required.
type Config struct {
	Self string
	// Tell hands news to the vrrp worker.
	Tell func(holder.Holding)
	// Lost says whether most directors are in touch with this one and have no majority, see
	// holder.Holding. It is asked while this one has none.
	Lost func(context.Context) bool
	// Rules returns the newest store schema that a member supports, or 0 if it does not answer.
	Rules func(context.Context, cluster.Member) int
}

// Keeper has the leases of one director.
type Keeper struct {
	cfg   Config
	kick  chan struct{}
	used  chan struct{} // closed by the first Want
	first sync.Once
	// upgrade has the channel that Run closes when the leases are prepared for an upgrade.
	upgrade chan chan<- struct{}
	mu      sync.Mutex
	// want is what the vrrp worker has said last; nil: nothing yet, and news are what it has to be
	// told of or has told besides.
	want *holder.Want
	news []holder.Event
}

// New returns one that does nothing before Run.
func New(cfg Config) *Keeper {
	return &Keeper{cfg: cfg, kick: make(chan struct{}, 1), used: make(chan struct{}),
		upgrade: make(chan chan<- struct{})}
}

// Want takes what the vrrp worker says.
func (k *Keeper) Want(w holder.Want) {
	k.mu.Lock()
	k.want = &w
	k.mu.Unlock()
	k.first.Do(func() { close(k.used) })
	k.wake()
}

// Begun says that there is another vrrp worker.
func (k *Keeper) Begun() {
	k.mu.Lock()
	k.news = append(k.news[:0], holder.Begun{})
	k.mu.Unlock()
	k.wake()
}

// PrepareUpgrade extends the leases to holder.UpgradeTTL, so that they outlast a slow start of the new
// workers. If the store does not answer in time, they keep their normal length.
func (k *Keeper) PrepareUpgrade() {
	select {
	case <-k.used:
	default:
		return
	}
	limit, prepared := time.After(holder.PrepareTime), make(chan struct{})
	select {
	case k.upgrade <- prepared:
		select {
		case <-prepared:
		case <-limit:
		}
	case <-limit:
	}
}

func (k *Keeper) wake() {
	select {
	case k.kick <- struct{}{}:
	default:
	}
}

const (
	// askTime is for how long the store is asked: a lease that is renewed later is of no use.
	askTime = holder.TTL / 2
	// lostEvery is how often others are asked whether they have a majority.
	lostEvery = time.Second
	// silent is how long a director must be without one.
	silent = 2 * time.Second
)

// Run holds leases in a store until ctx ends. It does nothing before the vrrp worker wants any.
func (k *Keeper) Run(ctx context.Context, st cluster.Store) {
	select {
	case <-ctx.Done():
		return
	case <-k.used:
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	h := holder.New(clock.Instant(), k.cfg.Self)
	in := make(chan holder.Event)
	say := func(ev holder.Event) {
		select {
		case in <- ev:
		case <-ctx.Done():
		}
	}
	asking.Go(func() { k.follow(ctx, st, say) })
	asking.Go(func() { k.watchQuorum(ctx, st, say) })
	k.wake()
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	var prepared chan<- struct{}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case ev := <-in:
			h.Step(clock.Instant(), ev)
		case <-alarm.C:
			h.Step(clock.Instant(), holder.Tick{})
		case prepared = <-k.upgrade:
			h.Step(clock.Instant(), holder.Upgrading{})
		case <-k.kick:
			k.mu.Lock()
			news := k.news
			k.news = nil
			if k.want != nil {
				news = append(news, *k.want)
			}
			k.mu.Unlock()
			for _, ev := range news {
				h.Step(clock.Instant(), ev)
			}
		}
		for _, a := range h.Ready() {
			if t, ok := a.(holder.Tell); ok {
				k.cfg.Tell(t.Holding)
				continue
			}
			asking.Go(func() { say(k.ask(ctx, st, a)) })
		}
		if prepared != nil && h.Prepared() {
			close(prepared)
			prepared = nil
		}
		if at, ok := h.Deadline(); ok {
			alarm.Reset(at - clock.Instant())
		}
	}
}

// ask carries out one action.
func (k *Keeper) ask(ctx context.Context, st cluster.Store, a holder.Action) (out holder.Answered) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	switch a := a.(type) {
	case holder.Grant:
		out.ID = a.ID
		if out.Err = k.mayGrant(ctx, st, a.TTL); out.Err == nil {
			out.Lease, out.Err = st.Grant(ctx, a.TTL)
		}
	case holder.KeepAlive:
		out.ID, out.Err = a.ID, st.KeepAlive(ctx, a.Lease)
	case holder.Write:
		out.ID = a.ID
		_, out.Err = st.Txn(ctx, a.Txn)
	}
	return out
}

// mayGrant refuses what the leader's release would take for a member's misbehaviour.
func (k *Keeper) mayGrant(ctx context.Context, st cluster.Store, ttl time.Duration) error {
	now := st.Status()
	for _, m := range now.Members {
		if ttl != holder.TTL && m.ID == now.Leader && m.ID != now.Self.ID && k.cfg.Rules(ctx, m) < rules.NewFeatures {
			return errors.New("the store's leader may not support longer leases")
		}
	}
	return rules.Understood(st, 5, "using leases")
}

// follow tells of each change of a key.
func (k *Keeper) follow(ctx context.Context, st cluster.Store, say func(holder.Event)) {
	for ctx.Err() == nil {
		list, rev := st.LocalRange(holder.Prefix)
		say(holder.Keys{List: list})
		w := st.Watch(holder.Prefix, rev+1)
		_, err := w.Next(ctx)
		w.Close()
		if err != nil && !errors.Is(err, cluster.ErrCompacted) {
			pulse.Sleep(ctx, lostEvery) // others tell what is wrong with the store
		}
	}
}

// watchQuorum finds out whether anybody gives leases.
func (k *Keeper) watchQuorum(ctx context.Context, st cluster.Store, say func(holder.Event)) {
	had, lost := time.Now(), false
	for ctx.Err() == nil {
		if now := st.Status(); now.HasQuorum && now.Full == "" {
			had = time.Now()
		}
		if now := time.Since(had) > silent && k.cfg.Lost(ctx); now != lost {
			lost = now
			say(holder.Lost{Is: lost})
		}
		pulse.Sleep(ctx, pulse.Next(lostEvery))
	}
}
