package bfd

import (
	"net/netip"
	"testing"
	"time"
)

// A router's session stays up while the other end is replaced, if the pause is short or was announced.
func TestRestart(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name           string
		restart, pause time.Duration
		notice         time.Duration // from ExpectRestart to the pause; 0: none
		survives       bool
	}{
		{"crash", 5000 * ms, 50 * ms, 0, true},
		{"slow crash", 5000 * ms, 400 * ms, 0, false},
		{"upgrade", 5000 * ms, 4000 * ms, 300 * ms, true},
		{"slow upgrade", 5000 * ms, 6000 * ms, 300 * ms, false},
		{"expired notice", 5000 * ms, 400 * ms, 6000 * ms, false},
		{"plain session", 0, 50 * ms, 300 * ms, false},
	} {
		addr, now, downs := netip.MustParseAddr("192.0.2.1"), time.Duration(0), 0
		start := func(seed uint64, restart time.Duration) *Speaker {
			s := NewSpeaker(seed)
			s.Step(now, Configure{[]Config{{Neighbor: addr, MinTx: 100 * ms, MinRx: 100 * ms, Multiplier: 3,
				Restart: restart}}})
			return s
		}
		ends := [2]*Speaker{start(1, 0), start(2, c.restart)} // the router and the director
		run := func(d time.Duration) {
			for end := now + d; now < end; now += ms {
				for k, s := range ends {
					s.Step(now, Tick{})
					for _, a := range s.Ready() {
						if send, ok := a.(Send); ok {
							ends[1-k].Step(now, Receive{Src: addr, Payload: send.Packet.Append(nil)})
						} else if change, ok := a.(Changed); ok && k == 0 && !change.Up {
							downs++
						}
					}
				}
			}
		}
		if run(3000 * ms); c.notice > 0 {
			ends[1].Step(now, ExpectRestart{})
			run(c.notice)
		}
		ends[1] = NewSpeaker(0)
		run(c.pause)
		ends[1] = start(3, c.restart)
		run(3000 * ms)
		if router := ends[0].Status()[0]; (downs == 0) != c.survives || !router.Up || router.Detection != 300*ms {
			t.Errorf("%s: the session went down %d times, and ends as %+v", c.name, downs, router)
		}
	}
}
