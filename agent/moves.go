package agent

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/node/directors"
)

// handleMove drains a director, has one take an instance, or ends such an order. What decides who
// owns an address is VRRP, to which the directors are told to give other priorities.
func (s *Server) handleMove(r *http.Request) (any, error) {
	var req api.MoveRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	httpreq.Describe(r, "%s", req)
	if req.Node == "" && req.Instance == "" || req.For < 0 {
		return nil, api.Errorf(api.CodeUsage,
			"a drain or failover must name a director or an instance, and its duration must not be negative")
	}
	o := node.VIPOrder{Node: req.Node, By: s.author(r, req.By), Why: api.OneLine(req.Why, 200),
		Time: s.self.Now().UTC()}
	if req.For > 0 {
		o.Until = o.Time.Add(req.For)
	}
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	move := func(req api.MoveRequest) (api.MoveAnswer, error) {
		ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
		defer cancel()
		return s.move(ctx, st, req, o)
	}
	first := req
	first.DryRun = true
	planned, err := move(first)
	if err != nil {
		return nil, err
	}
	if planned.SourceNAT = s.brokenBy(r.Context(), planned.Moves); req.DryRun {
		return planned, nil
	}
	late := s.awaitConns(r.Context(), planned.Moves)
	answer, err := move(req)
	answer.Late, answer.SourceNAT = late, planned.SourceNAT
	return answer, err
}

// move keeps an order, unless it could not be carried out.
func (s *Server) move(ctx context.Context, st cluster.Store, req api.MoveRequest,
	o node.VIPOrder) (answer api.MoveAnswer, err error) {
	all := s.directors(ctx)
	for {
		list, rev, err := storedOrders[node.VIPOrder](ctx, st, cluster.KeyVIPOrders)
		if err != nil && !errors.Is(err, errOrders) {
			return answer, withoutOrders(err, req, all)
		}
		all.Orders = list
		next, moves, err := plan(all, req, o)
		var no *directors.Refusal
		switch {
		case errors.As(err, &no):
			return answer, api.Errorf(api.CodeConflict, "%s", no.Why).WithHint("%s", no.Todo)
		case len(next) > rules.MaxVIPOrders:
			return answer, api.Errorf(api.CodeUsage, "%d overrides are already in effect", rules.MaxVIPOrders)
		}
		if err := rules.Understood(st, 2, "an administrative override for VIPs"); err != nil {
			return answer, err
		}
		answer = api.MoveAnswer{Moves: moves, Until: o.Until}
		if req.DryRun {
			return answer, nil
		}
		res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyVIPOrders, rev, next))
		if err != nil {
			return answer, withoutOrders(err, req, all)
		}
		if res.Succeeded {
			s.self.Log.Info("administrative override for VIPs", "node", req.Node, "instance", req.Instance, "undo",
				req.Undo, "by", o.By, "why", o.Why)
			return answer, nil
		}
	}
}

func plan(d directors.All, req api.MoveRequest, o node.VIPOrder) ([]node.VIPOrder, []directors.Move, error) {
	switch {
	case req.Instance != "" && req.Undo:
		return d.Failback(req.Instance)
	case req.Instance != "":
		return d.Failover(req.Instance, o)
	case req.Undo:
		return d.Undrain(req.Node)
	}
	return d.Drain(o, req.Force)
}

// withoutOrders says what can be done when no order can be kept.
func withoutOrders(err error, req api.MoveRequest, d directors.All) error {
	e := api.AsError(err)
	if e.Code != api.CodeNoQuorum || req.Undo {
		return e
	}
	e.Hint = "the request cannot be stored without cluster quorum, so no VIP has moved. "
	var there []string
	for _, x := range d.List {
		if x.Instances != nil {
			there = append(there, x.Name)
		}
	}
	if len(there) > 1 {
		e.Hint += "Stopping a director also hands over its VIPs: systemctl stop clusterd"
	} else {
		e.Hint += "No other director is available to take over a VIP: keep clusterd running on " +
			strings.Join(there, "") + " until clusterctl status shows a second director"
	}
	return e
}

