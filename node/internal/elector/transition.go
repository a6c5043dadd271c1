package elector

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

func (i *instance) transition(e *Elector, t vrrp.Transition) {
	if t.From == vrrp.Master {
		t = i.endUnconfirmed(e, t)
		i.endTenure(e.now)
		i.reportYield(e, t)
	}
	i.own.relieved = i.isRelieved(e, t)
	i.updateBoost(e, t)
	i.rival = rival{}
	i.last.at, i.last.reason, i.last.detail = e.now, t.Reason.String(), t.Detail
	i.own.facts = event.Facts{Facts: t.Facts}
	if t.Reason == vrrp.ReasonOrder {
		i.own.facts = withOverride(i.own.facts, i.decide(e, nil).Override)
	}
	if t.Reason == vrrp.ReasonNoLease && e.leases.Mark == 0 {
		i.own.facts.Case = event.CaseUnrenewed
	}
	standby := t.To == vrrp.Fault && i.standby() != ""
	if standby {
		i.own.facts.Case = event.CasePrimary
	}
	i.last.cause, i.last.trigger = t.Cause, e.causes.Trigger()
	i.count(t.To.String())
	e.moves++
	e.elects = true
	if t.From == vrrp.Master {
		e.overrides.expire(i.own.override)
		i.endSplitBrain(e, "this director released the VIP")
	}
	if t.To == vrrp.Master {
		i.succession = policy.Succession{Outranks: i.succession.Outranks}
	} else { // another host may now answer for the VIPs
		e.clearConditions(i, func(c event.Condition) bool { return c.Kind == event.EventVRRPClaimed })
	}
	if t.To == vrrp.Master && !i.resumes() {
		i.verifyARP(e)
	}
	i.startAudit(e)
	if t.To == vrrp.Master && (t.Reason == vrrp.ReasonMasterDown || t.Reason == vrrp.ReasonPriorityZero) {
		i.peers.Announce(e.now)
	}
	if t.Reason == vrrp.ReasonMasterDown && t.Facts.Peer.IsValid() && e.can.Ask {
		e.emit(event.RefreshHeard{Interface: i.cfg.Interface.V}) // this host's firewall may be the cause
	}
	if t.From == vrrp.Init || t.From == vrrp.Fault {
		i.listensSince = e.now
		i.peers.Listen(e.now)
	}
	e.sync.again = e.sync.again || t.To == vrrp.Backup &&
		(t.From == vrrp.Fault || t.Reason == vrrp.ReasonStall || t.Reason == vrrp.ReasonIsolated)
	i.updateIsolation(e, t)

	kind := event.EventKind("vrrp." + strings.ToLower(t.To.String()))
	if t.Reason == vrrp.ReasonShutdown {
		kind = event.EventVRRPStop
	}
	e.report(event.Entry{Instance: i.cfg.Name, Event: kind, From: t.From.String(), To: t.To.String(),
		Reason: i.last.reason, Detail: t.Detail, Gap: t.Gap, Facts: i.own.facts, Warn: t.To == vrrp.Fault && !standby})
	if i.resumes() && i.start.owned != nil {
		i.last.at, i.last.reason, i.last.detail = i.start.owned.Since, i.start.owned.Reason, i.start.owned.Detail
	}
	switch {
	case t.To == vrrp.Init:
	case i.resumes(): // no change is visible outside
		e.rerunScripts(i.notification(t.To.String()))
	default:
		i.notify(e, t.To.String())
	}
}

// withOverride adds an override to the facts of what it caused. o may be nil.
func withOverride(f event.Facts, o *event.VIPOrder) event.Facts {
	if o != nil {
		f.Override, f.By, f.Name = o.Kind(), o.By, o.Node
	}
	return f
}

// count counts a transition by state and reason.
func (i *instance) count(to string) {
	k := slices.IndexFunc(i.moves, func(m Transitions) bool { return m.To == to && m.Reason == i.last.reason })
	if k < 0 {
		k, i.moves = len(i.moves), append(i.moves, Transitions{To: to, Reason: i.last.reason})
	}
	i.moves[k].Count++
}

// rerunScripts runs the notify scripts that were killed with the previous worker. Their FIFO lines and
// mail were already sent.
func (e *Elector) rerunScripts(n event.Notify) {
	if slices.Contains(e.recovered.Unfinished, n.Subject()) {
		n.Fifo, n.Mail = false, false
		e.notify(n)
	}
}

// notify queues the notifications for one of keepalived's state words.
func (i *instance) notify(e *Elector, state string) {
	if i.runByKeepalived(e) {
		i.start.unnotified = true
		return
	}
	e.notify(i.notification(state))
}

