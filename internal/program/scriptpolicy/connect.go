package scriptpolicy

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Connects checks whether a pushed configuration may send HTTP requests to a host. named reports that
// the policy lists the host, or that there is no policy. Otherwise the address must also pass
// Reaches, because a local service may trust local clients.
func (p *Policy) Connects(host, port string) (named bool, err error) {
	r, err := p.read()
	if r == nil || err != nil {
		return err == nil, err
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if slices.Contains(r.connect, host) || slices.Contains(r.connect, net.JoinHostPort(host, port)) {
		return true, nil
	}
	if len(r.connect) > 0 {
		return false, &Forbidden{What: "send messages to " + host, Line: "connect " + host, By: p.path}
	}
	return false, nil
}

// Reaches refuses this host's own addresses and cloud metadata addresses. It is not needed for hosts
// that the policy names.
func (p *Policy) Reaches(a netip.Addr) error {
	a = a.Unmap().WithZone("")
	if a.IsLoopback() || a.IsUnspecified() || a.IsLinkLocalUnicast() || a.IsMulticast() || IsMetadata(a) ||
		isOwn(a) {
		return &Forbidden{What: "send messages to " + a.String(), Line: "connect " + a.String(), By: p.path}
	}
	return nil
}

// Checks refuses a health check of a cloud metadata address unless the policy names it, because a
// pattern match would reveal the response one character at a time.
func (p *Policy) Checks(a netip.Addr) error {
	if !IsMetadata(a) {
		return nil
	}
	a = a.Unmap()
	r, err := p.read()
	if r == nil || err != nil || slices.Contains(r.connect, a.String()) {
		return err
	}
	return &Forbidden{What: "check " + a.String(), Line: "connect " + a.String(), By: p.path}
}

// IsMetadata reports whether a is a cloud metadata address: that of Amazon and most others, Alibaba,
// Azure, or the IPv6 address of Amazon or Google.
func IsMetadata(a netip.Addr) bool {
	a = a.Unmap()
	return a.Is4() && a.IsLinkLocalUnicast() || slices.Contains([]string{"100.100.100.200", "168.63.129.16",
		"fd00:ec2::254", "fd20:ce::254"}, a.String())
}

// isOwn reports whether a is on any local interface, VIPs included.
func isOwn(a netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(all, func(own net.Addr) bool {
		n, ok := own.(*net.IPNet)
		return ok && n.IP.Equal(a.AsSlice())
	})
}
