package directors

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/node/announce"
	"quorate/vrrp"
)

// One is what is known of one director when addresses are to be moved.
type One struct {
	Name      string
	Instances []node.InstanceStatus // none: it does not answer, or elects nobody
	Trackers  []node.TrackerStatus
	Unreached bool             // it does not answer
	Local     bool             // it runs local changes that affect its clients
	BGP       *announce.Status // nil without a bgp block, or if it is not known
	// DrainedLocally says that it was drained with --local.
	DrainedLocally bool
	Conditions     []node.Condition
	Crashing       bool // its vrrp worker keeps crashing
}

// All are all of a cluster, with the orders that count now.
type All struct {
	List   []One
	Orders []node.VIPOrder
	// Found are owners that do not answer, by an address from which they send adverts, and who finds
	// them all the same.
	Found map[netip.Addr]string
	// Insist allows a move to a director that is known to fail clients.
	Insist bool
}

// Move is what an order does to an instance.
type Move struct {
	Instance string   `json:"instance"`
	VIPs     []string `json:"vips"`
	From     string   `json:"from"`
	To       string   `json:"to"`
	// Back says that From takes the addresses again when the order ends: its priority is the higher
	// one, and it may pre-empt.
	Back bool `json:"back"`
	// Lowered lists the failing trackers that lower the priority of To, for a drain or failover.
	Lowered string `json:"lowered,omitempty"`
	// Unfit says how To would serve worse than From, as a phrase that follows its name.
	Unfit string `json:"unfit,omitempty"`
	// LosesLocal says that From runs local changes, which clients will no longer get.
	LosesLocal bool `json:"loses_local,omitempty"`
	// LosesRoute says that To cannot announce the VIPs, see [All.LosesRoute].
	LosesRoute bool `json:"loses_route,omitempty"`
}

// LocalWarning describes LosesLocal.
func (m Move) LocalWarning() string {
	return fmt.Sprintf("warning: %[1]s has local changes that the VIPs' new owner lacks. After the move, "+
		"those changes no longer apply, and VIPs added only on %[1]s go down. To keep the changes, first "+
		"run on %[1]s: clusterctl local adopt", m.From)
}

// Refusal says why an order cannot be given, and what can be done.
type Refusal struct{ Why, Todo string }

func (r *Refusal) Error() string { return r.Why }

func refuse(todo, format string, args ...any) error {
	return &Refusal{fmt.Sprintf(format, args...), todo}
}

// Failover gives an instance to a director, or to the next in line without one. name is the
// instance, its sync group or one of its addresses.
func (d All) Failover(name string, o node.VIPOrder) ([]node.VIPOrder, []Move, error) {
	in, owner, err := d.owned(name)
	if other := d.heardInstead(in); other != "" {
		in, owner, err = d.owned(other)
	}
	if err = cmp.Or(d.checkPinned(in, owner.node), err); err != nil {
		return nil, nil, err
	}
	if owner.in.Base == vrrp.PriorityOwner {
		return nil, nil, refuse("first lower that priority to 254 or less, and push the configuration",
			"%s is the address owner (priority 255) of %s, so VRRP cannot move the VIP to another director",
			owner.node, in)
	}
	if o.Node == "" {
		backups, why := d.backups(owner)
		if len(backups) == 0 {
			return nil, nil, refuse("to see what to fix, run clusterctl status",
				"no other director can take %s from %s%s", in, owner.node, why)
		}
		o.Node = backups[0].Name
	}
	if err := d.fit(o.Node, owner); err != nil {
		return nil, nil, err
	}
	o.Instance, o.Priority = in, 0
	moves := []Move{}
	to, _ := d.director(o.Node)
	for _, x := range to.Instances {
		if !forecast.Together(x, owner.in) {
			continue
		}
		above := d.above(x, o.Node)
		if o.Priority = max(o.Priority, above); above >= vrrp.PriorityOwner {
			return nil, nil, refuse("push a configuration with lower priorities for the other directors",
				"%s cannot take %s: to outrank the other routers, it would need a priority above the maximum of %d",
				o.Node,
				x.Name, vrrp.PriorityOwner-1)
		}
		m, err := d.move(x.Name, owner.node, o.Node, o.Replaces != "")
		if err != nil {
			return nil, nil, err
		}
		moves = append(moves, m)
	}
	if o.WhileFailing, err = d.whileFailing(to, owner); err != nil {
		return nil, nil, err
	}
	if err := d.checkSessions(moves, "choose another director with --to"); err != nil {
		return nil, nil, err
	}
	return append(d.without(d.about(in)), o), moves, nil
}

