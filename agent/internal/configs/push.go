package configs

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"quorate/agent/internal/auth"
	"quorate/agent/internal/follower"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/peers"
	"quorate/agent/internal/workers"
	"quorate/agent/push"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
)

// Service serves the requests about configurations.
type Service struct {
	Self      *local.Self
	Store     *localstore.Manager
	Auth      *auth.Authenticator
	Workers   *workers.Set
	Peers     *peers.Set
	Follower  *follower.Follower
	Overrides *overrides.Service
	Pushes    *push.Director
	// Interfaces lists the addresses of each interface in a network namespace.
	Interfaces func(namespace string) (map[string][]netip.Prefix, error)
}

// HandlePush streams the progress of a push as one PushEvent per line. A file that fails this
// director's own checks is refused with status 422 instead.
func (s *Service) HandlePush(r *http.Request, q api.PushRequest) (any, error) {
	var err error
	if q.Known, err = api.Unbundle(q.Packed, &q.Main, &q.Files); err != nil {
		return nil, err
	}
	q.Packed = nil
	if len(q.Path) > 4096 {
		return nil, api.Errorf(api.CodeUsage, "push: the path is too long (%d characters)", len(q.Path))
	}
	if q.ID == "" || len(q.ID) > 64 {
		return nil, api.Errorf(api.CodeUsage,
			"push: the request needs an id of 1 to 64 characters, so that a retry can be recognized")
	}
	if q.Adopt {
		if err := s.fillFromLocal(&q); err != nil {
			return nil, err
		}
	} else if q.Again > 0 {
		g, err := s.generation(r.Context(), strconv.FormatInt(q.Again, 10))
		if err != nil {
			return nil, err
		}
		q.Main, q.Files, q.Again = g.Main, g.Files, cmp.Or(g.Again, g.Number)
	} else {
		q.Files = config.Files(q.Files).Decoded() // for clients other than clusterctl
	}
	if _, ok := q.Files[q.Main]; !ok {
		return nil, api.Errorf(api.CodeUsage, "push: main file %q is missing from the request "+
			"(files sent: %d)", q.Main,
			len(q.Files))
	}
	q.Author = s.Auth.Author(r, q.Author)
	httpreq.Describe(r, "push %s", strings.TrimSpace(q.Path+" "+q.Message))
	if q.Again == 0 && config.HasMasks(q.Files) { // a rollback keeps what was accepted before
		if q.Files, err = s.restoreSecrets(r.Context(), q.Main, q.Files); err != nil {
			return nil, err
		}
		q.Known = cluster.Generation{}
	}
	run, err := s.Pushes.BeginWith(r.Context(), q, s.Self.Gens.Cache)
	if err != nil {
		return nil, err
	}
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		enc, rc := json.NewEncoder(w), http.NewResponseController(w)
		run(func(e api.PushEvent) {
			if e.Error != nil {
				e.Error = s.Store.Explain(e.Error)
			} else if e.Step == "done" && s.Overrides.Local().Config != nil {
				s.Follower.Step(rollout.Changed{})
				s.Overrides.SettleConfig()
			}
			_ = enc.Encode(e)                           // fails only if the client has disconnected
			if e.Step != "done" && e.Step != "failed" { // the outcome is sent after it is audited
				_ = rc.Flush()
			}
		})
	}, nil
}

// HandleWithdraw drops the staged files of a push that changed nothing.
func (s *Service) HandleWithdraw(_ *http.Request, req push.WithdrawRequest) (any, error) {
	s.Follower.Step(rollout.Withdrawn{Hash: req.Hash})
	return struct{}{}, nil
}

// HandleConfirm makes a provisional generation permanent.
func (s *Service) HandleConfirm(r *http.Request, q api.ConfirmRequest) (any, error) {
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	return push.Confirm(r.Context(), st, q)
}
