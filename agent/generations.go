package agent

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

// known are the generations that this director has, wherever: in its copy of the store, saved for
// its workers, or only staged for a push whose end it has not heard of. After a restart without
// quorum the store's copy may lack what runs here.
type known struct {
	st     cluster.Store    // has the files of those that lack them here
	list   []api.Generation // newest first
	active int64            // 0: none
}

// Notes of generations.
const (
	noteNewest = "the newest generation on this director; the cluster has no quorum, so a newer one may " +
		"exist"
	noteHere    = "running on this director, but unknown to the other directors"
	noteUnknown = "the push may have taken effect; this cannot be verified without cluster quorum"
)

// known gathers them. It fails only if there is none and the store cannot say why.
func (s *Server) known(ctx context.Context) (*known, error) {
	k := &known{}
	add := func(g cluster.Generation, note string) {
		if !slices.ContainsFunc(k.list, func(o api.Generation) bool { return o.Number == g.Number }) {
			k.list = append(k.list, api.Generation{Generation: g, Note: note})
		}
	}
	st, serr := s.store.Get()
	sure := false
	if serr == nil {
		k.st, sure = st, localstore.Sync(ctx, st, cluster.KeyActive, localstore.SyncTimeout) == nil
		k.active = localstore.ActiveNumber(st)
		for _, g := range cluster.LocalGenerations(st).Heads() {
			add(g, "")
		}
	}
	if g, err := s.self.Gens.Active(); err == nil && g.Number > k.active {
		add(g, noteHere)
		if !sure {
			k.active = g.Number
		}
	}
	if !sure {
		s.onDisk(s.self.Gens, func(g cluster.Generation) {
			if g.Number < k.active {
				add(g, "")
			}
		})
		s.onDisk(s.self.Gens.Staged(), func(g cluster.Generation) {
			if g.Number > k.active {
				add(g, noteUnknown)
			}
		})
	}
	for i := range k.list {
		if g := &k.list[i]; g.Number == k.active && !sure {
			g.Note = noteNewest
		}
	}
	if len(k.list) == 0 && serr != nil {
		return nil, serr
	}
	slices.SortFunc(k.list, func(a, b api.Generation) int { return cmp.Compare(b.Number, a.Number) })
	return k, nil
}

// onDisk reads the intact generations of a directory.
func (s *Server) onDisk(dir *generations.Dir, take func(cluster.Generation)) {
	numbers, err := dir.List()
	if err != nil {
		s.self.Log.Warn("cannot list the saved generations", "error", err)
	}
	for _, n := range numbers {
		if g, err := dir.Load(n); err == nil {
			take(g)
		}
	}
}

// handleGenerations lists what was pushed, newest first. It needs no quorum and no store.
func (s *Server) handleGenerations(r *http.Request) (any, error) {
	k, err := s.known(r.Context())
	if err != nil {
		return nil, err
	}
	out := []api.GenerationInfo{}
	taken := map[int64]bool{}
	previous := k.previous()
	for _, g := range k.list { // newest first
		if n, ok := rollout.TakenBack(g.ID); ok {
			taken[n] = true
		}
		if !httpreq.Role(r).May(api.Admin) {
			g.Hash = "" // see handleGeneration
		}
		out = append(out, api.GenerationInfo{Number: g.Number, ID: g.ID, Author: g.Author, Time: g.Time,
			Message: g.Message,
			Main:    g.Main, Hash: g.Hash, Active: g.Number == k.active, Note: g.Note,
			TakenBack: taken[g.Number],
			Previous:  g.Number == previous})
	}
	return out, nil
}

// previous is where a rollback goes: the newest generation before the active one that is another
// and has stayed; 0: there is none. Who went back before goes further back.
func (k *known) previous() int64 {
	i := slices.IndexFunc(k.list, func(g api.Generation) bool { return g.Number == k.active })
	if i < 0 {
		return 0
	}
	active, taken := k.list[i], map[int64]bool{}
	for _, g := range k.list { // newest first
		if n, ok := rollout.TakenBack(g.ID); ok {
			taken[n] = true
		}
		if g.Number < cmp.Or(active.Again, active.Number) && g.Hash != active.Hash && !taken[g.Number] {
			return g.Number
		}
	}
	return 0
}

// handleGeneration answers one generation with its files; "active" stands for the number of the
// active one. Passwords and keys in them are for admins, and so is the hash: who has all the rest
// could try passwords until it fits.
func (s *Server) handleGeneration(r *http.Request) (any, error) {
	g, err := s.generation(r.Context(), r.PathValue("n"))
	if err == nil && !httpreq.Role(r).May(api.Admin) {
		g.Files, g.Hash = api.WithoutOrigin(config.MaskSecrets(g.Files)), ""
	}
	return g, err
}

func (s *Server) generation(ctx context.Context, word string) (none api.Generation, err error) {
	n, err := strconv.ParseInt(word, 10, 64)
	if word != "active" && (err != nil || n < 1) {
		return none, api.Errorf(api.CodeUsage, "invalid generation %q: expected a positive number or "+
			"\"active\"", word)
	}
	if st, err := s.store.Get(); err == nil && word != "active" {
		if g, err := cluster.LocalGenerations(st).Read(n); err == nil {
			return api.Generation{Generation: g}, nil
		}
	}
	k, err := s.known(ctx)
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

// handleKeep says how much of the history stays.
func (s *Server) handleKeep(*http.Request) (any, error) {
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	kv, _ := cluster.LocalKey(st, cluster.KeyKeep)
	return cluster.DecodeKeep(kv.Value), nil
}

// handleKeepSet changes that for the pushes to come.
func (s *Server) handleKeepSet(r *http.Request) (any, error) {
	var k cluster.Keep
	if err := httpreq.ReadJSON(r, &k); err != nil {
		return nil, err
	}
	if err := k.Check(); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	st, err := s.store.Get()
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
	s.self.Log.Info("history retention changed", "generations", k.Generations, "days", k.Days, "by",
		s.auth.Author(r, ""))
	return k, nil
}
