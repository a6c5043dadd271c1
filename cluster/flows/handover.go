package flows

import "time"

// A director can lose a VIP while it has connections that the table lacks: it was a second owner, or cut off from the
// log. The table takes reports only from the VIP's claimant. So the director claims the VIP once more, reports only those
// connections, and releases it. The owner then claims it again. Older releases see ordinary claims.

// closedRowLasts is less than the time for which the table keeps a closed connection.
const closedRowLasts = 2 * time.Minute

// beginHandover runs when a VIP has both left this host and been claimed by another director.
func (r *Relay) beginHandover(a *address) {
	if a.released || a.handoverAt != 0 {
		return
	}
	if r.dropStale(a, r.onlyKnownHere); r.Waiting(a.table.Addr) > 0 {
		a.handoverAt, a.claimedAt = r.now, 0
	}
}

// onlyKnownHere reports whether a report is about an open connection that no other director has heard of. The row of an
// old refresh may instead be gone because the connection was closed elsewhere.
func (r *Relay) onlyKnownHere(i *item) bool {
	mayHaveEnded := i.class != fresh && r.now-i.at > closedRowLasts
	return r.t.row(i.entry) == nil && !i.entry.Closes() && !mayHaveEnded
}

// mayReport reports whether a VIP that has left can still be claimed for its queued reports.
func (a *address) mayReport() bool { return a.lostAt == 0 || a.handoverAt > a.grantedAt }
