package why

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/api/health"
	"quorate/node"
)

// Story is why a virtual address moved last, from what all directors remember.
type Story struct {
	Transition node.Entry `json:"transition"` // the takeover, or the loss if nobody has taken over
	// the name that the instance had then, if a push has renamed it since
	Called string `json:"called,omitempty"`
	// the owner before; the same director if no director had the address meanwhile
	From string `json:"from,omitempty"`
	// the owner all the while, if the transition only ended a second one beside it
	Stayed string `json:"stayed,omitempty"`
	// when a service had its quorum again, or its real server
	Ended   *node.Entry `json:"ended,omitempty"`
	Root    *node.Entry `json:"root,omitempty"` // the event that began it, wherever that was
	Because string      `json:"because"`        // the same in words
	// what it did not come of, by the journals of both owners
	RuledOut []string `json:"ruled_out,omitempty"`
	Unseen   []string `json:"unseen,omitempty"` // what could not be looked at
	Silent   int      `json:"silent,omitempty"` // so many directors have not answered
	// Undone is the move before, if this one has only brought the address back.
	Undone *Story       `json:"undone,omitempty"`
	Before []node.Entry `json:"before"` // what else was news shortly before
	// all that followed from the transition's own cause, the transition included
	Same []node.Entry `json:"same"`
	// Route and Changes are set for a VIP that is announced by BGP, see [ExplainRoute].
	Route   *health.RouteLine `json:"route,omitempty"`
	Changes []node.Entry      `json:"route_changes,omitempty"`
}

// DuringStall reports whether the second owner held the VIP while Stayed was stalled.
func (s *Story) DuringStall() bool {
	return s.Root != nil && s.Root.Event == node.EventVRRPLapse && s.Root.Node == s.Stayed
}

// causeSpan is how far apart entries with one cause may be: after a reboot numbers come again.
const causeSpan = time.Minute

// isState says whether an entry is a change of state of an instance or sync group.
func isState(e node.Entry) bool { return e.From != "" && e.Event.Subject() == "vrrp" }

// Explain explains the last move of an instance or sync group, or the last loss of a service. before is
// how much of what went before the move to show. Without a name it is the last move of all.
func Explain(ev *api.Events, name string, before time.Duration) (*Story, error) {
	return explain(ev, name, before, true)
}

