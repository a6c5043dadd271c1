package rehearsal

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"quorate/config"
	"quorate/sim"
	"quorate/sim/internal/invariant"
	"quorate/vrrp"
)

// segment is a network that directors have a card on, perhaps of different names.
type segment struct {
	name string            // on whoever does not say otherwise
	card map[string]string // by director
	nets []netip.Prefix    // of IPv4, the world's first
	net6 netip.Prefix
}

// ownVIP is a VIP of the operator's.
type ownVIP struct {
	addr     netip.Addr
	instance string
	asked    bool // a client can
	mute     bool // its owner drops every packet for it
}

var addressLike = regexp.MustCompile(`[0-9A-Fa-f:.]*[:.][0-9A-Fa-f:.]+`)

var deviceOf = regexp.MustCompile(`\bdev ([A-Za-z0-9_.-]+)`)

// addressesIn are all addresses that a file speaks of.
func addressesIn(text string) map[netip.Addr]bool {
	taken := map[netip.Addr]bool{}
	for _, word := range addressLike.FindAllString(text, -1) {
		if a, err := netip.ParseAddr(word); err == nil {
			taken[a] = true
		}
	}
	return taken
}

// exchange replaces addresses wherever they stand.
func exchange(text string, by map[netip.Addr]netip.Addr) string {
	return addressLike.ReplaceAllStringFunc(text, func(word string) string {
		if a, err := netip.ParseAddr(word); err == nil && by[a].IsValid() {
			return by[a].String()
		}
		return word
	})
}

// netOf is the segment's net that an address is taken to be in.
func netOf(a netip.Addr) netip.Prefix {
	if a.Is4() {
		return netip.PrefixFrom(a, 24).Masked()
	}
	return netip.PrefixFrom(a, 64).Masked()
}

// free is an address of a net that nobody has, from a number on; it is taken then.
func free(net netip.Prefix, from byte, taken map[netip.Addr]bool) netip.Addr {
	for n := range 254 {
		b := net.Addr().AsSlice()
		b[len(b)-1] = byte((int(from)+n-1)%254 + 1)
		if a, _ := netip.AddrFromSlice(b); !taken[a] {
			taken[a] = true
			return a
		}
	}
	return netip.Addr{}
}

// on finds the segment of a director's interface. like is that of the same instance on another
// director.
func (o *operator) on(m *member, iface string, like *segment) *segment {
	for _, s := range o.segments {
		if s.card[m.name] == iface {
			return s
		}
	}
	if like == nil || like.card[m.name] != "" {
		like = nil
		for _, s := range o.segments {
			if s.name == iface && s.card[m.name] == "" {
				like = s
			}
		}
	}
	if like == nil {
		like = &segment{name: iface, card: map[string]string{}}
		o.segments = append(o.segments, like)
	}
	like.card[m.name] = iface
	return like
}

// twin finds the segment that an instance is on at a director before m.
func (o *operator) twin(m *member, i *config.Instance) *segment {
	for _, other := range o.nodes {
		if other == m {
			return nil
		}
		for _, t := range other.conf.Instances {
			if t.Name == i.Name || t.VRID.V == i.VRID.V && slices.ContainsFunc(t.Addresses(),
				func(a config.Address) bool { return i.Has(a.Prefix.Addr()) }) {
				return o.on(other, t.Interface.V, nil)
			}
		}
	}
	return nil
}

