package peers

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// confirmation is a check that a director is master although its adverts do not arrive. Its own reply
// is not enough, because its port on the VIP's segment may be dead. It must answer a ping there too.
type confirmation struct {
	asked time.Duration
	addr  netip.Addr
	name  string // empty if it is not a member

	owns, resigns, pinged bool
	age                   time.Duration // of its last advert, by its own account
	priority              uint8

	// ConfirmMaster and ConfirmSuccessor only:
	ends    time.Duration     // of the master-down timer that a ConfirmMaster query is about
	replies []event.PeerReply // of the other members
	tallied bool
}

func (c *confirmation) evidence() string {
	return c.name + " confirms that it is the owner, but its adverts do not reach this host"
}

// Deadline returns when Tick has a query to send.
func (p *Instance) Deadline(now time.Duration) time.Duration {
	if at := p.searchTime(); at != never {
		return max(at, now)
	}
	w, ok := p.router.Wait()
	at := max(w.At, p.master.asked+w.Every)
	if p.master.asked == 0 { // the timer was extended without a query
		at = max(at, now)
	}
	if !ok || at >= w.Ends || !p.Ask || len(p.view.Members) == 0 {
		return never
	}
	return max(at, now) // a deadline in the past would make the driver report a delay
}

// Tick sends a ConfirmMaster query if one is due. The caller has read all waiting adverts.
func (p *Instance) Tick(now time.Duration) {
	if p.Deadline(now) > now {
		return
	}
	if p.searchTime() != never {
		p.findMaster(now)
		return
	}
	w, _ := p.router.Wait()
	p.master = confirmation{asked: now, ends: w.Ends, addr: w.Owner, name: p.view.Members.Name(w.Owner)}
	p.ask(now, ConfirmMaster, event.PeerQuery{Owner: w.Owner, Interface: p.Interface})
	p.view.emit(event.RefreshHeard{Interface: p.Interface})
}

// Expire counts the replies so far, because a member that is down never completes them. It does so if
// the master-down timer that they are about ends at the given instant, or if the next query is due: the
// timer may end before that one is answered.
func (p *Instance) Expire(now, at time.Duration) {
	if p.master.ends == at || !p.master.tallied && p.Deadline(now) <= now {
		p.tally(now, &p.master)
	}
	if len(p.successor.replies) > 0 {
		p.tally(now, &p.successor)
	}
}

// ConfirmSuccessor checks a member's word that src has become master, if no advert of src has arrived. That
// word alone extends no timer, and the check of the previous master continues.
func (p *Instance) ConfirmSuccessor(now time.Duration, src netip.Addr) {
	if !src.IsValid() {
		return
	}
	name := p.view.Members.Name(src)
	heard := slices.ContainsFunc(p.senders[:], func(s sender) bool { return s.addr == src && p.recent(now, s) })
	asking := p.open[ConfirmSuccessor] != 0 && now-p.successor.asked < p.Interval/2
	if name != "" && p.Ask && p.router.State() == vrrp.Backup && !heard && !asking {
		p.successor = confirmation{asked: now, addr: src, name: name}
		p.ask(now, ConfirmSuccessor, event.PeerQuery{Owner: src, Interface: p.Interface})
	}
}

// missed returns how young an advert must be to count for c, or false if c is out of date.
func (p *Instance) missed(c *confirmation) (time.Duration, bool) {
	if c == &p.successor { // the router compares it with the last advert of the previous master
		return p.router.MasterDownInterval(), true
	}
	w, ok := p.router.Wait()
	return w.Missed, ok && w.Ends == c.ends
}

// vouches reports whether a master's own reply counts. A fault that stops its adverts and new connections, as a full
// conntrack table does, stops its clients too. So it is replaced as under keepalived, unless this director has a fault.
func (p *Instance) vouches(r event.PeerReply) bool {
	isClosed := r.Mute && !r.Admits
	return r.Owns && (!isClosed || p.router.CannotSend() || p.Lowered)
}

