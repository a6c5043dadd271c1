package probe

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"quorate/config"
)

// ownAddressesLife is how long Sources keeps its list of the host's addresses.
const ownAddressesLife = 10 * time.Second

// Sources keeps the checks of DR and TUN real servers from using a VIP as their source address. Linux
// prefers the newest IPv6 address of a subnet, which on the owner is the VIP. Such a server has the VIP
// itself, so its reply would never leave it. A nil *Sources changes nothing.
type Sources struct {
	vips, servers map[netip.Addr]bool

	mu     sync.Mutex
	own    []netip.Prefix
	listed time.Time
}

// NewSources returns nil for a configuration without such servers, or without a VIP that Linux may choose.
func NewSources(c *config.Config) *Sources {
	s, chosen := &Sources{vips: map[netip.Addr]bool{}, servers: map[netip.Addr]bool{}}, false
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			if _, lifetime := a.Option("preferred_lft"); a.Prefix.Addr().Is6() {
				s.vips[a.Prefix.Addr()] = true
				chosen = chosen || lifetime || !a.Prefix.IsSingleIP()
			}
		}
	}
	if !chosen {
		return nil
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			if r.Addr.V.Is6() && r.LBKind.V != "NAT" {
				s.servers[r.Addr.V] = true
			}
		}
	}
	if len(s.servers) == 0 {
		return nil
	}
	return s
}

// Apply returns c or, if Linux would send it from a VIP, a copy that is bound to the host's own address
// in that VIP's subnet.
func (s *Sources) Apply(c *config.Check) *config.Check {
	if s == nil || c.BindTo.V.IsValid() || !s.servers[c.ConnectIP.V] {
		return c
	}
	d := net.Dialer{}
	if c.Bind != nil {
		d.Control = bind(c.Bind)
	}
	conn, err := d.Dial("udp6", netip.AddrPortFrom(c.ConnectIP.V, 9).String()) // sends nothing
	if err != nil {
		return c // the check reports it
	}
	from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr()
	if _ = conn.Close(); !s.vips[from] {
		return c
	}
	for _, p := range s.ownAddresses() {
		if p.Contains(from) {
			bound := *c
			bound.BindTo.V = p.Addr()
			return &bound
		}
	}
	return c
}

func (s *Sources) ownAddresses() []netip.Prefix {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.listed) < ownAddressesLife {
		return s.own
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return s.own
	}
	s.own, s.listed = nil, time.Now()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is6() && !s.vips[p.Addr()] {
			s.own = append(s.own, p)
		}
	}
	return s.own
}
