package overrides

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node"
	"quorate/node/directors"
	"quorate/vrrp"
)

// maxReason is the longest reason that the store accepts for an override.
const maxReason = 200

// HandleMove drains a director, fails an instance over, or undoes either. VRRP still elects the
// owner; the override only changes the priorities.
func (s *Service) HandleMove(r *http.Request, req api.MoveRequest) (any, error) {
	httpreq.Describe(r, "%s", req)
	if req.Node == "" && req.Instance == "" || req.For < 0 {
		return nil, api.Errorf(api.CodeUsage,
			"invalid drain or failover request: the target is missing, or the duration is negative")
	}
	o := node.VIPOrder{Node: req.Node, By: s.Auth.Author(r, req.By), Why: api.OneLine(req.Why, maxReason),
		Time: s.Self.Now().UTC(), Local: req.Local}
	if req.For > 0 {
		o.Until = o.Time.Add(req.For)
	}
	move := func(req api.MoveRequest) (api.MoveAnswer, error) {
		ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
		defer cancel()
		if req.Local {
			return s.moveLocal(ctx, req, o)
		}
		st, err := s.Store.Get()
		if err != nil {
			return api.MoveAnswer{}, err
		}
		return s.move(ctx, st, req, o)
	}
	first := req
	first.DryRun = true
	planned, err := move(first)
	if err != nil {
		return nil, err
	}
	if planned.SourceNAT = s.ConnSync.BrokenBy(r.Context(), planned.Moves); req.DryRun {
		planned.Late = s.ConnSync.Risks(r.Context(), planned.Moves)
		planned.Breaks = s.breaks(r.Context(), planned.Moves)
		return planned, nil
	}
	late := s.ConnSync.AwaitHandover(r.Context(), planned.Moves)
	answer, err := move(req)
	if err == nil && req.Undo {
		e := node.Entry{Time: s.Self.Now(), Node: s.Self.Name(), Event: node.EventVRRPOverrideEnded, Instance: req.Instance,
			Detail: o.By + " ran " + req.String(), Facts: node.Facts{Override: node.OverrideDrain, By: o.By, Name: req.Node}}
		if req.Instance != "" {
			e.Facts.Override = node.OverrideFailover
		}
		s.Self.Journal.Add(e)
	}
	answer.Late, answer.SourceNAT = late, planned.SourceNAT
	return answer, err
}

// firstAdvertWithin is how long a refusal waits for a backup that has just started. It covers the default advert_int.
const firstAdvertWithin = 1500 * time.Millisecond

// awaitsFirstAdvert reports whether a backup knows no owner yet, which makes it look deaf.
func awaitsFirstAdvert(all directors.All) bool {
	return slices.ContainsFunc(all.List, func(d directors.One) bool {
		return slices.ContainsFunc(d.Instances, func(in node.InstanceStatus) bool {
			return in.State == vrrp.Backup.String() && !in.Master.IsValid()
		})
	})
}

// move stores an override, unless it cannot take effect.
func (s *Service) move(ctx context.Context, st cluster.Store, req api.MoveRequest,
	o node.VIPOrder) (answer api.MoveAnswer, err error) {
	all := s.directors(ctx)
	s.examine(ctx, req, all)
	for began := time.Now(); ; {
		list, rev, err := Read[node.VIPOrder](ctx, st, cluster.KeyVIPOrders)
		if err != nil && !errors.Is(err, errInvalid) {
			return answer, explainNoQuorum(err, req, all)
		}
		if lacksAutomatic(list, all) && time.Since(began) < storedWithin && pulse.Sleep(ctx, 200*time.Millisecond) {
			continue
		}
		all.Orders = list
		next, moves, err := plan(all, req, o)
		var no *directors.Refusal
		switch {
		case errors.As(err, &no) && awaitsFirstAdvert(all) && time.Since(began) < firstAdvertWithin &&
			pulse.Sleep(ctx, 200*time.Millisecond):
			all = s.directors(ctx)
			continue
		case errors.As(err, &no):
			return answer, api.Errorf(api.CodeConflict, "%s", no.Why).WithHint("%s", no.Todo)
		case len(next) > rules.MaxVIPOrders:
			return answer, api.Errorf(api.CodeUsage, "at most %d drains and manual failovers can be in "+
				"effect at the same time",
				rules.MaxVIPOrders)
		}
		if err := rules.Understood(st, 2, `the "drain" and "failover" commands`); err != nil {
			return answer, err
		}
		answer = api.MoveAnswer{Moves: moves, Until: o.Until, Unreached: unreached(all, req),
			Routes: sharedVIPs(all, req), Stays: stays(all, req)}
		if req.DryRun {
			return answer, nil
		}
		res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyVIPOrders, rev, next))
		if err != nil {
			return answer, explainNoQuorum(err, req, all)
		}
		if res.Succeeded {
			s.Self.Log.Info("administrative override for VIPs", "node", req.Node, "instance", req.Instance, "undo",
				req.Undo, "by", o.By, "why", o.Why)
			return answer, nil
		}
	}
}