// explain implements Explain. latest is false for an earlier move, whose later transitions ev leaves out.
func explain(ev *api.Events, name string, before time.Duration, latest bool) (*Story, error) {
	ev, name = renamed(ev, name)
	es := ev.Entries
	if name == "" {
		for _, e := range es {
			if isState(e) && e.To == "MASTER" && !isAdoption(e) {
				name = e.Instance
			}
		}
		if name == "" {
			return nil, notFound(ev, "no VIP has moved: try a longer --since")
		}
	}
	var states []node.Entry
	for _, e := range es {
		if isState(e) && e.Instance == name {
			states = append(states, e)
		}
	}
	if t := lastLoss(es, name); t != nil && len(states) == 0 {
		s := whyService(es, t, before)
		s.Unseen = ev.Unseen()
		return s, nil
	}
	if len(states) == 0 {
		hint := "try a longer --since"
		var names []string
		for _, e := range es {
			if isState(e) && !slices.Contains(names, e.Instance) {
				names = append(names, e.Instance)
			}
		}
		if len(names) > 0 {
			hint = "these instances changed state: " + strings.Join(names, ", ")
		}
		if slices.ContainsFunc(es, func(e node.Entry) bool {
			return e.Instance == name && slices.Contains([]string{"script", "process", "file"}, e.Event.Subject())
		}) {
			return nil, api.Errorf(api.CodeNotFound,
				"%s is a tracked script, process or file, not a vrrp_instance, so it has no VIP", name).
				WithHint("for its history: clusterctl events %s; for its definition: clusterctl get", shellescape.Quote(name))
		}
		return nil, notFound(ev, fmt.Sprintf("no state change found for %q; %s", name, hint))
	}
	p := past{Events: ev}
	p.states, p.passing = withoutPassing(withoutAdoptions(states), es)
	states = p.states
	t, left, old := p.lastMove()
	unknown := p.unknownBefore(t, old)
	if unknown {
		left, old = nil, ""
	}
	s := &Story{Transition: t, Called: calledAt(es, t), From: old, Unseen: ev.Unseen(), Silent: len(ev.Silent), Before: []node.Entry{},
		Same: []node.Entry{}, Undone: undone(ev, t, old)}
	s.Root = p.rootOf(t, left, old)
	start := t // of what has to be explained
	if k, began := stillOwner(states, t.Node), lastTakeover(states, t.Node); t.From == "MASTER" && k >= 0 {
		other, took := states[k].Node, states[max(began, k)]
		switch master, running := p.stillMaster(other, took.Time); {
		case GaveWay(t) || running:
			s.Stayed, start = other, took
			s.Root = cmp.Or(p.stallAt(other, took.Time), beginning(es, took))
		case master:
			s.Unseen = append(s.Unseen, "whether "+other+" still holds the VIP (its last logged state "+
				"is MASTER); check with clusterctl status")
		}
	}
	switch {
	case s.Root != nil && old == "" && t.Reason == "master-down" && !unknown:
		s.Because = fmt.Sprintf("%s: %s, and the VIP had no owner", s.Root.Node, Sentence(*s.Root))
	case s.Root != nil && s.Root.Event == node.EventVRRPStop:
		s.Because = s.Root.Node + ": " + stopReason(es, *s.Root)
	case s.Root != nil:
		s.Because = s.Root.Node + ": " + Sentence(*s.Root) + sincePush(es, *s.Root)
	case left == nil && t.Reason == "priority-zero" && removal(es, t, old) != nil:
		s.Root = removal(es, t, old)
		s.Because = "a director was removed from the cluster: " + s.Root.Detail
	case left == nil && t.Reason == "priority-zero":
		s.Because = fmt.Sprintf("%s released the VIP (%s); see that host's log for the reason",
			cmp.Or(old, "the previous owner"), t.Detail)
	case isAdoption(t):
		s.Because = t.Node + ": clusterd found the VIPs already on its host at startup, so it kept them " +
			"and started as MASTER"
	case left == nil && old == t.Node && p.livedOn(old, t):
		s.Because = fmt.Sprintf("%s: clusterd took over from another VRRP daemon on that host, such as "+
			"keepalived", t.Node)
	case t.Reason == "master-down" && strings.Contains(t.Detail, "stopped answering pings"):
		s.Because = t.Node + ": " + t.Detail // its vrrp.silent event was rate-limited
	case left == nil && old != "" && t.Reason == "master-down" && p.livedOn(old, t):
		s.Because = fmt.Sprintf("%[2]s stopped receiving adverts from %[1]s, although %[1]s is still up. "+
			"Either the network was partitioned, a firewall dropped VRRP, or %[1]s stalled", old, t.Node)
	case left == nil && old != "" && t.Reason == "master-down" && strings.Contains(ev.Silent[old], "refused"):
		s.Because = fmt.Sprintf("adverts from %s stopped, and clusterd is not running on that host. "+
			"Either clusterd was stopped or killed, or the host rebooted", old)
	case left == nil && old != "" && t.Reason == "master-down":
		s.Because = fmt.Sprintf("adverts from %[1]s stopped: %[1]s crashed or hung, or the network was "+
			"partitioned", old)
	default:
		s.Because = t.Node + ": " + Sentence(t)
	}
	if t.To == "MASTER" && left != nil && !GaveWay(*left) && heardOwner(t) == "" &&
		(old == t.Node || len(ev.Silent) == 0 && t.Time.Sub(left.Time) > api.MoveSpan) {
		what := "the VIP had no owner for"
		if left.Event == node.EventVRRPStop && stopReason(es, *left) != daemonStopped {
			what = "the instance had no owner for" // another instance or BGP may have served the VIP
		}
		s.Because += fmt.Sprintf("; %s %v", what, t.Time.Sub(left.Time).Round(100*time.Millisecond))
	}
	for _, e := range p.passing {
		if t.To == "MASTER" && e.Node != t.Node && e.Time.Sub(t.Time).Abs() < passingSpan {
			s.Because += "; " + e.Node + " was briefly MASTER during the move"
		}
	}
	if unknown {
		s.Because += "; the previous owner is unknown, because events from " + missing(ev, "") + " are missing"
	}
	if latest {
		p.addLaterEvents(s)
		if n := p.movesUntil(t.Time); n > flapMoves {
			s.Because += fmt.Sprintf("; the VIP is flapping (at least %d moves in %.0f minutes)", n,
				flapSpan.Minutes())
		}
	}
	for _, e := range es {
		switch {
		case e == t, sameCause(e, t):
			s.Same = append(s.Same, e)
		case e.Time.Before(t.Time) && t.Time.Sub(e.Time) <= before && mayMove(e):
			s.Before = append(s.Before, e)
		}
	}
	if !isAdoption(t) { // of which nobody knows how it began
		s.exclude(ev, start)
	}
	return s, nil
}

