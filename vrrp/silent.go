package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// Silent says that the host of the owner no longer answers for its addresses, for so long: it has
// lost its power or its cable, or its kernel has been told to be silent. Nobody has to wait for
// missing adverts then. A BACKUP takes over after a moment in which a better one is heard first; an
// advert of the owner ends that, and so does For 0: it answers again.
type Silent struct {
	Owner netip.Addr
	For   time.Duration
	Skew  time.Duration // the skew time then, of priority 0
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
		i.silentFor, i.silentAt = e.For, i.now-e.For
		i.downAt.set(at)
		i.push(Note{Kind: NoteSilent, Src: e.Owner, Detail: fmt.Sprintf(
			"its addresses had not answered for %s", inWords(e.For))})
	}
}
