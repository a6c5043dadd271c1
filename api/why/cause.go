package why

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/vrrp"
)

// conclude sets the cause of a story from its root. t is the transition, or the second owner's takeover if
// the VIP stayed. old is the owner before t, left is how it stepped down if it said so, and unknown says that a
// missing journal may have had another one.
func (p *past) conclude(s *Story, t node.Entry, left *node.Entry, old string, unknown bool) {
	_, foreign := netip.ParseAddr(old)
	if s.Root == nil && left == nil && t.Reason == "priority-zero" && foreign == nil { // its name has gone with it
		s.Root = find(p.Entries, func(e node.Entry) bool {
			return e.Event == node.EventMemberRemoved && e.Time.Sub(t.Time).Abs() < api.MoveSpan
		})
	}
	silence := t.Reason == "master-down" && old != "" && old != t.Node
	if silence && s.Root != nil && s.Root.Event == node.EventClusterNoQuorum && p.losingPackets(t.Time, old, t.Node) != "" {
		s.Root = nil // only another symptom
	}
	switch root := s.Root; {
	case root != nil && silence && (root.Event == node.EventVRRPSilent || root.Event == node.EventVRRPDeaf || *root == t):
		var doubt string
		s.Cause, doubt = p.guess(t, old)
		if s.Because = doubt; *root != t {
			s.Because = root.Node + ": " + Sentence(*root)
		}
		if _, silent := p.Silent[old]; root.Event == node.EventVRRPSilent && silent {
			s.Because += "; " + p.whyMissing(old)
		}
	case root != nil:
		s.Cause, s.Because = p.causeOf(*root, t, old)
		if old == "" && t.Reason == "master-down" && !unknown {
			s.Because += ", and the VIP had no owner"
		}
	case left == nil && t.Reason == "priority-zero":
		s.Cause = problem.Because(old, problem.Stopped, problem.Killed, problem.CheckFailed, problem.LinkDown, problem.Drain,
			problem.LeaseLost)
		s.Because = fmt.Sprintf("%s released the VIP (%s); see that host's log for the reason",
			cmp.Or(old, "the previous owner"), t.Detail)
		if p.Failures[old] == problem.NotListening {
			s.Cause = problem.Because(old, problem.Stopped, problem.Killed)
			s.Because = old + " released the VIP, and clusterd is not running on that host: it was stopped or killed"
		}
	case isAdoption(t):
		s.Cause = problem.Because(t.Node, problem.Started)
		s.Because = t.Node + ": clusterd found the VIPs already on its host at startup, so it kept them " +
			"and started as MASTER"
	case left == nil && old == t.Node && p.livedOn(old, t):
		s.Cause = problem.Because(t.Node, problem.OtherDaemon)
		s.Because = t.Node + ": clusterd took over from another VRRP daemon on that host, such as keepalived"
	case t.To == "MASTER" && t.Reason != "preempt" && left != nil && outranked(*beginning(p.Entries, *left)) &&
		!left.Time.After(t.Time): // as with leases
		if to := p.sender(*beginning(p.Entries, *left)); to != t.Node && to != "" {
			s.Because = fmt.Sprintf("%s yielded to %s, which did not take over", old, to)
		} else {
			s.Cause = problem.Because(t.Node, problem.Priority)
			s.Because = fmt.Sprintf("%s has the higher priority, so %s yielded to it", t.Node, old)
		}
	case silence:
		if s.Cause, s.Because = p.guess(t, old); t.Facts.Case == vrrp.CaseNoPing { // vrrp.silent was rate-limited
			s.Because = t.Node + ": " + t.Detail
		}
	default:
		s.Cause, s.Because = p.causeOf(t, t, old)
	}
	if s.Cause.Generation == 0 || t.To != "MASTER" || s.Root.Event.Subject() == "config" || left == nil {
		return
	}
	if fix := p.between(t.Node, s.Root.Time, t.Time, func(e node.Entry) bool {
		return e.Event == node.EventConfigApplied && e.Generation > s.Cause.Generation
	}); fix != nil && p.foundNoOwner(t) {
		s.Root, s.Because = fix, Sentence(*fix)+", which ended the outage. It began on "+s.Because
		s.Cause, _ = p.causeOf(*fix, t, old)
	}
}

