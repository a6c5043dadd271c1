package overrides

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/connsync"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/peers"
	"quorate/agent/internal/workers"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/generations"
)

// Service serves and follows the overrides.
type Service struct {
	Self     *local.Self
	Store    *localstore.Manager
	Auth     *auth.Authenticator
	Workers  *workers.Set
	Fleet    *fleet.Members
	ConnSync *connsync.Service
	Peers    *peers.Set
	// Generation reports how far this director has followed the store.
	Generation func() api.GenerationStatus
	// Reconfigured is called after the local configuration has changed.
	Reconfigured func()

	savingServers, savingVIPs sync.Mutex // held from reading the store until the copy is on disk

	keepingVIPs   sync.Mutex                // held while that copy is written
	vipsChangedAt atomic.Pointer[time.Time] // see settleTime
	storing       atomic.Bool               // see StoreAutomatic

	editing sync.Mutex // serialises changes of local, and guards unsent
	unsent  bool       // a worker has not been notified of the last change

	configuring sync.Mutex // serialises changes of the local configuration, and guards compared
	compared    progress

	watchingFile sync.Mutex // guards file
	file         hostFile

	// These values are replaced on change, because statuses share them.
	mu   sync.Mutex
	vips []node.VIPOrder // the cluster's VIP overrides, as saved
	// unstored are this director's automatic failovers that are in force, but were not read back from the store yet.
	unstored []node.VIPOrder
	local    generations.LocalOverrides
	config   *api.LocalConfig // nil without a local configuration
	edited   *node.Condition  // see watchHostFile
	// converted says that this director has a keepalived.conf of its own.
	converted bool
}

// HandleServer stores an override for a real server. It applies until the next one
// for that server; mode "ready" without a weight clears it.
func (s *Service) HandleServer(r *http.Request, o node.ServerOrder) (any, error) {
	o.By, o.Why, o.Time = s.Auth.Author(r, o.By), api.Printable(o.Why, 200), s.Self.Now().UTC()
	httpreq.Describe(r, "real server %s: %s", o.Server, o.String())
	if err := o.Check(); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	read := s.Self.ActiveConfig
	if o.Local {
		read = s.Self.RunningConfig
	}
	cfg, err := read()
	if err != nil {
		return nil, err
	}
	covered := node.ServersOf(cfg, o)
	if len(covered) == 0 {
		of := ""
		if o.Service != "" {
			of = " in " + o.Service
		}
		return nil, api.Errorf(api.CodeNotFound, "there is no real server %s%s", o.Server,
			of).WithHint("clusterctl services lists them")
	}
	if o.Local {
		return covered, s.setLocalServer(cfg, o)
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	if err := s.storeServers(ctx, st, cfg, o); err != nil {
		return nil, err
	}
	s.Self.Log.Info("administrative override for a real server", "server", o.Server, "order", o.String())
	return covered, nil
}

// storeServers adds overrides to those of the cluster, in one transaction.
func (s *Service) storeServers(ctx context.Context, st cluster.Store, cfg *config.Config,
	add ...node.ServerOrder) error {
	for {
		list, rev, err := Read[node.ServerOrder](ctx, st, cluster.KeyOrders)
		if errors.Is(err, errInvalid) { // repair the list from the local copy
			list, err = s.Self.Gens.Orders()
		}
		for i := 0; i < len(add) && err == nil; i++ {
			list, err = mergeServer(cfg, nil, list, add[i])
		}
		if err != nil {
			return err
		}
		if res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyOrders, rev, list)); err != nil || res.Succeeded {
			return err
		}
	}
}

// overlap reports whether two overrides apply to a common real server.
func overlap(cfg *config.Config, a, b node.ServerOrder) bool {
	covered := node.ServersOf(cfg, a)
	return slices.ContainsFunc(node.ServersOf(cfg, b), func(x string) bool { return slices.Contains(covered, x) })
}

// mergeServer returns a copy of list with o added. The list takes precedence over the overrides in below.
func mergeServer(cfg *config.Config, below, list []node.ServerOrder, o node.ServerOrder) ([]node.ServerOrder, error) {
	covered := node.ServersOf(cfg, o)
	isPlain := func(o node.ServerOrder) bool { return o.Mode == "ready" && o.Weight == nil }
	// A "ready" that clears no override is stored for a while, so that the directors restore a lowered weight.
	signals := !o.Local && !slices.ContainsFunc(list, func(old node.ServerOrder) bool {
		return !isPlain(old) && overlap(cfg, o, old)
	})
	all := slices.Concat(below, list)
	list = slices.DeleteFunc(slices.Clone(list), func(old node.ServerOrder) bool {
		masked := func(x node.ServerOrder) bool { return !isPlain(x) && overlap(cfg, old, x) }
		return isPlain(old) && o.Time.Sub(old.Time) > time.Minute && !slices.ContainsFunc(all, masked)
	})
	// Drop overrides that the new one covers completely, or whose server is no longer configured.
	list = slices.DeleteFunc(list, func(old node.ServerOrder) bool {
		return !slices.ContainsFunc(node.ServersOf(cfg, old), func(x string) bool { return !slices.Contains(covered, x) })
	})
	masks := slices.ContainsFunc(slices.Concat(below, list), func(old node.ServerOrder) bool { return overlap(cfg, o, old) })
	if !isPlain(o) || masks || signals {
		list = append(list, o.PerService(cfg)...)
	}
	if len(list) > rules.MaxOrders {
		return nil, api.Errorf(api.CodeUsage, "too many real server overrides; the limit is %d",
			rules.MaxOrders).WithHint("make the change in the configuration file and push it")
	}
	return list, nil
}

// SaveServers copies the real server overrides to disk. Without quorum the saved ones stay: the
// local replica may be stale or still loading, and a drained server would get clients again.
func (s *Service) SaveServers(ctx context.Context, st cluster.Store) (changed bool, err error) {
	s.savingServers.Lock()
	defer s.savingServers.Unlock()
	ctx, cancel := context.WithTimeout(ctx, localstore.SyncTimeout)
	defer cancel()
	list, _, err := Read[node.ServerOrder](ctx, st, cluster.KeyOrders)
	if err != nil {
		return false, err
	}
	if changed, err = s.Self.Gens.SaveOrders(list); err != nil {
		s.Self.Log.Error("cannot save the administrative overrides for real servers; retrying", "error", err)
	}
	return changed && err == nil, err
}

var errInvalid = errors.New("the store holds invalid overrides")

// Read returns a list of overrides and its revision.
func Read[T interface{ Check() error }](ctx context.Context, st cluster.Store,
	key string) (list []T, rev int64, err error) {
	kv, err := st.Get(ctx, key)
	if errors.Is(err, cluster.ErrNotFound) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, fmt.Errorf("cannot access the cluster store: %w", err)
	}
	if json.Unmarshal(kv.Value, &list) != nil ||
		slices.ContainsFunc(list, func(o T) bool { return o.Check() != nil }) {
		return nil, kv.ModRev, errInvalid
	}
	return list, kv.ModRev, nil
}
