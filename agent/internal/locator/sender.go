package locator

import (
	"context"
	"net/netip"
	"slices"

	"quorate/cluster"
)

// Identify asks the sender of rejected adverts whether it is a member with a new address. Waiting for that member's
// next survey can take longer than a backup that has just started waits for its first advert.
func (s *Service) Identify(ctx context.Context, sender netip.Addr) {
	if !sender.IsGlobalUnicast() || !s.identifying.TryLock() {
		return
	}
	defer s.identifying.Unlock()
	self, connected := s.Self.ID().ID, s.Peers.Fleet.Streams.Connected()
	missing := slices.DeleteFunc(slices.Clone(s.Self.Members()), func(m cluster.Member) bool {
		return m.ID == self || m.Witness || slices.Contains(connected, m.Name)
	})
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	addresses := onMemberPorts(sender, missing)
	slices.Sort(addresses)
	for _, address := range slices.Compact(addresses) {
		r, err := s.ask(ctx, address, question{Relayed: true})
		if err == nil && r.from.ID != self {
			s.learn(r.from, presence{Sources: r.Sources, Clone: r.Clone}) // only a survey may confirm an address
			s.Peers.SyncVRRP()
			return
		}
	}
}
