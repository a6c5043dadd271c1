package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/config/internal/schema"
)

// Each feature whose loss can be unsafe has a file in which it is, and one in which it is not.
func TestUnsafeLosses(t *testing.T) {
	instance := func(lines string) string {
		return "vrrp_instance V {\nvirtual_router_id 1\npriority 100\n" + lines + "\n}\n"
	}
	const (
		vip4   = "interface eth0\nvirtual_ipaddress {\n192.0.2.9\n}\n"
		vip6   = "interface eth0\nvirtual_ipaddress {\nfe80::9\n}\n"
		peers  = "unicast_src_ip 192.0.2.1\nunicast_peer {\n192.0.2.2\n}\nvirtual_ipaddress {\n192.0.2.9\n}\n"
		server = " {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 192.0.2.3 80 {\n%s\n}\n}\n"
		bfd    = "bfd_instance B {\nneighbor_ip 192.0.2.2\n%s\n}\n"
		groups = "global_defs {\nset_supplementary_groups %s\n}\n"
		marks  = "global_defs {\nnftables_ipvs\n}\n"
	)
	service := fmt.Sprintf("virtual_server 192.0.2.9 80"+server, "")
	group := fmt.Sprintf("virtual_server_group G {\n192.0.2.9 80\n}\nvirtual_server group G"+server, "")
	checked := fmt.Sprintf("virtual_server 192.0.2.9 80"+server, "BFD_CHECK {\nname B\n}")
	tracked, scripted := instance(vip4+"track_bfd {\nB\n}"), instance(vip4+"notify /bin/true")
	cases := map[string][]struct{ unsafe, safe string }{
		"vrf":         {{instance(peers + "vrf red"), instance(peers + "interface eth0\nvrf red")}},
		"native-ipv6": {{instance(vip4 + "native_ipv6"), instance(vip6 + "native_ipv6")}},
		"link-polling": {{instance(vip4 + "linkbeat_use_polling"), "linkbeat_use_polling\n" + service},
			{"linkbeat_interfaces {\neth0\n}\n" + instance(vip4), "linkbeat_interfaces {\neth0\n}\n" + service}},
		"nft-ipvs": {{marks + group, marks + service}},
		"supplementary-groups": {{fmt.Sprintf(groups, "") + scripted, fmt.Sprintf(groups, "off") + scripted},
			{fmt.Sprintf(groups, "yes") + scripted, fmt.Sprintf(groups, "yes") + instance(vip4)}},
		"bfd-consumer": {{fmt.Sprintf(bfd, "checker") + tracked, fmt.Sprintf(bfd, "vrrp") + tracked},
			{fmt.Sprintf(bfd, "vrrp") + checked, fmt.Sprintf(bfd, "vrrp\nchecker") + checked}},
	}
	for _, f := range schema.Features {
		if (f.Loss == schema.Unsafe) != (len(cases[f.Name]) > 0) {
			t.Errorf("feature %s needs a case if, and only if, its loss is unsafe", f.Name)
		}
		for _, c := range cases[f.Name] {
			for text, unsafe := range map[string]bool{c.unsafe: true, c.safe: false} {
				_, ds := Parse("k", Files{"k": text}, Options{})
				at := slices.IndexFunc(ds, func(d Diagnostic) bool { return strings.Contains(d.Message, f.Why) })
				if ds.HasErrors() || at < 0 || (ds[at].Hint == f.Remedy) != unsafe {
					t.Errorf("%s, unsafe: %v\n%s%s", f.Name, unsafe, text, ds.Text(nil))
				}
				// Under the name keepalived the file runs, but the steps of a migration refuse it.
				c, ds := ParseAsKeepalived("k", Files{"k": text}, Options{})
				if runs := !ds.HasErrors() || f.Name == "vrf"; !runs || (len(c.Dropped()) > 0) != unsafe {
					t.Errorf("%s, unsafe: %v, dropped: %v\n%s%s", f.Name, unsafe, c.Dropped(), text, ds.Text(nil))
				}
			}
		}
	}
}
