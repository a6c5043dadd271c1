package peers

import (
	"net/netip"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
)

// OwnerFitness is what a master says of itself, in reply to AskFitness or ConfirmMaster.
type OwnerFitness struct {
	Master   netip.Addr
	Priority uint8
	Resigns  bool
	Facts    *fitness.Facts // nil from an older release
}

func (OwnerFitness) finding() {}

// AskFitness asks the master for its facts, if it is a member.
func (p *Instance) AskFitness(now time.Duration, master netip.Addr) {
	if name := p.view.Members.Name(master); name != "" {
		p.ask(now, AskFitness, event.PeerQuery{Owner: master, Of: name})
	}
}
