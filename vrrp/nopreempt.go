package vrrp

import (
	"fmt"
	"net/netip"
)

// SetNoPreempt says why this host is to leave the addresses to a living owner of lower priority for
// now, as with Config.NoPreempt; empty: no more. It still takes over when the owner is silent or
// leaves, and by a Take. An address owner (priority 255) has no choice.
type SetNoPreempt struct{ Why string }

func (SetNoPreempt) event() {}

func (i *Instance) setNoPreempt(why string) {
	if i.noPreempt == why {
		return
	}
	if why == "" && i.Waits() != "" && !i.cfg.NoPreempt && !i.goodEnough(i.masterPrio) &&
		!i.zeroFrom.IsValid() && i.silentFor == 0 {
		// Preempt when plain VRRP would have, or now if that instant has passed.
		i.lowerFrom, i.lowerPrio, i.lowerSeen, i.heard = i.spared, i.masterPrio, i.heard, i.sparedFrom
		i.downBase = max(i.sparedFrom, i.now-i.masterDown(i.masterInt))
		i.rearmDown()
	}
	i.noPreempt, i.spared = why, netip.Addr{}
	if i.state == Backup && why != "" {
		i.reconsider()
		i.rearmDown()
	}
}

// mustSpare says whether owners of lower priority are left alone for now.
func (i *Instance) mustSpare() bool { return i.noPreempt != "" && i.cfg.Priority != PriorityOwner }

// spares is mustSpare for an owner that was heard just now, of which it tells once.
func (i *Instance) spares(src netip.Addr) bool {
	if !i.mustSpare() {
		return false
	}
	if i.spared != src {
		i.spared, i.sparedFrom = src, i.downBase
		i.push(Note{Kind: NoteWaits, Src: src,
			Detail: fmt.Sprintf("priority %d > %d, but %v stays owner for now: %s",
				i.prio, i.rx.Priority, src, i.noPreempt)})
	}
	return true
}

// Waits says why a BACKUP does not take the addresses from an owner of lower priority; empty: it
// does, or there is none.
func (i *Instance) Waits() string {
	if i.state != Backup || !i.spared.IsValid() || i.spared != i.master {
		return ""
	}
	return i.noPreempt
}
