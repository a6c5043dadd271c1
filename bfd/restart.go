package bfd

import (
	"math"
	"time"
)

// ExpectRestart says that a new Speaker is about to replace this one. Each session with Config.Restart
// raises its detection multiplier, so that the neighbour tolerates the pause. That needs no poll sequence
// (RFC 5880 6.8.12).
type ExpectRestart struct{}

func (ExpectRestart) event() {}

// expectRestart raises the multiplier. It falls again if the restart does not come.
func (s *session) expectRestart(now time.Duration) {
	if s.cfg.Restart > 0 && s.state == Up {
		s.restartBy = now + s.cfg.Restart
		s.send(now, false)
	}
}

func (s *session) multiplier(now time.Duration) uint8 {
	if now >= s.restartBy || s.interval() == 0 {
		return s.cfg.Multiplier
	}
	return max(s.cfg.Multiplier, uint8(min(s.cfg.Restart/s.interval(), math.MaxUint8)))
}

// resumable reports whether the session is still listening for its predecessor's. It has sent nothing yet,
// because a packet in state Down would end that session.
func (s *session) resumable() bool { return s.cfg.Restart > 0 && s.sent.My == 0 }

// resume continues the session that the neighbour still considers up, with the discriminator in its packet.
func (s *session) resume(p Packet) {
	if s.resumable() && p.State == Up {
		s.my, s.state = p.Your, Init
	}
}
