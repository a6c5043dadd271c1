package bfd

import (
	"context"
	"net/netip"
	"time"

	"quorate/bfd"
	"quorate/config"
)

// ForBGP returns the sessions that the neighbors of a bgp block ask for. b may be nil.
//
// They run with the other sessions and not in the bgp worker, because all share one UDP port, and so that
// they stay up while the bgp worker restarts.
func ForBGP(b *config.BGP) (list []*config.BFD) {
	if b == nil {
		return nil
	}
	for _, n := range b.Neighbors {
		if !n.BFD.V {
			continue
		}
		s := &config.BFD{Name: "for BGP neighbor " + n.Addr.String(), Source: n.Source, MinRX: n.BFDInterval,
			MinTX: n.BFDInterval, Multiplier: n.BFDMultiplier}
		s.Neighbor.V, s.IdleTX.V, s.Multihop.V = n.Addr, time.Second, n.Multihop.Set
		list = append(list, s)
	}
	return list
}

// ConfigureBGP replaces the sessions of the bgp block. It does not wait, and belongs to the goroutine
// that calls Configure.
func (s *Sessions) ConfigureBGP(b *config.BGP) {
	list := ForBGP(b)
	if len(list)+len(s.request.bgp) == 0 {
		return
	}
	if s.request.bgp = list; b != nil {
		s.request.restart = b.GracefulRestart.V
	}
	s.submit()
}

// expectRestart asks the BGP neighbors to wait for this process's successor.
func (s *Sessions) expectRestart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.step(bfd.ExpectRestart{})
}

// FollowBGP reports the state of each neighbor's session as "up", "down" or "", until ctx ends.
func FollowBGP(ctx context.Context, runDir string, b *config.BGP, tell func(neighbor netip.Addr, state string),
	trouble func(string, error)) {
	var names []string
	neighbors := map[string]netip.Addr{}
	for _, s := range ForBGP(b) {
		names, neighbors[s.Name] = append(names, s.Name), s.Neighbor.V
	}
	if len(names) > 0 {
		Board(runDir).Follow(ctx, names, func(name string, n int) {
			tell(neighbors[name], map[int]string{Up: "up", Down: "down"}[n])
		}, trouble)
	}
}
