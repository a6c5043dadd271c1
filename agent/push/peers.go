package push

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/api"
	"quorate/cluster"
	"quorate/config"
)

// diagNotPeer: a director is no unicast_peer of another one.
const diagNotPeer = "not-a-peer"

// MaxAddresses bounds the addresses that a director names of an interface.
const MaxAddresses = 64

// OwnAddresses are a host's addresses by interface, without those that the configuration makes
// virtual ones.
func OwnAddresses(cfg *config.Config, ifs map[string][]netip.Prefix) map[string][]netip.Addr {
	virtual := map[netip.Addr]bool{}
	for _, i := range cfg.Instances {
		for _, a := range i.Addresses() {
			virtual[a.Prefix.Addr()] = true
		}
	}
	out := map[string][]netip.Addr{}
	for _, i := range cfg.Instances {
		name := i.Interface.V
		if out[name] != nil {
			continue
		}
		for _, p := range ifs[name] {
			if !virtual[p.Addr()] && len(out[name]) < MaxAddresses {
				out[name] = append(out[name], p.Addr())
			}
		}
	}
	return out
}

// allAddresses returns the set of the addresses of all interfaces of all hosts.
func allAddresses(hosts map[string]map[string][]netip.Addr) map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	for _, ifs := range hosts {
		for _, list := range ifs {
			for _, a := range list {
				all[a] = true
			}
		}
	}
	return all
}

// checkPeers finds directors to which another one does not send its unicast adverts: they hear no
// owner and take the addresses as well. hosts are the addresses of those that answered, silent the
// cluster addresses of the others. A peer that is none of them may be the missing director behind a
// translation of addresses, or a router outside of the cluster. Nobody can tell which, so the file
// has to name the director's own address as well.
func checkPeers(configs map[string]*config.Config, hosts map[string]map[string][]netip.Addr,
	silent []netip.Addr) (ds []config.Diagnostic, missing map[string]bool) {
	missing = map[string]bool{}
	known := allAddresses(hosts)
	for _, a := range silent {
		known[a] = true
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		if configs[name] == nil {
			continue
		}
		for _, in := range configs[name].Instances {
			own := hosts[name][in.Interface.V]
			if d, found := notSentTo(configs, name, in, own, known); found {
				missing[name] = true
				ds = append(ds, d)
			}
		}
	}
	return ds, missing
}

// notSentTo looks for the directors that do not send the adverts of an instance to one that has the
// addresses own on its network.
func notSentTo(configs map[string]*config.Config, name string, in *config.Instance, own []netip.Addr,
	known map[netip.Addr]bool) (config.Diagnostic, bool) {
	var lacking []string
	all, unknown := true, false
	var at config.Pos
	var addr netip.Addr
	for _, other := range slices.Sorted(maps.Keys(configs)) {
		if other == name || configs[other] == nil {
			continue
		}
		for _, o := range configs[other].Instances {
			if o.Name != in.Name || len(o.UnicastPeers) == 0 {
				continue
			}
			six := o.UnicastPeers[0].Addr.Is6()
			i := slices.IndexFunc(own, func(a netip.Addr) bool { return a.Is6() == six })
			if i < 0 {
				continue // it cannot take part, which is another finding
			}
			if slices.ContainsFunc(o.UnicastPeers,
				func(p config.Peer) bool { return slices.Contains(own, p.Addr) }) {
				all = false
				continue
			}
			unknown = unknown ||
				slices.ContainsFunc(o.UnicastPeers, func(p config.Peer) bool { return !known[p.Addr] })
			if lacking = append(lacking, other); !addr.IsValid() {
				at, addr = o.UnicastPeers[0].Pos, own[i]
			}
		}
	}
	if len(lacking) == 0 {
		return config.Diagnostic{}, false
	}
	if in.UnicastSrcIP.Set {
		addr = in.UnicastSrcIP.V
	}
	var lines []string
	for _, l := range lacking {
		lines = append(lines, fmt.Sprintf("@%s %s", l, addr))
	}
	if all {
		lines = []string{fmt.Sprintf("@^%s %s", name, addr)}
	}
	d := config.Diagnostic{Severity: config.Error, Code: diagNotPeer, Pos: at, Keyword: "unicast_peer",
		Nodes: lacking,
		Message: fmt.Sprintf("vrrp_instance %s: %s (%s) is missing from unicast_peer on %s; %s would miss "+
			"adverts and become a second owner",
			in.Name, name, addr, strings.Join(lacking, ", "), name),
		Hint: "add to unicast_peer: " + strings.Join(lines, " and ")}
	if unknown {
		d.Hint += fmt.Sprintf("; if %s is behind NAT, list both its own and its translated address", name)
	}
	return d, true
}

