package advertkeys

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/node"
)

// Keeper handles the keys on one director.
type Keeper struct{ Self *local.Self }

// Save copies the keys to disk. Without quorum the saved keys stay; the other directors accept them
// until this one has the next ones.
func (k *Keeper) Save(ctx context.Context, st cluster.Store) (changed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, localstore.SyncTimeout)
	defer cancel()
	kv, err := st.Get(ctx, cluster.KeyAdvertKeys)
	if errors.Is(err, cluster.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	keys, err := decode(kv)
	if err == nil {
		changed, err = k.Self.Gens.SaveAdvertKeys(keys)
	}
	if err != nil {
		k.Self.Log.Error("cannot save the advert signing keys; retrying", "error", err)
	}
	return changed && err == nil, err
}

func decode(kv cluster.KV) (k node.AdvertKeys, err error) {
	if err = json.Unmarshal(kv.Value, &k); err == nil {
		err = k.Check()
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", cluster.KeyAdvertKeys, err)
	}
	return k, err
}

// Rotate takes the next step of the rotation if every director has completed the last one.
func (k *Keeper) Rotate(ctx context.Context, st cluster.Store, all []health.Report) {
	if rules.Understood(st, 5, "") != nil {
		return
	}
	kv, have := cluster.LocalKey(st, cluster.KeyAdvertKeys)
	current, err := decode(kv)
	if have && err != nil {
		k.Self.Log.Error("cannot read the advert signing keys", "error", err)
		return
	}
	var members []node.KeyHolder
	for _, r := range all {
		members = append(members, node.KeyHolder{ID: r.Member.ID, Witness: r.Member.Witness,
			Step: stepOf(r.Status)})
	}
	var secret [node.AdvertSecret]byte
	_, _ = rand.Read(secret[:]) // it never fails
	next, due := current.Next(k.Self.Now(), members, secret)
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, localstore.Timeout)
	defer cancel()
	if _, err = st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyAdvertKeys, kv.ModRev, next)); err != nil {
		k.Self.Log.Warn("cannot update the advert signing keys; retrying", "error", err)
		return
	}
	k.Self.Log.Info("updated the advert signing keys",
		"step", next.Number, "keys", len(next.Keys), "signs", next.Active)
}

// Urgent reports whether there are no keys yet, or a former member knows one.
func Urgent(st cluster.Store) bool {
	kv, have := cluster.LocalKey(st, cluster.KeyAdvertKeys)
	if rules.Understood(st, 5, "") != nil {
		return false
	}
	k, err := decode(kv)
	members := st.Status().Members
	return !have || err == nil && k.KnownTo(func(id uint64) bool {
		return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == id })
	})
}

// stepOf returns the rotation step that a director's vrrp worker reports, or -1.
func stepOf(st *api.NodeStatus) int64 {
	if st != nil {
		for _, w := range st.Workers {
			if w.Worker == "vrrp" && w.Alive {
				return w.Keys
			}
		}
	}
	return -1
}
