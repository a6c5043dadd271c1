package policy

import (
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// Of two masters, the one whose adverts do not arrive normally yields. That is wrong if the fault that drops
// those adverts fails the other one's clients too, as a full conntrack table does. The rules in this file
// make the faulty director yield instead.

// replacedYieldsWithin is how long the target of an automatic failover waits for a deaf predecessor that
// reports no fault of its own. That covers a director of any release noticing that its host drops adverts.
const replacedYieldsWithin = 15 * time.Second

// failsAlone reports whether a director's host has a fault that costs clients, and the other director is
// better in every respect. Both evaluate it, so that exactly one yields. Either may be nil.
func failsAlone(faulty, other *fitness.Facts) bool {
	return fitness.Protects(other, faulty) && fitness.Judge(faulty, other).Reason == fitness.HostFault
}

// outlasts reports whether this master keeps the VIP although a worse master does not receive its adverts.
func (in *Input) outlasts(f peers.Delivered) bool {
	if in.Router.CannotSend {
		return false
	}
	o := in.Applied
	replaced := o != nil && o.Kind() == event.OverrideHealing && o.Replaces == f.Member
	return replaced && f.For < replacedYieldsWithin || failsAlone(f.Fitness, &in.Contest.Own)
}

// giveWay believes a sound master without the ping, which this director's own fault can drop. A backup does
// so only for its own successor: otherwise a master with a dead port could keep the VIP from it.
func (in *Input) giveWay(f peers.MasterUnpinged) vrrp.Directive {
	switch {
	case !failsAlone(&in.Contest.Own, f.Fitness):
	case in.Router.State == vrrp.Master:
		return vrrp.YieldTo{Master: f.Master, Priority: f.Priority, Evidence: f.Evidence,
			Case: vrrp.CaseUnheard}
	case in.Router.Replaced:
		return vrrp.ExtendTimer{Master: f.Master, Age: f.Age, Evidence: f.Evidence}
	}
	return nil
}

// isShutIn reports whether this host fails clients and cannot send adverts. An advert that it drops is then
// reason enough to leave the VIP to the sender, because the fault may block the cluster's queries too.
func (in *Input) isShutIn() bool {
	return in.Settings.AskPeers && in.Router.CannotSend && in.Contest.Own.Host.Len() > 0
}