func plan(d directors.All, req api.MoveRequest, o node.VIPOrder) (list []node.VIPOrder, moves []directors.Move,
	err error) {
	d.Insist = req.Force
	switch {
	case req.Instance != "" && req.Undo:
		list, moves, err = d.Failback(req.Instance)
	case req.Instance != "":
		list, moves, err = d.Failover(req.Instance, o)
	case req.Undo:
		list, moves, err = d.Undrain(req.Node)
	default:
		list, moves, err = d.Drain(o, req.Force)
	}
	for k, m := range moves {
		moves[k].LosesRoute = d.LosesRoute(m)
		moves[k].LosesLocal = slices.ContainsFunc(d.List, func(x directors.One) bool { return x.Name == m.From && x.Local })
	}
	return list, moves, err
}

// sharedVIPs returns the active-active VIPs that a request affects.
func sharedVIPs(d directors.All, req api.MoveRequest) []directors.SharedVIP {
	if req.Instance != "" {
		return nil
	}
	return d.Shared(req.Node)
}

// stays returns the instances that a drain leaves on the primary.
func stays(d directors.All, req api.MoveRequest) []directors.Stay {
	if req.Instance != "" || req.Undo {
		return nil
	}
	return d.Stays(req.Node)
}

// unreached returns the warning for a drain of a director that does not answer, or "".
func unreached(d directors.All, req api.MoveRequest) string {
	if req.Instance != "" || req.Undo ||
		!slices.ContainsFunc(d.List, func(x directors.One) bool { return x.Name == req.Node && x.Unreached }) {
		return ""
	}
	return fmt.Sprintf("%[1]s is unreachable and may still hold its VIPs; the drain takes effect when "+
		"%[1]s reconnects. To release the VIPs now, stop clusterd on %[1]s", req.Node)
}

// explainNoQuorum adds a hint on how to move VIPs while no override can be stored.
func explainNoQuorum(err error, req api.MoveRequest, d directors.All) error {
	e := api.AsError(err)
	if e.Code != api.CodeNoQuorum || req.Undo {
		return e
	}
	e.Hint = "no VIP has moved: \"drain\" and \"failover\" need cluster quorum. "
	var electing []string
	for _, x := range d.List {
		if x.Instances != nil || directors.Serves(x.BGP) > 0 {
			electing = append(electing, x.Name)
		}
	}
	if len(electing) != 1 {
		e.LocalHint = true
		e.Hint += "To move a director's VIPs anyway, run on that director: clusterctl drain --local"
	} else {
		e.Hint += "Keep clusterd running on " + electing[0] + ", because it may be the only director that " +
			"can hold the VIPs. Wait until clusterctl status shows that another director is ready to take over"
	}
	return e
}

// directors collects the instances of all members.
func (s *Service) directors(ctx context.Context) (d directors.All) {
	reports := s.Fleet.Reports(ctx)
	s.Fleet.Reached(ctx, reports)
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
		d.List = append(d.List, Director(r.Member.Name, r.Status))
	}
	return d
}

