package overridecmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/directors"
	"quorate/vrrp"
)

// vacancy decides from the status whether a drained director may be stopped: it holds no VIP, and each VIP that it
// held or could take has a living owner that serves as well.
type vacancy struct {
	name          string
	before        *health.Status // the drain
	answer        api.MoveAnswer
	files         map[string]*config.Config // of the directors that did not answer
	routesSettled bool
	adverts       map[[2]string]uint64 // the count when an owner was first heard, by instance and address
	wasDrained    bool                 // in an earlier look
	drainOutcome
}

// look takes a status from after the drain, and reports whether waiting could make the outcome safe.
func (v *vacancy) look(st *health.Status) (open bool) {
	v.Unsafe, v.Unverified = nil, nil
	if isSilent(lineOf(st, v.name)) {
		v.Unsafe = []string{cmp.Or(v.answer.Unreached, v.name+" does not answer, and may still hold its VIPs")}
		return v.answer.Unreached == ""
	}
	if v.undrained = v.wasDrained && isUndrained(lineOf(st, v.name)); v.undrained {
		v.Unsafe = []string{mayReturn(v.name)}
		return false
	}
	v.wasDrained = v.wasDrained || lineOf(st, v.name).Drained != nil
	for _, l := range st.VIPs {
		if why, final := v.judge(st, l); why != "" {
			v.Unsafe, open = append(v.Unsafe, why), open || !final
		}
	}
	for _, m := range v.answer.Moves {
		if m.LosesRoute {
			v.Unsafe = append(v.Unsafe, "routers have no route to "+console.Name(m.Instance))
		}
	}
	for _, r := range v.answer.Routes {
		l, _ := st.Route(r.VIP)
		if own, _ := l.Of(v.name); v.routesSettled && own.Announced && own.State != announce.NoSession {
			v.Unsafe = append(v.Unsafe, fmt.Sprintf("routers may still send the traffic of %v to %s", r.VIP, v.name))
		}
	}
	if why := lastVote(st, v.name); why != "" {
		v.Unsafe = append(v.Unsafe, why)
	}
	v.Unsafe, v.Unverified = slices.Compact(v.Unsafe), slices.Compact(v.Unverified)
	return open
}

// judge returns what stands against stopping the director for one VIP, or "". final says that waiting cannot help.
func (v *vacancy) judge(st *health.Status, l health.VIPLine) (why string, final bool) {
	own, name := directorOf(st, v.name).Instance(l.Instance), console.Name(l.Instance)
	was := cmp.Or(directorOf(v.before, v.name).Instance(l.Instance), own)
	isHere := l.Owner == v.name || slices.Contains(l.Owners, v.name)
	isMute := func(c health.Candidate) bool { return c.Node == v.name && c.State == "SILENT" }
	switch {
	case slices.ContainsFunc(v.answer.Stays, func(s directors.Stay) bool { return s.Instance == l.Instance }):
		return "", true // the command reports those
	case isHere:
		return name + " is still on " + v.name + problemOf(st, v.name), false
	case own == nil || l.VIP != "" && !slices.Contains(own.VIPs, l.VIP):
		return "", true
	case own.Beside != "":
		return name + " is still on the host of " + v.name + ", where " + own.Beside + " owns it", false
	case slices.ContainsFunc(l.Next, isMute):
		return "the vrrp worker of " + v.name + " does not report whether it holds " + name, false
	case own.State == vrrp.Fault.String() && was.State != vrrp.Master.String(): // it is of no use to this VIP
		return "", true
	case own.State != vrrp.Fault.String() && (own.Order == nil || !own.Order.Drains()):
		return v.name + " has not applied the drain to " + name + problemOf(st, v.name), false
	case len(l.Owners) > 1:
		return name + " is on both " + strings.Join(l.Owners, " and "), false
	case len(l.Owners) == 1:
		v.nameOwner(l.Instance, l.Owner) // among backups of equal priority, the fastest takes over
		return v.judgeOwner(st, l, was.State == vrrp.Master.String()), false
	case l.Owner != "" || l.OfStranger() || l.Beside != "" && own.Master.IsValid():
		return v.judgeAdverts(l, *own, *was)
	}
	return fmt.Sprintf("%s (%s) has no owner", name, l.VIP), false
}

// judgeOwner compares an owner that answers with the drained director as it was, whose notify scripts may since have
// stopped its service. For a VIP that the director has not held, a backup that could replace the owner is enough.
func (v *vacancy) judgeOwner(st *health.Status, l health.VIPLine, held bool) string {
	flaw := func(name string) string {
		if lineOf(st, name).Drained != nil {
			return "is drained too"
		}
		return forecast.Shortfall(directorOf(st, name), directorOf(v.before, v.name), l.Instance)
	}
	isSpare := func(c health.Candidate) bool {
		return c.Node != v.name && c.State == vrrp.Backup.String() && flaw(c.Node) == ""
	}
	if why := flaw(l.Owner); why != "" && (held || !slices.ContainsFunc(l.Next, isSpare)) {
		return fmt.Sprintf("%s is on %s, which %s", console.Name(l.Instance), l.Owner, why)
	}
	return ""
}

