package neverworse

import (
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/timeline"
	"quorate/sim/scenario"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// exception is a way of being worse than plain VRRP that follows from the design. docs/reference/faults.md
// gives the reason for each.
type exception struct {
	name string
	// allowance is how much of a cost the exception explains in this comparison.
	allowance func(comparison, cost) int64
}

func exceptions() []exception {
	return []exception{
		{"connection was not synchronized yet", comparison.unsyncedConnections},
		{"host stayed fenced after the new owner failed", comparison.fencedFallback},
		{"unheard master stepped down", comparison.unheardMaster},
		{"pings between directors get blocked", comparison.blockedPings},
		{"keepalived would have had a different owner at the time of the fault", comparison.otherMaster},
		{"keepalived would have had a different owner at the time of the fault", comparison.strandedClient},
		{"takeover delayed by a previous fault", comparison.shiftedTimers},
		{"takeover delayed by a previous fault", comparison.unrepairedAnnouncement},
		{"new owner failed while the old owner was cut off", comparison.unnoticedSuccessor},
		{"extra gratuitous ARP during a split brain", comparison.extraAnnouncements},
	}
}

// unexplained subtracts what the exceptions explain from our costs. It returns the costs that are
// still higher than the baseline's and the names of the exceptions that applied.
func (c comparison) unexplained() (worse []cost, applied []string) {
	for _, e := range exceptions() {
		for _, k := range c.ourCosts.above(c.baseCosts) {
			n := min(e.allowance(c, k), c.ourCosts[k]-c.baseCosts[k])
			c.ourCosts[k] -= n
			if n > 0 && !slices.Contains(applied, e.name) {
				applied = append(applied, e.name)
			}
		}
	}
	return c.ourCosts.above(c.baseCosts), applied
}

// syncDelay is the longest time from a connection's handshake until the backups have it.
const syncDelay = 130 * time.Millisecond

// syncRecovery is how long after a disturbance connection sync may need to elect a leader and catch up.
const syncRecovery = 3 * time.Second

// resetsHeld is how long a new owner suppresses the resets of connections that it does not know.
const resetsHeld = 5 * time.Second

// unsyncedConnections counts broken connections that were opened too late to be synchronized: during
// a disturbance, just before it, or before sync had recovered from it or from a takeover. One fault
// that ends within resetsHeld excuses none, because the old owner then hands them over. Standalone
// directors synchronize nothing, so any connection counts if plain VRRP moved the VIP too.
func (c comparison) unsyncedConnections(k cost) int64 {
	if k.kind != costConnection {
		return 0
	}
	l := c.ours.loadOf(k)
	_, twoFaults := c.ours.secondFault()
	for _, conn := range l.Broken {
		if conn.Slot != k.slot {
			continue
		}
		if standalone := len(c.ours.Pushed) == 0; standalone && c.plain.tookOver(conn.Opened, conn.Broke) {
			return 1
		}
		late := c.ours.tookOver(conn.Opened-syncRecovery, conn.Opened)
		lasted := l.at(conn.Broke).Disturbed
		for met, to := range l.periods {
			catchingUp := met.Disturbed && to <= conn.Broke && conn.Broke <= to+syncRecovery
			lasted = lasted || catchingUp && c.ours.tookOver(conn.Opened, to-resetsHeld)
			late = late || met.Disturbed && conn.Opened >= met.From-l.Every-syncDelay && conn.Opened <= to+syncRecovery
		}
		if late && (twoFaults || lasted) {
			return 1
		}
	}
	return 0
}

// tookOver reports whether a director became master in a period.
func (w *Run) tookOver(from, to time.Duration) bool {
	return slices.ContainsFunc(w.Journal, func(e journal.Event) bool {
		return e.Kind == journal.Report && e.Entry.To == vrrp.Master.String() && e.At >= from && e.At <= to
	})
}

// fastTakeoverAfter returns when a backup took over from a master that went silent at the given time.
func (w *Run) fastTakeoverAfter(fault time.Duration) (time.Duration, bool) {
	var noticed []string
	for _, e := range w.Journal {
		switch {
		case e.At < fault || e.At > fault+time.Second || e.Kind != journal.Report:
		case e.Entry.Event == node.EventVRRPSilent:
			noticed = append(noticed, e.Host)
		case e.Entry.To == vrrp.Master.String() && slices.Contains(noticed, e.Host):
			return e.At, true
		}
	}
	return 0, false
}

// fencedFallback is the time for which we gave no answer while plain VRRP's client had returned from
// a successor to a host whose daemon was dead or hung. We fence such a host when the successor
// announces itself.
func (c comparison) fencedFallback(k cost) (n int64) {
	if k.kind != costOutage {
		return 0
	}
	for _, back := range c.plain.loadOf(k).Fallbacks {
		for _, gap := range c.ours.loadOf(k).Outages {
			n += int64(max(min(back.To, gap.To)-max(back.From, gap.From), 0))
		}
	}
	return n
}

// secondAnnouncement is the default of garp_master_delay.
const secondAnnouncement = 5 * time.Second

// unheardMaster allows one failover and one failback for each director that stepped down because
// adverts do not pass between it and a second master. Plain VRRP keeps both masters. Only a
// second fault may add an outage.
func (c comparison) unheardMaster(k cost) int64 {
	var directors []string
	for _, e := range c.ours.Journal {
		unheard := e.Entry.Reason == vrrp.ReasonMute.String() ||
			e.Entry.Facts.Case == vrrp.CaseUnheard
		if e.Kind == journal.Report && e.Entry.From == vrrp.Master.String() && unheard && !slices.Contains(directors, e.Host) {
			directors = append(directors, e.Host)
		}
	}
	switch {
	case k.kind == costMove:
		return 2 * int64(len(directors))
	case k.kind == costOutage && len(directors) > 0:
		if _, ok := c.ours.secondFault(); ok { // it may have swallowed the other master's announcement
			return int64(secondAnnouncement)
		}
	case k.kind == costNotify && slices.Contains(directors, k.host):
		return 1
	}
	return 0
}

// blockedPings allows one move there and one back for each fast takeover that follows a cut of pings
// between directors whose adverts still pass.
func (c comparison) blockedPings(k cost) (n int64) {
	if k.kind != costMove {
		return 0
	}
	for _, f := range c.ours.Faults {
		cut, _ := f.Args.(scenario.Cut)
		if _, moved := c.ours.fastTakeoverAfter(f.At); moved && cut.Proto&(wire.ClassICMP|wire.ClassVRRP) == wire.ClassICMP {
			n += 2
		}
	}
	return n
}

// otherMaster allows what one failover and failback cost with plain VRRP, for each fault that hit the
// director serving our clients while with plain VRRP it no longer served them or was no longer master.
func (c comparison) otherMaster(k cost) (n int64) {
	for i, f := range c.ours.Faults {
		words := strings.FieldsFunc(f.Text, func(r rune) bool { return r == ' ' || r == '>' })
		for j, s := range f.Servers {
			plain := c.plain.Faults[i]
			left := plain.Servers[j].Director != s.Director || f.master(s.Director) && !plain.master(s.Director)
			if !left || !slices.Contains(words, s.Director) || k.kind != costNotify && s.VIP != k.vip {
				continue
			}
			n += k.perFailover(c.ours.withoutDaemon(k, f.At) + c.ours.slowestMasterDown(s.Director))
			break
		}
	}
	return n
}

// withoutDaemon returns for how long after an instant no director could have ended an outage.
func (w *Run) withoutDaemon(k cost, after time.Duration) (d time.Duration) {
	if k.kind != costOutage {
		return 0
	}
	for met, to := range w.loadOf(k).periods {
		if met.NoDaemon {
			d += max(to-max(met.From, after), 0)
		}
	}
	return d
}

// strandedClient allows the time for which, from the second fault on, our client was sent to an owner
// that it could not reach while plain VRRP's client used another director, and the failover that
// follows.
func (c comparison) strandedClient(k cost) (n int64) {
	second, ok := c.ours.secondFault()
	if !ok {
		return 0
	}
	for _, l := range c.ours.pingLoads(k) {
		plain := c.plain.loadOf(cost{host: l.Client, vip: l.VIP})
		for met, to := range l.periods {
			from := max(met.From, second)
			elsewhere := plain.at(from).Target != met.Target || slices.ContainsFunc(plain.Met,
				func(p Conditions) bool { return p.From > from && p.From < to && p.Target != met.Target })
			if met.Stranded && from < to && elsewhere {
				n += k.perFailover(to - from + c.ours.slowestMasterDown(met.Target))
			}
		}
	}
	return n
}

// perFailover is what a failover and failback may add to a cost, given the outage.
func (k cost) perFailover(outage time.Duration) int64 {
	switch k.kind {
	case costOutage:
		return int64(outage)
	case costMove:
		return 2
	default:
		return 1
	}
}

// secondFault returns when the second fault began. Repairs do not count, except that a start replaces
// the daemon's state.
func (w *Run) secondFault() (time.Duration, bool) {
	for _, f := range w.Faults[1:] {
		if f.At > w.Faults[0].At && f.Verb != "heal" {
			return f.At, true
		}
	}
	return 0, false
}

// shiftedTimers allows one failover if a second fault came while a director's timer differed from
// plain VRRP's: it waited for a master that its peers confirmed or for connections, heard the last
// advert of a master that yielded, could not send adverts, or resumed after a restart.
func (c comparison) shiftedTimers(k cost) int64 {
	waited := slices.ContainsFunc(c.ours.Journal, func(e journal.Event) bool {
		return e.Kind == journal.Report && (e.Entry.Event == node.EventVRRPDeaf || e.Entry.Event == node.EventVRRPWaits ||
			e.Entry.From == vrrp.Master.String() && e.Entry.To == vrrp.Backup.String())
	})
	waited = waited || slices.ContainsFunc(c.ours.Pushed, // the wait for connections is not always logged
		func(a *config.Config) bool { return len(a.VirtualServers) > 0 })
	resumed, muted, instants := false, false, map[time.Duration]bool{}
	for _, f := range c.ours.Faults {
		switch f.Verb {
		case "start":
			resumed = resumed || slices.ContainsFunc(c.ours.Faults,
				func(o Fault) bool { return o.Verb == "kill" && o.At < f.At })
		case "heal":
		default:
			muted, instants[f.At] = muted || f.Verb == "filter", true
		}
	}
	if len(instants) < 2 || !waited && !resumed && !muted {
		return 0
	}
	return k.perFailover(c.ours.slowestMasterDown(""))
}

// unrepairedAnnouncement allows the wait for a new master's second announcement, if its switch port lost the first
// and an unfit director then did not preempt. Plain VRRP's preemption would have announced the VIP.
// That only holds for unicast adverts.
func (c comparison) unrepairedAnnouncement(k cost) int64 {
	if k.kind != costOutage || !c.ours.unicast(k.vip) {
		return 0
	}
	for _, takeover := range c.ours.Journal {
		if takeover.Kind != journal.Report || takeover.Entry.To != vrrp.Master.String() ||
			!c.ours.portPaused(takeover.Host, takeover.At) {
			continue
		}
		second := takeover.At + secondAnnouncement
		for _, e := range c.ours.Journal {
			if e.Entry.Event == node.EventVRRPWaits && e.At > takeover.At && e.At < second {
				return int64(second - e.At)
			}
		}
	}
	return 0
}

// portPaused reports whether a director's switch port dropped frames at an instant.
func (w *Run) portPaused(director string, at time.Duration) bool {
	return slices.ContainsFunc(w.Faults, func(f Fault) bool {
		p, ok := f.Args.(scenario.PortPause)
		return ok && p.Host == director && f.At <= at && at <= f.At+p.For
	})
}

// unnoticedSuccessor allows the time for which our client was left with a successor that had taken
// over and then failed, while the first master was cut off.
func (c comparison) unnoticedSuccessor(k cost) (n int64) {
	if k.kind != costOutage {
		return 0
	}
	l := c.ours.loadOf(k)
	for _, takeover := range c.ours.Journal {
		if takeover.Kind != journal.Report || takeover.Entry.To != vrrp.Master.String() ||
			takeover.Entry.Reason != vrrp.ReasonMasterDown.String() || takeover.At < c.ours.Faults[0].At {
			continue
		}
		took, successor := takeover.At, takeover.Host
		ended := func(e timeline.Condition) bool {
			return e.Host == successor && e.At >= took && l.at(e.At-l.Every).Disturbed &&
				(e.What == "crashed" || e.What == "stopped" || e.What == "killed")
		}
		faulted := func(e journal.Event) bool {
			return e.Host == successor && e.At >= took && l.at(e.At-l.Every).Disturbed &&
				e.Entry.To == vrrp.Fault.String()
		}
		if !slices.ContainsFunc(c.ours.Conditions, ended) && !slices.ContainsFunc(c.ours.Journal, faulted) {
			continue
		}
		for _, gap := range l.Outages {
			if from := max(gap.From, took+l.Every); from < gap.To && l.at(from).Target == successor {
				n += int64(gap.To - max(gap.From, took))
			}
		}
	}
	return n
}

// extraAnnouncements allows two more moves there and back while both worlds have two masters. The
// announcement check and the answer to a claim are announcements that plain VRRP does not send.
func (c comparison) extraAnnouncements(k cost) int64 {
	twoOwners := func(l *Load) bool {
		return slices.ContainsFunc(l.Met, func(c Conditions) bool { return c.TwoOwners })
	}
	if k.kind == costMove && slices.ContainsFunc(c.ours.pingLoads(k), twoOwners) &&
		slices.ContainsFunc(c.plain.pingLoads(k), twoOwners) {
		return 4
	}
	return 0
}
