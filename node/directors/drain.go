package directors

import (
	"errors"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/vrrp"
)

// Drain is for an order without an instance. It returns the orders that count from then on and what
// they move. With force a director is drained although nobody is known who could take its
// addresses: it keeps them until somebody does. force also implies Insist.
func (d All) Drain(o node.VIPOrder, force bool) ([]node.VIPOrder, []Move, error) {
	from, err := d.director(o.Node)
	if err != nil {
		return nil, nil, err
	}
	d.Insist = d.Insist || force
	// Without quorum, a director that does not answer may still run VRRP. If it does not, this one keeps the VIPs.
	mayTakeOver := func(x One) bool { return x.Unreached && !d.drained(x.Name, node.InstanceStatus{}) }
	force = force || o.Local && slices.ContainsFunc(d.List, mayTakeOver)
	moves, orders := []Move{}, append(d.without(func(old node.VIPOrder) bool { return old.Node == o.Node }), o)
	for _, in := range from.Instances {
		if in.Base == vrrp.PriorityOwner {
			return nil, nil, refuse("first lower that priority to 254 or less, and push the configuration",
				"%s is the address owner (priority 255) of %s, so VRRP cannot move the VIP to "+
					"another director",
				from.Name, in.Name)
		}
		if err := d.checkBackup(claim{o.Node, in}, force); err != nil {
			return nil, nil, err
		}
		if in.State != vrrp.Master.String() || d.pinned(in, o.Node) {
			continue
		}
		to, why := d.beside(in, o.Node), ""
		if to == "" {
			to, why, orders = d.successor(in, o, orders)
		}
		if to == "" && !force {
			return nil, nil, refuse("make another director available, or use --force (for example, if the "+
				"backup runs keepalived). With --force, "+d.forced(in.Name, from.Name),
				"no other director can take %s from %s%s", in.Name, from.Name, why)
		}
		m := Move{Instance: in.Name, VIPs: in.VIPs, From: from.Name}
		if to != "" {
			if m, err = d.handOver(claim{o.Node, in}, to); err != nil {
				return nil, nil, d.suggestShared(err, in, o)
			}
			_, handed := All{List: d.List, Orders: orders}.healing(in.Name) // that override outlasts the drain
			m.VIPs, m.Back = in.VIPs, m.Back && !handed
		}
		moves = append(moves, m)
	}
	if err := d.checkRoutes(from, moves); err != nil && !force {
		return nil, nil, err
	}
	return orders, moves, nil
}

// handOver describes the move of a drain, unless the new owner would serve worse and the operator does not insist.
func (d All) handOver(owner claim, to string) (Move, error) {
	m, err := d.move(owner.in.Name, owner.node, to, false)
	endsSplitBrain := d.beside(owner.in, owner.node) == to
	if err != nil || d.Insist || endsSplitBrain {
		return m, err
	}
	for _, vip := range owner.in.VIPs {
		if !slices.Contains(m.VIPs, vip) {
			todo := "give both directors the same configuration; clusterctl status shows how"
			return m, refuse(todo+moveAnyway,
				"%s would have no owner: the configuration of %s lacks that VIP", vip, to)
		}
	}
	target, _ := d.director(to)
	return m, d.passesOver(target, owner, func(string) string { return moveAnyway })
}

// checkBackup refuses to drain a backup that is the only director left to serve an instance. unseen says that a
// director that does not answer may own it.
func (d All) checkBackup(backup claim, unseen bool) error {
	if backup.in.State != vrrp.Backup.String() || d.Insist {
		return nil
	}
	name := backup.in.Name
	why, todo := "", "to see what to fix, run clusterctl status"
	for _, x := range d.List {
		in := d.instance(x.Name, name)
		takesPart := in != nil && (in.State == vrrp.Master.String() || in.State == vrrp.Backup.String())
		if x.Name == backup.node || !takesPart {
			continue
		}
		flaw := forecast.Shortfall(d.status(x.Name), d.status(backup.node), name)
		if d.drained(x.Name, *in) {
			flaw = isDrained
		}
		if flaw == "" {
			return nil
		}
		if in.State == vrrp.Master.String() {
			why = ": its owner " + x.Name + " " + flaw
		}
	}
	if why == "" && (backup.in.Master.IsValid() || unseen) {
		return nil // only its adverts can show whether that owner lives
	}
	if d.drained(backup.node, backup.in) {
		todo += ". " + backup.node + " is already drained; to let it serve: clusterctl undrain " +
			shellescape.Quote(backup.node)
		if drainedLocally(backup.in) {
			todo += " --local"
		}
	} else {
		todo += ". To drain it anyway, add --force"
	}
	return refuse(todo, "%s is the only director that can serve %s%s", backup.node, name, why)
}

