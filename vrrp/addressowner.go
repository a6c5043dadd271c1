package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// When this many adverts of another address owner, for rivalFor tenths of an interval, have not
// made it yield, it never will.
const (
	rivalAdverts = 3
	rivalFor     = 12
)

// ownerConflict tracks another router that also has priority 255.
type ownerConflict struct {
	gaveWay     bool // this router uses 254 instead
	adverts     int  // of the other router, from first to last
	first, last time.Duration
}

// masterHearsOwner: two hosts say that the addresses are their own, which is a mistake of
// configuration; RFC 9568 6.4.3 has no rule for it. The one with the lower address gives way at
// once. One that does not, as RFC 5798 has it and FRR does, is given way to in the end: two owners
// are worse than the wrong one. As keepalived 2.4 does; 2.2.7 gives way at once whichever it is.
func (i *Instance) masterHearsOwner(src netip.Addr) {
	i.push(Note{Kind: NoteTwoOwners, Src: src,
		Detail: "both routers have priority 255, which is reserved for the one host that has the VIP as " +
			"its real address"})
	if i.twoOwners.adverts == 0 || i.now-i.twoOwners.last > i.masterDown(i.cfg.AdvertInt) {
		i.twoOwners.adverts, i.twoOwners.first = 0, i.now
	}
	i.twoOwners.adverts, i.twoOwners.last = i.twoOwners.adverts+1, i.now
	switch {
	case src.Compare(i.src) > 0:
		i.giveWay()
		i.yield(src, ReasonHigherAddress, fmt.Sprintf(
			"equal priority 255 from %v, whose IP address is higher than this host's %v", src,
			i.src))
	case i.twoOwners.adverts >= rivalAdverts && i.now-i.twoOwners.first >= i.cfg.AdvertInt*rivalFor/10:
		i.giveWay()
		i.yield(src, ReasonHigherPriority,
			fmt.Sprintf("%v also has priority 255 and should have yielded to this host's higher IP "+
				"address (%v). It did not, so this host stepped down to end the conflict", src, i.src))
	default:
		i.refuteLower(src)
	}
}

// giveWay is 254 in place of 255, so that the other owner is not pre-empted by us, until nobody is
// owner.
func (i *Instance) giveWay() {
	i.twoOwners.gaveWay, i.twoOwners.adverts = true, 0
	i.prio = PriorityOwner - 1
	i.encodeAnew()
	i.push(Note{Kind: NotePriority, Facts: Facts{Ours: i.prio, Theirs: PriorityOwner},
		Detail: "255 -> 254: another host also claims to be the address owner (priority 255)"})
}

// ownAgain ends that.
func (i *Instance) ownAgain() {
	if i.twoOwners.gaveWay {
		i.twoOwners.gaveWay, i.prio = false, PriorityOwner
		i.encodeAnew()
		i.push(Note{Kind: NotePriority, Facts: Facts{Ours: i.prio, Theirs: PriorityOwner - 1},
			Detail: "254 -> 255: the other address owner is gone"})
	}
}