// directors is what all members say of their instances.
func (s *Server) directors(ctx context.Context) (d directors.All) {
	reports := s.fleet.Reports(ctx)
	s.fleet.Reached(ctx, reports)
	d.Found = map[netip.Addr]string{}
	for _, r := range reports {
		if r.Member.Witness {
			continue
		}
		if r.Reached != "" {
			for _, a := range append([]netip.Addr{api.HostOf(r.Member)}, r.Sources...) {
				d.Found[a] = r.Reached
			}
		}
		x := directors.One{Name: r.Member.Name}
		if r.Status != nil && r.Status.Electing() {
			x.Instances = r.Status.Instances
		}
		d.List = append(d.List, x)
	}
	return d
}

// vipBook is looked at again while an order may end by itself, and by the leader while there is
// any: its director may leave the cluster.
func (s *Server) followVIPOrders(ctx context.Context, st cluster.Store) {
	began := time.Now()
	save := func(ctx context.Context, st cluster.Store) (bool, error) {
		changed, err := s.takeVIPOrders(ctx, st, time.Since(began) > orderSettles)
		if changed {
			began = time.Now()
		}
		return changed, err
	}
	poll := func() bool {
		now := st.Status()
		return slices.ContainsFunc(s.knownVIPOrders(), func(o node.VIPOrder) bool {
			return now.Leader == now.Self.ID || !o.Drains() || !o.Until.IsZero()
		})
	}
	s.workers.Follow(ctx, st, workers.Mirror{Key: cluster.KeyVIPOrders, Worker: workers.VRRP, Save: save,
		Poll: poll})
}

// orderSettles is after which time the vrrp worker has heard of an order, and its status has come.
const orderSettles = 7 * time.Second

// takeVIPOrders saves what a majority knows. Without one the saved orders stay, each until its time
// is over. settled says that the vrrp worker's status tells which of the saved ones count.
func (s *Server) takeVIPOrders(ctx context.Context, st cluster.Store,
	settled bool) (changed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, localstore.SyncTimeout)
	defer cancel()
	list, rev, err := storedOrders[node.VIPOrder](ctx, st, cluster.KeyVIPOrders)
	if err != nil {
		list = s.knownVIPOrders()
	} else if rest := slices.DeleteFunc(slices.Clone(list),
		func(o node.VIPOrder) bool { return s.endsOrder(o, st, settled) }); len(rest) < len(list) {
		_, terr := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyVIPOrders, rev, rest))
		if err = terr; err == nil {
			list = rest // or somebody was faster, which is the next change
		}
	}
	list = slices.DeleteFunc(slices.Clone(list), s.expired)
	changed, serr := s.self.Gens.SaveVIPOrders(list)
	if serr != nil {
		s.self.Log.Error("cannot save the administrative overrides for VIPs; retrying", "error", serr)
	}
	s.mu.Lock()
	s.vipOrders = list
	s.mu.Unlock()
	return changed && serr == nil, errors.Join(err, serr)
}

func (s *Server) expired(o node.VIPOrder) bool {
	return !o.Until.IsZero() && s.self.Now().After(o.Until)
}

// endsOrder says whether this member is to take an order out of the store: its own when it has lost
// what it was to own, and as the leader those whose time or director has gone.
func (s *Server) endsOrder(o node.VIPOrder, st cluster.Store, settled bool) bool {
	now := st.Status()
	if now.Leader == now.Self.ID &&
		(s.expired(o) || !s.self.HasMember(o.Node) && (!o.Drains() || wasRemoved(st, o.Node))) {
		return true
	}
	if o.Node != now.Self.Name || o.Drains() || !settled || !slices.ContainsFunc(s.knownVIPOrders(), o.Same) {
		return false
	}
	instances, alive := s.workers.Instances(workers.VRRP)
	return alive && !slices.ContainsFunc(instances,
		func(i node.InstanceStatus) bool { return i.Order != nil && i.Order.Same(o) })
}

func (s *Server) knownVIPOrders() []node.VIPOrder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.vipOrders
}
