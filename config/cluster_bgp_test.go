package config

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// In the files of these tests, a semicolon stands for a line end.
const (
	bgpPeer   = "local_as 65010;neighbor 10.0.0.254 {;remote_as 65000;};"
	bgpActive = bgpPeer + "active_active 192.0.2.1;"
)

func bgpBlock(lines string) string { return "cluster {;bgp {;" + lines + ";};};" }

func bgpServer(addr, lines string) string {
	return "real_server " + addr + " 80 {;" + lines + ";TCP_CHECK {;};};"
}

func bgpService(head, lines string) string {
	return "virtual_server " + head + " {;protocol TCP;" + lines + ";" + bgpServer("10.0.0.21", "") + "};"
}

func bgpInstance(vips, lines string) string {
	return "vrrp_instance V {;interface eth0;virtual_router_id 1;@d1 priority 200;@d2 priority 150;" +
		"virtual_ipaddress {;" + vips + ";};" + lines + ";};"
}

func bgpFiles(text string) Files { return Files{"k": strings.ReplaceAll(text, ";", "\n")} }

// bgpCase is a file with the start of the line of its only finding, and the start of that finding.
type bgpCase struct{ file, line, want string }

func bgpCases() []bgpCase {
	const mh, track = "lb_algo mh;lb_kind DR;", "track_service {;bgp;}"
	const group = "virtual_server_group g {;192.0.2.0/30 80;};"
	web, active := bgpService("192.0.2.1 80", mh), bgpBlock(bgpActive)
	with := func(lines string) string { return web + bgpBlock(bgpActive+lines) }
	neighbor := func(lines string) string { return with("neighbor 10.0.0.253 {;remote_as 1;" + lines + ";}") }
	service := func(lines string) string { return bgpService("192.0.2.1 80", lines) + active }
	table := func(lines string) string { return web + bgpBlock("active_active 192.0.2.1;"+lines) }
	owner := func(lines string) string { return bgpInstance("192.0.2.9", track) + bgpBlock(bgpPeer+lines) }
	script := func(lines string) string { return "vrrp_script s {;DNS_CHECK {;" + lines + ";};};" }
	tracked := func(lines string) string { return bgpBlock(bgpActive + "track_script {;" + lines + ";}") }
	return []bgpCase{
		{file: script("") + tracked("s") + "cluster {;flows off;}"},
		{file: script("") + with("last_resort off;active_active 192.0.2.2;track_script {;s 192.0.2.2;}")},
		{tracked("other") + script(""), "other", `error: there is no vrrp_script "other"`},
		{script("") + tracked("s weight 5"), "s weight", "error: track_script in the bgp block takes no weight"},
		{script("") + tracked("s other"), "s other", `error: s is followed by "other"`},
		{script("") + tracked("s;s 192.0.2.7"), "s 192", "error: 192.0.2.7 is not an active-active VIP"},
		{"vrrp_script s {;weight 5;DNS_CHECK {;};};" + tracked("s"), "weight", "error: vrrp_script s has a weight"},
		{script("") + tracked("s 192.0.2.1;};active_active 192.0.2.2;track_script {"), "active_active 192.0.2.2",
			"error: active_active 192.0.2.2 has no virtual_server and no tracked script"},
		{script("") + owner("announce V;track_script {;s;}"), "s", "error: track_script in the bgp block applies only"},
		{script("connect_ip 192.0.2.1") + tracked("s"), "connect_ip", "warning: 192.0.2.1 is an active-active VIP"},
		{owner("announce V;last_resort off"), "last_resort", "warning: last_resort has no effect"},
		{with("@d1 last_resort off"), "@d1", "warning: last_resort differs"},

		{file: with("community 1:2 4294967295:0:1 no-export;@d1 router_id 1.1.1.1;@d2 router_id 1.1.1.2")},
		{file: active + bgpService("group g", mh) + group},
		{file: with("") + bgpInstance("10.0.0.9", "") + bgpService("10.0.0.9 80", "lb_algo rr;lb_kind NAT")},
		{file: owner("announce V")},
		{file: owner("announce V;as_prepend owner")},
		{file: neighbor("ttl_security;multihop 2")},
		{file: with("next_hop 169.254.7.2;neighbor 169.254.7.1 {;remote_as 1;source_ip 169.254.7.2;}")},
		{file: table("kernel_table 100")},
		{file: neighbor("password " + strings.Repeat("x", 80))},
		{file: service("lb_algo mh;@d1 lb_kind DR;@d2 lb_kind DR")},
		{file: "virtual_server_group bgp {;192.0.2.9 80;};" + bgpService("group bgp", mh) +
			bgpInstance("192.0.2.9", track)},

		{service("lb_algo mh;lb_kind NAT"), "lb_kind NAT", "error: virtual_server 192.0.2.1 80 uses NAT"},
		{bgpService("group g", "lb_algo mh;lb_kind NAT") + active + group, "lb_kind",
			"error: virtual_server group g uses NAT"},
		{service(mh + bgpServer("10.0.0.22", "lvs_method NAT")), "lvs_method",
			"error: real_server 10.0.0.22 80 uses NAT"},
		{service(mh + "sorry_server 10.0.0.8 80;sorry_server_lvs_method NAT"), "sorry_server_",
			"error: sorry_server 10.0.0.8 uses"},
		{service(mh + "ha_suspend"), "virtual_server", "error: virtual_server 192.0.2.1 80 cannot use ha_suspend"},
		{service(mh + "owner_only"), "virtual_server", "error: virtual_server 192.0.2.1 80 cannot use owner_only"},
		{with("active_active 192.0.2.2"), "active_active 192.0.2.2",
			"error: active_active 192.0.2.2 has no virtual_server"},
		{with("") + bgpInstance("192.0.2.1", ""), "active_active", "error: active_active 192.0.2.1 is also a VIP"},
		{with("") + bgpInstance("10.0.0.254", ""), "neighbor", "error: neighbor 10.0.0.254 is also a VIP"},
		{"net_namespace_ipvs x;" + with(""), "active_active", "error: active_active 192.0.2.1 cannot be combined"},
		{neighbor("@d1 source_ip 192.0.2.1"), "@d1", "error: source_ip 192.0.2.1 is also an active-active VIP"},
		{neighbor("@d1 source_ip fd00::1"), "@d1", "error: source_ip fd00::1 does not match"},
		{neighbor("@d1 source_ip 10.0.0.253"), "@d1", "error: neighbor 10.0.0.253: source_ip 10.0.0.253 cannot be used"},
		{neighbor("password " + strings.Repeat("x", 81)), "password",
			"error: the password of neighbor 10.0.0.253 has 81"},
		{neighbor("password " + Stars), "password", "error: the value of password is masked"},
		{neighbor("bfd") + "bfd_instance B {;neighbor_ip 10.0.0.253;}", "bfd", "error: bfd_instance B"},
		{with("@d1 next_hop 192.0.2.1"), "@d1", "error: next_hop 192.0.2.1 is also an active"},
		{with("@d1 next_hop 10.0.0.254"), "@d1", "error: next_hop 10.0.0.254 is also a neighbor"},
		{with("@d1 next_hop 10.0.0.1 10.0.0.2"), "@d1", "error: next_hop 10.0.0.2 has the same address family"},
		{with("announce W"), "announce", `error: announce: there is no vrrp_instance "W"`},
		{with("neighbor 10.0.0.253 {;}"), "neighbor 10.0.0.253", "error: neighbor 10.0.0.253 has no remote_as"},
		{with("neighbor 10.0.0.253 {;remote_as 23456;}"), "remote_as 2", "error: remote_as 23456 is reserved"},
		{with("neighbor 10.0.0.254 {;}"), "neighbor", "error: neighbor 10.0.0.254 is already"},
		{with("kernel_table 9"), "kernel_table", "error: kernel_table 9 cannot be combined"},
		{with("active_active 192.0.2.1"), "active_active", "error: active_active 192.0.2.1 is already"},
		{with("active_active 10.1.0.0/24"), "active_active 10", "error: active_active 10.1.0.0/24 is a prefix"},
		{with("active_active 224.0.0.1"), "active_active 224", "error: active_active 224.0.0.1 is not a routable"},
		{with("router_id fd00::1"), "router_id", `error: router_id "fd00::1" is not`},
		{with("community 65536:1"), "community", `error: community "65536:1" is not`},
		{with("community 1:2:3:4"), "community", `error: community "1:2:3:4" is not`},
		{with("community 1:2 01:2"), "community", "error: community 01:2 is already"},
		{with("community 65535:0"), "community", "error: community 65535:0 is the graceful shutdown"},
		{with(many(MaxBGPCommunities+1, "community %d:%d:%d;")), "community 0:0:32", "error: cannot add community 0:0:32: the limit"},
		{with(many(MaxBGPNeighbors, "neighbor 11.%d.%d.%d {;remote_as 1;};")), "neighbor",
			"error: cannot add neighbor 11.0.0.15: the limit"},
		{owner("announce V;"+many(MaxBGPRoutes, "active_active 11.%d.%d.%d;")) + bgpService("group g", mh) +
			"virtual_server_group g {;11.0.0.0/23 80;}", "192.0.2.9", "error: the bgp block announces 501"},
		{table(""), "bgp", "error: the bgp block has neither"},
		{table("kernel_table 255"), "kernel_table", "error: kernel_table 255 is"},
		{table("neighbor 10.0.0.254 {;remote_as 1;}"), "bgp", "error: the bgp block has a neighbor but no local_as"},
		{table("neighbor fe80::1%eth0 {;}"), "neighbor", "error: neighbor fe80::1%eth0 is a link-local"},
		{with("active_active 169.254.7.9"), "active_active 169", "error: active_active 169.254.7.9 is a link-local"},
		{table("kernel_table 9;as_prepend off"), "as_prepend", "warning: as_prepend has no effect"},
		{with("@d1 as_prepend off"), "@d1", "warning: as_prepend is demoted on d2"},
		{owner(""), "bgp", "error: the bgp block has nothing"},
		{with("announce V") + bgpInstance("169.254.0.1", ""), "vrrp_instance",
			"error: vrrp_instance V is announced by BGP, but"},
		{table("kernel_table 9") + bgpInstance("10.0.0.9", track), "bgp", "error: track_service bgp has no session"},

		{with("router_id 1.1.1.1"), "router_id", "error: router_id is 1.1.1.1 on both"},
		{with("next_hop 1.1.1.1"), "next_hop", "error: next_hop is 1.1.1.1 on both"},
		{neighbor("source_ip 1.1.1.1"), "source_ip", "error: source_ip is 1.1.1.1 on both"},
		{with("@d1 med 50"), "@d1", "error: med is 100 on d2 but 50 on d1"},
		{table("@d1 local_as 1;@d2 local_as 2;neighbor 10.0.0.254 {;remote_as 3;}"), "@d2",
			"warning: local_as is 2 on d2"},
		{service(mh + "@d2 mh-port"), "virtual_server", "error: virtual_server 192.0.2.1 80 TCP has mh-port on d2"},
		{service(mh + bgpServer("10.0.0.22", "@d1 backup")), "real_server 10.0.0.22",
			"error: virtual_server 192.0.2.1 80 TCP has real_server 10.0.0.22 80 as a backup on d1"},
		{active + bgpService("group g", mh) + "virtual_server_group g {;192.0.2.1 80;@d2 192.0.2.1 81;}", "@d2",
			"error: virtual_server group g TCP serves 192.0.2.1 81 on d2"},
		{owner("announce V;@d1 med 50"), "@d1", "warning: med is 100 on d2"},
		{with("@d1 announce V") + bgpInstance("10.0.0.9", track), "@d1", "warning: vrrp_instance V is announced by BGP on d1"},

		{service("lb_algo rr;lb_kind DR"), "lb_algo", "warning: with lb_algo rr"},
		{service(mh + "slow_start 5"), "slow_start", "warning: with slow_start"},
		{service(mh + "mh-port;persistence_timeout 5"), "persistence", "warning: with persistence and"},
		{service(mh + bgpServer("10.0.0.22", "uthreshold 9")), "uthreshold", "warning: with uthreshold"},
		{service(mh + bgpServer("10.0.0.22", "AGENT_CHECK {;connect_port 9;}")), "real_server",
			"warning: with weights"},
		{with("") + "cluster {;flows off;}", "flows", `warning: "flows off" turns off`},
		{with("") + "global_defs {;lvs_sync_daemon eth0;}", "lvs_sync", "warning: lvs_sync_daemon turns off"},
		{with("announce V") + bgpInstance("10.0.0.9", ""), "vrrp_instance", "warning: vrrp_instance V does not track"},
		{with("@d1 next_hop fd00::1"), "@d1", "warning: next_hop fd00::1 has no effect"},
		{neighbor("bfd_interval 1"), "bfd_interval", "warning: bfd_interval has no effect"},
		{table("kernel_table 9;community 1:1"), "community", "warning: community has no effect"},
		{owner("announce V;drain_wait 5"), "drain_wait", "warning: drain_wait has no effect"},
	}
}

