package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// Silent reports that the owner's host has not answered for some time: it has lost power or its
// link. A BACKUP then stops waiting for missed adverts and takes over after a short skew time. An
// advert of the owner cancels that, and so does For 0, which means that the host answers again.
type Silent struct {
	Owner netip.Addr
	For   time.Duration
	Skew  time.Duration // the skew time then, of priority 0
	// Priority, if higher than this router's own, is the one that it takes over with. It lasts until
	// the next SetPriority.
	Priority uint8
}

func (Silent) event() {}

func (i *Instance) silent(e Silent) {
	if e.For == 0 {
		if i.state == Backup && i.silentFor > 0 && i.master == e.Owner {
			i.silentFor = 0
			i.rearmDown()
		}
		return
	}
	d, ok := i.Doubts()
	leaves := i.state == Backup && i.zeroFrom == e.Owner // who has said so and is gone need not be waited for
	if (!ok || d.Owner != e.Owner) && !leaves || !e.Owner.IsValid() {
		return
	}
	at := i.now + time.Duration(256-int(i.rank()))*e.Skew/256
	if !leaves { // an advert since then says that only answers get lost
		at += max(0, i.heard-(i.now-e.For))
	}
	if at < i.downAt.at {
		i.silentFor, i.silentAt, i.silentPrio = e.For, i.now-e.For, e.Priority
		i.downAt.set(at)
		i.push(Note{Kind: NoteSilent, Src: e.Owner, Detail: fmt.Sprintf(
			"the owner's host has not answered pings for %s", inWords(e.For))})
	}
}
