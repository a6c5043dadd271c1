package configs

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/node/host/generations"
)

// history lists every generation that this director has: in its replica, saved for its workers, or
// staged for a push with unknown outcome. After a restart without quorum, the replica may lack the
// running one.
type history struct {
	st     cluster.Store    // has the files that list omits
	list   []api.Generation // newest first
	active int64            // 0: none
}

// Notes of generations.
const (
	noteNewest  = "this director has no cluster quorum and is showing its saved copy; a newer generation may exist"
	noteHere    = "this generation exists only on this director"
	noteUnknown = "the push may have taken effect, but that cannot be verified without cluster quorum"
)

// readHistory collects the generations. It fails only if there are none and the store is closed.
func (s *Service) readHistory(ctx context.Context) (*history, error) {
	k := &history{}
	add := func(g cluster.Generation, note string) {
		if !slices.ContainsFunc(k.list, func(o api.Generation) bool { return o.Number == g.Number }) {
			k.list = append(k.list, api.Generation{Generation: g, Note: note})
		}
	}
	st, serr := s.Store.Get()
	synced := false
	if serr == nil {
		k.st, synced = st, localstore.Sync(ctx, st, cluster.KeyActive, localstore.SyncTimeout) == nil
		k.active = localstore.ActiveNumber(st)
		for _, g := range cluster.LocalGenerations(st).Heads() {
			add(g, "")
		}
	}
	if g, err := s.Self.Gens.Active(); err == nil && g.Number > k.active {
		add(g, noteHere)
		if !synced {
			k.active = g.Number
		}
	}
	if !synced {
		s.onDisk(s.Self.Gens, func(g cluster.Generation) {
			if g.Number < k.active {
				add(g, "")
			}
		})
		s.onDisk(s.Self.Gens.Staged(), func(g cluster.Generation) {
			if g.Number > k.active {
				add(g, noteUnknown)
			}
		})
	}
	for i := range k.list {
		if g := &k.list[i]; g.Number == k.active && !synced {
			g.Note = noteNewest
		}
		if g := &k.list[i]; g.Number == k.active && s.Overrides.Local().Config != nil {
			g.Note = s.Self.Name() + " runs a local configuration instead; to print it: clusterctl get --local"
		}
	}
	if len(k.list) == 0 && serr != nil {
		return nil, serr
	}
	slices.SortFunc(k.list, func(a, b api.Generation) int { return cmp.Compare(b.Number, a.Number) })
	return k, nil
}

// onDisk reads the intact generations of a directory.
func (s *Service) onDisk(dir *generations.Dir, take func(cluster.Generation)) {
	numbers, err := dir.List()
	if err != nil {
		s.Self.Log.Warn("cannot list the saved generations", "error", err)
	}
	for _, n := range numbers {
		if g, err := dir.Load(n); err == nil {
			take(g)
		}
	}
}

// HandleGenerations lists the generations, newest first. It works without quorum and without the
// store.
func (s *Service) HandleGenerations(r *http.Request) (any, error) {
	k, err := s.readHistory(r.Context())
	if err != nil {
		return nil, err
	}
	out := []api.GenerationInfo{}
	previous, rolledBack := k.previous(), k.rolledBack()
	for _, g := range k.list {
		if !httpreq.Role(r).May(api.Admin) {
			g.Hash = "" // see HandleGeneration
		}
		out = append(out, api.GenerationInfo{Number: g.Number, ID: g.ID, Author: g.Author, Time: g.Time,
			Message: g.Message,
			Main:    g.Main, Hash: g.Hash, Active: g.Number == k.active, Note: g.Note,
			TakenBack: rolledBack[g.Number],
			Previous:  g.Number == previous})
	}
	return out, nil
}

// rolledBack returns the generations that were rolled back automatically.
func (k *history) rolledBack() map[int64]bool {
	numbers := map[int64]bool{}
	for _, g := range k.list {
		if n, ok := rollout.TakenBack(g.ID); ok {
			numbers[n] = true
		}
	}
	return numbers
}

// previous returns the target of a rollback, or 0: the newest generation before the active one that
// differs from it and was not rolled back. A repeated rollback goes further back.
func (k *history) previous() int64 {
	i := slices.IndexFunc(k.list, func(g api.Generation) bool { return g.Number == k.active })
	if i < 0 {
		return 0
	}
	active, rolledBack := k.list[i], k.rolledBack()
	for _, g := range k.list { // newest first
		if g.Number < cmp.Or(active.Again, active.Number) && g.Hash != active.Hash && !rolledBack[g.Number] {
			return g.Number
		}
	}
	return 0
}

// HandleGeneration returns one generation with its files; "active" names the active one. Only
// admins see the secrets and the hash, which would let others test guessed passwords.
func (s *Service) HandleGeneration(r *http.Request) (any, error) {
	g, err := s.generation(r.Context(), r.PathValue("n"))
	if err == nil && !httpreq.Role(r).May(api.Admin) {
		g.Files, g.Hash = api.WithoutOrigin(config.TagSecrets(g.Vault())), ""
	}
	return g, err
}

func (s *Service) generation(ctx context.Context, word string) (none api.Generation, err error) {
	if word == "local" {
		local, err := s.localConfig()
		if err != nil {
			return none, err
		}
		return api.Generation{Generation: local.Content}, nil
	}
	n, err := strconv.ParseInt(word, 10, 64)
	if word != "active" && (err != nil || n < 1) {
		return none, api.Errorf(api.CodeUsage, "invalid generation %q: expected a positive number or "+
			"\"active\"", word)
	}
	if st, err := s.Store.Get(); err == nil && word != "active" {
		if g, err := cluster.LocalGenerations(st).Read(n); err == nil {
			return api.Generation{Generation: g}, nil
		}
	}
	k, err := s.readHistory(ctx)
	if err != nil {
		return none, err
	}
	if word == "active" {
		if n = k.active; n == 0 {
			return none, api.Errorf(api.CodeNotFound,
				"no configuration has been pushed yet").WithHint("clusterctl push keepalived.conf")
		}
	}
	for _, g := range k.list {
		if g.Number == n && g.Files == nil {
			g.Generation, err = cluster.LocalGenerations(k.st).Read(n)
		}
		if g.Number == n {
			return g, err
		}
	}
	return none, api.Errorf(api.CodeNotFound, "there is no generation %d",
		n).WithHint("clusterctl history lists them")
}

// HandleRetention returns the history retention.
func (s *Service) HandleRetention(*http.Request) (any, error) {
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	kv, _ := cluster.LocalKey(st, cluster.KeyKeep)
	return cluster.DecodeKeep(kv.Value), nil
}

// HandleSetRetention changes the history retention for future pushes.
func (s *Service) HandleSetRetention(r *http.Request, k cluster.Keep) (any, error) {
	if err := k.Check(); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	if err := rules.Understood(st, 2, "history retention"); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	if _, err := st.Txn(ctx, cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyKeep,
		Value: cluster.JSON(k)}}}); err != nil {
		return nil, err
	}
	s.Self.Log.Info("history retention changed", "generations", k.Generations, "days", k.Days, "by",
		s.Auth.Author(r, ""))
	return k, nil
}
