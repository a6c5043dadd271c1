package holder

import (
	"time"

	"quorate/cluster"
)

// upgrade is the move of a director's keys to a lease of UpgradeTTL. That lease is never renewed: the
// next machine moves the keys to a lease of its own.
type upgrade struct {
	begun bool
	grant question        // asked once
	lease cluster.LeaseID // 0 until it is granted
	until time.Duration   // it lasts at least
}

func (u *upgrade) granted(ev Answered) {
	u.grant.id = 0
	if ev.Err == nil {
		u.lease, u.until = ev.Lease, u.grant.at+UpgradeTTL-UpgradeTTL/TTL*Drift
	}
}

// moved notes the lease of a key that names this director. One transaction moves all keys.
func (h *Holder) moved(to cluster.LeaseID) {
	if u := &h.upgrade; u.lease != 0 && to == u.lease && to != h.lease {
		h.lease, h.until, h.mark, h.renew = to, u.until, h.mark+1, question{}
	}
}

// Prepared reports whether, after Upgrading, the vrrp worker has saved the longer lease, or will get none.
func (h *Holder) Prepared() bool {
	u := &h.upgrade
	refused := u.grant.at != 0 && u.grant.id == 0 && u.lease == 0
	return u.begun && (refused || !h.holdsAny() || h.lease == u.lease && h.confirmed == h.mark)
}
