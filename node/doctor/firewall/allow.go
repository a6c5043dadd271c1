package firewall

import (
	"fmt"
	"strings"
)

// Allow returns the command that lets a packet through where it is dropped, and what makes that
// last; empty: the command does.
func (d Drop) Allow(p Packet) (command, last string) {
	if d.base != nil {
		p = d.seen // an earlier chain may have translated it
	}
	switch {
	case d.managed != "" && p.State == "invalid":
		return allowInvalid(p)
	case d.managed == "firewalld":
		return d.allowInFirewalld(p)
	case d.managed == "ufw":
		return d.allowInUFW(p)
	case d.Program == "nft":
		var b strings.Builder
		if p.SPort > 0 {
			fmt.Fprintf(&b, " %s saddr %s", map[bool]string{true: "ip6", false: "ip"}[p.Src.Is6()], p.Src)
		}
		switch {
		case p.SPort > 0:
			fmt.Fprintf(&b, " %s sport %d", nameOf(p.Proto), p.SPort)
		case p.DPort > 0:
			fmt.Fprintf(&b, " %s dport %d", nameOf(p.Proto), p.DPort)
		default:
			fmt.Fprintf(&b, " meta l4proto %d", p.Proto)
		}
		return fmt.Sprintf("nft insert rule %s %s %s%s accept", d.Family, d.Table, d.Chain, b.String()),
			"to make the rule permanent, add it to the file that loads the table at boot, such as " +
				"/etc/nftables.conf"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s -t %s -I %s", d.Program, d.Table, d.Chain)
	if p.SPort > 0 {
		fmt.Fprintf(&b, " -s %s", p.Src)
	}
	// not all hosts know the name
	fmt.Fprintf(&b, " -p %s", strings.Replace(nameOf(p.Proto), "vrrp", "112", 1))
	switch {
	case p.SPort > 0:
		fmt.Fprintf(&b, " --sport %d", p.SPort)
	case p.DPort > 0:
		fmt.Fprintf(&b, " --dport %d", p.DPort)
	}
	b.WriteString(" -j ACCEPT")
	return strings.Replace(b.String(), " -t filter", "", 1),
		"to make the rule permanent, run netfilter-persistent save or service iptables save"
}

func nameOf(proto int) string {
	for _, name := range []string{"tcp", "udp", "sctp", "vrrp", "ah", "ipip", "gre", "icmp", "ipv6-icmp"} {
		if numbers[name] == proto {
			return name
		}
	}
	return fmt.Sprint(proto)
}