// Failback ends what Failover has begun, also when that has led to two owners or to none.
func (d All) Failback(name string) ([]node.VIPOrder, []Move, error) {
	in, owner, err := d.owned(name)
	if in == "" {
		return nil, nil, err
	}
	rest := d.without(d.about(in))
	if len(rest) == len(d.Orders) {
		return nil, nil, refuse("to list the manual failovers, run clusterctl status",
			"no manual failover is in effect for %s", in)
	}
	moves := []Move{}
	if err != nil {
		return rest, moves, nil //nolint:nilerr // it is not known from whom to whom
	}
	to := d.settles(owner.node, in, d.about(in))
	if to.Name == owner.node || to.Instance(in) == nil {
		return rest, moves, nil
	}
	for _, x := range to.Group(*to.Instance(in)) {
		moves = append(moves, Move{Instance: x.Name, VIPs: x.VIPs, From: owner.node, To: to.Name})
	}
	return rest, moves, nil
}

func (x One) status() forecast.Director {
	return forecast.Director{Name: x.Name, Instances: x.Instances, Trackers: x.Trackers, Local: x.Local,
		Conditions: x.Conditions, Crashing: x.Crashing}
}

// status returns a zero Director for a router that is no member.
func (d All) status(name string) forecast.Director {
	at := slices.IndexFunc(d.List, func(x One) bool { return x.Name == name })
	if at < 0 {
		return forecast.Director{}
	}
	s := d.List[at].status()
	s.Instances, s.Orders = slices.Clone(s.Instances), d.Orders
	for k := range s.Instances { // a failover that it has not reported yet
		in, about := &s.Instances[k], d.about(s.Instances[k].Name)
		if at := slices.IndexFunc(d.Orders, func(o node.VIPOrder) bool { return o.Node == name && about(o) }); at >= 0 {
			in.Order = cmp.Or(in.Order, &d.Orders[at])
		}
	}
	return s
}

// claim is one director's state of one instance.
type claim struct {
	node string
	in   node.InstanceStatus
}

func (d All) without(gone func(node.VIPOrder) bool) []node.VIPOrder {
	return slices.DeleteFunc(slices.Clone(d.Orders), gone)
}

// about finds the orders that have moved an instance, or another one of its sync group.
func (d All) about(instance string) func(node.VIPOrder) bool {
	return func(o node.VIPOrder) bool {
		if o.Drains() || o.Instance == instance {
			return !o.Drains()
		}
		a, b := d.instance(o.Node, instance), d.instance(o.Node, o.Instance)
		return a != nil && b != nil && forecast.Together(*a, *b)
	}
}

func (d All) director(name string) (One, error) {
	var names []string
	for _, x := range d.List {
		if x.Name == name {
			return x, nil
		}
		names = append(names, x.Name)
	}
	return One{}, refuse("the directors are "+strings.Join(names, ", ")+
		". To move VIPs to a non-member such as keepalived, drain their current owner with clusterctl drain. "+
		"The router with the next highest priority then takes over",
		"%s is not a director of this cluster", name)
}

func (d All) instance(director, name string) *node.InstanceStatus {
	for _, x := range d.List {
		for k := range x.Instances {
			if x.Name == director && x.Instances[k].Name == name {
				return &x.Instances[k]
			}
		}
	}
	return nil
}