func (p *Instance) confirmReply(now time.Duration, c *confirmation, r event.PeerReply) {
	others := p.view.Members.except(c.addr)
	if r.From == c.name {
		if c.owns, c.resigns, c.age = p.vouches(r), r.Resigns, max(r.Age, 0); c.owns {
			c.priority = r.Priority
		}
		if _, current := p.missed(c); current {
			p.reportUnpinged(now, c, r)
		}
		p.acceptMasterReply(now, c)
	} else if !slices.ContainsFunc(c.replies, func(o event.PeerReply) bool { return o.From == r.From }) &&
		slices.ContainsFunc(others, func(n event.Neighbour) bool { return n.Name == r.From }) {
		c.replies = append(c.replies, r)
	}
	// What the reply of a drained member means depends on whether the master is drained too.
	if len(others) > 0 && len(c.replies) == len(others) &&
		(c.owns || !slices.ContainsFunc(c.replies, func(o event.PeerReply) bool { return o.Resigns })) {
		p.tally(now, c)
	}
}

// tally finds the master alive if most of the members that replied hear it. A member that has missed
// an advert itself does not count, because the master may be dead.
func (p *Instance) tally(now time.Duration, c *confirmation) {
	replies := c.replies
	c.replies, c.tallied = nil, true
	missed, ok := p.missed(c)
	if !ok {
		return
	}
	var hear []string
	age, resigns := time.Duration(0), c.owns && c.resigns
	for _, r := range replies {
		if heard := now - c.asked + max(r.Age, 0); r.Hears && heard < missed && r.Age < p.router.MasterInterval()*3/2 {
			hear = append(hear, r.From)
			age, resigns = max(age, heard), resigns && r.Resigns
		}
	}
	if 2*len(hear) <= len(replies) {
		p.acceptMasterReply(now, c)
		return
	}
	slices.Sort(hear)
	p.report(MasterAlive{c.addr, age, resigns, c.priority,
		"the owner's adverts reach " + strings.Join(hear, " and ") + " but not this host"})
}

// acceptMasterReply finds the master alive on its own word. The other members' replies come first,
// because they show when an advert was last on the wire. A successor does not wait for them: the
// previous master may never reply.
func (p *Instance) acceptMasterReply(now time.Duration, c *confirmation) {
	if _, ok := p.missed(c); ok && c.owns && c.pinged &&
		(c.tallied || c == &p.successor || len(p.view.Members.except(c.addr)) == 0) {
		p.report(MasterAlive{c.addr, now - c.asked + c.age, c.resigns, c.priority, c.evidence()})
	}
}

// Announce tells the members of a takeover after missed adverts or priority 0. Where adverts are
// filtered, this is how backups learn of the successor, and how several successors learn of each other.
func (p *Instance) Announce(now time.Duration) {
	if p.Ask && len(p.view.Members) > 0 {
		p.ask(now, AnnounceMaster, event.PeerQuery{Owner: p.Source, Priority: p.router.Advertised()})
	}
}

// Verify checks a member's claim to be master, if that claim outranks this director.
func (p *Instance) Verify(now time.Duration, src netip.Addr, priority uint8) {
	if name := p.view.Members.Name(src); name != "" && p.Ask && p.isOutranked(src, priority) {
		p.better = confirmation{asked: now, addr: src, name: name, priority: priority}
		p.ask(now, VerifyMaster, event.PeerQuery{Owner: src, Of: name, Interface: p.Interface})
	}
}

func (p *Instance) verifyReply(now time.Duration, r event.PeerReply) {
	if c := &p.better; r.From == c.name {
		c.owns, c.priority = p.vouches(r), cmp.Or(r.Priority, c.priority) // the claim may have been delayed
		if now-c.asked <= p.Interval {
			p.reportUnpinged(now, c, r)
		}
		p.acceptBetterMaster(now)
	}
}

// reportUnpinged passes on a master's own reply if it has come before the answer to the ping. A master that
// wants to leave is no successor.
func (p *Instance) reportUnpinged(now time.Duration, c *confirmation, r event.PeerReply) {
	stays := r.Owns && !r.Resigns
	if stays && !c.pinged && r.Fitness != nil {
		p.report(MasterUnpinged{Master: c.addr, Priority: r.Priority, Age: now - c.asked + max(r.Age, 0),
			Fitness: r.Fitness, Evidence: c.evidence()})
	}
}

func (p *Instance) acceptBetterMaster(now time.Duration) {
	if c := &p.better; c.owns && c.pinged && now-c.asked <= p.Interval {
		p.view.cancel(&p.open[VerifyMaster])
		p.report(BetterMaster{c.addr, c.priority, c.evidence(), vrrp.CaseUnheard})
	}
}