// reasons are the events and the reasons of transitions that are a cause in themselves.
var reasons = map[string]problem.Reason{
	"script.down": problem.CheckFailed, "process.down": problem.CheckFailed, "bfd.down": problem.CheckFailed,
	"service.down": problem.CheckFailed, "track-failed": problem.CheckFailed,
	"script.up": problem.CheckRecovered, "process.up": problem.CheckRecovered, "bfd.up": problem.CheckRecovered,
	"service.up": problem.CheckRecovered, "script.disabled": problem.CheckRecovered, "file.value": problem.FileChanged,
	"link.down": problem.LinkDown, "link.delayed": problem.LinkDown, "interface-down": problem.LinkDown,
	"no-address": problem.LinkDown, "link.up": problem.LinkUp,
	"vrrp.lapse": problem.Stalled, "stall": problem.Stalled, "vrrp.mute": problem.SendFailed, "mute": problem.SendFailed,
	"vrrp.filtered": problem.Firewall, "no-lease": problem.LeaseLost, "host.upgraded": problem.Upgrade,
	"service-stopped": problem.Stopped, "isolated": problem.Partition,
	"startup": problem.Started, "preempt": problem.Priority, "vrrp.priority": problem.Priority,
}

// crashLoop is the number of deaths in a row from which a worker counts as crashing repeatedly.
const crashLoop = 3

// causeOf classifies the root e of the move t from old, and puts it into words.
func (p *past) causeOf(e, t node.Entry, old string) (c problem.Cause, text string) {
	c, text = problem.Cause{Director: e.Node}, Sentence(e)
	is := func(r ...problem.Reason) { c.Reasons = r }
	switch f := e.Facts; {
	case f.Override == node.OverrideForced, e.Reason == "cut-off":
		c = problem.Cause{Director: old, Peer: t.Node, Reasons: []problem.Reason{problem.Firewall, problem.Partition}}
	case f.Override != "":
		return p.override(e)
	case f.Case == node.CasePrimary:
		if is(problem.PrimaryChanged); !isState(e) {
			c.Subject = e.Instance
		}
	case e.Event == node.EventConfigApplied && e.First:
		is(problem.Started)
	case resumes(p.Entries, e):
		is(problem.Started)
		text = "keepalived was started"
	case e.Event == node.EventConfigApplied && f.Case == node.CaseLocal:
		is(problem.Push)
	case e.Event == node.EventConfigApplied && f.Restores > 0:
		c = problem.Cause{Reasons: []problem.Reason{problem.Rollback}, Generation: e.Generation}
	case e.Event == node.EventConfigApplied:
		c = problem.Cause{Reasons: []problem.Reason{problem.Push}, Generation: e.Generation}
	case e.Event == node.EventVRRPStop:
		c, text = p.stop(e)
	case e.Event == node.EventMemberRemoved:
		return problem.Because(old, problem.Removed), "a director was removed from the cluster: " + e.Detail
	case e.Event == node.EventHostUncleanStop && f.Case == node.CaseReboot:
		is(problem.HostDown)
	case e.Event == node.EventHostUncleanStop:
		is(problem.Killed)
	case e.Event == node.EventClusterNoQuorum && p.reachedNobody(t.Node, t) != p.reachedNobody(old, t):
		c, text = p.blockedPort(t, old)
	case e.Event == node.EventClusterNoQuorum && e.Node == t.Node:
		is(problem.Partition)
		c.Peer, text = old, "the network cut it off from "+old+", which kept running"
	case e.Event == node.EventClusterNoQuorum:
		is(problem.Partition)
		c.Peer, text = t.Node, "it kept running, but the network cut it off from "+t.Node
		if p.oneWay(t, old) {
			is(problem.Firewall, problem.Partition)
			text = "it kept running, but traffic between it and " + t.Node + " passed in one direction only. " +
				"Either a firewall or the network dropped the rest"
		} else if p.stoppedListening(t) || p.onlyClaimed(t, old) {
			is(problem.Firewall, problem.Partition)
			text = "it kept running, but the network or a firewall cut it off from " + t.Node
		}
	case e.Event == node.EventVRRPConflict:
		is(problem.Rejected)
		c.Peer, text = old, fmt.Sprintf("it rejects the adverts of %s (%s), so the two configurations differ", old, e.Reason)
	case e.Event == node.EventVRRPClaimed:
		is(problem.Rejected)
		c.Peer, text = old, fmt.Sprintf("it uses virtual_router_id %s, but %s uses %s", f.Want, old, f.Got)
	case e.Event == node.EventWorkerDied:
		is(problem.WorkerDied)
		if n, span := p.deaths(e); n >= crashLoop {
			is(problem.Crashing)
			text = fmt.Sprintf("the vrrp worker died %d times in %v", n, max(span.Round(time.Second), time.Second))
		}
	case isState(e) && outranked(e):
		c = problem.Because(p.sender(e), problem.Priority)
	case isState(e) && e.Reason == "fault-cleared":
		is(p.recoveries(e)...)
	case isState(e) && reasons[e.Reason] != "":
		is(reasons[e.Reason])
	case reasons[string(e.Event)] != "":
		is(reasons[string(e.Event)])
		if e.Event.Subject() != "vrrp" {
			c.Subject = e.Instance
		}
	}
	// A script or process that fails from its first result on came with a configuration.
	if by := configured(p.Entries, e); e.First && (e.Event == node.EventScriptDown || e.Event == node.EventProcessDown) &&
		by.Event == node.EventConfigApplied && !by.First {
		is(problem.Push)
		c.Generation, text = by.Generation, text+"; it began failing when "+generation(*by)+" was applied"
	}
	return c, e.Node + ": " + text
}