// judgeAdverts judges an owner that cannot be asked. A backup remembers a dead owner for three advert intervals, so
// only a further advert shows that it lives. The advert's priority shows the checks that have a weight.
func (v *vacancy) judgeAdverts(l health.VIPLine, own, was node.InstanceStatus) (why string, final bool) {
	name, owner := console.Name(l.Instance), cmp.Or(l.Owner, l.Beside, l.Heard)
	v.nameOwner(l.Instance, owner)
	due := v.duePriority(l.Owner, was)
	if why := lowered(owner, due, own, was); why != "" {
		return why, !own.Notifies
	}
	key := [2]string{l.Instance, own.Master.String()}
	if v.adverts == nil {
		v.adverts = map[[2]string]uint64{}
	}
	if _, known := v.adverts[key]; !known {
		v.adverts[key] = own.AdvertsReceived
	}
	if own.AdvertsReceived == v.adverts[key] {
		return fmt.Sprintf("no further advert for %s has arrived from %s", name, owner), false
	}
	evidence := "its adverts show that it owns the VIPs"
	if due > 0 && own.MasterPriority >= due {
		evidence += ", and that no check lowers its priority"
	}
	if l.Owner != "" {
		owner += " does not answer"
	} else {
		owner += " is not a member"
	}
	v.Unverified = append(v.Unverified, owner+", so its fitness is unknown; "+evidence)
	return "", true
}

// lowered describes an owner that advertises less than its due priority, or returns "".
func lowered(owner string, due int, own, was node.InstanceStatus) string {
	if own.MasterPriority == 0 || own.MasterPriority >= due || failsClients(was) {
		return ""
	}
	return fmt.Sprintf("%s is on %s, which does not answer and advertises priority %d instead of %d, "+
		"so one of its checks probably fails", console.Name(own.Name), owner, own.MasterPriority, due)
}

// loweredSuccessor judges the drained director's own instances, and describes a VIP that has moved to the only
// silent director with a lowered priority. A notify script may still start the service there.
func (v *vacancy) loweredSuccessor(instances []node.InstanceStatus) string {
	silent := silentDirectors(v.before)
	if len(silent) != 1 || len(v.before.Nodes) != 2 {
		return ""
	}
	for _, own := range instances {
		was := directorOf(v.before, v.name).Instance(own.Name)
		hasMoved := was != nil && was.State == vrrp.Master.String() && own.State == vrrp.Backup.String()
		if !hasMoved || own.Notifies {
			continue
		}
		if why := lowered(silent[0], v.duePriority(silent[0], *was), own, *was); why != "" {
			return why
		}
	}
	return ""
}

// nameOwner gives a move its actual successor.
func (v *vacancy) nameOwner(instance, owner string) {
	for k, m := range v.answer.Moves {
		if m.Instance == instance {
			v.answer.Moves[k].To = owner
		}
	}
}

// duePriority returns the priority of a director whose trackers have the same results as those of the drained one,
// or 0 if it is not known.
func (v *vacancy) duePriority(director string, was node.InstanceStatus) int {
	file := v.files[director]
	if file == nil {
		return 0
	}
	at := slices.IndexFunc(file.Instances, func(in *config.Instance) bool { return in.Name == was.Name })
	if at < 0 {
		return 0
	}
	every := func(node.VIPOrder) bool { return true }
	plain := forecast.Director{Instances: []node.InstanceStatus{was}}.Without(every)
	weights := plain.Instances[0].Priority - was.Base
	return min(max(file.Instances[at].Priority.V+weights, 1), vrrp.PriorityOwner-1)
}

// lastVote says why VIPs with "takeover quorum" would lose their owner if a member stopped, or returns "".
func lastVote(st *health.Status, name string) string {
	voters, left, leased := 0, 0, ""
	for _, n := range st.Nodes {
		if at := slices.IndexFunc(n.Instances, func(in node.InstanceStatus) bool { return in.Leased }); at >= 0 {
			leased = n.Instances[at].Name
		}
		if strings.HasPrefix(n.Role, "learner") {
			continue
		}
		if voters++; n.Name != name && !isSilent(n) {
			left++
		}
	}
	if hasOwnQuorum := st.Quorum && st.Etcd == ""; leased == "" || !hasOwnQuorum || left > voters/2 {
		return ""
	}
	return fmt.Sprintf(`without %s the cluster has no quorum, and "takeover quorum" then leaves %s `+
		"without an owner", name, console.Name(leased))
}

// failsClients reports whether a director has found or suspects a fault of its own host.
func failsClients(in node.InstanceStatus) bool {
	return in.Fitness != nil && (in.Fitness.Host.Len() > 0 || in.Fitness.Suspect != "")
}

// isUndrained asks the instances too, because a cluster worker that is starting has read no overrides yet.
func isUndrained(n health.NodeLine) bool {
	drains := func(in node.InstanceStatus) bool { return in.Order != nil && in.Order.Drains() }
	return n.Drained == nil && len(n.Instances) > 0 && !slices.ContainsFunc(n.Instances, drains)
}

func mayReturn(name string) string { return "the VIPs may return to " + name + " at any time" }

func isSilent(n health.NodeLine) bool { return n.State == "unreachable" }

func silentDirectors(st *health.Status) (names []string) {
	for _, n := range st.Nodes {
		if isSilent(n) && !n.Witness {
			names = append(names, n.Name)
		}
	}
	return names
}

// lineOf returns the zero value for a name that is no member.
func lineOf(st *health.Status, name string) health.NodeLine {
	if at := slices.IndexFunc(st.Nodes, func(n health.NodeLine) bool { return n.Name == name }); at >= 0 {
		return st.Nodes[at]
	}
	return health.NodeLine{}
}

func directorOf(st *health.Status, name string) forecast.Director {
	return forecast.Director{Name: name, Instances: lineOf(st, name).Instances}
}

// problemOf returns a director's worst problem as the end of a sentence, or "". For example, an override that cannot
// be saved is not applied.
func problemOf(st *health.Status, name string) string {
	for _, p := range st.Problems {
		isLocalChange := p.Kind == node.EventClusterLocal // a local drain is one
		if p.Subject == name && name != "" && p.Verdict != health.Healthy && !isLocalChange {
			return ", and " + name + " has a problem: " + console.Clean(p.Text)
		}
	}
	return ""
}
