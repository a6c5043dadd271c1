package peers

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"

	"quorate/agent/push"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/stream"
	"quorate/internal/rules/isolation"
	"quorate/node"
)

// Topics that a director publishes about itself.
const (
	// topicSources lists its advert source addresses, by which the other vrrp workers recognise its
	// adverts even while the cluster is unreachable.
	topicSources = "sources"
	// topicMACs lists the MAC addresses of its VRRP interfaces, by which the others recognise its
	// announcements even if they have never received one of its adverts.
	topicMACs = "macs"
	// topicStances has its isolation.Stance for each instance.
	topicStances = "stances"
	// topicRuns is the generation that its vrrp worker runs. Adverts may differ between generations.
	topicRuns = "runs"
	// topicAddress is the cluster address that it will use once its host has it. If the old address
	// disappears first, the others can explain why the director is unreachable.
	topicAddress = "address"
)

func (s *Set) publishJSON(topic string, v any, what string) {
	if err := s.Publish(topic, cluster.JSON(v)); err != nil {
		s.self.Log.Warn("cannot publish "+what, "error", err)
	}
}

// PublishInstances publishes the MAC and advert source addresses of this director, and its stances.
func (s *Set) PublishInstances(list []node.InstanceStatus) {
	var macs []string
	stances := map[string]isolation.Stance{}
	for _, i := range list {
		stances[i.Name] = isolation.Stance{Priority: uint8(i.Base), Waits: i.WaitsToPreempt, Unsynced: i.Unsynced}
		if i.MAC != "" && !slices.Contains(macs, i.MAC) && len(macs) < push.MaxAddresses {
			macs = append(macs, i.MAC)
		}
	}
	s.publishJSON(topicMACs, macs, "this director's MAC addresses")
	if len(cluster.JSON(stances)) > stream.MaxData { // the others then elect by plain priorities
		stances = nil
	}
	s.publishJSON(topicStances, stances, "this director's priorities")
	own, _ := net.InterfaceAddrs()
	sources := advertSources(list, own)
	s.SetSources(s.self.Name(), sources)
	s.publishJSON(topicSources, sources, "this director's advert source addresses")
}

// advertSources returns the source addresses of the instances, followed by the host's other
// addresses except VIPs. A future instance may send from one of those, and the peers must know it
// in advance.
func advertSources(list []node.InstanceStatus, own []net.Addr) (sources []netip.Addr) {
	virtual := map[string]bool{}
	add := func(a netip.Addr) {
		if a.IsValid() && !a.IsLoopback() && !virtual[a.String()] && !slices.Contains(sources, a) &&
			len(sources) < push.MaxAddresses {
			sources = append(sources, a)
		}
	}
	for _, i := range list {
		for _, v := range slices.Concat(i.VIPs, i.Excluded) {
			virtual[v] = true
		}
	}
	for _, i := range list {
		add(i.Source)
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			add(p.Addr().Unmap().WithZone(""))
		}
	}
	return sources
}

// PublishGeneration publishes which generation the vrrp worker runs.
func (s *Set) PublishGeneration(generation int64) {
	s.publishJSON(topicRuns, generation, "which generation this director runs")
}

// PublishAddress publishes the cluster address that this director is changing to.
func (s *Set) PublishAddress(address string) {
	s.publishJSON(topicAddress, address, "this director's new address")
}

// decodeTopic returns the value that a member has published. It logs one that is invalid.
func decodeTopic[T any](s *Set, from cluster.Member, topic string, data []byte, valid func(T) bool) (v T, ok bool) {
	err := json.Unmarshal(data, &v)
	if err != nil || !valid(v) {
		s.self.Log.Warn("ignoring an invalid report from a member", "member", from.Name, "topic", topic, "error", err)
		return v, false
	}
	return v, true
}

// storeTopic records the value that a member has published, if it is valid.
func storeTopic[T any](s *Set, values map[string]T, from cluster.Member, topic string, data []byte, valid func(T) bool) {
	v, ok := decodeTopic(s, from, topic, data, valid)
	if ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		values[from.Name] = v
	}
}

func validMACs(macs []string) bool {
	malformed := func(m string) bool { return len(m) != len("00:00:00:00:00:00") }
	return len(macs) <= push.MaxAddresses && !slices.ContainsFunc(macs, malformed)
}

// SetSources records a member's advert source addresses.
func (s *Set) SetSources(name string, sources []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(sources) > 0 { // a worker that is starting reports none
		s.sources[name] = sources
	}
}

// nextAddress returns the address that m is changing to, or "".
func (s *Set) nextAddress(m cluster.Member) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if next := s.next[m.Name]; next != m.Address {
		return next
	}
	return ""
}

// Sources returns the advert source addresses that a member last published.
func (s *Set) Sources(name string) []netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.sources[name])
}

// IsMemberSource reports whether adverts from a are sent by a member.
func (s *Set) IsMemberSource(a netip.Addr) bool {
	return slices.ContainsFunc(s.self.Members(), func(m cluster.Member) bool { return s.Sends(m, a) })
}

// Sends reports whether m sends adverts from a.
func (s *Set) Sends(m cluster.Member, a netip.Addr) bool {
	return health.Report{Member: m, Sources: s.Sources(m.Name)}.Sends(a)
}
