package agent

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
)

// takeKeys saves what a majority knows, for the vrrp worker. Without one the saved keys stay: the
// others go on to take them until this director has the next ones.
func (s *Server) takeKeys(ctx context.Context, st cluster.Store) (changed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, localstore.SyncTimeout)
	defer cancel()
	kv, err := st.Get(ctx, cluster.KeyAdvertKeys)
	if errors.Is(err, cluster.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	k, err := readKeys(kv)
	if err == nil {
		changed, err = s.self.Gens.SaveAdvertKeys(k)
	}
	if err != nil {
		s.self.Log.Error("cannot save the advert signing keys; retrying", "error", err)
	}
	return changed && err == nil, err
}

func readKeys(kv cluster.KV) (k node.AdvertKeys, err error) {
	if err = json.Unmarshal(kv.Value, &k); err == nil {
		err = k.Check()
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", cluster.KeyAdvertKeys, err)
	}
	return k, err
}

// turnKeys takes the next step with the keys for adverts if every director has taken the last one.
func (s *Server) turnKeys(ctx context.Context, st cluster.Store, all []health.Report) {
	if rules.Understood(st, 5, "") != nil {
		return
	}
	kv, have := cluster.LocalKey(st, cluster.KeyAdvertKeys)
	is, err := readKeys(kv)
	if have && err != nil {
		s.self.Log.Error("cannot read the advert signing keys", "error", err)
		return
	}
	var members []node.KeyHolder
	for _, r := range all {
		members = append(members, node.KeyHolder{ID: r.Member.ID, Witness: r.Member.Witness,
			Step: keysOf(r.Status)})
	}
	var secret [node.AdvertSecret]byte
	_, _ = rand.Read(secret[:]) // it never fails
	next, due := is.Next(s.self.Now(), members, secret)
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, localstore.Timeout)
	defer cancel()
	if _, err = st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyAdvertKeys, kv.ModRev, next)); err != nil {
		s.self.Log.Warn("cannot update the advert signing keys; retrying", "error", err)
		return
	}
	s.self.Log.Info("updated the advert signing keys",
		"step", next.Number, "keys", len(next.Keys), "signs", next.Active)
}

// wantsKeys says whether the first keys are still to be made, or somebody has left who knows one.
func wantsKeys(st cluster.Store) bool {
	kv, have := cluster.LocalKey(st, cluster.KeyAdvertKeys)
	if rules.Understood(st, 5, "") != nil {
		return false
	}
	k, err := readKeys(kv)
	members := st.Status().Members
	return !have || err == nil && k.KnownTo(func(id uint64) bool {
		return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == id })
	})
}

// keysOf is the step that the vrrp worker of a director has; -1: it does not say.
func keysOf(st *api.NodeStatus) int64 {
	if st != nil {
		for _, w := range st.Workers {
			if w.Worker == "vrrp" && w.Alive {
				return w.Keys
			}
		}
	}
	return -1
}

// noKeys refuses a configuration that needs them.
func noKeys(cfg *config.Config) config.Diagnostic {
	return config.Diagnostic{Severity: config.Error, Code: "no-key", Pos: cfg.Cluster.SignAdverts.Pos,
		Keyword: "sign_adverts", Message: "this director has no advert signing keys yet",
		Hint: "the keys are created a few seconds after all directors run this version: clusterctl status " +
			"shows the versions"}
}