func (i *instance) notification(state string) event.Notify {
	c := i.cfg
	specific := map[string]*config.Command{"MASTER": c.NotifyMaster, "BACKUP": c.NotifyBackup,
		"FAULT": c.NotifyFault, "STOP": c.NotifyStop,
		"DELETED": c.NotifyDeleted, "MASTER_RX_LOWER_PRI": c.NotifyMasterRxLowerPri}[state]
	n := event.Notify{Kind: "INSTANCE", Name: c.Name, State: state, Priority: i.m.Priority(),
		Fifo: hasFifo(i.global), Mail: MailedState(c.SMTPAlert, i.global, state)}
	generic := c.Notify
	if state == "MASTER_RX_LOWER_PRI" || strings.HasSuffix(state, "_PRIORITY") { // the generic script runs only for states
		generic = nil
	}
	event.AddCommands(&n, specific, generic)
	return n
}

// notifyNote queues the notifications that keepalived has for a note.
func (i *instance) notifyNote(e *Elector, n vrrp.Note) {
	state := i.m.State()
	switch {
	case (n.Kind == vrrp.NoteLowerPriority || n.Kind == vrrp.NotePriorityZero) && state == vrrp.Master &&
		!i.cfg.LowerPrioNoAdvert.V:
		i.notifySecondOwner(e, n.Src)
	case n.Kind == vrrp.NotePriority && i.cfg.NotifyPriority.V &&
		(state == vrrp.Master || state == vrrp.Backup):
		i.notify(e, state.String()+"_PRIORITY")
	}
}

// note handles a protocol event that is not a transition. It is logged at most once a minute per sender
// and reason.
func (i *instance) note(e *Elector, n vrrp.Note) {
	detail := n.Detail
	if n.Kind == vrrp.NoteRejected && n.Reject == 0 {
		i.rx.refused++
		return
	}
	if n.Kind == vrrp.NoteRejected {
		if r := e.refused(i, n); r != nil && r.known && !e.forgeable(i, n.Src) {
			detail += " (sent by " + MAC(r.MAC) + ")"
		}
	}
	if n.Kind == vrrp.NoteOtherList {
		e.otherList(i, n)
	}
	if n.Kind == vrrp.NoteWaits {
		i.beginWait(e)
	}
	if n.Kind == vrrp.NoteLowerPriority && i.m.State() == vrrp.Master && i.audit.due < never {
		i.audit.due = min(i.audit.due, e.now+auditSoon) // find out how long there were two masters
	}
	if n.Kind == vrrp.NoteLowerPriority && i.m.State() == vrrp.Master {
		i.loseUnconfirmed(e) // a drained primary has priority 1 too
	}
	if n.Kind == vrrp.NoteLowerPriority || n.Kind == vrrp.NotePriorityZero {
		i.expectConnectionsOf(e, n.Src)
	}
	i.notifyNote(e, n)
	if n.Kind != vrrp.NotePriority {
		more, ok := i.limit.allows(e.now, subject{kind: "note", note: n.Kind, why: n.Reject, src: n.Src})
		if !ok {
			return // it is still counted
		}
		detail += more
	}
	en := event.Entry{Instance: i.cfg.Name, Event: event.EventKind("vrrp." + n.Kind.String()), Detail: detail,
		Facts: event.Facts{Facts: n.Facts}}
	en.Facts.Peer = n.Src
	if _, ordered := e.causes.Event.(event.VIPOrders); ordered && n.Kind == vrrp.NotePriority {
		en.Facts = withOverride(en.Facts, cmp.Or(i.own.next, i.own.override))
		en.Facts.Ended = i.own.next == nil
	}
	if n.Kind == vrrp.NoteRejected {
		en.Reason, en.Warn = n.Reject.String(), true
	}
	e.report(en)
}

// stall detects that the worker did not run when an advert was due.
type stall struct {
	due, after time.Duration
	woke       time.Duration // the end of the last stall of an owner that the fence could silence
}

// sentAdvert records an advert, and the instant after which a missing next one means a stall.
func (i *instance) sentAdvert(e *Elector) {
	i.peers.Sent(e.now)
	e.stall.due = e.now + i.cfg.AdvertInt.V
	e.stall.after = e.stall.due + max(i.cfg.AdvertInt.V, minStall)
}

// minStall keeps ordinary scheduling delays out of the journal when the advert interval is short.
const minStall = 200 * time.Millisecond

// reportStall records in the journal that an owner woke up more than an advert interval late.
func (e *Elector) reportStall() {
	if e.stall.after == 0 || e.now <= e.stall.after {
		return
	}
	e.stall.after = 0
	if slices.ContainsFunc(e.instances, func(i *instance) bool {
		return i.m.State() == vrrp.Master && e.now-i.peers.LastSent() > 2*i.cfg.AdvertInt.V
	}) {
		e.armAfterStall()
		if e.can.Fence && !e.fence.lacks {
			e.stall.woke = e.now
		}
		facts := event.Facts{Facts: vrrp.Facts{Lasted: e.now - e.stall.due}}
		e.report(event.Entry{Event: event.EventVRRPLapse, Warn: true, Facts: facts, Detail: fmt.Sprintf(
			"the vrrp worker was stalled for at least %v; look for high load or a paused virtual machine",
			spell(e.now-e.stall.due))})
	}
}
