package api

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"quorate/node"
)

// SumActive replaces the counters of the services on active-active VIPs by those of all directors. With
// connection sync, each kernel also counts the others' open connections, so the highest count is used.
func (s Services) SumActive(answers []Answer[node.ServicePage], vips map[netip.Addr]bool, synced bool) {
	active := map[string]*Service{}
	for i, v := range s.Services {
		if servedOn(v.ServiceDetail, vips) {
			active[v.Service] = &s.Services[i]
		}
	}
	for _, a := range answers {
		for _, v := range a.Got.Services {
			if sum := active[v.Service]; sum != nil && a.Err == nil {
				sum.Directors = append(sum.Directors, a.Node)
				if slices.Sort(sum.Directors); a.Node != sum.On {
					sum.add(v, synced)
				}
			}
		}
	}
}

func (s *Service) add(v node.ServiceDetail, synced bool) {
	for i := range min(len(s.Fronts), len(v.Fronts)) {
		if s.Fronts[i].Address == v.Fronts[i].Address {
			s.Fronts[i].Add(&v.Fronts[i].Stats)
		}
	}
	open := func(a, b uint32) uint32 {
		if synced {
			return max(a, b)
		}
		return a + b
	}
	other := map[string]*node.KernelServer{}
	for _, r := range v.Servers {
		other[r.Server] = cmp.Or(other[r.Server], r.Kernel)
	}
	for _, r := range s.Servers {
		if k, o := r.Kernel, other[r.Server]; k != nil && o != nil {
			k.Add(&o.Stats)
			k.Active, k.Inactive = open(k.Active, o.Active), open(k.Inactive, o.Inactive)
			k.Persistent = open(k.Persistent, o.Persistent)
		}
	}
}

// Where names the directors whose counters the service shows.
func (s Service) Where() string { return cmp.Or(strings.Join(s.Directors, "+"), s.On) }
