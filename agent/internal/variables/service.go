package variables

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/push"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
)

// Service has the handlers.
type Service struct {
	Store  *localstore.Manager
	Pushes *push.Director
}

// HandleList returns all variables.
func (s *Service) HandleList(r *http.Request) (any, error) {
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	all, _, err := read(ctx, st)
	return all, err
}

// HandleSet sets or deletes one variable.
func (s *Service) HandleSet(r *http.Request, req api.VariableRequest) (any, error) {
	if req.Value == "" {
		httpreq.Describe(r, "var delete %s", req.Name)
	} else {
		httpreq.Describe(r, "var set %s %q", req.Name, req.Value)
	}
	if err := api.CheckVariableName(req.Name); err != nil {
		return nil, err
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	for { // until no other write comes between the read and the transaction
		all, rev, err := read(ctx, st)
		if err != nil {
			return nil, err
		}
		if err := apply(all, req); err != nil {
			return nil, err
		}
		if len(all) == 0 && rev == 0 {
			return all, nil // deleting nothing must not raise the schema version
		}
		if err := s.Pushes.RaiseSchema(ctx, st, rules.NewFeatures, "variables", false); err != nil {
			return nil, err
		}
		res, err := st.Txn(ctx, cluster.CompareAndSwap(rules.KeyVariables, rev, all))
		if err != nil || res.Succeeded {
			return all, err
		}
	}
}

func read(ctx context.Context, st cluster.Store) (all api.Variables, rev int64, err error) {
	kv, err := st.Get(ctx, rules.KeyVariables)
	if err == nil {
		err = json.Unmarshal(kv.Value, &all)
	} else if errors.Is(err, cluster.ErrNotFound) {
		err = nil
	}
	if all == nil {
		all = api.Variables{}
	}
	return all, kv.ModRev, err
}

func apply(all api.Variables, req api.VariableRequest) error {
	if is := all[req.Name]; req.If != nil && *req.If != is {
		return api.Errorf(api.CodeConflict, "variable %s is %q, not %.1024q", req.Name, is, *req.If).
			WithHint("nothing was changed")
	}
	if all[req.Name] = req.Value; req.Value == "" {
		delete(all, req.Name)
	}
	return all.Check()
}