// layOut makes the network that the files speak of: a segment for each interface, with the subnets
// of its VIPs and the addresses that directors have. What the files do not say is made up.
func (o *operator) layOut() error {
	taken := map[netip.Addr]bool{}
	for _, m := range o.nodes {
		for a := range addressesIn(m.text) {
			taken[a] = true
		}
		for _, i := range m.instances() {
			o.on(m, i.Interface.V, o.twin(m, i))
		}
	}
	ipv6 := false
	for _, m := range o.nodes {
		for _, i := range m.instances() {
			for _, a := range i.Addresses() {
				s := o.on(m, cmp.Or(a.Dev, i.Interface.V), nil)
				ipv6 = ipv6 || a.Prefix.Addr().Is6()
				if !o.ambiguous(a.Prefix.Addr()) {
					o.addVIP(s, i, a.Prefix.Addr())
				}
			}
			for _, t := range slices.Concat(i.TrackIfaces, tracked(i.WeightedIfaces)) {
				o.on(m, t.V, nil)
			}
		}
		for _, dev := range deviceOf.FindAllStringSubmatch(m.text, -1) { // of routes and static addresses
			o.on(m, dev[1], nil)
		}
	}
	for _, m := range o.nodes {
		for _, i := range m.instances() { // after the VIPs, whose net a client is in
			s, own := o.on(m, i.Interface.V, nil), m.own[i.Interface.V]
			if own.Is6() {
				ipv6 = true
			}
			if own.Is4() && len(s.nets) == 0 && !o.used(netOf(own)) {
				s.nets = []netip.Prefix{netOf(own)}
			}
		}
	}
	o.findServers()
	if len(o.segments) > sim.MaxLANs {
		return fmt.Errorf("the configuration needs %d network segments, "+
			"but the simulator supports at most %d", len(o.segments), sim.MaxLANs)
	}
	if len(o.segments) == 0 {
		return errors.New("there is no vrrp_instance")
	}
	var ifaces, nets, nets6, addrs []string
	place := func(host, card string, a netip.Addr) {
		addrs = append(addrs, fmt.Sprintf("%s/%s/%v", host, card, a))
	}
	for k, s := range o.segments {
		if len(s.nets) == 0 {
			// RFC 2544's, for links without VIPs
			s.nets = []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, byte(k), 0}), 24)}
		}
		if !s.net6.IsValid() {
			// RFC 5180's
			s.net6 = netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 0x01, 0, 2, 7: byte(k)}), 64)
		}
		name := s.name
		for i, m := range o.nodes {
			card := cmp.Or(s.card[m.name], s.name)
			if card != s.name {
				name += "/" + m.name + ":" + card
			}
			own := m.own[card]
			if own.Is4() && card == m.conf.Instances[0].Interface.V {
				m.addr = own
			}
			if own.IsValid() && !own.Is6() || own.Is6() && !own.IsLinkLocalUnicast() {
				place(m.name, card, own)
			}
			for _, net := range s.nets {
				if !net.Contains(own) {
					made := free(net, byte(i+1), taken)
					place(m.name, card, made)
					if card == m.conf.Instances[0].Interface.V {
						m.addr = cmp.Or(m.addr, made)
					}
				}
			}
			if ipv6 && !s.net6.Contains(own) {
				place(m.name, card, free(s.net6, byte(i+1), taken))
			}
		}
		for _, net := range s.nets {
			place(client, s.name, free(net, 201, taken))
			if o.service != "" {
				place(caller, s.name, free(net, 202, taken))
			}
		}
		if ipv6 {
			place(client, s.name, free(s.net6, 201, taken))
		}
		for i, a := range o.servers {
			if !s.nets[0].Contains(a) {
				place(fmt.Sprintf("rs%d", i+1), s.name, free(s.nets[0], 221, taken))
			}
			if slices.ContainsFunc(s.nets, func(net netip.Prefix) bool { return net.Contains(a) }) {
				place(fmt.Sprintf("rs%d", i+1), s.name, a)
			}
		}
		ifaces, nets, nets6 = append(ifaces, name), append(nets, s.nets[0].String()),
			append(nets6, s.net6.String())
	}
	clients := client
	if o.service != "" {
		clients = "(" + client + "," + caller + ")"
	}
	o.world = fmt.Sprintf("world nodes=(%s) client=%s seed=1 ifaces=(%s) nets=(%s) addrs=(%s)",
		strings.Join(o.names(), ","), clients, strings.Join(ifaces, ","), strings.Join(nets, ","),
		strings.Join(addrs, ","))
	if len(o.servers) > 0 {
		o.world += " real=(" + strings.Join(o.serverNames(), ",") + ")"
	}
	if ipv6 {
		o.world += fmt.Sprintf(" nets6=(%s)", strings.Join(nets6, ","))
	}
	return nil
}

// Names of the hosts that ask: client asks every VIP for an echo, caller connects to a service.
const (
	client = "client"
	caller = "caller"
)

func tracked(list []config.Track) (names []config.Value[string]) {
	for _, t := range list {
		names = append(names, config.Value[string]{V: t.Name})
	}
	return names
}

