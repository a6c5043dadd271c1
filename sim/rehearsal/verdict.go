package rehearsal

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim"
	"quorate/sim/scenario"
	"quorate/vrrp"
)

// Finding is what a case came to.
type Finding struct {
	// Result is pass, fail, skip (it was not tested) or warn: VRRP alone cannot do better.
	Result string `json:"result"`
	Said   string `json:"said"`

	wait  time.Duration // of the client, until the VIP answers again
	asked bool          // every VIP had such a client
	took  time.Duration // until somebody else owned it
}

// lot is what happened to a VIP, or to an instance without one, in a phase.
type lot struct {
	name   string
	before []string      // its owners when the fault came
	after  []string      // when it was repaired
	took   time.Duration // until somebody else owned it; negative: nobody did
	gap    time.Duration // the longest time without an answer
	again  time.Duration // the same, after everything was repaired
	end    []string
	asked  bool
}

// sawOwner sets the takeover time if a host is the first new owner during the fault.
func (f *lot) sawOwner(host string, s sim.Span, begin, repaired time.Duration) {
	if f.took < 0 && s.To > begin && s.From <= repaired && !slices.Contains(f.before, host) {
		f.took = max(s.From-begin, 0)
	}
}

// Judge reads out of the picture of a run what happened to every VIP. failed is what Play
// returned: nil or a FailedError.
func (c Case) Judge(t sim.Timeline, failed error) Finding {
	switch {
	case c.Why != "":
		return Finding{Result: "skip", Said: c.Why}
	case c.Wrong != "":
		return Finding{Result: "fail", Said: c.Wrong}
	}
	f := Finding{Result: "pass", asked: true}
	worse := func(result string) {
		if result == "fail" || f.Result == "pass" {
			f.Result = result
		}
	}
	from := t.Faults
	var said []string
	for k, p := range c.phases {
		if k > 0 {
			from = from[min(len(from),
				1+slices.IndexFunc(from, func(f sim.Fault) bool { return f.Text == "mark" })):]
		}
		begin, repaired, end := t.End, t.End, t.End
		if p.text != "" {
			for len(from) > 0 && quietVerb(from[0].Text) {
				from = from[1:]
			}
			if len(from) == 0 {
				break // the run ended before
			}
			begin = from[0].At
			i := slices.IndexFunc(from, func(f sim.Fault) bool { return f.Text == "recover" })
			if i >= 0 {
				repaired, from = from[i].At, from[i+1:]
			} else {
				from = nil
			}
			if i := slices.IndexFunc(from, func(f sim.Fault) bool { return f.Text != "mark" }); i >= 0 {
				end = from[i].At
			}
		}
		part := c.tell(p, t, begin, repaired, end)
		worse(part.Result)
		f.wait, f.took, f.asked = max(f.wait, part.wait), max(f.took, part.took), f.asked && part.asked
		said = append(said, part.Said)
	}
	if c.untried > 0 {
		said = append(said, fmt.Sprintf("only the first %d of %d faults of this kind were simulated",
			len(c.phases), len(c.phases)+c.untried))
	}
	f.Said = strings.Join(said, "; ")
	var broken *scenario.FailedError
	if errors.As(failed, &broken) && f.Result != "fail" {
		for line := range strings.SplitSeq(broken.Err.Error(), "\n") {
			if strings.Contains(line, "VIOLATED") && !c.o.brokenBefore(line) {
				f.Result = "fail"
				f.Said += "; " + line
			}
		}
	}
	return f
}

// brokenBefore reports whether a line is about a VIP that has not one owner even when all is well:
// the case start tells that.
func (o *operator) brokenBefore(line string) bool {
	return slices.ContainsFunc(o.vips, func(v *ownVIP) bool {
		return len(o.masters(v.instance)) != 1 && strings.Contains(line, " "+v.addr.String()+" ")
	})
}

// quietVerb reports whether a directive counts as a fault for expect only.
func quietVerb(text string) bool {
	verb, _, _ := strings.Cut(text, " ")
	return slices.Contains([]string{"world", "conf", "push", "recover", "mark"}, verb)
}