// removal is that of the owner before, which is known by its address alone since then.
func removal(es []node.Entry, t node.Entry, old string) *node.Entry {
	if _, err := netip.ParseAddr(old); err != nil {
		return nil
	}
	at := slices.IndexFunc(es, func(e node.Entry) bool {
		return e.Event == node.EventMemberRemoved && e.Time.Sub(t.Time).Abs() < api.MoveSpan
	})
	if at < 0 {
		return nil
	}
	return &es[at]
}

// undoneSpan is how long ago the move may be that another one has undone.
const undoneSpan = 10 * time.Minute

// undone is the move before t if that has brought the address back from old: somebody who asks why
// it moved wants to know how it left.
func undone(ev *api.Events, t node.Entry, old string) *Story {
	if t.To != "MASTER" || old == "" || old == t.Node {
		return nil
	}
	var at time.Time // old became owner
	for _, e := range ev.Entries {
		if e.Node == old && e.Instance == t.Instance && e.To == "MASTER" && e.Time.Before(t.Time) {
			at = e.Time
		}
	}
	if at.IsZero() || t.Time.Sub(at) > undoneSpan {
		return nil
	}
	was := *ev
	was.Entries = nil
	for _, e := range ev.Entries {
		// what came later tells whether the owner went on
		if !isState(e) || !e.Time.After(at.Add(api.MoveSpan)) && e.Time.Before(t.Time) &&
			!(e.Node == old && e.From == "MASTER" && e.Time.After(at)) {
			was.Entries = append(was.Entries, e)
		}
	}
	s, err := explain(&was, t.Instance, 0, false)
	if err != nil || s.From != t.Node || s.Transition.Node != old {
		return nil
	}
	s.Undone, s.Before, s.Same = nil, []node.Entry{}, []node.Entry{}
	return s
}

// mayMove says whether an event can have to do with the move of an address: real servers, scripts
// that are told of moves, and mail cannot. Nor can the first news of what is tracked, if it is
// good.
func mayMove(e node.Entry) bool {
	switch e.Event.Subject() {
	case "quorum", "server", "panic":
		return false
	case "config":
		return !strings.Contains(e.Detail, " virtual servers, ") // the checker worker's word
	}
	return !e.Event.IsNoise() && (!e.First || e.Event != node.EventScriptUp && e.Event != node.EventProcessUp)
}

// GaveWay says whether an owner stepped down because it heard another one, which goes on.
func GaveWay(e node.Entry) bool {
	return e.From == "MASTER" && e.To == "BACKUP" &&
		slices.Contains([]string{"higher-priority", "higher-address", "sync-group", "order"}, e.Reason)
}

// sameCause says whether two entries followed from one event of one worker.
func sameCause(a, b node.Entry) bool {
	return a.Node == b.Node && a.Cause != 0 && a.Cause == b.Cause && a.Time.Sub(b.Time).Abs() < causeSpan &&
		(a.Event.Subject() == "check") == (b.Event.Subject() == "check")
}

