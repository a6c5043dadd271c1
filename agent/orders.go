package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
)

// handleOrder keeps what an operator says of a real server, for all directors. It counts until the
// next order about that server; one with mode ready and no weight takes it back.
func (s *Server) handleOrder(r *http.Request) (any, error) {
	var o node.ServerOrder
	if err := httpreq.ReadJSON(r, &o); err != nil {
		return nil, err
	}
	o.By, o.Why, o.Time = s.author(r, o.By), api.Printable(o.Why, 200), s.self.Now().UTC()
	httpreq.Describe(r, "real server %s: %s", o.Server, o.String())
	if err := o.Check(); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	cfg, err := s.self.ActiveConfig()
	if err != nil {
		return nil, err
	}
	covered := node.ServersOf(cfg, o)
	if len(covered) == 0 {
		of := ""
		if o.Service != "" {
			of = " of " + o.Service
		}
		return nil, api.Errorf(api.CodeNotFound, "there is no real server %s%s", o.Server,
			of).WithHint("clusterctl services lists them")
	}
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	for {
		list, rev, err := storedOrders[node.ServerOrder](ctx, st, cluster.KeyOrders)
		if errors.Is(err, errOrders) { // the next one makes it good, with those that count here
			list, err = s.self.Gens.Orders()
		}
		if err != nil {
			return nil, err
		}
		// One that the new order covers whole, or whose server is in no file any more, does not
		// count again.
		list = slices.DeleteFunc(list, func(old node.ServerOrder) bool {
			return !slices.ContainsFunc(node.ServersOf(cfg, old),
				func(x string) bool { return !slices.Contains(covered, x) })
		})
		still := slices.ContainsFunc(list, func(old node.ServerOrder) bool {
			return slices.ContainsFunc(node.ServersOf(cfg, old),
				func(x string) bool { return slices.Contains(covered, x) })
		})
		if o.Mode != "ready" || o.Weight != nil || still {
			list = append(list, o.PerService(cfg)...)
		}
		if len(list) > rules.MaxOrders {
			return nil, api.Errorf(api.CodeUsage, "%d real servers already have an override",
				rules.MaxOrders).WithHint("make the change in the configuration file and push it")
		}
		res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyOrders, rev, list))
		if err != nil {
			return nil, err
		}
		if res.Succeeded {
			s.self.Log.Info("administrative override for a real server", "server", o.Server, "order", o.String())
			return covered, nil
		}
	}
}

// endsOrders finds what a new configuration does to orders.
func (s *Server) endsOrders(cfg *config.Config) config.Diagnostics {
	list, err := s.self.Gens.Orders()
	if err != nil || !slices.ContainsFunc(list, func(o node.ServerOrder) bool { return o.Service != "" }) {
		return nil
	}
	active, err := s.self.ActiveConfig()
	if err != nil {
		return nil
	}
	return node.JudgeOrders(active, cfg, list)
}

// storedOrders reads a list of orders, and its revision.
func storedOrders[T interface{ Check() error }](ctx context.Context, st cluster.Store,
	key string) (list []T, rev int64, err error) {
	kv, err := st.Get(ctx, key)
	if errors.Is(err, cluster.ErrNotFound) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", key, err)
	}
	if json.Unmarshal(kv.Value, &list) != nil ||
		slices.ContainsFunc(list, func(o T) bool { return o.Check() != nil }) {
		return nil, kv.ModRev, errOrders
	}
	return list, kv.ModRev, nil
}

var errOrders = errors.New("the store holds invalid overrides")

// takeOrders saves what a majority knows. Without one the saved orders stay: this member's copy of
// the store may be old, or not read to its end after a start, and a drained server would get
// clients again.
func (s *Server) takeOrders(ctx context.Context, st cluster.Store) (changed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, localstore.SyncTimeout)
	defer cancel()
	list, _, err := storedOrders[node.ServerOrder](ctx, st, cluster.KeyOrders)
	if err != nil {
		return false, err
	}
	if changed, err = s.self.Gens.SaveOrders(list); err != nil {
		s.self.Log.Error("cannot save the administrative overrides for real servers; retrying", "error", err)
	}
	return changed && err == nil, err
}

// wasRemoved reports whether the last member with this name left by "member remove". Such a member's
// drain ends. A member lost in a recovery or restore was not removed: its drain waits for the next
// director that joins under its name.
func wasRemoved(st cluster.Store, name string) bool {
	var removed, joined cluster.Member
	kv, ok := cluster.LocalKey(st, identity.KeyRemoved+name)
	if !ok || json.Unmarshal(kv.Value, &removed) != nil {
		return false
	}
	kv, ok = cluster.LocalKey(st, rules.KeyJoins+name) // the founding member has no join record
	return !ok || json.Unmarshal(kv.Value, &joined) != nil || joined.ID == removed.ID
}