// Director returns what planning a move needs of a member's status, which is nil if it has not answered.
func Director(name string, st *api.NodeStatus) directors.One {
	x := directors.One{Name: name, Unreached: st == nil, Local: servesLocal(st), BGP: st.Routing(),
		DrainedLocally: st != nil && st.Local != nil && st.Local.Drain != nil}
	if st != nil && st.Electing() {
		x.Instances, x.Trackers = st.Instances, st.Trackers
	}
	if st != nil {
		crashes := func(w api.WorkerStatus) bool { return w.Worker == "vrrp" && w.Crashes() }
		x.Conditions, x.Crashing = st.Conditions, slices.ContainsFunc(st.Workers, crashes)
	}
	return x
}

// evacuateTimeout is enough for a takeover with an advert_int of a few seconds.
const evacuateTimeout = 8 * time.Second

// Evacuating is the reason of the drain that Evacuate sets.
const Evacuating = "it is being removed"

// Evacuate moves the VIPs off a member that is about to be removed, and waits for the takeover.
// Even if that fails, the member releases them when it learns of its removal. The drain is
// therefore forced: any successor gets the VIPs, and a handover costs clients less than a release.
func (s *Service) Evacuate(ctx context.Context, st cluster.Store, name, by string) {
	ctx, cancel := context.WithTimeout(ctx, evacuateTimeout)
	defer cancel()
	owns := func() bool {
		return slices.ContainsFunc(s.directors(ctx).List, func(d directors.One) bool {
			return d.Name == name && (directors.Serves(d.BGP) > 0 || slices.ContainsFunc(d.Instances,
				func(i node.InstanceStatus) bool { return i.State == "MASTER" && i.Follows == "" }))
		})
	}
	if !owns() {
		return
	}
	now := s.Self.Now().UTC()
	if _, err := s.move(ctx, st, api.MoveRequest{Node: name, Force: true}, node.VIPOrder{Node: name, By: by,
		Why: Evacuating, Time: now, Until: now.Add(time.Minute)}); err != nil {
		s.Self.Log.Info("failed to move the VIPs off a member that is being removed", "name", name, "error", err)
		return
	}
	for owns() && ctx.Err() == nil {
		pulse.Sleep(ctx, 200*time.Millisecond)
	}
}

// EndEvacuation deletes the drain that Evacuate set for a removed member, which would otherwise apply to
// the next member of that name. If that fails, the drain expires within a minute.
func (s *Service) EndEvacuation(ctx context.Context, st cluster.Store, name string) error {
	for {
		list, rev, err := Read[node.VIPOrder](ctx, st, cluster.KeyVIPOrders)
		at := slices.IndexFunc(list, func(o node.VIPOrder) bool {
			return o.Node == name && o.Drains() && o.Why == Evacuating && !o.Until.IsZero()
		})
		if at < 0 {
			return err
		}
		res, err := st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyVIPOrders, rev, slices.Delete(list, at, at+1)))
		if err != nil || res.Succeeded {
			return err
		}
	}
}

// FollowVIPs copies the VIP overrides to disk until ctx ends. It polls while an override can end
// automatically, and on the leader while there is any, because its director may leave the cluster.
func (s *Service) FollowVIPs(ctx context.Context, st cluster.Store) {
	s.vipsChangedAt.Store(new(time.Now()))
	poll := func() bool {
		now := st.Status()
		return slices.ContainsFunc(s.VIPs(), func(o node.VIPOrder) bool {
			return now.Leader == now.Self.ID || !o.Drains() || !o.Until.IsZero()
		})
	}
	s.Workers.Follow(ctx, st, workers.Mirror{Key: cluster.KeyVIPOrders, Worker: workers.VRRP, Save: s.saveVIPs,
		Poll: poll})
}

// settleTime is how long the vrrp worker may take to apply an override and report it.
const settleTime = 7 * time.Second

