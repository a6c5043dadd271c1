package vserver

import (
	"fmt"
	"net/netip"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/ipvs"
)

// ServiceName returns the name of a virtual_server in logs and status: "tcp 192.168.2.240:80", "fwmark 7",
// "group web tcp".
func ServiceName(v *config.VirtualServer) string {
	switch {
	case v.FWMark.Set && v.IPFamily.Set: // the same mark may stand for both families
		return fmt.Sprintf("fwmark %d %s", v.FWMark.V, v.IPFamily.V)
	case v.Group.Set:
		return "group " + shellescape.Quote(v.Group.V) + " " + Protocol(v.Protocol.V).String()
	}
	return KeyName(ipvs.Key{FWMark: uint32(v.FWMark.V), Protocol: Protocol(v.Protocol.V), Addr: v.Addr.V,
		Port: uint16(v.Port.V)})
}

// Aliases returns the spellings that users may give for a service name: "tcp 192.0.2.80:443" and
// "192.0.2.80:443" (any protocol); "group web tcp", "web tcp" and "web"; "fwmark 7", "7" and "fwmark-7".
func Aliases(service string) []string {
	kind, plain, _ := strings.Cut(service, " ")
	short, _, _ := strings.Cut(plain, " ")
	if kind == "fwmark" {
		short = "fwmark-" + short
	}
	return []string{service, plain, short}
}

// Names returns a service name followed by the differing names of its frontends: "group web tcp", "tcp
// 192.0.2.80:443", "fwm 7".
func Names(name string, frontends []ipvs.Service) []string {
	list := []string{name}
	for _, f := range frontends {
		protocol, address, _ := f.Listing()
		if at := FrontendName(protocol, address); at != name {
			list = append(list, at)
		}
	}
	return list
}

// FrontendName names an IPVS service by the results of ipvs.Service.Listing.
func FrontendName(protocol, address string) string { return strings.ToLower(protocol) + " " + address }

// ParseEndpoint parses an IP address with an optional port. For any other text the address is invalid.
func ParseEndpoint(text string) (addr netip.Addr, port uint16) {
	if ap, err := netip.ParseAddrPort(text); err == nil {
		return ap.Addr(), ap.Port()
	}
	addr, _ = netip.ParseAddr(text)
	return addr, 0
}

// KeyName is ServiceName for a service in the IPVS table.
func KeyName(k ipvs.Key) string {
	if k.FWMark != 0 {
		return fmt.Sprintf("fwmark %d", k.FWMark)
	}
	return k.Protocol.String() + " " + netip.AddrPortFrom(k.Addr, k.Port).String()
}