// tell puts a phase into words.
func (c Case) tell(p phase, t sim.Timeline, begin, repaired, end time.Duration) Finding {
	var fates []lot
	sum := Finding{asked: true}
	for _, v := range p.vips {
		f := lot{name: v.String(), before: t.Owners(v.String(), begin-1),
			after: t.Owners(v.String(), repaired-1), took: -1, end: t.Owners(v.String(), end-1)}
		for _, b := range t.VIPs {
			for _, s := range b.Spans {
				if b.VIP == f.name {
					f.sawOwner(s.What, s, begin, repaired)
				}
			}
		}
		for _, s := range t.Clients {
			if s.VIP == c.o.asks(t, f.name) && s.Client == client {
				f.asked = true
				f.gap, f.again = longest(s.Outages, begin, repaired), longest(s.Outages, repaired, end)
			}
		}
		fates = append(fates, f)
	}
	for _, name := range p.states {
		f := lot{name: name, before: t.Masters(name, begin-1), after: t.Masters(name, repaired-1), took: -1,
			end: t.Masters(name, end-1)}
		for _, h := range t.Hosts {
			for _, i := range h.Instances {
				for _, s := range i.Spans {
					if i.Name == name && s.What == vrrp.Master.String() {
						f.sawOwner(h.Name, s, begin, repaired)
					}
				}
			}
		}
		fates = append(fates, f)
	}
	for _, f := range fates {
		sum.wait, sum.took, sum.asked = max(sum.wait, f.gap), max(sum.took, f.took), sum.asked && f.asked
	}
	result := "pass"
	// VIPs that share their lot are told together.
	type group struct {
		names  []string
		result string
		text   string
		took   time.Duration
		gap    time.Duration
		again  time.Duration
		asked  bool
	}
	var groups []*group
	for _, f := range fates {
		r, text := c.judge(p, f)
		i := slices.IndexFunc(groups, func(g *group) bool { return g.result == r && g.text == text })
		if i < 0 {
			groups = append(groups, &group{result: r, text: text})
			i = len(groups) - 1
		}
		g := groups[i]
		g.names, g.asked = append(g.names, f.name), g.asked || f.asked
		g.took, g.gap, g.again = max(g.took, f.took), max(g.gap, f.gap), max(g.again, f.again)
	}
	var parts []string
	for _, g := range groups {
		if g.result == "fail" || result == "pass" {
			result = g.result
		}
		text := strings.ReplaceAll(g.text, "{VIP}", listed(g.names))
		took := short(g.took)
		if worst := short(p.worst); p.tracker == "" && g.took > p.worst-p.advert && g.took < p.worst &&
			worst != took {
			took += " (" + worst + " at worst)"
		}
		// A second sentence is advice, which follows the effect on the client.
		text, advice, _ := strings.Cut(strings.ReplaceAll(text, "{TOOK}", took), ". ")
		if p.kind != begins && p.kind != serves && p.kind != unheard {
			waitsAgain := g.again >= 100*time.Millisecond
			later := "; the return to normal causes a client outage of " + short(g.again)
			switch {
			case strings.HasPrefix(p.tracker, "script-") || strings.HasPrefix(p.tracker, "process-"):
				if g.result != "fail" {
					text += "; until the VIP moves, traffic still goes to the old owner"
				}
			case !g.asked:
			case g.gap > 0:
				text += "; the client waits " + short(g.gap)
				later = " during the fault and " + short(g.again) + " afterwards"
			case !waitsAgain:
				text += "; the client notices nothing"
			}
			if waitsAgain {
				text += later
			}
		}
		if advice != "" {
			text += ". " + advice
		}
		parts = append(parts, text)
	}
	did := p.did
	if strings.Contains(did, "%s") {
		victim := p.victim
		if len(fates) > 0 && len(fates[0].before) == 1 {
			victim = fates[0].before[0]
		}
		did = strings.ReplaceAll(did, "%s", victim)
	}
	if did != "" {
		did += ": "
	}
	if result == "pass" && (p.kind == serves || p.kind == unheard) {
		result, text := c.connections(p, t, begin, repaired, end)
		parts, sum.Result = []string{text}, result
	} else {
		sum.Result = result
	}
	sum.Said = did + strings.Join(parts, "; ")
	return sum
}