func TestBGPFindings(t *testing.T) {
	for _, c := range bgpCases() {
		src := bgpFiles(c.file)
		if err := sameWays("k", src, "d1"); err != nil {
			t.Errorf("%s: %v", c.want, err)
		}
		cfgs, ds := Render("k", src, []string{"d1", "d2"})
		ds = slices.DeleteFunc(ds, func(d Diagnostic) bool { return d.Severity == Info })
		if len(ds) != min(1, len(c.want)) {
			t.Errorf("want only %q, got\n%s", c.want, ds.Text(src))
			continue
		}
		for _, d := range ds {
			if !strings.Contains(d.String(), c.want) || d.Hint == "" ||
				!strings.HasPrefix(strings.Split(src["k"], "\n")[d.Line-1], c.line) {
				t.Errorf("want %q at %q, got\n%s", c.want, c.line, ds.Text(src))
			}
		}
		if ds.HasErrors() {
			continue
		}
		outline, ds := Parse("k", src, Options{ConfigID: "d1", Outline: true})
		if ds.HasErrors() || !reflect.DeepEqual(outline.Cluster, cfgs["d1"].Cluster) {
			t.Errorf("the outline differs: %s\n%s", c.file, ds.Text(src))
		}
	}
}

func TestBGPPoolsDiffer(t *testing.T) {
	for want, lines := range map[string]string{
		"with weight 2 on d1":                bgpServer("10.0.0.22", "@d1 weight 2"),
		"has real_server 10.0.0.22 80 on d2": "@d2 real_server 10.0.0.22 80 { }",
		"at position 1 on d1": "@d1 real_server 10.0.0.22 80 { };" + bgpServer("10.0.0.23", "") +
			"@d2 real_server 10.0.0.22 80 { }",
	} {
		src := bgpFiles(bgpBlock(bgpActive) + bgpService("192.0.2.1 80", "lb_kind DR;"+lines))
		if _, ds := Render("k", src, []string{"d1", "d2"}); !slices.ContainsFunc(ds, func(d Diagnostic) bool {
			return d.Severity == Error && strings.Contains(d.Message, want)
		}) {
			t.Errorf("want %q, got\n%s", want, ds.Text(src))
		}
	}
}

