package vrrp

import (
	"cmp"
	"net/netip"
	"time"
)

// A backup that hears nothing cannot know whether the owner is silent or itself deaf. Somebody who
// can ask other hosts on the segment does so before the wait is over, see Doubts, and tells with
// Vouched what they hear.

// Vouched says that others hear the owner's adverts on this segment, the last one Age ago, though
// none comes here. A BACKUP waits on as if it had heard that one.
type Vouched struct {
	Owner netip.Addr
	Age   time.Duration
	How   string // it is known, for people; empty: the advert may still arrive, so nothing is reported
}

func (Vouched) event() {}

// Doubt is a wait for adverts that will soon end.
type Doubt struct {
	Owner  netip.Addr
	Missed time.Duration // who has heard it later than so long ago has heard adverts that did not come here
	Ends   time.Duration // instant at which the instance becomes MASTER
	// At is when others are to be asked: after an advert and a half are missing, and early enough
	// for an answer. A backup that is known to miss the adverts asks once per advert interval, Every,
	// so that its timer follows the owner's adverts as if it heard them.
	At, Every time.Duration
}

// Doubts returns the wait of a BACKUP that hears nothing of its owner any more; false: it is no
// BACKUP, knows no owner, or has a better reason to take over than silence.
func (i *Instance) Doubts() (d Doubt, ok bool) {
	if i.state != Backup || !i.downAt.on || !i.master.IsValid() || i.zeroFrom.IsValid() ||
		i.lowerFrom.IsValid() || i.wants || i.silentFor > 0 {
		return d, false
	}
	// Everybody has heard the last one of a dead owner, but not all have noticed at the same time.
	d = Doubt{Owner: i.master, Missed: i.now - i.downBase - i.masterInt/2, Ends: i.downAt.at,
		At: max(i.downAt.at-i.masterInt, i.downBase+3*i.masterInt/2), Every: i.masterInt}
	if i.deaf != "" {
		d.At = 0
	}
	return d, true
}

func (i *Instance) vouched(e Vouched) {
	if i.state == Backup && (!i.master.IsValid() || i.deaf != "") && !i.wants {
		i.master = e.Owner // it cannot learn of an owner from adverts
	}
	d, ok := i.Doubts()
	if !ok || d.Owner != e.Owner || e.Age >= d.Missed {
		return
	}
	if i.deaf == "" && e.How != "" {
		i.push(Note{Kind: NoteDeaf, Src: e.Owner, Detail: e.How})
	}
	i.deaf = cmp.Or(e.How, i.deaf)
	i.downBase = i.now - e.Age
	i.downAt.set(i.downBase + i.masterDown(i.masterInt))
}

// Deaf says how it is known that the owner lives, whose adverts do not come here; empty: they do,
// or nobody knows of any.
func (i *Instance) Deaf() string {
	if i.state != Backup {
		return ""
	}
	return i.deaf
}

// HeldUntil returns the instant until which no other router takes the addresses from a MASTER whose
// adverts stop now: the others wait for so many more, and then for their skew time.
func (i *Instance) HeldUntil() (at time.Duration, ok bool) {
	if i.state != Master {
		return 0, false
	}
	adverts := i.cfg.DownTimerAdverts
	if adverts == 0 {
		adverts = 3
	}
	return i.advertAt.at + time.Duration(adverts-1)*i.interval(), true
}
