package peers

import (
	"net/netip"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// Kind is the purpose of a query. It is not sent: directors of all releases share one wire form, in
// which the fields that are set tell the receiver what to do.
type Kind uint8

const (
	// ConfirmMaster asks all members whether they hear the master whose adverts are overdue here.
	ConfirmMaster Kind = iota
	// ConfirmSuccessor asks the same about a director that is said to have replaced that master.
	ConfirmSuccessor
	// AnnounceMaster tells all members of a takeover. Another master replies with its priority.
	AnnounceMaster
	// VerifyMaster asks a better master whether it still is master.
	VerifyMaster
	// AskDelivery asks a worse master whether it receives this director's adverts.
	AskDelivery
	// PollDelivery asks all members the same.
	PollDelivery
	// Reach asks a master whether it can be reached, and then the other members whether they reach it.
	Reach
	// ReachControl pings a third director, to show that pings from this host get through.
	ReachControl
	// Audit asks all members whether they hold the VIP too, and whom they see answering for it.
	Audit
	// RequestLease asks the holder of a lease to step down, and worse backups not to take it. Replies are not used.
	RequestLease
	// ReportYield tells the surviving master that this director was master too. The reply is not used.
	ReportYield
	// AskFitness asks a master that this director would preempt whether it is fitter.
	AskFitness
	// FindMaster asks all members who is master, for a backup that has heard none.
	FindMaster
	numKinds
)

// KindOf returns the kind of a received query that calls for more than a reply.
func KindOf(q event.Claims) Kind {
	switch {
	case q.Yielded > 0:
		return ReportYield
	case q.Lease:
		return RequestLease
	case q.Priority == 0:
		return ConfirmMaster
	}
	return AnnounceMaster
}

// route is where the replies to a query go.
type route struct {
	kind     Kind
	instance *Instance // nil for Reach and ReachControl
	contact  *Contact
	about    netip.Addr // PeerQuery.Owner
}

// register gives a query an ID and stores it in slot. It cancels the slot's previous query, which
// bounds the table. IDs start at the current instant, because a previous worker may have asked too.
func (v *View) register(now time.Duration, slot *uint64, r route) uint64 {
	v.cancel(slot)
	v.lastID = max(v.lastID+1, uint64(now))
	*slot, v.pending[v.lastID] = v.lastID, r
	return v.lastID
}

func (v *View) cancel(slot *uint64) {
	delete(v.pending, *slot)
	*slot = 0
}

func (p *Instance) ask(now time.Duration, kind Kind, q event.PeerQuery) {
	q.ID, q.Instance = p.view.register(now, &p.open[kind], route{kind: kind, instance: p, about: q.Owner}), p.Name
	p.view.emit(q)
}

// Reply hands a member's reply to the check that asked. Replies to cancelled queries only show that
// the member is reachable.
func (v *View) Reply(now time.Duration, r event.PeerReply) {
	for _, c := range v.contacts {
		if c.Name == r.From {
			c.reached(now)
		}
	}
	to, ok := v.pending[r.ID]
	if !ok {
		return
	}
	if r.Owns && (to.kind == AskFitness || to.kind == ConfirmMaster) {
		to.instance.report(OwnerFitness{to.about, r.Priority, r.Resigns, r.Fitness})
	}
	switch p := to.instance; to.kind {
	case ConfirmMaster:
		p.confirmReply(now, &p.master, r)
		if _, open := p.missed(&p.master); open && r.Owner.IsValid() && r.Owner != p.master.addr {
			p.ConfirmSuccessor(now, r.Owner)
		}
	case ConfirmSuccessor:
		p.confirmReply(now, &p.successor, r)
	case FindMaster:
		p.ConfirmSuccessor(now, r.Owner)
	case AnnounceMaster:
		if r.Priority > 0 && !r.Owns {
			p.Verify(now, r.Owner, r.Priority)
		}
	case VerifyMaster:
		p.verifyReply(now, r)
	case AskDelivery:
		p.deliveryReply(now, r)
	case PollDelivery:
		p.pollReply(r)
	case Reach:
		to.contact.pollReply(r)
	case Audit:
		p.report(AuditReply{r})
	}
}

// Ping hands on the reply to the ping that went with a query.
func (v *View) Ping(now time.Duration, r event.PingReply) {
	to, ok := v.pending[r.ID]
	if !ok {
		return
	}
	switch p := to.instance; to.kind {
	case ConfirmMaster:
		p.master.pinged = true
		p.acceptMasterReply(now, &p.master)
	case ConfirmSuccessor:
		p.successor.pinged = true
		p.acceptMasterReply(now, &p.successor)
	case VerifyMaster:
		p.better.pinged = true
		p.acceptBetterMaster(now)
	case Reach:
		to.contact.reached(now)
		to.contact.loss.lost &^= 1
	case ReachControl:
		to.contact.pingsWork = true
	}
}

// Audit sends an Audit query for a VIP. With seek, the members also ask the segment who has it.
func (p *Instance) Audit(now time.Duration, vip netip.Addr, seek bool) {
	p.ask(now, Audit, event.PeerQuery{Owner: p.Source, Addr: vip, Seek: seek})
}

// CancelAudit drops the replies to the last Audit.
func (p *Instance) CancelAudit() { p.view.cancel(&p.open[Audit]) }

// RequestLease sends a RequestLease query.
func (p *Instance) RequestLease(now time.Duration) {
	p.ask(now, RequestLease, event.PeerQuery{Owner: p.Source, Priority: p.router.Advertised(), Lease: true})
}

// ReportYield tells the member that sends from survivor for how long this director was master.
func (p *Instance) ReportYield(now time.Duration, survivor netip.Addr, tenure time.Duration) {
	if name := p.view.Members.Name(survivor); name != "" {
		p.ask(now, ReportYield, event.PeerQuery{Owner: p.Source, Of: name, Yielded: max(tenure, 1)})
	}
}

// Yielded handles a member's ReportYield, which ends all checks of a second master.
func (p *Instance) Yielded(src netip.Addr) {
	if name := p.view.Members.Name(src); name != "" {
		p.worse.unheard = false
		p.view.cancel(&p.open[VerifyMaster])
		if p.router.State() == vrrp.Master { // a backup needs the reply about its trial advert
			p.view.cancel(&p.open[AskDelivery])
		}
		p.report(PeerYielded{src, name + " was also owner and has stepped down"})
	}
}
