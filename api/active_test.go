package api

import (
	"fmt"
	"net/netip"
	"testing"

	"quorate/ipvs"
	"quorate/node"
)

func TestSumActive(t *testing.T) {
	answer := func(name string, n uint32) Answer[node.ServicePage] {
		stats := ipvs.Stats{Rates: ipvs.Traffic{Conns: uint64(n)}}
		a := Answer[node.ServicePage]{Node: name}
		for _, at := range []string{"198.51.100.10:80", "198.51.100.11:80"} {
			v := node.ServiceDetail{Fronts: []node.KernelService{{Address: at, Stats: stats}}}
			v.Service = "tcp " + at
			v.Servers = []node.RealServerStatus{{Server: "10.0.0.21:80", Kernel: &node.KernelServer{Active: n}}}
			a.Got.Services = append(a.Got.Services, v)
		}
		return a
	}
	for synced, want := range map[bool]string{true: "d1+d2 19 10; d2 9 9; ", false: "d1+d2 19 19; d2 9 9; "} {
		answers := []Answer[node.ServicePage]{answer("d2", 9), answer("d1", 10)}
		all, got := MergeServices(answers, false), ""
		all.SumActive(answers, map[netip.Addr]bool{netip.MustParseAddr("198.51.100.10"): true}, synced)
		for _, s := range all.Services {
			got += fmt.Sprintf("%s %d %d; ", s.Where(), s.Fronts[0].Rates.Conns, s.Servers[0].Kernel.Active)
		}
		if got != want {
			t.Errorf("synced %v: got %q, want %q", synced, got, want)
		}
	}
}
