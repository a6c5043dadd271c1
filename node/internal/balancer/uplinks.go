package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
)

// uplink is what the machine remembers of one.
type uplink struct {
	event.Uplink
	downs []time.Duration // when it went down, the last ones
	back  time.Duration   // when it came up again
}

const (
	// uplinkSettles is how long servers may seem dead after the cable is back: a switch port with
	// spanning tree passes nothing for 30 s.
	uplinkSettles  = 35 * time.Second
	uplinkNetworks = 256 // a file may name servers anywhere
)

// serverNetwork is what servers have in common that are reached in the same way.
func serverNetwork(a netip.Addr) netip.Prefix {
	bits := 24
	if a.Is6() {
		bits = 64
	}
	p, _ := a.Prefix(bits) // fails for no valid address
	return p
}

// watchUplinks asks for those that the configuration needs.
func (s *Services) watchUplinks() {
	seen := map[netip.Prefix]bool{}
	var to []netip.Addr
	for _, v := range s.services {
		for _, r := range v.servers {
			if n := serverNetwork(r.cfg.Addr.V); len(r.checks) > 0 && !seen[n] && len(to) < uplinkNetworks {
				seen[n], to = true, append(to, r.cfg.Addr.V)
			}
		}
	}
	slices.SortFunc(to, netip.Addr.Compare)
	if !slices.Equal(to, s.uplinksTo) {
		s.uplinksTo = to
		s.emit(event.WatchUplinks{To: to})
	}
}

func (s *Services) uplinked(list []event.Uplink) {
	var next []uplink
	for _, l := range list {
		u := uplink{Uplink: l}
		was := event.Uplink{Up: true}
		if at := slices.IndexFunc(s.uplinks, func(o uplink) bool { return o.Interface == l.Interface }); at >= 0 {
			u = s.uplinks[at]
			was, u.Uplink = u.Uplink, l
		}
		switch {
		case was.Up && !l.Up:
			u.downs = append(slices.DeleteFunc(u.downs, func(at time.Duration) bool { return s.now-at > flapSpan }),
				s.now)
		case !was.Up && l.Up:
			u.back = s.now
		}
		next = append(next, u)
	}
	s.uplinks = next
}

// unplugged reports whether this host's own interface is why a real server seems to fail.
func (s *Services) unplugged(r *server) bool {
	n := serverNetwork(r.cfg.Addr.V)
	return slices.ContainsFunc(s.uplinks, func(u uplink) bool {
		return (!u.Up || len(u.downs) > 0 && s.now-u.back <= uplinkSettles) && slices.ContainsFunc(u.To, n.Contains)
	})
}

// looseCables tells of interfaces that come and go, in place of all the real servers behind them.
func (s *Services) looseCables(now time.Duration) (out []event.Condition) {
	for _, u := range s.uplinks {
		n := 0
		for _, at := range u.downs {
			if now-at <= flapSpan {
				n++
			}
		}
		if n >= flapTimes {
			out = append(out, event.Condition{Kind: event.EventLinkFlapping, Subject: u.Interface, SinceAt: u.downs[len(u.downs)-n],
				Text: fmt.Sprintf("went down %d times in ten minutes, which may also have caused health "+
					"checks to fail", n),
				Todo: "check the cable and the switch port: ip -s link show " +
					shellescape.Quote(u.Interface)})
		}
	}
	return out
}