// rootOf follows a move back to the event that began it; nil: nobody knows.
func (p *past) rootOf(t node.Entry, left *node.Entry, old string) *node.Entry {
	es := p.Entries
	if t.Reason == "order" {
		return &t
	}
	if upgrade := p.upgradeAt(t, left, old); upgrade != nil {
		return upgrade
	}
	if left != nil && !outranked(*left) {
		if b := beginning(es, *left); !outranked(*b) { // else another instance of its group was
			return b // it gave up by itself
		}
	}
	if left == nil && t.Reason != "preempt" {
		if old == "" && t.Reason == "master-down" {
			return began(es, t)
		}
		found := p.silenced(t, old)
		if t.Reason == "priority-zero" && found != nil && found.Event == node.EventVRRPSilent {
			return nil // it has said that it leaves, and is silent after that anyhow
		}
		return found
	}
	if t.Reason == "master-down" { // and the owner before yielded when the two met again
		if found := p.silenced(t, old); found != nil {
			return found
		}
	}
	// The new owner is better: somebody's priority has changed, or it was not there before.
	var since time.Time // the last change of owner before this one
	for _, r := range p.reigns() {
		if r.at.Before(t.Time) && r.who != t.Node {
			since = r.at
		}
	}
	var found *node.Entry
	first := false // found is no change but what the new owner has begun with
	for k, e := range es {
		if e.Instance != t.Instance || e.Time.Before(since) || e.Time.After(t.Time.Add(api.MoveSpan)) {
			continue
		}
		switch {
		case left != nil && e.Node == left.Node && e.Event == node.EventVRRPPriority &&
			!e.Time.After(left.Time):
			found, first = &es[k], false
		case e.Node != t.Node, e.Time.After(t.Time): // by the same clock
		case e.From == "INIT", e.First && (e.Event == node.EventVRRPPriority || e.Reason == "fault-cleared"):
			found, first = &es[k], true
		case e.Event == node.EventVRRPPriority, e.To == "BACKUP" && (e.Reason == "fault-cleared" ||
			beginning(es, e).Reason == "stall"):
			found, first = &es[k], false
		}
	}
	// A push changes priorities without a vrrp.priority event.
	if until := outrankedUntil(t); found != nil && found.Time.Before(until) {
		if push := pushed(es, t, old, until); push != nil {
			return push
		}
	}
	switch {
	case found == nil:
		return pushed(es, t, old, since)
	case first && GaveWay(t) && t.Node == found.Node:
		return nil // it had that all along: what the better owner did is in a journal that is not there
	case first:
		return configured(es, *found)
	}
	return beginning(es, *found)
}

// outranked says whether an owner stepped down for a better one.
func outranked(e node.Entry) bool {
	return e.Reason == "higher-priority" || e.Reason == "higher-address"
}

// began is what brought the first owner there: an instance that was started, or pushed, a moment
// before.
func began(es []node.Entry, t node.Entry) (found *node.Entry) {
	for _, e := range es {
		if e.Node == t.Node && e.Instance == t.Instance && e.From == "INIT" && !e.Time.After(t.Time) &&
			t.Time.Sub(e.Time) < causeSpan {
			found = configured(es, e)
		}
	}
	return found
}

// silenced returns the event that explains why an owner's adverts stopped: its worker died or stalled,
// or a packet filter dropped them. Without such an event, it returns what the new owner recorded.
func (p *past) silenced(t node.Entry, old string) (found *node.Entry) {
	for k, e := range p.Entries {
		if e.Time.Sub(t.Time).Abs() >= causeSpan || e.To == "over" || over(p.Entries[k+1:], e, t.Time) {
			continue
		}
		switch here := e.Node == t.Node && e.Instance == t.Instance && !e.Time.After(t.Time); {
		case e.Node == old && (e.Event == node.EventWorkerDied && e.Instance == "vrrp" ||
			e.Event == node.EventVRRPLapse && p.spans(e, t) ||
			e.Event == node.EventVRRPMute && e.Instance == t.Instance),
			e.Node == t.Node && e.Event == node.EventVRRPFiltered && p.sender(e) == old && p.lostAt(e, t, old):
			return &p.Entries[k]
		case here && (e.Event == node.EventVRRPSilent || e.Event == node.EventVRRPDeaf && p.lostAt(e, t, old)):
			found = &p.Entries[k]
		case here && isState(e) && e.Time.Before(t.Time):
			found = nil // that was about an owner before this one
		}
	}
	return found
}