const moveAnyway = ". To move the VIP anyway, add --force"

// steerFor is how long a drain overrides the priorities in favour of a fitter director. Afterwards the less fit one
// does not preempt it.
const steerFor = 10 * time.Second

// successor returns the director that gets an instance of a drained one, or why there is none. The election would
// choose by priority, so a fitter director gets a brief failover, which is added to orders.
func (d All) successor(in node.InstanceStatus, drain node.VIPOrder,
	orders []node.VIPOrder) (to, why string, _ []node.VIPOrder) {
	backups, why := d.backups(claim{drain.Node, in})
	if len(backups) == 0 {
		return "", why, orders
	}
	if next := backups[0].Name; len(backups) > 1 {
		if handed, did := d.handOn(in, next, drain, orders); did {
			return next, "", handed
		}
	}
	elected, fittest := forecast.ByPriority(backups, in.Name)[0], backups[0]
	// An older release would preempt again, and a local drain cannot reach other directors.
	if fittest.Name == elected.Name || elected.Instance(in.Name).Fitness == nil || drain.Local {
		return elected.Name, "", orders
	}
	if slices.ContainsFunc(orders, func(o node.VIPOrder) bool { return steers(o, drain) && d.about(in.Name)(o) }) {
		return fittest.Name, "", orders // with another instance of its sync group
	}
	steer := node.VIPOrder{Node: fittest.Name, By: drain.By, Time: drain.Time, Until: drain.Time.Add(steerFor),
		Why: "the fittest director when " + drain.Node + " was drained"}
	d.Orders, d.Insist = orders, true
	steered, _, err := d.Failover(in.Name, steer)
	if err != nil {
		return elected.Name, "", orders
	}
	return fittest.Name, "", steered
}

// suggestShared adds to the refusal of a local drain that one with quorum could choose a director that serves.
func (d All) suggestShared(err error, in node.InstanceStatus, drain node.VIPOrder) error {
	var no *Refusal
	if backups, _ := d.backups(claim{drain.Node, in}); drain.Local && errors.As(err, &no) && len(backups) > 1 {
		fittest := backups[0]
		if _, err := d.handOver(claim{drain.Node, in}, fittest.Name); err == nil {
			no.Todo = "with quorum, a drain without --local chooses " + fittest.Name + ". Otherwise, " + no.Todo
		}
	}
	return err
}

// steers reports whether an override is the brief failover that came with a drain.
func steers(o, drain node.VIPOrder) bool {
	return !o.Drains() && o.Time.Equal(drain.Time) && o.Until.Equal(drain.Time.Add(steerFor))
}

// move describes a move, unless the new owner has a bar against which the operator must insist. An
// automatic move may return to a suspected director, because it has other evidence.
func (d All) move(instance, from, to string, automatic bool) (Move, error) {
	s := forecast.Judge(d.status(to), d.status(from), d.statuses(), instance)
	in := s.Instance(instance)
	m := Move{Instance: instance, VIPs: in.VIPs, From: from, To: to, Lowered: in.Lowered,
		Back: from != "" && d.settles(to, instance, endsWith(from)).Name == from}
	if s.Fitness.Verdict == fitness.Unfit {
		m.Unfit = s.Fitness.String()
	} else if in.Fitness != nil && fitness.OfLink(in.Fitness.Suspect) {
		m.Unfit = "may have a fault on the path to its gateway"
	}
	examine := "to see what to fix, run clusterctl status and clusterctl doctor " + shellescape.Quote(to)
	switch {
	case d.Insist:
	case s.Has(forecast.Suspected) && !automatic:
		o, _ := d.healing(instance)
		undo := "once " + to + " is repaired: clusterctl failover --undo " + shellescape.Quote(instance)
		return m, refuse(undo+moveAnyway, "%s has failed the clients of %s, which was %v", to, instance, o)
	case in.State == vrrp.Master.String(): // the drain only ends a split brain
	case s.Has(forecast.Unserving):
		return m, refuse(examine+moveAnyway, "%s would fail clients of %s that %s serves: it %v",
			to, instance, from, s.Fitness)
	case s.Has(forecast.NoIPVS):
		return m, refuse(examine+moveAnyway, "%s would fail clients of %s: it has no IPVS", to, instance)
	case s.Has(forecast.Crashing):
		return m, refuse(examine+moveAnyway, "%s would lose %s: its vrrp worker keeps crashing", to, instance)
	}
	return m, nil
}