// recoveries returns what may have ended a FAULT at e, if no tracker's event has the same cause.
func (p *past) recoveries(e node.Entry) []problem.Reason {
	for _, o := range slices.Backward(p.Entries) {
		if o.Node == e.Node && o.Instance == e.Instance && o.To == "FAULT" && o.Time.Before(e.Time) {
			switch reasons[o.Reason] {
			case problem.LinkDown:
				return []problem.Reason{problem.LinkUp}
			case problem.Stopped:
				return []problem.Reason{problem.Started}
			}
			break
		}
	}
	return []problem.Reason{problem.CheckRecovered, problem.LinkUp}
}

// override explains a move that an operator asked for.
func (p *past) override(e node.Entry) (problem.Cause, string) {
	f := e.Facts
	began, ended, what := problem.Drain, problem.Undrain, "drain of "+f.Name
	if f.Override == node.OverrideFailover {
		began, ended, what = problem.Failover, problem.FailoverEnded, "manual failover to "+f.Name
	}
	if f.Override == node.OverrideHealing {
		return p.healing(e)
	}
	if !f.Ended {
		return problem.Because(f.Name, began), e.Node + ": " + Sentence(e)
	}
	text := "the " + what + " ended"
	if by := find(p.Entries, func(o node.Entry) bool {
		return o.Event == node.EventVRRPOverrideEnded && o.Facts.Override == f.Override && o.Time.Sub(e.Time).Abs() < api.MoveSpan
	}); by != nil {
		text = "the " + what + " was ended by " + by.Facts.By
	}
	return problem.Because(f.Name, ended), text
}

// healing explains an automatic failover, whose entry has the evidence, or its end.
func (p *past) healing(e node.Entry) (problem.Cause, string) {
	if e.Facts.Ended {
		return problem.Because(e.Facts.Name, problem.FailoverEnded), "the automatic failover to " + e.Facts.Name + " ended"
	}
	return problem.Because(e.Facts.Name, problem.FailedClients), Sentence(e)
}

// stop explains why an instance stopped. A worker also stops when the supervisor is killed, which only the next
// start reveals.
func (p *past) stop(e node.Entry) (problem.Cause, string) {
	if push := stoppedBy(p.Entries, e); push != nil {
		c, _ := p.causeOf(*push, e, "")
		return c, Sentence(*push) + ", which removed or recreated the instance"
	}
	start := find(p.Entries, func(o node.Entry) bool { return o.Node == e.Node && o.Time.After(e.Time) && isStart(o) })
	if start == nil || start.Generation == 0 { // a standalone director does not record how it stopped
		return problem.Because(e.Node, problem.Stopped, problem.Killed), "clusterd was stopped or killed"
	}
	if unclean := p.between(e.Node, e.Time, start.Time.Add(noticeSpan),
		func(o node.Entry) bool { return o.Event == node.EventHostUncleanStop }); unclean != nil {
		return problem.Because(e.Node, problem.Killed), "clusterd was killed or crashed"
	}
	return problem.Because(e.Node, problem.Stopped), "clusterd was stopped"
}

// deaths counts the deaths of a worker around one of them, and returns the time from the first to the last.
func (p *past) deaths(one node.Entry) (n int, span time.Duration) {
	var first time.Time
	for _, e := range p.Entries {
		if e.Event == one.Event && e.Node == one.Node && e.Instance == one.Instance && e.Time.Sub(one.Time).Abs() < causeSpan {
			first = cmp.Or(first, e.Time)
			n, span = max(n+1, e.Facts.Count), e.Time.Sub(first) // a worker can die before it logs anything
		}
	}
	return n, span
}