// names says which instances there are, as far as a line has room for them.
func (d All) names() string {
	var names []string
	for _, x := range d.List {
		for _, in := range x.Instances {
			if !slices.Contains(names, in.Name) {
				names = append(names, in.Name)
			}
		}
	}
	if len(names) == 0 || len(names) > 10 {
		return "clusterctl status lists them"
	}
	return "choose one of " + strings.Join(names, ", ") + " (clusterctl status)"
}

// owned finds an instance by its name, sync group or address, and who owns it. If that is not one
// director, there is an error beside the instance.
func (d All) owned(name string) (instance string, owner claim, err error) {
	addr, aerr := netip.ParseAddr(name)
	var owners []string
	heard := netip.Addr{}
	for _, x := range d.List {
		for _, in := range x.Instances {
			has := slices.ContainsFunc(in.VIPs, func(v string) bool {
				a, err := netip.ParseAddr(v)
				return aerr == nil && err == nil && a == addr
			})
			if in.Name != name && in.Group != name && !has || instance != "" && instance != in.Name {
				continue
			}
			instance = in.Name
			if in.State == vrrp.Master.String() {
				owner, owners = claim{x.Name, in}, append(owners, x.Name)
			} else if in.Master.IsValid() {
				heard = in.Master
			}
		}
	}
	switch {
	case instance == "" && d.activeActive(addr):
		return "", owner, refuse("to take the traffic off one director: clusterctl drain NODE",
			"%s is active-active, so it has no owner and cannot fail over", name)
	case instance == "":
		return "", owner, refuse(d.names(),
			"there is no vrrp_instance or VIP %s", name)
	case len(owners) > 1:
		return instance, owner, refuse("clusterctl why "+shellescape.Quote(instance),
			"%s has more than one owner (%s): resolve the split brain first", instance,
			strings.Join(owners, " and "))
	case len(owners) == 0 && !heard.IsValid():
		return instance, owner, refuse("clusterctl status shows why", "%s has no owner", instance)
	case len(owners) == 0 && d.Found[heard] != "":
		return instance, owner, refuse(
			"fix the network between the directors, or run systemctl stop clusterd on the owner",
			"a failover of %s would cause split brain: the owner %v is unreachable from here, but %s "+
				"reports that it still holds the VIP",
			instance, heard, d.Found[heard])
	case len(owners) == 0: // a keepalived, which yields to a higher priority like anybody
		for _, x := range d.List {
			if in := d.instance(x.Name, instance); in != nil {
				owner = claim{heard.String(), *in}
				owner.in.Source, owner.in.Base = heard, 0
				break
			}
		}
	}
	return instance, owner, nil
}

// heardInstead returns another instance of the sync group if the backups hear its owner and none hears that of this
// one, or "". A group whose owner is cut off from one network can only be moved by way of another.
func (d All) heardInstead(instance string) (other string) {
	for _, x := range d.List {
		switch in := d.instance(x.Name, instance); {
		case in == nil || in.State != vrrp.Backup.String():
		case in.Master.IsValid():
			return ""
		default:
			other = cmp.Or(other, x.status().HeardInGroup(*in))
		}
	}
	return other
}

// fit says why a director cannot take an instance from its owner.
func (d All) fit(name string, owner claim) error {
	if _, err := d.director(name); err != nil {
		return err
	}
	in := d.instance(name, owner.in.Name)
	switch why := d.unfit(name, owner); {
	case name == owner.node:
		return refuse("", "%s already owns %s", name, owner.in.Name)
	case in != nil && in.Base == vrrp.PriorityOwner:
		return refuse("",
			"%s needs no manual failover: it is the address owner (priority 255) of %s, so it takes over "+
				"as soon as it can",
			name,
			in.Name)
	case why == isDrained:
		return refuse("to see who drained it and why, run clusterctl status; to end the drain: clusterctl "+
			"undrain "+shellescape.Quote(name), "%s cannot take %s: it %s", name,
			owner.in.Name, why)
	case why != "":
		return refuse("to see what to fix, run clusterctl status", "%s cannot take %s: it %s", name,
			owner.in.Name, why)
	}
	return nil
}