func TestBGPThroughJSON(t *testing.T) {
	validator := compileSchema(t)
	for _, c := range bgpCases() {
		if !strings.HasPrefix(c.want, "error") {
			_, doc := throughJSONForAll(t, bgpFiles(c.file))
			if err := validator.Validate(doc); err != nil {
				t.Errorf("%s: %v", c.file, err)
			}
		}
	}
}

// A cached service is validated against a new bgp block, at its new position.
func TestBGPWithMemo(t *testing.T) {
	nat := bgpService("192.0.2.2 80", "lb_algo mh;lb_kind NAT")
	services := bgpService("192.0.2.1 80", "lb_algo rr;lb_kind DR") + nat
	var r Renderer
	for _, block := range []string{"", bgpBlock(bgpActive), bgpBlock(bgpActive + "active_active 192.0.2.2"), ";"} {
		src := bgpFiles(block + services)
		_, got := r.Parse("k", src, "d1")
		if _, want := Parse("k", src, Options{ConfigID: "d1"}); got.Text(src) != want.Text(src) {
			t.Errorf("got\n%s\nwant\n%s", got.Text(src), want.Text(src))
		}
	}
}

func TestBGPRefusesAddedNATServer(t *testing.T) {
	src := bgpFiles(bgpBlock(bgpActive) + "virtual_server 192.0.2.1 80 {;protocol TCP;lb_algo mh;lb_kind NAT;" +
		bgpServer("10.0.0.21", "lvs_method DR") + "};")
	edit := ServerEdit{Selects: func(*Config, *VirtualServer) bool { return true },
		Server: netip.MustParseAddrPort("10.0.0.22:80")}
	var r Renderer
	if _, err := r.EditServer("k", src, []string{"d1"}, edit); err != nil {
		t.Errorf("a copy of the DR server: %v", err)
	}
	edit.Check = "tcp" // not a copy, so it inherits NAT
	if _, err := r.EditServer("k", src, []string{"d1"}, edit); !strings.Contains(fmt.Sprint(err), "uses NAT") {
		t.Errorf("a NAT server: %v", err)
	}
}

