package balancer

import "quorate/ipvs"

// SumTraffic adds up the traffic of IPVS services by the name of their virtual server. It leaves out
// virtual servers without traffic, and IPVS services that are not in the configuration.
func (s *Services) SumTraffic(traffic map[ipvs.Key]ipvs.Traffic) map[string]ipvs.Traffic {
	sums := make(map[string]ipvs.Traffic, min(len(traffic), len(s.services)))
	for _, v := range s.services {
		for _, f := range each(v.frontends) {
			if t, ok := traffic[f.Key]; ok {
				sum := ipvs.Stats{Traffic: sums[v.name]}
				sum.Add(&ipvs.Stats{Traffic: t})
				sums[v.name] = sum.Traffic
			}
		}
	}
	return sums
}