// saveVIPs deletes the overrides that have ended and copies the rest to disk. Without quorum the
// saved ones stay until they expire.
func (s *Service) saveVIPs(ctx context.Context, st cluster.Store) (changed bool, err error) {
	s.savingVIPs.Lock()
	defer s.savingVIPs.Unlock()
	ctx, cancel := context.WithTimeout(ctx, localstore.SyncTimeout)
	defer cancel()
	ended := func(o node.VIPOrder) bool { return s.hasEnded(o, st) }
	list, rev, err := Read[node.VIPOrder](ctx, st, cluster.KeyVIPOrders)
	read := err == nil
	if read {
		s.forgetUnstored(func(o node.VIPOrder) bool { return displaces(list, o) || ended(o) })
		rest := withUnstored(slices.DeleteFunc(slices.Clone(list), ended), s.unstoredVIPs())
		if !slices.EqualFunc(rest, list, node.VIPOrder.Same) {
			if _, err = st.Txn(ctx, cluster.CompareAndSwap(cluster.KeyVIPOrders, rev, rest)); err == nil {
				list = rest // if another member was faster, its write triggers the next call
			}
		}
	}
	changed, serr := s.keepVIPs(list, read)
	return changed, errors.Join(err, serr)
}

// keepVIPs saves a list of overrides or, unless it is known, the present one. It adds this director's unstored ones.
func (s *Service) keepVIPs(list []node.VIPOrder, known bool) (changed bool, err error) {
	s.keepingVIPs.Lock()
	defer s.keepingVIPs.Unlock()
	if !known {
		list = s.VIPs()
	}
	list = slices.DeleteFunc(slices.Clone(withUnstored(list, s.unstoredVIPs())), s.expired)
	if changed, err = s.Self.Gens.SaveVIPOrders(list); err != nil {
		s.Self.Log.Error("cannot save the administrative overrides for VIPs; retrying", "error", err)
	}
	if changed {
		s.vipsChangedAt.Store(new(time.Now()))
	}
	s.mu.Lock()
	s.vips = list
	s.mu.Unlock()
	return changed && err == nil, err
}

func (s *Service) expired(o node.VIPOrder) bool {
	return !o.Until.IsZero() && s.Self.Now().After(o.Until)
}

// hasEnded reports whether this member should delete o from the store. A director deletes its own
// failover once it has lost the instance. The leader deletes overrides that have expired or whose
// director has left.
func (s *Service) hasEnded(o node.VIPOrder, st cluster.Store) bool {
	now := st.Status()
	if now.Leader == now.Self.ID &&
		(s.expired(o) || !s.Self.HasMember(o.Node) && (!o.Drains() || wasRemoved(st, o.Node))) {
		return true
	}
	saved := slices.ContainsFunc(s.VIPs(), o.Same) // before the time is read, which keepVIPs sets first
	changedAt := s.vipsChangedAt.Load()
	settled := saved && changedAt != nil && time.Since(*changedAt) > settleTime
	if o.Node != now.Self.Name || o.Drains() || !settled {
		return false
	}
	instances, alive := s.Workers.Instances(workers.VRRP)
	return alive && !slices.ContainsFunc(instances,
		func(i node.InstanceStatus) bool { return i.Order != nil && i.Order.Same(o) })
}

// wasRemoved reports whether the last member with this name left by "member remove". Such a member's
// drain ends. A member lost in a recovery or restore was not removed: its drain waits for the next
// director that joins under its name.
func wasRemoved(st cluster.Store, name string) bool {
	var removed, joined cluster.Member
	kv, ok := cluster.LocalKey(st, identity.KeyRemoved+name)
	if !ok || json.Unmarshal(kv.Value, &removed) != nil {
		return false
	}
	kv, ok = cluster.LocalKey(st, rules.KeyJoins+name) // the founding member has no join record
	return !ok || json.Unmarshal(kv.Value, &joined) != nil || joined.ID == removed.ID
}

// VIPs returns the cluster's VIP overrides, as this director has saved them.
func (s *Service) VIPs() []node.VIPOrder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.vips
}
