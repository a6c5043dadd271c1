package localstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
)

// SyncTimeout is enough for an election, and well below the timeout of clusterctl.
const SyncTimeout = 5 * time.Second

// Sync reads key through the leader. Afterwards the local replica has every write that was
// acknowledged before. It fails without quorum.
func Sync(ctx context.Context, st cluster.Store, key string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err := st.Get(ctx, key); !errors.Is(err, cluster.ErrNotFound) {
		return err
	}
	return nil
}

// ClusterInfo reads the cluster's name and ID.
func ClusterInfo(ctx context.Context, st cluster.Store) (api.ClusterInfo, error) {
	var info api.ClusterInfo
	kv, err := st.Get(ctx, identity.KeyCluster)
	if err != nil {
		return info, fmt.Errorf("read %s: %w", identity.KeyCluster, err)
	}
	if err := json.Unmarshal(kv.Value, &info); err != nil {
		return info, fmt.Errorf("stored %s: %w", identity.KeyCluster, err)
	}
	return info, nil
}

// ActiveNumber returns the active generation according to the local replica.
func ActiveNumber(st cluster.Store) int64 {
	kv, _ := cluster.LocalKey(st, cluster.KeyActive)
	p, _ := cluster.LocalGenerations(st).Newest(kv)
	return p.Number
}

// RevokeTokens deletes all join tokens, and applies more with them.
func RevokeTokens(ctx context.Context, st cluster.Store, more ...cluster.Op) error {
	kvs, _, err := st.Range(ctx, identity.KeyTokens)
	if err != nil || len(kvs)+len(more) == 0 {
		return err
	}
	for _, kv := range kvs {
		more = append(more, cluster.Op{Key: kv.Key})
	}
	for part := range slices.Chunk(more, cluster.MaxTxnOps) {
		if _, err := st.Txn(ctx, cluster.Txn{Then: part}); err != nil {
			return err
		}
	}
	return nil
}

// nameRemovedRouters rewrites the conditions about foreign VRRP routers that advertise from the
// address of a removed member. The vrrp worker, which raises them, knows only the current members.
func nameRemovedRouters(conditions []node.Condition, members []cluster.Member, st cluster.Store) {
	for i := range conditions {
		c := &conditions[i]
		addr, err := netip.ParseAddr(c.Peer)
		if c.Case != node.CaseForeign || err != nil || slices.ContainsFunc(members, hasHost(addr)) {
			continue
		}
		if name := lastRemovedAt(st, addr); name != "" {
			c.Text += fmt.Sprintf("; %v was the address of %s, which was removed from the cluster", addr, name)
			c.Todo = fmt.Sprintf("stop clusterd on %[1]s. Do not add %[1]s as a peer, because it could "+
				"take the VIP with an outdated configuration. If the address no longer belongs to %[1]s, "+
				"the sender is another router: %[2]s", name, strings.TrimPrefix(c.Todo, node.IfRemovedDirector))
		}
	}
}

// lastRemovedAt returns the name of the most recently removed member with this address, or "".
func lastRemovedAt(st cluster.Store, addr netip.Addr) (name string) {
	var newest int64
	removed, _ := st.LocalRange(identity.KeyRemoved)
	for _, kv := range removed {
		var m cluster.Member
		if json.Unmarshal(kv.Value, &m) == nil && hasHost(addr)(m) && kv.ModRev > newest {
			name, newest = m.Name, kv.ModRev
		}
	}
	return name
}