// sender returns the director whose address an entry names, or the address if it is not a director's.
func (p *past) sender(e node.Entry) string {
	addr := heardOwner(e)
	return cmp.Or(p.Addresses[addr], addr)
}

// lostAt reports whether e, a report of lost adverts, explains the takeover t from old. It must belong to
// the tenure that t ended, and old must have kept advertising. A report after the move shows that it did,
// unless old restarted in between.
func (p *past) lostAt(e, t node.Entry, old string) bool {
	switch {
	case t.Reason == "priority-zero":
		return false
	case e.Time.After(t.Time):
		return !slices.ContainsFunc(p.Entries, func(o node.Entry) bool {
			return o.Node == old && o.Event == node.EventConfigApplied && o.First && o.Time.After(t.Time) &&
				o.Time.Before(e.Time)
		})
	}
	return p.livedOn(old, t) && !slices.ContainsFunc(p.reigns(), func(r reign) bool {
		return r.who != t.Node && r.at.After(e.Time) && r.at.Before(t.Time)
	})
}

// spans reports whether a stall, which is logged on waking, can have covered the move t. It cannot if
// that director changed state after the move and before it woke.
func (p *past) spans(stall, t node.Entry) bool {
	return stall.Time.After(t.Time.Add(-time.Second)) && !slices.ContainsFunc(p.Entries, func(e node.Entry) bool {
		return isState(e) && e.Node == stall.Node && e.Time.After(t.Time) && e.Time.Before(stall.Time)
	})
}

// over says whether what an entry tells had ended before.
func over(later []node.Entry, e node.Entry, before time.Time) bool {
	return slices.ContainsFunc(later, func(o node.Entry) bool {
		return o.To == "over" && o.Event == e.Event && o.Node == e.Node && o.Instance == e.Instance &&
			o.Time.Before(before)
	})
}

// pushed is the configuration that has changed who is better.
func pushed(es []node.Entry, t node.Entry, old string, since time.Time) (found *node.Entry) {
	for k, e := range es {
		if e.Event == node.EventConfigApplied && !e.First &&
			(e.Node == t.Node || e.Node == old && (found == nil || found.Node == old)) &&
			e.Time.After(since) && !e.Time.After(t.Time) && t.Time.Sub(e.Time) < causeSpan {
			if at := firstApplied(es, k); !es[at].First && es[at].Time.After(since) {
				found = &es[at]
			}
		}
	}
	return found
}

// firstApplied follows the application of a generation back to the first one. Workers are told
// again of the one that they run, when they start for instance.
func firstApplied(es []node.Entry, k int) int {
	what, _, _ := strings.Cut(es[k].Detail, ":")
	for at := k; at >= 0 && !es[k].First && strings.HasPrefix(what, "generation "); at-- {
		if e := es[at]; e.Node != es[k].Node || e.Event != node.EventConfigApplied {
			continue
		}
		if was, _, _ := strings.Cut(es[at].Detail, ":"); was != what {
			break
		}
		k = at
	}
	return k
}

// configured is the start or the configuration that the first news of what an instance tracks
// belong to: they tell how everything is, and change nothing.
func configured(es []node.Entry, e node.Entry) *node.Entry {
	found := &e
	for k, o := range es {
		if o.Node == e.Node && o.Event == node.EventConfigApplied &&
			(sameCause(o, e) || !o.Time.After(e.Time)) {
			found = &es[firstApplied(es, k)]
		}
	}
	return found
}

// sincePush says which configuration has brought a script or process that fails from its first
// result on.
func sincePush(es []node.Entry, e node.Entry) string {
	if !e.First || e.Event != node.EventScriptDown && e.Event != node.EventProcessDown {
		return ""
	}
	by := configured(es, e)
	if by.Event != node.EventConfigApplied || by.First {
		return ""
	}
	what, _, _ := strings.Cut(by.Detail, ":")
	return "; it has been failing since " + what + " was applied"
}

