package keptaddr

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// By default, every interface answers ARP for an address on lo, and names it as the sender of its requests.
// Neighbour discovery does neither.

// Sysctl returns the path of an IPv4 setting of an interface.
func Sysctl(link, name string) string { return filepath.Join("/proc/sys/net/ipv4/conf", link, name) }

// effective returns the value that the kernel uses for an interface.
func effective(link, name string) (value int) {
	for _, of := range []string{"all", link} {
		text, _ := os.ReadFile(Sysctl(of, name))
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		value = max(value, n)
	}
	return value
}

// Ignores reports whether an interface leaves requests for a kept address unanswered.
func Ignores(link string) bool {
	return slices.Contains([]int{1, 2, 3, 8}, effective(link, "arp_ignore"))
}

// Missing returns the settings that keep a VIP off its segment and that the host lacks, as arguments of
// "sysctl -w". The segment is that of link, and of each interface with a network that contains the VIP.
func Missing(vip netip.Addr, link string, networks map[string][]netip.Prefix) (settings []string) {
	if vip.Is6() {
		return nil
	}
	isAround := func(p netip.Prefix) bool { return p.Contains(vip) && p.Addr() != vip }
	for name, prefixes := range networks {
		if name != link && (name == "lo" || !slices.ContainsFunc(prefixes, isAround)) {
			continue
		}
		if !Ignores(name) {
			settings = append(settings, "net/ipv4/conf/"+name+"/arp_ignore=3")
		}
		if effective(name, "arp_announce") != 2 {
			settings = append(settings, "net/ipv4/conf/"+name+"/arp_announce=2")
		}
	}
	slices.Sort(settings)
	return settings
}