// judge says whether a VIP's lot is as it must be. {VIP} and {TOOK} stand for its name and how
// long it took.
func (c Case) judge(p phase, f lot) (result, text string) {
	if len(f.end) != 1 {
		text = "no director owns {VIP}"
		if len(f.end) > 1 {
			text = strings.Join(f.end, " and ") + " both own {VIP}"
		}
		if p.kind != begins {
			text += " (even after the fault ends)"
		}
		return "fail", text + c.o.reason(f.name, f.end)
	}
	result, text = c.went(p, f)
	if result != "fail" && f.again > sim.Patience {
		text = "{VIP} does not answer after the fault ends"
		if i := c.o.nodes[0].instance(c.o.instanceOf(f.name)); i != nil && i.GARPLowerPrioRepeat.V == 0 {
			text += `, because the setting "garp_lower_prio_repeat 0" stops the owner from resending gratuitous ARP`
		}
		return "fail", text
	}
	return result, text
}

// went is the part of judge that is about the time of the fault.
func (c Case) went(p phase, f lot) (result, text string) {
	owner := strings.Join(f.after, " and ")
	others := slices.DeleteFunc(slices.Clone(f.after),
		func(n string) bool { return slices.Contains(f.before, n) })
	if script := c.o.ruledOut(p, f); script != "" && len(others) == 0 &&
		(p.kind == moves && len(f.after) == 0 || p.kind == hangs || p.kind == apart) {
		return "warn", "no other director may take over {VIP} until the database changes the roles (" + script + ")"
	}
	switch p.kind {
	case begins:
		i := c.o.nodes[0].instance(c.o.instanceOf(f.name))
		switch {
		case i == nil || !slices.ContainsFunc(c.o.vips,
			func(v *ownVIP) bool { return v.mute && v.addr.String() == f.name }):
			return "pass", owner + " owns {VIP}"
		case i.StrictDrops():
			return "fail", owner + " owns {VIP} and drops all packets for it because of vrrp_strict. " +
				"Delete vrrp_strict. If the VIP is only a gateway address, the drops are harmless: add " +
				"no_accept instead to mark them as intended"
		}
		return "warn", owner + " owns {VIP} and drops all packets for it because of no_accept (correct if " +
			"the VIP is only a gateway address)"
	case moves:
		switch {
		case len(f.after) == 0:
			return "fail", "no director takes over {VIP}"
		case len(others) == 0:
			return "fail", owner + " keeps {VIP}" + c.o.weight(p, f)
		case len(f.after) > 1:
			return "fail", owner + " both own {VIP}"
		}
		if weight := c.o.margin(p, f); weight > 0 {
			return "warn", fmt.Sprintf("%s takes over {VIP} after {TOOK}, but only if the directors' "+
				"priorities differ by less than %d (to check this, pass each director's file with --conf)",
				owner, weight)
		}
		return "pass", owner + " takes over {VIP} after {TOOK}"
	case hangs:
		switch {
		case len(others) == 0:
			return "fail", "no other director takes over {VIP}"
		case len(f.after) == len(others):
			return "pass", strings.Join(others, " and ") + " takes over {VIP} after {TOOK}"
		}
		return "warn", fmt.Sprintf("%s takes over {VIP} after {TOOK}, but %s also keeps answering until "+
			"its hung daemon is stopped",
			strings.Join(others, " and "), strings.Join(f.before, " and "))
	case deaf:
		switch {
		case len(others) == 0:
			return "pass", owner + " keeps {VIP}"
		case len(f.after) < 2:
			return "pass", owner + " takes over {VIP}"
		}
		return "warn", owner + " own {VIP} at the same time while the fault lasts (VRRP cannot detect " +
			"this split brain)"
	case apart:
		if len(others) == 0 {
			return "fail", "no director on the other side of the partition takes over {VIP}"
		}
		return "pass", strings.Join(others, " and ") + " takes over {VIP} after {TOOK}"
	case returns:
		return "pass", owner + " owns {VIP}"
	}
	return "pass", ""
}

