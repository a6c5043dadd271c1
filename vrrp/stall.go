package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// SetYieldAfterStall chooses what a MASTER does when it wakes from a stall and finds an advert of a
// successor. By default it continues and priorities decide, as in keepalived. With On it becomes
// BACKUP and may preempt later, so the successor keeps the connections that it accepted meanwhile.
// Without a successor a MASTER always continues.
type SetYieldAfterStall struct{ On bool }

func (SetYieldAfterStall) event() {}

// Stalled reports whether a MASTER's advert is so late that a backup may have taken over. The
// caller should hand in waiting packets before any other event.
func (i *Instance) Stalled(now time.Duration) bool {
	if i.state != Master || i.prio == PriorityOwner {
		return false
	}
	// Backups count from the advert before the one that is due, and their skew time may be near zero.
	return now-i.advertAt.at+i.interval() > i.masterDown(i.interval())-i.skew(i.interval())
}

// yieldToSuccessor steps down after a stall. It must come before the first advert after the stall,
// which would make the successor yield too.
func (i *Instance) yieldToSuccessor(src netip.Addr) {
	detail := fmt.Sprintf("%v took over while this director was stalled (advert %s late)", src,
		inWords(i.now-i.advertAt.at))
	i.sendStop()
	i.push(Release{})
	i.learn(src)
	i.master = src
	i.enterBackup(ReasonStall, detail)
}
