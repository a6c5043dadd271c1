package metrics

import (
	"quorate/node/directors"
)

// bgp adds the sessions and routes. The configuration limits their number.
func (s *samples) bgp() {
	b := s.Node.BGP
	if b == nil {
		return
	}
	for _, x := range b.Sessions {
		neighbor := x.Neighbor.String()
		s.flag("quorate_bgp_session_up", x.Up, neighbor)
		s.add("quorate_bgp_session_flaps_total", float64(x.Flaps), neighbor)
		s.add("quorate_bgp_updates_ignored_total", float64(x.Ignored), neighbor)
		if x.BFD != "" {
			s.flag("quorate_bgp_bfd_up", x.BFD == "up", neighbor)
		}
	}
	for _, r := range b.Routes {
		vip := r.VIP.String()
		s.add("quorate_bgp_route_state", 1, vip, string(r.State))
		s.flag("quorate_bgp_route_announced", directors.Routed(b, r), vip)
		if rate, measured := s.Node.VIPPackets[vip]; measured {
			s.add("quorate_bgp_vip_packets_per_second", rate, vip)
		}
	}
}
