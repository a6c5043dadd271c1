package overrides

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/directors"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// Load reads the saved overrides, which stay in effect until the store has quorum.
func (s *Service) Load() {
	vips, err := s.Self.Gens.VIPOrders()
	local, localErr := s.Self.Gens.LocalOverrides()
	if err := errors.Join(err, localErr); err != nil {
		s.Self.Log.Error("cannot read the saved overrides", "error", err)
	}
	s.mu.Lock()
	s.vips, s.local = vips, local
	s.mu.Unlock()
	s.SettleConfig()
}

func (s *Service) localOverrides() generations.LocalOverrides {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.local
}

// changeLocal edits and saves the local overrides, and notifies the workers. edit must replace lists
// instead of modifying them.
func (s *Service) changeLocal(edit func(*generations.LocalOverrides) error) error {
	s.editing.Lock()
	defer s.editing.Unlock()
	old := s.localOverrides()
	next := old
	if err := edit(&next); err != nil {
		return err
	}
	if !reflect.DeepEqual(old, next) {
		if err := s.Self.Gens.SaveLocalOverrides(next); err != nil {
			return s.cannotSave(err)
		}
		s.mu.Lock()
		s.local = next
		s.mu.Unlock()
		s.unsent = true
	}
	if m := (supervisor.Message{Kind: supervisor.KindOrders}); s.unsent {
		s.unsent = errors.Join(s.Workers.Send(workers.VRRP, m), s.Workers.Send(workers.Checker, m)) != nil
	}
	return nil
}

// CloneDrain returns the drain of a host that is a clone, or nil.
func (s *Service) CloneDrain() *node.VIPOrder { return s.localOverrides().Clone }

// SetCloneDrain replaces that drain.
func (s *Service) SetCloneDrain(o *node.VIPOrder) error {
	return s.changeLocal(func(l *generations.LocalOverrides) error {
		l.Clone = o
		return nil
	})
}

func (s *Service) cannotSave(err error) error {
	return api.Errorf(api.CodeStore, "nothing was changed: cannot save the local change: %v", err).
		WithHint("%s", identity.Remedy(err, s.Self.Dir))
}

// expireLocal deletes a local drain that has expired, and an undrain whose drain has ended.
func (s *Service) expireLocal(l *generations.LocalOverrides) error {
	if l.Drain != nil && s.expired(*l.Drain) {
		l.Drain = nil
	}
	if l.Undrain != nil && !slices.ContainsFunc(s.VIPs(), l.Undrain.Same) {
		l.Undrain = nil
	}
	return nil
}

// setLocalServer sets an override for a real server on this director only.
func (s *Service) setLocalServer(cfg *config.Config, o node.ServerOrder) error {
	shared, _ := s.Self.Gens.Orders() // if they are unreadable, the worker does not apply them either
	return s.changeLocal(func(l *generations.LocalOverrides) (err error) {
		l.Servers, err = mergeServer(cfg, shared, l.Servers, o)
		old := l.Masked
		l.Masked = slices.DeleteFunc(shared, func(x node.ServerOrder) bool {
			return !overlap(cfg, o, x) &&
				!slices.ContainsFunc(old, func(y node.ServerOrder) bool { return y.Time.Equal(x.Time) })
		})
		return err
	})
}

// moveLocal drains or undrains this director without the store.
func (s *Service) moveLocal(ctx context.Context, req api.MoveRequest, o node.VIPOrder) (api.MoveAnswer, error) {
	if req.Instance != "" || req.Node != s.Self.Name() {
		return api.MoveAnswer{}, api.Errorf(api.CodeUsage, "--local can only drain or undrain this director (%s)",
			s.Self.Name()).WithHint("run the command on the director that you want to change")
	}
	if d := s.localOverrides().Dropped; d != nil {
		return api.MoveAnswer{}, api.Errorf(api.CodeConflict, "%s was %s", req.Node, d).
			WithHint("clusterctl status shows how to rejoin")
	}
	all := s.directors(ctx)
	s.examine(ctx, req, all)
	all.Orders = s.localOverrides().VIPOrders(s.VIPs())
	_, moves, err := plan(all, req, o)
	if no := (*directors.Refusal)(nil); errors.As(err, &no) {
		return api.MoveAnswer{}, api.Errorf(api.CodeConflict, "%s", no.Why).WithHint("%s", no.Todo)
	}
	answer := api.MoveAnswer{Moves: moves, Until: o.Until, Routes: sharedVIPs(all, req), Stays: stays(all, req)}
	if req.DryRun {
		return answer, nil
	}
	return answer, s.changeLocal(func(l *generations.LocalOverrides) error {
		if l.Drain, l.Undrain = &o, nil; req.Undo {
			l.Drain = nil
			for _, shared := range s.VIPs() {
				if shared.Node == o.Node && shared.Drains() {
					l.Undrain = &shared
				}
			}
		}
		return nil
	})
}

// Local returns this director's local changes without blocking.
func (s *Service) Local() api.Local {
	s.mu.Lock()
	defer s.mu.Unlock()
	return api.Local{Node: s.Self.Name(), Config: s.config, Servers: s.local.Servers, Drain: s.local.Drain,
		Undrain: s.local.Undrain}
}

// maxListed limits the local changes that one line of the status names.
const maxListed = 5

