package vserver

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// Every real server is counted once, in pages that fit into a message, even with the longest values.
func TestCountPages(t *testing.T) {
	const servers = 2*poolsPerPage + 1
	long := netip.MustParseAddr("ffff:ffff:ffff:ffff:ffff:ffff:ffff:1000")
	v, off := &config.VirtualServer{}, &config.VirtualServer{Flows: config.Value[bool]{Set: true}}
	var table ipvs.Table
	for port := range uint16(maxPoolPorts - 1) {
		e := ipvs.Entry{Service: ipvs.Service{Key: ipvs.Key{Protocol: ipvs.TCP, Addr: long, Port: 21 + port}}}
		for k, a := 0, long; k < servers; k, a = k+1, a.Next() {
			e.Destinations = append(e.Destinations, ipvs.Destination{Addr: a, Port: 60000 + port, ActiveConns: 1 << 28,
				InactiveConns: 1 << 28, PersistentConns: 1 << 28, Stats: &ipvs.Stats{Traffic: ipvs.Traffic{Conns: 1 << 60}}})
			if port == 0 {
				v.RealServers = append(v.RealServers, &config.RealServer{Addr: config.Value[netip.Addr]{V: a}})
			}
		}
		table = append(table, e)
	}
	off.RealServers = v.RealServers
	f := NewFlowServices(len(table)+1, func(k int) (*config.VirtualServer, []ipvs.Service) {
		if k == len(table) {
			return off, []ipvs.Service{{Key: markKey(1, true)}}
		}
		return v, []ipvs.Service{table[k].Service}
	})
	table[0].Destinations = table[0].Destinations[1:] // a health check has removed it
	var all []connsync.PoolCount
	for from := 0; from > 0 || all == nil; {
		page, err := f.Pools().Count(from, func([]ipvs.Key) (ipvs.Table, error) { return table, nil })
		if text, _ := json.Marshal(page); err != nil || len(text) > 60_000 || page.Of != servers || (page.Excluded.Services == 1) != (from == 0) {
			t.Fatalf("from %d: %d bytes, %d pools, %v excluded, %v", from, len(text), page.Of, page.Excluded, err)
		}
		all, from = append(all, page.Pools...), page.Next
	}
	complete := func(p connsync.PoolCount) bool {
		return !p.Partial && p.Active == len(table)<<28 && len(p.Ports) == len(table)
	}
	if len(all) != servers || !all[0].Partial || slices.ContainsFunc(all[1:], func(p connsync.PoolCount) bool { return !complete(p) }) {
		t.Errorf("%d pools, beginning with %+v", len(all), all[:2])
	}
}
