package enroll

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/agent/backup"
	"quorate/agent/identity"
	"quorate/agent/internal/keywords"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/program/memberkey"
	"quorate/node/host/judge"
	"quorate/node/host/netns"
	"quorate/node/host/statedir"
)

// livingMembers are those members of a backup that still run: whoever answers at the address has
// the key.
func livingMembers(id *identity.Identity, members []cluster.Member) (names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() {
			cfg := memberkey.ClientTLS(id.Cert, m.Key, identity.ProtoHTTP,
				func() error { return errForeignKey })
			c, err := (&tls.Dialer{NetDialer: &net.Dialer{}, Config: cfg}).DialContext(ctx, "tcp", m.Address)
			if err == nil {
				_ = c.Close()
				mu.Lock()
				names = append(names, m.Name)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(names)
	return names
}

// restore makes id that of the first member of a new cluster with the content of a backup.
func restore(o InitOptions, id *identity.Identity) (content []cluster.Op, err error) {
	if content, err = restored(o.Backup, id, o.Now); err != nil {
		return nil, err
	}
	if id.Cert, err = memberkey.Certificate(id.Key, id.Name); err != nil {
		return nil, err
	}
	if alive := livingMembers(id, o.Backup.Members); len(alive) > 0 && !o.Force {
		return nil, api.Errorf(api.CodeConflict, "the cluster that this backup came from is still running on %s",
			strings.Join(alive, ", ")).
			WithHint("a restore would create a second cluster with the same VIPs. Stop clusterd on the " +
				"old directors first, or use clusterctl join instead. If this host is on an isolated " +
				"network, add --force")
	}
	// It is alone, so that nobody's unicast_peer can be wrong.
	for _, m := range o.Backup.Members {
		if m.Name == id.Name {
			id.ID = m.ID // see formerID
		}
	}
	return content, nil
}

// restored returns the initial content of the new cluster; see backup.Plan. The old members are
// recorded as lost, so that one that comes back is told how to rejoin.
func restored(b *backup.Backup, id *identity.Identity, now time.Time) ([]cluster.Op, error) {
	if err := b.CheckSchema(); err != nil {
		return nil, err
	}
	ops := b.Plan(now).Ops
	rec := api.Recovery{By: id.Name, Time: now.UTC().Truncate(time.Second), Lost: b.Members, Backup: b.Time}
	return append(ops, cluster.Op{Key: identity.KeyRecovered, Value: cluster.JSON(rec)}), nil
}

// FormerID is the id of the member of a restored cluster that had this name and host. Its
// successor gets it, and with it the place in what was pushed (Generation.MadeFor), unless a member
// has moved: then somebody's unicast_peer is wrong, and a push has to come first. Members of that
// cluster know each other by other keys.
func FormerID(r *api.Recovery, members []cluster.Member, joins cluster.Member) uint64 {
	if r == nil || r.Backup.IsZero() {
		return 0
	}
	id := uint64(0)
	for _, m := range append(slices.Clone(members), joins) {
		i := slices.IndexFunc(r.Lost, func(o cluster.Member) bool {
			return o.Name == m.Name && api.HostOf(o) == api.HostOf(m)
		})
		if i < 0 {
			return 0
		}
		id = r.Lost[i].ID
	}
	return id
}

// initialSchema returns the store schema version of a new cluster. A restored new keyword keeps older
// releases out, as its push did.
func initialSchema(o InitOptions, content []cluster.Op) int {
	version := rules.Initial(content)
	if o.Backup != nil {
		if cfg := activeConfig(o.Backup, o.Name); cfg != nil {
			need, _ := keywords.Schema(cfg)
			version = max(version, need)
		}
	}
	return version
}

// activeConfig returns a backup's active configuration for one director, or nil.
func activeConfig(b *backup.Backup, name string) *config.Config {
	var all cluster.Generations
	var active cluster.Pointer
	for _, kv := range b.KVs {
		if strings.HasPrefix(kv.Key, cluster.PrefixGenerations) {
			all = append(all, kv)
		}
		if kv.Key == cluster.KeyActive {
			active, _ = cluster.DecodePointer(kv.Value)
		}
	}
	slices.SortFunc(all, func(a, b cluster.KV) int { return strings.Compare(a.Key, b.Key) })
	g, err := all.Read(active.Number)
	if err != nil {
		return nil // nothing was pushed, or clusterctl status says what is wrong with it
	}
	cfg, _ := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: name})
	return cfg
}

// unfit is what keeps this host from running the whole configuration that a backup makes active. A
// push would have been refused for it.
func unfit(b *backup.Backup, name, stateDir string) (out config.Diagnostics) {
	cfg := activeConfig(b, name)
	if cfg == nil {
		return nil
	}
	found := judge.Forbidden(judge.ErrandsOf(cfg), statedir.Policy(stateDir), name)
	if have, err := netns.Networks(cfg.Global.NetNamespace.V); err == nil {
		found = append(found, judge.All(cfg, have, name)...)
	}
	for _, d := range found {
		if d.Severity == config.Error {
			out = append(out, d)
		}
	}
	out.Sort()
	return out
}
