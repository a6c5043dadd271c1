package flows

import (
	"errors"
	"maps"
	"net/netip"

	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/node/host/clock"
)

// Status is what this director knows.
func (s *Sharing) Status() api.Flows {
	s.mu.Lock()
	log, relay, failed := s.log, s.relay, s.failed
	st := api.Flows{Off: s.off, Caught: s.caught, Dropped: map[string]uint64{}}
	maps.Copy(st.Dropped, s.kernel)
	s.mu.Unlock()
	if log == nil {
		if st.Off == "" {
			st.Off = "the checker worker has not yet reported whether it supports connection sync"
		}
		return st
	}
	st.Joined = log.Joined()
	log.View(func(t *flows.Table) {
		s.state.Lock()
		defer s.state.Unlock()
		st.Rev, st.Injected, st.Conns, st.Marks = t.Rev(), relay.Injected(), t.Len(), t.Marks()
		st.Waiting = relay.Waiting(netip.Addr{})
		st.Serves, st.Displaced = relay.Serves(), t.Displaced()
		st.Stalled, st.Audit = relay.Stalled(), new(relay.Audit())
		if relay.Paused(clock.Instant()) {
			st.Paused, st.PausedTodo = whyPaused(st.Joined, failed)
		}
		if state, scanning := relay.Scanning(); scanning {
			st.Scan = &state
		}
		for _, v := range t.VIPs() {
			st.VIPs = append(st.VIPs, api.FlowsVIP{VIP: v.Addr, Owner: v.Owner, Released: v.Released,
				Epoch: v.Epoch,
				Conns: v.Conns, Digest: v.Digest, Here: relay.Here(v.Addr), Waiting: relay.Waiting(v.Addr)})
		}
		drops(st.Dropped, relay.Drops(), t.Full())
	})
	return st
}

// whyPaused explains why the log takes no connections. failed is the error of the last proposal, if it had one.
func whyPaused(joined bool, failed error) (why, todo string) {
	store, explained := errors.AsType[*cluster.StoreError](failed)
	switch {
	case !joined:
		return "the shared table has no quorum", ""
	case explained:
		return store.Reason, store.Todo
	case failed != nil:
		return failed.Error(), ""
	}
	return "the shared table does not accept them", ""
}

// Established counts the open connections in the table.
func (s *Sharing) Established() (n int) {
	s.mu.Lock()
	log := s.log
	s.mu.Unlock()
	if log != nil {
		log.View(func(t *flows.Table) { n = t.Established() })
	}
	return n
}

// drops names what the relay has not passed on.
func drops(to map[string]uint64, d flows.Drops, full uint64) {
	for _, r := range []struct {
		n   uint64
		why string
	}{
		{d.Refreshes, "overload: refreshes dropped"},
		{d.New, "overload: new connections dropped"},
		{d.Closed, "overload: closed connections dropped"},
		{d.Elsewhere, "the connections' VIP is not on this host"},
		{d.Stale, "another director has taken over the connections' VIP"},
		{d.Superseded, "another director has newer information"},
		{d.Garbled, "they cannot be read"},
		{full, "the connection table is full"},
	} {
		if r.n > 0 {
			to[r.why] += r.n
		}
	}
}
