package flows

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// The kernel of a VIP's owner normally knows better than the table, and gets no rows from it. But it can lack some: it
// may have dropped those of a real server while it was a backup, and it has not seen those of a second owner. They are
// restored when the server returns, and when the audit finds them missing.
//
// The audit must not mistake an ended connection for a lost one, because the repair would reopen it:
//
//   - The report of a close may still be on its way, so a deficit counts only if a second reading confirms it.
//   - A row outlasts the owner's own entry by its margin (lifetime.go), so rows that near their end are not expected.
//   - With NAT, the kernel reports no reset that comes from the real server. Those rows are expected only after an
//     event that can lose connections.

const (
	// confirmAfter is the time between the two readings. It is longer than a report is on its way.
	confirmAfter = reportTakes + 500*time.Millisecond
	// doubtFor is how long NAT rows are expected after an event that can lose them. It covers a repair and its check.
	doubtFor = 3 * auditEvery
	// defaultEstablished is the kernel's default timeout of an established connection, in seconds.
	defaultEstablished = 900
	// forwardNAT is the kernel's number for that forwarding method.
	forwardNAT = 0
	// churnShare says how many of the connections that were opened since the last round may be closing unreported.
	churnShare = 10
)

// ownerAudit is the part of a poolAudit about the VIPs that this director owns.
type ownerAudit struct {
	deficitAt  time.Duration // the first of two readings; 0: the last one showed none
	doubtUntil time.Duration
}

// restoreServers has the kernel given the rows of real servers, also for the VIPs that are here.
func (r *Relay) restoreServers(servers []netip.Addr, vips ...netip.Addr) {
	s := &r.sink
	if len(servers) == 0 || !s.told {
		return
	}
	s.again(true, vips...)
	w := s.next
	if w == nil { // a walk through the whole table is about to begin
		w = s.walk
	}
	for _, server := range servers {
		if !slices.Contains(w.restores, server) {
			w.restores = append(w.restores, server)
		}
	}
}

// restores reports whether a walk gives the kernel a row of a VIP that is here.
func (r *Relay) restores(w *walk, a *address, e connsync.Entry) bool {
	if !a.here || e.Closes() || !slices.Contains(w.restores, e.Server().Addr()) {
		return false
	}
	k := r.t.keyed(e)
	newer := cmp.Or(a.items.find(k), r.asked.find(k)) // a report on its way into the log
	return newer == nil || alike(newer.entry, e)
}

// noteTimeout learns the kernel's timeout from its report of an established connection.
func (a *audit) noteTimeout(e connsync.Entry) {
	if isCounted(e) && !e.IsTemplate() && !e.Opens() {
		a.established = e.Timeout()
	}
}

// ownerMustHave reports whether the owner's own entry for a row cannot have timed out yet.
func (a *audit) ownerMustHave(row connsync.Entry) bool {
	timeout := a.established
	if timeout == 0 {
		timeout = defaultEstablished
	}
	return row.Timeout() > silence+timeout/4+expiresSoon
}

// lostByOwner returns how many connections of a pool the kernel lacks, if it owns their VIP and two readings agree.
// After the first reading, unconfirmed is true. slack is as in judgeCopies.
func (r *Relay) lostByOwner(c *census, p *poolAudit, slack int, opened uint64) (lost int, unconfirmed bool) {
	served := c.served
	if r.now < max(p.doubtUntil, r.audit.doubtUntil) {
		served += c.servedNAT
	}
	_, scanning := r.Scanning()
	deficit := served + c.expected(0) - c.Active - slack - r.Waiting(netip.Addr{}) - int(opened/churnShare)
	reliable := !c.Partial && !scanning && !r.Stalled()
	switch {
	case served == 0 || deficit <= 0 || !reliable:
		p.deficitAt = 0
		return 0, false
	case p.deficitAt == 0:
		p.deficitAt = r.now
		return 0, true
	case r.now-p.deficitAt < confirmAfter:
		return 0, true
	}
	return deficit, false
}
