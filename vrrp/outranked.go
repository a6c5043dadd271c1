package vrrp

import (
	"fmt"
	"net/netip"
)

// Outranked tells a MASTER of another one whose adverts do not come here. If that is the better one
// this router yields, as to an advert, and waits like a deaf BACKUP, see Vouched.
type Outranked struct {
	By       netip.Addr // from where it sends its own
	Priority uint8
	How      string // it is known, for people
}

func (Outranked) event() {}

// Outranks says whether another owner is better than this one.
func (i *Instance) Outranks(src netip.Addr, priority uint8) bool {
	return i.state == Master && i.prio != PriorityOwner &&
		(priority > i.prio || priority == i.prio && src.Compare(i.src) > 0)
}

func (i *Instance) outranked(e Outranked) {
	if !i.Outranks(e.By, e.Priority) {
		return
	}
	if i.cfg.HigherPrioSendAdvert {
		i.sendAdvert()
	}
	i.push(Release{})
	i.master, i.masterPrio = e.By, e.Priority
	i.enterBackup(ReasonHigherPriority, fmt.Sprintf("priority %d from %v, ours %d: %s", e.Priority, e.By, i.prio, e.How))
	i.deaf = e.How
}
