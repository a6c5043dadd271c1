package flows

import (
	"net/netip"
	"slices"
	"time"
)

// A restart of either worker needs no scan if no report is lost. So the Relay tells the checker worker up to which
// position the table has the kernel's reports. That worker keeps the later ones, also across its own restart, and
// returns the Relay's last word in Host.Settled. The Relay trusts it if its table is at least as new.

// Settled says that a table with these batches has every connection that the kernel reported up to a
// Heard.Position. Without VIPs, it withdraws the last one.
type Settled struct {
	Position uint64
	VIPs     []Batch `json:",omitempty"`
}

func (Settled) action() {}

// Batch names the owner's last batch about a VIP.
type Batch struct {
	VIP        netip.Addr
	Epoch, Seq uint64
}

const (
	// settleAfter is how long a Settled is held back. By then the other directors have applied its batches, so it
	// holds for a group that one of them founds.
	settleAfter = time.Second
	// maxSettled keeps a Settled within one message between workers. Further VIPs are scanned.
	maxSettled = 512
)

type settling struct {
	heard, stored uint64 // positions: of the last report, and up to which none waits for the log
	last          Settled
	next          *Settled
	nextAt        time.Duration
}

// resume takes the word of a checker worker that nothing was lost.
func (r *Relay) resume(h Host) {
	if r.settling = (settling{}); r.asked != nil {
		r.asked.drains = 0
	}
	if h.Settled != nil {
		r.settling.last = *h.Settled
	}
	for _, a := range r.moving {
		at := slices.IndexFunc(r.settling.last.VIPs, func(b Batch) bool { return b.VIP == a.table.Addr })
		complete := at >= 0 && a.here && !a.unread && !a.reading
		if a.unread, a.peeked, a.resumes = !complete, complete, nil; complete {
			a.resumes = &r.settling.last.VIPs[at]
		}
	}
	r.checkResumed()
}

// checkResumed compares that word with the table, once there is one.
func (r *Relay) checkResumed() {
	if !r.joined {
		return
	}
	for _, a := range r.moving {
		if b := a.resumes; b != nil {
			v := r.t.VIP(b.VIP)
			has := v.Owner == r.self && v.Epoch == b.Epoch && v.Seq >= b.Seq
			a.unread, a.resumes = a.unread || !has, nil
		}
	}
}

func (r *Relay) advanceSettling() {
	s := &r.settling
	if _, scanning := r.Scanning(); scanning {
		if s.next = nil; len(s.last.VIPs) > 0 {
			s.last.VIPs = nil
			r.actions = append(r.actions, s.last)
		}
		return
	}
	if s.next != nil && r.now >= s.nextAt {
		s.last, s.next = *s.next, nil
		r.actions = append(r.actions, s.last)
	}
	if r.all.total() == 0 && r.asked == nil {
		s.stored = s.heard
	}
	if s.next != nil || s.stored <= s.last.Position || !r.joined {
		return
	}
	s.next, s.nextAt = &Settled{Position: s.stored}, r.now+settleAfter
	for _, a := range r.moving {
		if v := r.t.VIP(a.table.Addr); a.here && a.mine && len(s.next.VIPs) < maxSettled {
			s.next.VIPs = append(s.next.VIPs, Batch{v.Addr, v.Epoch, v.Seq})
		}
	}
}