// successors judges the other directors. The stored overrides count, whether or not a director has reported them.
func (d All) successors(owner claim) []forecast.Successor {
	all := d.statuses()
	for _, s := range all {
		if in := s.Instance(owner.in.Name); in != nil && d.drained(s.Name, *in) {
			in.Order = &node.VIPOrder{Node: s.Name}
		} else if in != nil && in.Order != nil && !slices.ContainsFunc(d.Orders, in.Order.Same) {
			in.Order = nil
		}
	}
	at := slices.IndexFunc(all, func(s forecast.Director) bool { return s.Name == owner.node })
	if at >= 0 {
		return forecast.Successors(all[at], all, owner.in.Name)
	}
	// Of a router that is no member, only the address is known.
	line := forecast.Successors(forecast.Director{}, all, owner.in.Name)
	for k, s := range line {
		if !s.Bar.IsFinal() && s.Instance(owner.in.Name).Master != owner.in.Source {
			line[k].Bar = forecast.Deaf
		}
	}
	return line
}

// unfit says why a director cannot replace the owner, as a phrase without a subject, or returns "".
func (d All) unfit(name string, owner claim) string {
	for _, s := range d.successors(owner) {
		if s.Name == name {
			return describeBar(s, owner.in)
		}
	}
	return ""
}

func describeBar(s forecast.Successor, owner node.InstanceStatus) string {
	switch in := s.Instance(owner.Name); s.Bar {
	case forecast.Absent:
		return "does not respond, or does not run this vrrp_instance"
	case forecast.Drained:
		return isDrained
	case forecast.WrongRole:
		return "has the wrong role according to " + in.Standby + ", and the database decides the roles"
	case forecast.Unready:
		return "is in state " + in.State + strings.TrimSuffix(" ("+in.Detail+")", " ()")
	case forecast.Deaf:
		return fmt.Sprintf("does not receive adverts from %v, so a failover would cause split brain", owner.Source)
	case forecast.Mute:
		return "sends adverts that do not get through, so a failover would cause split brain"
	default: // an operator can insist, see All.move
		return ""
	}
}

// backups returns the directors that could take an instance from its owner, the best first, and why the others cannot.
func (d All) backups(owner claim) (list []forecast.Director, why string) {
	for _, s := range d.successors(owner) {
		if s.Bar.IsFinal() {
			why += map[bool]string{true: ": ", false: "; "}[why == ""] + s.Name + " " + describeBar(s, owner.in)
		} else {
			list = append(list, s.Director)
		}
	}
	return list, why
}

// beside returns another director that owns the instance too, which draining one of them ends, or "".
func (d All) beside(in node.InstanceStatus, owner string) string {
	for _, x := range d.List {
		if i := d.instance(x.Name, in.Name); x.Name != owner && i != nil && i.State == vrrp.Master.String() {
			return x.Name
		}
	}
	return ""
}

// above is the priority that a director needs to be better than all others for an instance,
// whatever its preferences take from it now and trackers give the others later. It does not make up for a
// failed check, because a director of an earlier release would then keep the VIP.
func (d All) above(in node.InstanceStatus, name string) int {
	most := in.MasterPriority // of a keepalived, for instance
	for _, x := range d.List {
		if i := d.instance(x.Name, in.Name); i != nil && x.Name != name {
			most = max(most, i.Best, i.Priority)
		}
	}
	base := in.Base
	if in.Order != nil {
		base = max(base, in.Order.Priority)
	}
	if x, _ := d.director(name); x.failedCheck(in) != "" {
		return max(most+1+base-in.Best, 1)
	}
	return max(most+1+base-in.Priority, 1)
}

const isDrained = "is drained"
