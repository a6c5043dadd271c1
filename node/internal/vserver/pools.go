package vserver

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

const (
	// poolsPerPage keeps a connsync.Page within one message between the workers.
	poolsPerPage = 200
	// maxPoolPorts bounds connsync.PoolCount.Ports.
	maxPoolPorts     = 8
	maxExcludedNames = 4
)

// pool has the services that share a connsync.Pool.
type pool struct {
	connsync.Pool
	services []ipvs.Key // once for each of their real servers at that address
}

// FlowPools lists the real servers of the synced services in a fixed order.
type FlowPools struct {
	list     []pool
	excluded []ipvs.Key // in order
}

// Pools builds the list, which takes long for a large configuration.
func (f *FlowServices) Pools() *FlowPools {
	byPool := map[connsync.Pool][]ipvs.Key{}
	for k, v := range f.byKey {
		if v.off {
			continue
		}
		for _, r := range v.servers {
			p := poolOf(k, ipvs.Destination{Addr: r.addr})
			byPool[p] = append(byPool[p], k)
		}
	}
	var list []pool
	for _, p := range slices.SortedFunc(maps.Keys(byPool), connsync.Pool.Compare) {
		list = append(list, pool{p, byPool[p]})
	}
	return &FlowPools{list, f.off}
}

func poolOf(k ipvs.Key, d ipvs.Destination) connsync.Pool {
	if k.FWMark != 0 {
		return connsync.Pool{Mark: k.FWMark, Server: d.Addr}
	}
	return connsync.Pool{VIP: k.Addr, Server: d.Addr}
}

// Count returns one page of counters. read returns the kernel's services with the given keys.
func (f *FlowPools) Count(from int, read func([]ipvs.Key) (ipvs.Table, error)) (connsync.Page, error) {
	all := f.list
	from = min(max(0, from), len(all))
	page := all[from:min(from+poolsPerPage, len(all))]
	out := connsync.Page{Of: len(all), Pools: make([]connsync.PoolCount, len(page))}
	if next := from + len(page); next < len(all) {
		out.Next = next
	}
	index, keys := make(map[connsync.Pool]int, len(page)), map[ipvs.Key]bool{}
	for at, p := range page {
		index[p.Pool], out.Pools[at].Pool = at, p.Pool
		for _, k := range p.services {
			keys[k] = true
		}
	}
	table, err := read(slices.Collect(maps.Keys(keys)))
	found, dialled, ftp := make([]int, len(page)), make([]bool, len(page)), make([]bool, len(page))
	for _, e := range table {
		k := e.Service.Key
		for _, d := range e.Destinations {
			at, listed := index[poolOf(k, d)]
			if !listed {
				continue
			}
			addCounters(&out.Pools[at], d)
			found[at]++
			ftp[at] = ftp[at] || k.FWMark == 0 && k.Port == ftpControl
			dialled[at] = dialled[at] || ftp[at] || k.FWMark != 0 || k.Port == 0
		}
	}
	for at := range page {
		p := &out.Pools[at]
		// The kernel does not count a copy with another port than its real server's. Only services that pass on
		// the dialled port have those.
		if ftp[at] { // its data connections would pass for those of a service for all ports
			p.Ports = slices.DeleteFunc(p.Ports, func(port uint16) bool { return port == 0 })
		}
		p.Absent = found[at] < len(page[at].services)
		p.Partial = p.Absent || dialled[at] && (len(p.Ports) == 0 || len(p.Ports) >= maxPoolPorts)
		if slices.Sort(p.Ports); p.Partial || !dialled[at] {
			p.Ports = nil
		}
	}
	if from == 0 && err == nil && len(f.excluded) > 0 {
		out.Excluded, err = f.countExcluded(read)
	}
	return out, err
}

func (f *FlowPools) countExcluded(read func([]ipvs.Key) (ipvs.Table, error)) (connsync.Excluded, error) {
	x := connsync.Excluded{Services: len(f.excluded)}
	for _, k := range f.excluded[:min(len(f.excluded), maxExcludedNames)] {
		name := fmt.Sprint("fwmark ", k.FWMark)
		if k.FWMark == 0 {
			name = fmt.Sprint(strings.ToLower(k.Protocol.String()), " ", netip.AddrPortFrom(k.Addr, k.Port))
		}
		x.Names = append(x.Names, name)
	}
	table, err := read(f.excluded)
	for _, e := range table {
		for _, d := range e.Destinations {
			x.Conns += int(d.ActiveConns)
		}
	}
	return x, err
}

// Resumes reports whether a service is synced that had "flows off" in an earlier configuration, which may be nil.
func (f *FlowServices) Resumes(earlier *FlowServices) bool {
	if earlier == nil {
		return false
	}
	for _, k := range earlier.off {
		if v := f.byKey[k]; v.servers != nil && !v.off {
			return true
		}
	}
	return false
}

// DatagramServices returns the services for UDP alone.
func (f *FlowServices) DatagramServices() (keys []ipvs.Key) {
	for k := range f.byKey {
		if k.Protocol == ipvs.UDP {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, ipvs.Key.Compare)
	return keys
}

func addCounters(p *connsync.PoolCount, d ipvs.Destination) {
	p.Active += int(d.ActiveConns)
	p.Inactive += int(d.InactiveConns)
	p.Templates += int(d.PersistentConns)
	if d.Stats != nil {
		p.Opened += d.Stats.Conns
	}
	if len(p.Ports) <= maxPoolPorts && !slices.Contains(p.Ports, d.Port) {
		p.Ports = append(p.Ports, d.Port)
	}
}
