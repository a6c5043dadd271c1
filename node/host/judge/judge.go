package judge

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/node"
)

// AnyDirector is the name for findings that are put beside those of other directors, where
// Diagnostic.Nodes says whose they are: one that all have is the same then.
const AnyDirector = "the director"

// All says what this host lacks for a configuration: interfaces, networks for the virtual
// addresses, programs that can be run; and what the health checks cannot do. have is what rtnetlink
// finds, node the name that findings are about.
func All(cfg *config.Config, have map[string][]netip.Prefix, node string) config.Diagnostics {
	e := ErrandsOf(cfg)
	return slices.Concat(Networks(cfg, have, node), programs(e, node), stops(e, nil), probe.JudgeSSL(cfg.UsedSSL()))
}

// Parts is All without what depends on interfaces or on how the daemon is started.
func Parts(cfg *config.Config, node string) config.Diagnostics {
	return slices.Concat(probe.JudgePatterns(cfg), programs(ErrandsOf(cfg), node), probe.JudgeSSL(cfg.UsedSSL()))
}

// Networks is All without the programs and the files of the SSL block, which only root can judge.
func Networks(cfg *config.Config, have map[string][]netip.Prefix, node string) config.Diagnostics {
	return slices.Concat(interfaces(cfg, have, node), sources(cfg, have, node), bgpSources(cfg, have, node),
		activeOnLink(cfg, have, node), binds(cfg, have, node), selfServing(cfg, have, node), config.Subnets(cfg, have),
		probe.JudgePatterns(cfg))
}

func interfaces(cfg *config.Config, have map[string][]netip.Prefix,
	node string) (out config.Diagnostics) {
	names := strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(have)),
		func(n string) bool { return n == "lo" }), " ")
	seen := map[string]bool{}
	if cfg.Global.DynamicInterfaces.V {
		return nil // it may come later
	}
	want := func(name string, pos config.Pos, keyword string) {
		if _, ok := have[name]; ok || name == "" || seen[name] {
			return
		}
		seen[name] = true
		out = append(out, config.Diagnostic{Severity: config.Error, Code: "no-such-interface", Pos: pos,
			Keyword: keyword,
			Message: fmt.Sprintf("%s has no interface %q", node, name),
			Hint: fmt.Sprintf("available interfaces: %s; if names differ per director, write one line "+
				"for each: @DIRECTOR %s NAME", names, cmp.Or(keyword, "interface"))})
	}
	for _, in := range cfg.Instances {
		want(in.Interface.V, in.Interface.Pos, "interface")
		for _, list := range [][]config.Address{in.VIPs, in.ExcludedVIPs} {
			for _, a := range list {
				want(a.Dev, a.Pos, "")
			}
		}
		for _, t := range in.TrackIfaces {
			want(t.V, t.Pos, "track_interface")
		}
	}
	return out
}

// CodeNoSource: an instance would be in FAULT, as this host lacks the address that its adverts are
// to come from.
const CodeNoSource = "no-source-address"

// sources looks for the address that each instance sends from: the one in the file, which may
// be on any interface, or one of the family on its own.
func sources(cfg *config.Config, have map[string][]netip.Prefix, name string) (out config.Diagnostics) {
	if cfg.Global.DynamicInterfaces.V {
		return nil // it may come later, with its interface
	}
	for _, in := range cfg.Instances {
		on, exists := have[in.Interface.V]
		if !exists || in.UseVMAC != nil && in.UseVMAC.IPVLAN != "" {
			continue // said elsewhere, or it brings the address along
		}
		family, six, hint := "IPv4", in.Family.V == 6, "assign an address to the interface, wait for DHCP "+
			"to assign one, or use another interface"
		if six {
			family = "link-local IPv6"
			hint = "if IPv6 is disabled, run sysctl -w " +
				shellescape.Quote("net.ipv6.conf."+in.Interface.V+".disable_ipv6=0") + "; otherwise use another interface"
		}
		set, keyword := node.SourceLine(in)
		var fit []string
		for _, p := range on {
			if p.Addr().Is6() == six && (!six || set.Set || p.Addr().IsLinkLocalUnicast()) {
				fit = append(fit, p.Addr().String())
			}
		}
		is := func(p netip.Prefix) bool { return p.Addr() == set.V }
		switch {
		case set.Set && (slices.ContainsFunc(on, is) || !in.TrackSrcIP.V &&
			slices.ContainsFunc(slices.Concat(slices.Collect(maps.Values(have))...), is)):
		case set.Set:
			out = append(out, config.Diagnostic{Severity: config.Error, Code: CodeNoSource, Pos: set.Pos,
				Keyword: keyword,
				Message: fmt.Sprintf("%s has no address %s to send adverts from, so vrrp_instance %s "+
					"would be in FAULT", name, set.V, in.Name),
				Hint: fmt.Sprintf("the addresses on %s are: %s; set the address per director: @DIRECTOR %s "+
					"ADDRESS",
					in.Interface.V, cmp.Or(strings.Join(fit, " "), "none"), keyword)})
		case len(fit) == 0:
			out = append(out, config.Diagnostic{Severity: config.Warning, Code: "interface-without-address",
				Pos: in.Interface.Pos, Keyword: "interface",
				Message: fmt.Sprintf("%s on %s has no %s address for the adverts of vrrp_instance %s: the "+
					"instance would be in FAULT", in.Interface.V, name, family, in.Name),
				Hint: hint})
		}
	}
	return out
}