// addVIP notes a VIP and the subnet it is in.
func (o *operator) addVIP(s *segment, i *config.Instance, a netip.Addr) {
	if slices.ContainsFunc(o.vips, func(v *ownVIP) bool { return v.addr == a }) {
		return
	}
	v := &ownVIP{addr: a, instance: i.Name, mute: !i.Accept.V && i.Priority.V != vrrp.PriorityOwner}
	o.vips = append(o.vips, v)
	net := netOf(a)
	switch {
	case a.IsLinkLocalUnicast():
	case a.Is6():
		if !s.net6.IsValid() && !o.used(net) {
			s.net6 = net
		}
		v.asked = s.net6 == net
	default:
		if !o.used(net) {
			s.nets = append(s.nets, net)
		}
		v.asked = slices.Contains(s.nets, net)
	}
}

// ambiguous reports whether several instances of a director have a link-local address on different
// links. It then names no single VIP, and may rightly have several owners.
func (o *operator) ambiguous(a netip.Addr) bool {
	if !a.IsLinkLocalUnicast() {
		return false
	}
	for _, m := range o.nodes {
		instances, links := map[string]bool{}, map[string]bool{}
		for _, i := range m.instances() {
			for _, v := range i.Addresses() {
				if v.Prefix.Addr() == a {
					instances[i.Name], links[i.DevOf(v)] = true, true
				}
			}
		}
		if len(instances) > 1 && len(links) > 1 {
			return true
		}
	}
	return false
}

// namedVIPs returns the addresses by which an instance's owner is recognized, each once.
func (o *operator) namedVIPs(i *config.Instance) (list []netip.Addr) {
	for _, v := range i.Addresses() {
		if a := v.Prefix.Addr(); !o.ambiguous(a) && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list
}

// used reports whether a net is on a segment.
func (o *operator) used(net netip.Prefix) bool {
	return slices.ContainsFunc(o.segments, func(s *segment) bool {
		return slices.Contains(s.nets, net) || s.net6 == net
	})
}

func (o *operator) names() (names []string) {
	for _, m := range o.nodes {
		names = append(names, m.name)
	}
	return names
}

func (o *operator) serverNames() (names []string) {
	for i := range o.servers {
		names = append(names, fmt.Sprintf("rs%d", i+1))
	}
	return names
}

// findServers lists real servers, and finds what a client can connect to: the first virtual server
// on a VIP that is asked.
func (o *operator) findServers() {
	for _, m := range o.nodes {
		for _, v := range m.conf.VirtualServers {
			for _, r := range v.RealServers {
				a := r.Addr.V
				if !a.Is4() || a.IsLoopback() || slices.Contains(o.servers, a) || o.isDirector(a) ||
					len(o.servers) == sim.MaxServers {
					continue
				}
				o.servers = append(o.servers, a)
				if net := netOf(a); !o.used(net) {
					o.segments = append(o.segments, &segment{name: fmt.Sprintf("real%d", len(o.segments)),
						card: map[string]string{}, nets: []netip.Prefix{net}})
				}
			}
		}
	}
	if len(o.nodes[0].conf.VirtualServers) > 0 {
		o.unserved = "a virtual_server is simulated only if it uses TCP and its address is a VIP"
	}
	for _, v := range o.nodes[0].conf.VirtualServers {
		asked := slices.ContainsFunc(o.vips,
			func(own *ownVIP) bool { return own.asked && !own.mute && own.addr == v.Addr.V })
		if !asked || v.Port.V == 0 || !strings.EqualFold(v.Protocol.V, "TCP") || !v.Addr.Set ||
			len(v.RealServers) == 0 {
			continue
		}
		// The last one is the first that the kernel sends a client to.
		last := v.RealServers[len(v.RealServers)-1]
		if k := slices.IndexFunc(last.Checks,
			func(c *config.Check) bool { return !invariant.OverTCP(c.Kind) }); k >= 0 {
			o.unserved = "server faults are not simulated with " + last.Checks[k].Kind
			continue
		}
		if i := slices.Index(o.servers, last.Addr.V); i >= 0 {
			o.unserved, o.checked = "", len(last.Checks) > 0
			o.only = len(v.RealServers) == 1
			o.connects = !slices.ContainsFunc(last.Checks, func(c *config.Check) bool { return c.Kind != "TCP_CHECK" })
			o.service, o.victim = netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)).String(),
				fmt.Sprintf("rs%d", i+1)
			return
		}
	}
}

// isDirector reports whether an address is that of a director, or a VIP.
func (o *operator) isDirector(a netip.Addr) bool {
	for _, m := range o.nodes {
		for _, own := range m.own { // any of them: the order is of no consequence
			if own == a {
				return true
			}
		}
	}
	return slices.ContainsFunc(o.vips, func(v *ownVIP) bool { return v.addr == a })
}
