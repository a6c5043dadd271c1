package peers

import (
	"cmp"
	"net/netip"

	"quorate/internal/rules/isolation"
	"quorate/vrrp"
)

// Stance returns the stance of the member that sends adverts from src, or the zero value.
func (m Members) Stance(src netip.Addr, instance string) (s isolation.Stance) {
	for _, n := range m {
		if Sends(n, src) {
			return n.Stances[instance]
		}
	}
	return s
}

// Tie reports whether this master and another one are isolated, and advertise the same low priority. The
// lower configured priority loses then. The winner keeps its low priority, because a third director may have
// served.
func (p *Instance) Tie(src netip.Addr, advertised uint8) (tied, loses bool) {
	own := p.router.Advertised()
	if p.router.State() != vrrp.Master || advertised != own || own == p.router.Priority() {
		return false, false
	}
	theirs := p.view.Members.Stance(src, p.Leader).Priority
	return true, cmp.Or(cmp.Compare(theirs, p.LeaderPriority), src.Compare(p.Source)) > 0
}

// isOutranked reports whether this master must yield to another one that advertises a priority.
func (p *Instance) isOutranked(src netip.Addr, advertised uint8) bool {
	if tied, loses := p.Tie(src, advertised); tied {
		return loses
	}
	return p.router.Outranks(src, advertised)
}