// reason says why a VIP has not one owner, as far as the directors know.
func (o *operator) reason(name string, owners []string) string {
	instance := o.instanceOf(name)
	for _, m := range o.nodes {
		st := m.status[instance]
		switch {
		case len(st.Rejected) > 0 && len(owners) > 1:
			return fmt.Sprintf(" because %s rejects the other's adverts (reason: %s)", m.name,
				slices.Max(slices.Collect(maps.Keys(st.Rejected))))
		case len(owners) == 0 && st.State == vrrp.Fault.String():
			return fmt.Sprintf(" because %s is in FAULT (%s)", m.name,
				strings.TrimSuffix(st.Reason+": "+st.Detail, ": "))
		}
	}
	if len(owners) > 1 {
		for _, m := range o.nodes[1:] {
			a, b := o.nodes[0].instance(instance), m.instance(instance)
			switch {
			case a == nil || b == nil:
			case a.VRID.V != b.VRID.V:
				return fmt.Sprintf(" because virtual_router_id is %d on %s and %d on %s",
					a.VRID.V, o.nodes[0].name, b.VRID.V, m.name)
			case len(a.UnicastPeers) > 0 || len(b.UnicastPeers) > 0:
				return ". Check that unicast_peer lists the other directors' addresses"
			}
		}
	}
	return ""
}

// weight says why a VIP stays where a script or something else that is tracked fails.
func (o *operator) weight(p phase, f lot) string {
	if p.tracker == "" || len(f.before) != 1 {
		return ""
	}
	instance := o.instanceOf(f.name)
	var own, best *member
	for _, m := range o.nodes {
		if m.name == f.before[0] {
			own = m
		} else if m.instance(instance) != nil &&
			(best == nil || m.status[instance].Priority > best.status[instance].Priority) {
			best = m
		}
	}
	if own == nil || best == nil || own.instance(instance) == nil {
		return ""
	}
	signed := own.weightOf(own.instance(instance), p.tracker)
	weight := max(signed, -signed)
	if weight == 0 {
		return ""
	}
	if own.instance(instance).Priority.V == vrrp.PriorityOwner {
		return " because a weight has no effect at priority 255"
	}
	if g := own.weightless(instance); g != nil {
		_, name, _ := strings.Cut(p.tracker, "-")
		return fmt.Sprintf(" because vrrp_sync_group %s ignores trackers with a weight, such as %s. To "+
			"allow a failover, remove that tracker's weight", g.Name, name)
	}
	has, other := own.status[instance].Priority, best.status[instance].Priority
	falls := fmt.Sprintf("from %d to %d", has, max(has-weight, 1))
	below := best.instance(instance).Preempts(other)
	if below == 0 {
		return fmt.Sprintf(" because %[2]s (priority %[3]d) has nopreempt. The owner's priority falls "+
			"%[1]s, but nopreempt prevents a takeover. To move the VIP, remove the tracker's weight so "+
			"that a failure puts the owner into FAULT", falls, best.name, other)
	}
	enough := fmt.Sprintf("above %d", has-below)
	if signed < 0 {
		enough = fmt.Sprintf("below %d", below-has)
	}
	return fmt.Sprintf(" because its priority only falls %s, which is not enough for %s (priority %d) to "+
		"take over. To move the VIP, set the tracker's weight %s, or "+
		"remove the weight", falls, best.name, other, enough)
}