func (d All) statuses() (all []forecast.Director) {
	for _, x := range d.List {
		all = append(all, d.status(x.Name))
	}
	return all
}

// endsWith selects the overrides that are over when a planned move away from a director is undone.
func endsWith(from string) func(node.VIPOrder) bool {
	return func(o node.VIPOrder) bool { return !o.Drains() || o.Node == from }
}

// settles returns the director that has an instance in the end, if owner has it when some overrides end.
func (d All) settles(owner, instance string, ends func(node.VIPOrder) bool) forecast.Director {
	all := make([]forecast.Director, len(d.List))
	for k, x := range d.List {
		all[k] = d.status(x.Name).Without(ends)
	}
	return forecast.Settles(d.status(owner).Without(ends), all, instance)
}

// forced says what a forced drain does to an instance. A drained backup answers the owner's priority 0 like any
// other, and both then have priority 1.
func (d All) forced(instance, owner string) string {
	var drained []string
	for _, x := range d.List {
		if i := d.instance(x.Name, instance); i != nil && i.State == vrrp.Backup.String() && d.drained(x.Name, *i) {
			drained = append(drained, x.Name)
		}
	}
	if len(drained) > 0 {
		return "the VIPs may stay on " + owner + " or move to the drained " + strings.Join(drained, " or ") +
			", because all drained directors have the same priority"
	}
	return owner + " keeps the VIPs until a backup takes over"
}

func (d All) drained(name string, in node.InstanceStatus) bool {
	return drainedLocally(in) ||
		slices.ContainsFunc(d.Orders, func(o node.VIPOrder) bool { return o.Node == name && o.Drains() })
}

func drainedLocally(in node.InstanceStatus) bool { return in.Order != nil && in.Order.Local }

// Undrain ends a drain.
func (d All) Undrain(name string) ([]node.VIPOrder, []Move, error) {
	isDrain := func(o node.VIPOrder) bool { return o.Node == name && o.Drains() }
	ends := func(o node.VIPOrder) bool {
		at := slices.IndexFunc(d.Orders, isDrain)
		return isDrain(o) || at >= 0 && steers(o, d.Orders[at])
	}
	rest := d.without(ends)
	to, err := d.director(name)
	if err != nil && len(rest) == len(d.Orders) { // after a restore, a drain can name a future member
		return nil, nil, err
	}
	if len(rest) == len(d.Orders) && (to.DrainedLocally || slices.ContainsFunc(to.Instances, drainedLocally)) {
		return nil, nil, refuse("on "+name+": clusterctl undrain --local "+shellescape.Quote(name),
			"%s was drained with --local", name)
	}
	if len(rest) == len(d.Orders) {
		return nil, nil, refuse("clusterctl status shows which directors are drained",
			"%s is not drained", name)
	}
	moves := []Move{}
	undrained := d.status(name).Without(func(o node.VIPOrder) bool { return o.Drains() })
	for _, in := range to.Instances {
		_, owner, err := d.owned(in.Name)
		if err == nil && forecast.Preempts(undrained, d.status(owner.node).Without(ends), in.Name) == forecast.None {
			moves = append(moves, Move{Instance: in.Name, VIPs: in.VIPs, From: owner.node, To: name})
		}
	}
	return rest, moves, nil
}
