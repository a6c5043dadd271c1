package balancer

import (
	"net/netip"

	"quorate/ipvs"
	"quorate/node/internal/vserver"
)

// joined is the IPVS table that a keepalived on this host keeps, as the weights of each service's servers. The
// first configuration starts every real server as it is there, so that the table stays as it is and nothing
// is notified twice.
type joined map[ipvs.Key]map[netip.AddrPort]int

func joinTable(t ipvs.Table) joined {
	j := make(joined, len(t))
	for _, e := range t {
		weights := make(map[netip.AddrPort]int, len(e.Destinations))
		for _, d := range e.Destinations {
			weights[netip.AddrPortFrom(d.Addr, d.Port)] = d.Weight
		}
		j[e.Service.Key] = weights
	}
	return j
}

// serverUp returns keepalived's verdict on a server. known is false if keepalived does not have the service.
func (j joined) serverUp(v *service, r *server) (up, known bool) {
	for _, f := range v.frontends {
		if weights, has := j[f.Key]; has {
			d := vserver.Destination(v.cfg, r.cfg)
			weight, in := weights[netip.AddrPortFrom(d.Addr, d.Port)]
			return in && (weight > 0 || !r.cfg.InhibitOnFailure.V), true
		}
	}
	return false, false
}

// has reports whether keepalived has a service.
func (j joined) has(v *service) bool {
	return len(v.frontends) > 0 && j[v.frontends[0].Key] != nil
}
