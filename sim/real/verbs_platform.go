package real

import (
	"time"

	"quorate/sim/scenario"
)

// Reasons for skipping the verbs that only the simulator plays.
const (
	noHostPause = "a host's kernel cannot be paused here; host pauses need virtual time"
	noAddrFlush = "flushing an interface also removes the routes that the scenario depends on, so this " +
		"step needs virtual time"
	noARPCache = "a router's ARP cache needs virtual time: real clients are Linux hosts, which verify " +
		"their ARP entries"
	noReplay = "a comparison needs a replay with the same timing, which only virtual time has"
)

// PortPause makes a switch port drop everything for a while.
func (s *session) PortPause(p scenario.PortPause) error {
	h, c, err := s.card(p.Host, p.Card)
	if err != nil {
		return err
	}
	s.fabric.mu.Lock()
	defer s.fabric.mu.Unlock()
	resume := s.fabric.lans[c.lan].PausePort(h.index)
	time.AfterFunc(p.For, func() {
		s.fabric.mu.Lock()
		defer s.fabric.mu.Unlock()
		resume()
	})
	return nil
}

func (s *session) HostPause(scenario.HostPause) error { return scenario.Cannot(noHostPause) }
func (s *session) AddrFlush(scenario.AddrFlush) error { return scenario.Cannot(noAddrFlush) }
func (s *session) ARPCache(scenario.ARPCache) error   { return scenario.Cannot(noARPCache) }

func (s *session) ExpectNeverWorse(scenario.NeverWorse) (string, error) {
	return "", scenario.Cannot(noReplay)
}
