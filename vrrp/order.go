package vrrp

import (
	"fmt"
	"net/netip"
)

// Leave says that an operator wants another owner, for as long as Why is not empty. An owner says
// priority 0, so that the next in line takes over after a skew time, and keeps the addresses until
// it hears that one: no client is without an answer. If nobody takes over it goes on. The driver
// gives it the lowest priority as well, so that anybody else is better.
type Leave struct{ Why string }

// Take has a BACKUP become owner at once, whether or not it may pre-empt. The driver gives it a
// priority above that of the owner, which yields to it.
type Take struct {
	Why    string
	CutOff bool // no operator wants that: the owner gets nothing of what is sent to it
}

func (Leave) event() {}
func (Take) event()  {}

// leaveAgain is after how many adverts an owner that shall leave says priority 0 again: somebody
// may have come who does not pre-empt.
const leaveAgain = 10

func (i *Instance) leaveFor(why string) {
	began := i.leaving == "" && why != ""
	i.leaving = why
	if began && i.state == Master {
		i.sayLeaving()
	}
}

// sayLeaving is silent after priority 0 for half an interval longer than the slowest backup waits.
func (i *Instance) sayLeaving() {
	i.say(PriorityStop)
	i.counters.PriorityZeroSent++
	i.advertAt.set(i.now + i.cfg.AdvertInt*3/2)
	i.leaveAt.set(i.now + leaveAgain*i.cfg.AdvertInt)
}

// periodicAdvert is what an owner says in its rhythm.
func (i *Instance) periodicAdvert() {
	if i.leaving != "" && i.leaveAt.due(i.now) {
		i.sayLeaving()
		return
	}
	i.sendAdvert()
	if i.yieldAfterStall && i.Stalled(i.now) {
		i.announceLower() // there may be a successor whose adverts do not arrive
	}
	i.advertAt.next(i.now, i.interval())
}

// take claims the addresses. The others know by its priority that it is better.
func (i *Instance) take(e Take) {
	if i.state != Backup || i.leaving != "" {
		return
	}
	if e.CutOff {
		i.claim(ReasonCutOff, e.Why)
	} else {
		i.claim(ReasonOrder, e.Why)
	}
}

// ordered is why an owner yields: by the order that has led to it, if there is one.
func (i *Instance) ordered(src netip.Addr, r Reason, detail string) (Reason, string) {
	if i.leaving == "" {
		return r, detail
	}
	return ReasonOrder, fmt.Sprintf("%v took over: %s", src, i.leaving)
}

// armLeaving is for an owner that becomes one although it shall leave: nobody else was there.
func (i *Instance) armLeaving() {
	if i.leaving != "" {
		i.leaveAt.set(i.now + leaveAgain*i.cfg.AdvertInt)
	}
}