const daemonStopped = "clusterd was stopped or killed"

// stopReason says why an instance stopped. A worker that stops an instance for a new configuration
// logs that configuration right afterwards; a worker that shuts down logs none.
func stopReason(es []node.Entry, stop node.Entry) string {
	for _, e := range es {
		if after := e.Time.Sub(stop.Time); e.Node == stop.Node && e.Event == node.EventConfigApplied &&
			!e.First && after >= 0 && after < time.Second {
			what, _, _ := strings.Cut(e.Detail, ":")
			return what + " was applied, which removed or recreated the instance"
		}
	}
	return daemonStopped
}

// beginning is what an entry followed from: of the same cause, that which is no consequence.
func beginning(es []node.Entry, e node.Entry) *node.Entry {
	for k, o := range es {
		if sameCause(o, e) && slices.Contains([]string{"script", "process", "file", "link"},
			o.Event.Subject()) {
			return &es[k]
		}
	}
	if e.Reason == "sync-group" {
		for k, o := range es {
			if sameCause(o, e) && isState(o) && o.Reason != "sync-group" {
				return &es[k]
			}
		}
	}
	return &e
}

// Sentence says what an entry tells, for people.
func Sentence(e node.Entry) string {
	e.Detail, _, _ = strings.Cut(e.Detail, ". What to do: ") // advice about a past event may be stale
	with := func(text string) string {
		if e.Detail == "" {
			return text
		}
		return text + ": " + e.Detail
	}
	switch e.Event {
	case node.EventScriptDown:
		return with("script " + e.Instance + " failed")
	case node.EventScriptUp:
		if e.First {
			return with("script " + e.Instance + " succeeded")
		}
		return with("script " + e.Instance + " recovered")
	case node.EventProcessDown, node.EventProcessUp:
		return with("process " + e.Instance)
	case node.EventBFDDown, node.EventBFDUp:
		return with("BFD session " + e.Instance)
	case node.EventServiceDown, node.EventServiceUp:
		return with("virtual_server " + e.Instance)
	case node.EventFileValue:
		return with("track_file " + e.Instance)
	case node.EventVRRPPriority:
		return "the priority changed from " + strings.Replace(e.Detail, " -> ", " to ", 1)
	case node.EventConfigApplied:
		if what, _, _ := strings.Cut(e.Detail, ":"); !e.First {
			return what + " was applied"
		}
		return "clusterd started"
	case node.EventConfigRenamed:
		was, _ := e.Renamed()
		return "was renamed from " + was
	case node.EventWorkerDied:
		return with("the " + e.Instance + " worker died")
	case node.EventHostUpgraded:
		return e.Detail
	case node.EventVRRPDeaf:
		return with("adverts from the owner were not received")
	case node.EventVRRPSilent:
		return cmp.Or(e.Detail, "the owner stopped answering pings") // the detail is a whole sentence
	case node.EventVRRPStop:
		return "clusterd was stopped or killed, or the instance was removed from the configuration"
	}
	switch {
	case isState(e) && e.Reason == "order":
		return "administrative override: " + api.OrderIn(e.Detail)
	case isState(e) && e.Reason == "cut-off":
		return "the owner became unreachable: " + e.Detail
	case isState(e) && e.Reason == "fault-cleared":
		return fmt.Sprintf("its fault cleared (%s)", strings.TrimPrefix(e.Detail, "after: "))
	case isState(e) && e.Reason == "startup":
		return "clusterd started"
	case isState(e) && e.Reason == "preempt":
		return with("it preempted the owner")
	case isState(e) && outranked(e):
		return with("it yielded to another owner")
	case isState(e) && slices.Contains([]string{"mute", "stall", "master-down", "interface-down", "no-lease"},
		e.Reason):
		return cmp.Or(e.Detail, e.Reason) // the detail explains itself
	case isState(e):
		return with(e.Reason)
	}
	return cmp.Or(e.Detail, string(e.Event))
}
