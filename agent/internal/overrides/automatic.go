package overrides

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/internal/rules/forecast"
	"quorate/internal/rules/heal"
	"quorate/node"
	"quorate/node/directors"
	"quorate/node/host/supervisor"
)

// automaticTimeout is how long an automatic failover waits for the store.
const automaticTimeout = 1500 * time.Millisecond

// storedWithin is how soon StoreAutomatic succeeds once there is quorum. An operator's request waits that long.
const storedWithin = 7 * time.Second

// lacksAutomatic reports whether a director has an automatic failover in force that the stored list lacks.
func lacksAutomatic(stored []node.VIPOrder, all directors.All) bool {
	return slices.ContainsFunc(all.List, func(d directors.One) bool {
		return slices.ContainsFunc(d.Instances, func(in node.InstanceStatus) bool {
			return in.Order != nil && forecast.IsLastingHealing(*in.Order) && !displaces(stored, *in.Order)
		})
	})
}

// WriteAutomatic stores the VIP overrides that the cluster has decided on itself. It does nothing if the stored ones
// are no longer w.Old. If the store does not answer, an urgent write takes effect on this director all the same, and
// must be followed by StoreAutomatic.
func (s *Service) WriteAutomatic(ctx context.Context, w heal.Write) error {
	st, err := s.Store.Get()
	if err != nil {
		return err
	}
	if len(w.New) > rules.MaxVIPOrders {
		return fmt.Errorf("at most %d drains and failovers can be in effect at the same time", rules.MaxVIPOrders)
	}
	if err := rules.Understood(st, 2, "an automatic failover"); err != nil {
		return err
	}
	next := slices.Clone(w.New)
	for k := range next {
		next[k].Why = api.OneLine(next[k].Why, maxReason)
	}
	added := slices.DeleteFunc(slices.Clone(next), func(o node.VIPOrder) bool { return slices.ContainsFunc(w.Old, o.Same) })
	swapped, err := s.swapVIPs(ctx, st, w.Old, next)
	if !swapped && (err == nil || !w.Urgent) {
		return err
	}
	for _, o := range added {
		s.Self.Log.Warn("automatic failover", "instance", o.Instance, "from", o.Replaces, "to", o.Node, "why", o.Why,
			"stored", swapped)
	}
	if w.Urgent { // reading it back from the store could take as long
		s.mu.Lock()
		s.unstored = slices.Concat(s.unstored, added)
		s.mu.Unlock()
		_, err = s.keepVIPs(nil, false)
		s.notifyVIPs()
	}
	for _, o := range w.Old {
		if !slices.ContainsFunc(next, func(n node.VIPOrder) bool { return n.Instance == o.Instance }) {
			s.Self.Journal.Add(node.Entry{Time: s.Self.Now(), Node: s.Self.Name(), Event: node.EventVRRPOverrideEnded,
				Instance: o.Instance, Detail: "the automatic failover has ended, because " + o.Replaces + " has been fit for a minute",
				Facts: node.Facts{Override: node.OverrideHealing, Name: o.Replaces}})
		}
	}
	return err
}

func (s *Service) swapVIPs(ctx context.Context, st cluster.Store, old, next []node.VIPOrder) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, automaticTimeout)
	defer cancel()
	list, rev, err := Read[node.VIPOrder](ctx, st, cluster.KeyVIPOrders)
	if err != nil || !slices.EqualFunc(slices.DeleteFunc(list, s.expired), old, node.VIPOrder.Same) {
		return false, err
	}
	res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyVIPOrders, rev, next))
	return err == nil && res.Succeeded, err
}

// StoreAutomatic returns once the store is known to have this director's automatic failovers, or they are over.
func (s *Service) StoreAutomatic(ctx context.Context) {
	if !s.storing.CompareAndSwap(false, true) {
		return
	}
	defer s.storing.Store(false)
	for len(s.unstoredVIPs()) > 0 {
		if st, err := s.Store.Get(); err == nil {
			if changed, _ := s.saveVIPs(ctx, st); changed { // an error leaves them unstored
				s.notifyVIPs()
			}
		}
		if len(s.unstoredVIPs()) > 0 && !pulse.Sleep(ctx, time.Second) {
			return
		}
	}
}

func (s *Service) notifyVIPs() { s.Workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindOrders}) }

func (s *Service) unstoredVIPs() []node.VIPOrder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unstored
}

// forgetUnstored ends the special treatment of some automatic failovers.
func (s *Service) forgetUnstored(which func(node.VIPOrder) bool) {
	over := slices.DeleteFunc(slices.Clone(s.unstoredVIPs()), func(o node.VIPOrder) bool { return !which(o) }) // it takes s.mu
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unstored = slices.DeleteFunc(slices.Clone(s.unstored), func(o node.VIPOrder) bool { return slices.ContainsFunc(over, o.Same) })
}

// withUnstored adds the automatic failovers that a list lacks.
func withUnstored(list, unstored []node.VIPOrder) []node.VIPOrder {
	for _, o := range unstored {
		if !displaces(list, o) {
			list = append(slices.Clip(list), o)
		}
	}
	return list
}

// displaces reports whether a list has a failover of the same instance, which may be o itself, or drains o's director.
func displaces(list []node.VIPOrder, o node.VIPOrder) bool {
	return slices.ContainsFunc(list, func(x node.VIPOrder) bool { return x.Instance == o.Instance || x.Drains() && x.Node == o.Node })
}