// Describe adds the overrides to a status that already has the store's part.
func (s *Service) Describe(st *api.NodeStatus) {
	st.Orders = s.localOverrides().VIPOrders(s.VIPs())
	s.describeHostFile(st)
	l := s.Local()
	if l.Empty() {
		return
	}
	lines := l.Lines()
	if n := len(lines) - maxListed; n > 0 {
		lines = append(lines[:maxListed], fmt.Sprintf("and %d more", n))
	}
	c := node.Condition{Kind: node.EventClusterLocal, Remark: !st.Store.HasQuorum,
		Text: "local changes apply to this director only: " + strings.Join(lines, "; "),
		Todo: "review them with clusterctl local show. Then either apply them to all directors with " +
			"clusterctl local adopt, or drop them with clusterctl local discard"}
	if c.Remark {
		c.Todo = "when cluster quorum returns, either apply them to all directors with clusterctl local " +
			"adopt, or drop them with clusterctl local discard"
	}
	onlyConfig := len(l.Servers) == 0 && l.Drain == nil && l.Undrain == nil
	if reload := s.reloadRemedy(); reload != "" && onlyConfig {
		c.Case, c.Todo = "reloaded", "share them with "+reload
		if c.Remark {
			c.Todo = "when cluster quorum returns, " + c.Todo
		}
	}
	st.Local, st.Conditions = &l, append(st.Conditions, c)
}

// HandleLocal lists the local changes.
func (s *Service) HandleLocal(*http.Request) (any, error) { return s.Local(), nil }

// selected returns the local changes that a request names with ?only=.
func (s *Service) selected(r *http.Request, verb string) (api.Local, error) {
	part := api.LocalPart(r.URL.Query().Get("only"))
	l := s.Local().Only(part)
	httpreq.Describe(r, "%s local changes: %s", verb, cmp.Or(strings.Join(l.Lines(), "; "), "none"))
	return l, part.Check()
}

// forget deletes the given local overrides, but not those that were set in the meantime.
func (s *Service) forget(old api.Local) error {
	return s.changeLocal(func(l *generations.LocalOverrides) error {
		l.Servers = slices.DeleteFunc(slices.Clone(l.Servers),
			func(o node.ServerOrder) bool { return slices.Contains(old.Servers, o) })
		if l.Drain == old.Drain && l.Undrain == old.Undrain {
			l.Drain, l.Undrain = nil, nil
		}
		return nil
	})
}

// HandleDiscard deletes local changes. It needs no quorum.
func (s *Service) HandleDiscard(r *http.Request) (any, error) {
	l, err := s.selected(r, "discard")
	if err == nil && l.Config != nil {
		err = s.discardConfig(r.Context())
	}
	if err != nil {
		return nil, err
	}
	return l, s.forget(l)
}

// HandleAdopt makes local overrides cluster-wide. Each stays in effect locally until the cluster's copy
// is on disk, so a failure loses nothing and the request can be repeated.
func (s *Service) HandleAdopt(r *http.Request) (any, error) {
	l, err := s.selected(r, "adopt")
	if l.Config = nil; err != nil || l.Empty() {
		return l, err
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	by := s.Auth.Author(r, "")
	if err := s.adoptServers(ctx, st, l.Servers, by); err != nil {
		return nil, err
	}
	if o := cmp.Or(l.Drain, l.Undrain); o != nil {
		shared := *o
		shared.By, shared.Time, shared.Local = by, s.Self.Now().UTC(), false
		if _, err = s.move(ctx, st, api.MoveRequest{Node: o.Node, Undo: l.Drain == nil, Force: true}, shared); err == nil {
			_, err = s.saveVIPs(ctx, st)
		}
		if err != nil {
			return nil, err
		}
	}
	return l, s.forget(l)
}

func (s *Service) adoptServers(ctx context.Context, st cluster.Store, local []node.ServerOrder, by string) error {
	if len(local) == 0 {
		return nil
	}
	active, err := s.Self.ActiveConfig()
	running, runningErr := s.Self.RunningConfig()
	if err := cmp.Or(err, runningErr); err != nil {
		return err
	}
	var list []node.ServerOrder
	for _, o := range local {
		if o.By, o.Local = by, false; len(node.ServersOf(active, o)) > 0 {
			list = append(list, o)
		} else if len(node.ServersOf(running, o)) > 0 {
			return api.Errorf(api.CodeConflict, "real server %s exists only in the local configuration", o.Server).
				WithHint("first run clusterctl local adopt config")
		}
	}
	if err := checkConflicts(ctx, st, active, s.localOverrides().Masked, list); err != nil {
		return err
	}
	if err := s.storeServers(ctx, st, active, list...); err != nil {
		return err
	}
	_, err = s.SaveServers(ctx, st)
	return err
}

// checkConflicts refuses to adopt an override if the cluster has a different one for the same server, which
// this director did not have when the local one was set.
func checkConflicts(ctx context.Context, st cluster.Store, cfg *config.Config, known, adopt []node.ServerOrder) error {
	shared, _, err := Read[node.ServerOrder](ctx, st, cluster.KeyOrders)
	if err != nil && !errors.Is(err, errInvalid) {
		return err
	}
	for _, other := range shared {
		sameTime := func(o node.ServerOrder) bool { return o.Time.Equal(other.Time) }
		if slices.ContainsFunc(known, sameTime) || slices.ContainsFunc(adopt, sameTime) {
			continue
		}
		for _, o := range adopt {
			if overlap(cfg, o, other) && (o.Mode != other.Mode || !reflect.DeepEqual(o.Weight, other.Weight)) {
				return api.Errorf(api.CodeConflict, "the cluster did not adopt your local overrides, "+
					"because real server %s has a newer cluster-wide override (%s)", other.Server, other.String()).
					WithHint("to keep the cluster's override, run clusterctl local discard rs. To use " +
						"yours instead, make it the newer one: set it again with --local, then rerun " +
						"clusterctl local adopt")
			}
		}
	}
	return nil
}