// addresses asks the members for their addresses. Of one that does not answer the cluster address
// is taken.
func (p *push) addresses(ctx context.Context) map[string]map[string][]netip.Addr {
	hosts := map[string]map[string][]netip.Addr{}
	members := p.runners()
	answers := make(chan opinion, len(members))
	p.consult(ctx, members, api.CheckRequest{Main: p.req.Main, Files: p.req.Files, Known: p.req.Known},
		func(o opinion) { answers <- o })
	for range members {
		if o := <-answers; o.result != nil {
			hosts[o.name] = o.result.Addresses
		}
	}
	for _, m := range members {
		if hosts[m.Name] == nil && p.configs[m.Name] != nil && api.HostOf(m).IsValid() {
			hosts[m.Name] = p.clusterAddress(m)
		}
	}
	return hosts
}

// clusterAddress is a member's address in the cluster, as if it were that of all its interfaces.
func (p *push) clusterAddress(m cluster.Member) map[string][]netip.Addr {
	own := map[string][]netip.Addr{}
	for _, i := range p.configs[m.Name].Instances {
		own[i.Interface.V] = []netip.Addr{api.HostOf(m)}
	}
	return own
}

// sentTo are the members that the generation is made for: the others send them their adverts. One
// that answers is, or the push is refused (checkPeers). One that does not answer is, if its cluster
// address is a peer everywhere, or if it was of the generation before and no peer has gone since
// that may have been it. Whoever is not elects nobody (see Generation.MadeFor).
func (p *push) sentTo(missing map[string]bool) []string {
	before, err := p.generation(p.baseNumber())
	known := err == nil
	var out []string
	for _, m := range p.runners() {
		if p.configs[m.Name] == nil {
			continue // it has joined during this push, which was not checked for it
		}
		ok := p.must[m.Name] && !missing[m.Name]
		if !p.must[m.Name] {
			_, lost := checkPeers(p.configs, map[string]map[string][]netip.Addr{m.Name: p.clusterAddress(m)}, nil)
			ok = !lost[m.Name] && api.HostOf(m).IsValid() || known && before.MadeFor(m) &&
				!p.dropsPeer(before)
		}
		if ok {
			out = append(out, m.Label())
		}
	}
	return out
}

// dropsPeer says whether the file lacks a unicast_peer of the generation before that no director
// which answered has as its address.
func (p *push) dropsPeer(before cluster.Generation) bool {
	known := allAddresses(p.hosts)
	for name := range p.must {
		was, _ := config.Parse(before.Main, config.Files(before.Files), config.Options{ConfigID: name})
		if was == nil || p.configs[name] == nil {
			continue
		}
		for _, is := range p.configs[name].Instances {
			i := slices.IndexFunc(was.Instances, func(in *config.Instance) bool { return in.Name == is.Name })
			if i >= 0 && slices.ContainsFunc(was.Instances[i].UnicastPeers, func(a config.Peer) bool {
				return !known[a.Addr] && !slices.ContainsFunc(is.UnicastPeers,
					func(b config.Peer) bool { return a.Addr == b.Addr })
			}) {
				return true
			}
		}
	}
	return false
}

// passive are the members that do not answer and will take part in nothing with this generation
// when they are back.
func (p *push) passive() (names []string) {
	for _, m := range p.runners() {
		if !p.must[m.Name] && !p.gen.MadeFor(m) {
			names = append(names, m.Name)
		}
	}
	if names == nil {
		return nil
	}
	lines := config.OwnLines(p.req.Main, config.Files(p.req.Files))
	if !slices.Contains(slices.Collect(maps.Values(lines)), "unicast_peer") {
		return nil
	}
	return names
}

// covers says whether the active generation is made for all members.
func (p *push) covers() bool {
	g, err := cluster.LocalGenerations(p.st).Head(p.baseNumber())
	return err != nil || !slices.ContainsFunc(p.runners(),
		func(m cluster.Member) bool { return !g.MadeFor(m) }) ||
		len(config.OwnLines(p.req.Main, config.Files(p.req.Files))) == 0
}
