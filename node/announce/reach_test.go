package announce

import (
	"net/netip"
	"testing"
	"time"
)

func missing(n int) Serving {
	return Serving{map[netip.Addr]Health{testVIP: {Programmed: 2, Working: 2, Partial: n > 0, Missing: n,
		Skew: 6 * time.Second, Detection: 10 * time.Second}}}
}

const d1Partial = "partial, active 100"

func newPartialSite(t *testing.T) *site {
	s := newSite(t, activeConf)
	s.step(s.d1, missing(1))
	s.step(s.d2, missing(0))
	s.stays(9*time.Second, bothActive)
	s.after(2*time.Second, "partial 30100, active 100")
	s.after(5*time.Second, d1Partial)
	return s
}

func TestPartialDirectorReturns(t *testing.T) {
	s := newPartialSite(t)
	s.step(s.d1, missing(0))
	s.stays(time.Minute, bothActive)

	s = newPartialSite(t)
	s.step(s.d2, Stop{})
	s.after(tick, "active 100, leaving")

	s = newPartialSite(t)
	s.step(s.d2, missing(1)) // nobody is better
	s.after(12*time.Second, bothActive)
}

func TestDeadServerMovesNoRoute(t *testing.T) {
	for want, s := range map[string]*site{bothActive: newSite(t, activeConf), d1Partial: newPartialSite(t)} {
		own := s.d1.health[testVIP].Missing
		for _, order := range [][]*testDirector{{s.d1, s.d2}, {s.d2, s.d1}} {
			for _, dead := range []int{1, 0} {
				for _, d := range order {
					s.step(d, missing(dead+map[*testDirector]int{s.d1: own}[d]))
					s.stays(8*time.Second, want)
				}
			}
		}
	}
}

func TestPartialOutlastsARestart(t *testing.T) {
	s := newPartialSite(t)
	s.restart(s.d1, session(true, 0), missing(0))
	s.stays(5*time.Second, d1Partial)
	s.step(s.d1, missing(1))
	s.stays(time.Minute, d1Partial)
}

func TestOlderReleaseMakesNobodyPartial(t *testing.T) {
	s := newSite(t, activeConf)
	s.d1.cutOff = true
	s.step(s.d1, missing(1))
	for range 30 {
		s.step(s.d1, Heard{"old", appendEntry([]byte{0, 1}, testVIP, 2)})
		s.stays(time.Second, bothActive)
	}
}