// margin is how far apart priorities may be for a weight to move a VIP; 0 where that need not be
// said. It matters when one file was played for everybody, while directors may have files of their
// own.
func (o *operator) margin(p phase, f lot) int {
	first := o.nodes[0]
	i := first.instance(o.instanceOf(f.name))
	if !o.same || i == nil || p.tracker == "" || first.weightless(i.Name) != nil {
		return 0
	}
	weight := first.weightOf(i, p.tracker)
	return max(weight, -weight)
}

// weightless is the sync group in which an instance has its priority whatever is tracked, see
// vrrp.InGroup; nil: there is none.
func (m *member) weightless(instance string) *config.SyncGroup {
	at := slices.IndexFunc(m.conf.SyncGroups, func(g *config.SyncGroup) bool {
		return !g.TrackingWeights.V && slices.ContainsFunc(g.Members,
			func(v config.Value[string]) bool { return v.V == instance })
	})
	if at < 0 {
		return nil
	}
	return m.conf.SyncGroups[at]
}

// weightOf is by how much a priority changes with something tracked.
func (m *member) weightOf(i *config.Instance, tracker string) int {
	kind, name, _ := strings.Cut(tracker, "-")
	tracks := map[string][]config.Track{"script": i.TrackScripts, "process": i.TrackProcesses,
		"link": i.WeightedIfaces}[kind]
	for _, t := range tracks {
		if t.Name == name && (t.Weight.Set || kind == "link") {
			return t.Weight.V
		}
	}
	for _, s := range m.conf.Scripts {
		if kind == "script" && s.Name == name {
			return s.Weight.V
		}
	}
	for _, s := range m.conf.TrackProcesses {
		if kind == "process" && s.Name == name {
			return s.Weight.V
		}
	}
	return 0
}

// instanceOf is the instance that a VIP belongs to; an instance without one stands for itself.
func (o *operator) instanceOf(name string) string {
	for _, v := range o.vips {
		if v.addr.String() == name {
			return v.instance
		}
	}
	return name
}

// asks is the VIP that clients ask for another one of its instance: of many VIPs only one is.
func (o *operator) asks(t sim.Timeline, vip string) string {
	instance := o.instanceOf(vip)
	other := ""
	for _, s := range t.Clients {
		switch {
		case s.VIP == vip:
			return vip
		case len(o.vips) > 16 && other == "" && o.instanceOf(s.VIP) == instance:
			other = s.VIP
		}
	}
	return other
}

// connections says what became of those of the client: it is asked when the checks have had their
// time, after a few more seconds, and at the end.
func (c Case) connections(p phase, t sim.Timeline, begin, repaired, end time.Duration) (result, text string) {
	var lost []int
	for _, v := range t.Expects {
		n := 0
		if _, err := fmt.Sscanf(v.Said, "ok: %d connections lost", &n); err == nil && v.At >= begin &&
			v.At <= end {
			lost = append(lost, n)
		}
	}
	switch {
	case len(lost) < 3:
		return "skip", "the effect is unknown, because this run did not count lost connections"
	case lost[2] > 0:
		return "fail", "connections are lost even after the fault ends"
	case p.kind == unheard:
		return "pass", "the service is down until the real servers return; after that, every connection is served"
	case lost[1] > 0 && !c.o.checked:
		return "fail", "connections are lost while the fault lasts, because the real server has no health " +
			"check. Add TCP_CHECK or HTTP_GET"
	case lost[1] > 0 && c.o.only:
		return "warn", "connections are lost while the fault lasts, because the service has only one real server"
	case lost[1] > 0 && c.o.connects:
		return "warn", "TCP_CHECK does not detect this fault, so connections are lost while it lasts. Use " +
			"a check that waits for a response, such as HTTP_GET"
	case lost[1] > 0:
		return "warn", "no health check detects the failure, and connections are lost while the fault lasts"
	case lost[0] == 1:
		return "pass", "1 connection is lost before a health check detects the failure"
	case lost[0] > 0:
		return "pass", fmt.Sprintf("%d connections are lost before a health check detects the failure",
			lost[0])
	}
	return "pass", "no connection is lost"
}