func TestBGPPasswordIsHidden(t *testing.T) {
	for _, rest := range []string{"{;password hunter2;}", "{;password /hunter2;}", `{;@d1 password "a hunter2";}`,
		"{ remote_as 1 password hunter2 }", "password hunter2", "{;pasword hunter2;}", "{;$K=hunter2;password $K;}",
		"{;password " + strings.Repeat("hunter2", 12) + ";}"} {
		src, opt := bgpFiles(bgpBlock("neighbor 10.0.0.254 "+rest)), Options{ConfigID: "d1"}
		cfg, ds := Parse("k", src, opt)
		cfg.Mask()
		printed, _ := Print("k", src, opt, PrintOptions{})
		list, _ := Statements("k", src, opt, PrintOptions{})
		data, _ := instance(t, list)
		for _, out := range []string{dump(cfg), ds.Text(src), printed, string(data), MaskSecrets(src)["k"]} {
			if strings.Contains(out, "hunter2") {
				t.Errorf("%s shows in\n%s", rest, out)
			}
		}
		stored := Vault{Name: "1", Main: "k", Files: src}
		if got, ds := RestoreSecrets("k", TagSecrets(stored), []Vault{stored}, nil); len(ds) > 0 || !maps.Equal(got, src) {
			t.Errorf("%s is not restored", rest)
		}
	}
}

func TestBGPHintsNameTheOtherMode(t *testing.T) {
	for line, want := range map[string]string{"announce 192.0.2.9/32": `use "active_active 192.0.2.9"`,
		"active_active W": `use "announce INSTANCE"`} {
		if _, ds := Render("k", bgpFiles(bgpBlock(line)), []string{"d1"}); !strings.Contains(ds.Text(nil), want) {
			t.Errorf("%s:\n%s", line, ds.Text(nil))
		}
	}
}

func TestBGPHintsStayInTheClusterBlock(t *testing.T) {
	for text, want := range map[string]bool{bgpBlock("remote_as 1"): true, "cluster {;local_as 1;}": true,
		"global_defs {;port 1;source_ip 10.0.0.1;comunity x;}": false} {
		got := Lint("k", bgpFiles(text), Options{}).Text(nil)
		if strings.Contains(got, "belongs in a cluster.bgp") != want {
			t.Errorf("%s:\n%s", text, got)
		}
	}
}

func TestBGPExamples(t *testing.T) {
	for _, name := range []string{"bgp-ecmp.conf", "bgp-owner.conf", "anycast-dns.conf"} {
		data, err := os.ReadFile("../examples/" + name)
		if err != nil {
			t.Fatal(err)
		}
		_, ds := Render(name, Files{name: string(data)}, []string{"d1", "d2", "d3"})
		for _, d := range ds {
			if d.Code != "not-in-keepalived" {
				t.Error(d)
			}
		}
	}
}

func TestBGPNewFeatures(t *testing.T) {
	for lines, want := range map[string]bool{"": false, "as_prepend demoted": true, "next_hop 169.254.7.2": true,
		"neighbor 169.254.7.1 {;remote_as 1;}":                    true,
		"neighbor 10.0.0.9 {;remote_as 1;source_ip 169.254.7.2;}": true,
		"neighbor 10.0.0.9 {;remote_as 1;ttl_security off;}":      true} {
		cfg, _ := Parse("k", bgpFiles(bgpBlock(bgpActive+lines)), Options{})
		if got := cfg.NewFeature(); (got != "") != want {
			t.Errorf("%s: %q", lines, got)
		}
	}
}
