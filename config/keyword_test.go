package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/config/internal/schema"
)

// around returns a file in which line number at is the statement, inside the blocks of path.
func around(path, statement string) (text string, at int) {
	var open, closing string
	place := ""
	for _, part := range strings.Split(path, ".") {
		if part == "" {
			continue
		}
		open += part + " " + blockName(place, part) + " {\n"
		closing += "}\n"
		place = schema.ChildPath(place, part)
	}
	return open + statement + "\n" + closing, strings.Count(open, "\n") + 1
}

func blockName(place, kw string) string {
	switch kw {
	case "virtual_server":
		return "10.0.0.1 80"
	case "neighbor":
		return "10.0.0.254"
	case "real_server":
		return "10.0.0.2 80"
	case "global_defs", "cluster", "SSL", "garp_group", "static_ipaddress", "static_routes", "static_rules",
		"linkbeat_interfaces",
		"interface_up_down_delays":
		return ""
	}
	if place == "" {
		return "X"
	}
	return ""
}

// example returns a value that values.tsv allows and no default has, and one that it forbids;
// an empty bad one means that nothing can be wrong.
func example(k *schema.Keyword) (good, bad string) {
	v := schema.ParseSpec(k.Value)
	switch name, _, _ := strings.Cut(v.Name, "/"); name {
	case "flag", "block":
		return "", ""
	case "bool":
		good := "on"
		return good, "maybe"
	case "int":
		lo, hi := v.Bounds()
		return fmt.Sprint(min(lo+1, hi)), fmt.Sprint(hi + 1)
	case "ints":
		return v.Param(0), "x"
	case "secs", "ms":
		good, bad := "2", "x"
		_, lo, hi := v.TimeBounds()
		if name == "ms" && lo > 2e9 {
			good = "2000"
		}
		if name == "secs" && lo > 2e9 {
			good = v.Param(0)
		}
		if name == "secs" && hi < maxTimer {
			bad = fmt.Sprint(int(hi.Seconds()) + 1)
		}
		return good, bad
	case "one", "onei":
		return v.Params[len(v.Params)-1], "nosuch"
	case "stack":
		return "1 2", "0 x"
	case "checks":
		return "read", "readable"
	case "words", "word", "text", "domain", "secret":
		return "w1", ""
	case "path":
		return "/tmp/x", ""
	case "initfile":
		return "5 overwrite", ""
	case "cmd":
		return "/bin/true", `"/bin/true 'open"`
	case "regex":
		return `"a.*b"`, `"a(b"`
	case "communities":
		return "65000:1 no-export", "65536:1"
	case "ip", "ips":
		return "10.9.9.9", "1.2.3.999"
	case "mcast", "mcast4":
		return "224.0.0.99", "10.0.0.1"
	case "mcast6":
		return "ff02::99", "224.0.0.18"
	case "ifname":
		return "eth7", "a_much_too_long_name"
	case "host":
		return "10.0.0.9 2525", "10.0.0.9 70000"
	case "user", "fifo":
		return "/tmp/u g", ""
	case "weight":
		return "3 reverse", v.Param(1) + "0"
	case "extraif":
		return "all 5", "all x"
	case "timeouts":
		return "tcp 5 udp 6", "tcp x"
	case "syncdaemon":
		return "eth0 inst X id 5", "eth0 inst X id 500"
	case "bufs":
		return "MTU", "x"
	case "umask":
		return "IRUSR|IWUSR", "999"
	case "vmac":
		return "vrrp.9", "vrrp.9 zz:zz:zz:zz:zz"
	case "ipvlan":
		return "ipv9 10.0.0.9/24 bridge", "a_much_too_long_name"
	case "hmackey":
		return "1 hex:" + strings.Repeat("0f", 32), "300 x"
	case "netmask":
		return "255.255.255.0", "x"
	case "method":
		return "TUN", "BAR"
	case "service":
		return "10.0.0.8 80", "10.0.0.8 x"
	case "md5":
		return strings.Repeat("a1", 16), "abc"
	case "codes":
		return "200-299 404", "99"
	case "hex":
		return "01 ff", "zz"
	case "hexx":
		return "0x", "zz"
	// lists: the entry
	case "addresses":
		return "10.0.0.7/24 dev eth0", "1.2.3.999"
	case "routes":
		return "10.1.0.0/24 via 10.0.0.1 dev eth0", "10.1.0.0/24 via bad"
	case "rules":
		return "from 10.0.0.0/8 table 5 preference 7", "from 10.0.0.0/8"
	case "track":
		return "T weight 5", "T weight " + v.Param(1) + "0"
	case "peers":
		return "10.0.0.3 min_ttl 5", "junk"
	case "linkbeat":
		return "eth0 MII", "eth0 FOO"
	case "delays":
		return "eth0 2 3", "eth0"
	case "entries":
		return "10.0.0.1-9 80", "10.0.0.9-1 80"
	}
	panic("no example for " + k.Value)
}

// sameTree lists keywords that leave no trace in the tree, and why that is right.
var sameTree = map[string]string{
	"vrrp_instance preempt":        "undoes nopreempt, which is the default",
	"global_defs include_check":    "acts while the file is read",
	"vrrp_instance notify_deleted": "",
	" SSL":                         "an empty block",
	"vrrp_instance authentication": "an empty block",
	" global_defs":                 "an empty block",
}

// Every keyword of keepalived is known in its block; a value that keepalived accepts gets
// to the tree, one that it refuses and one that is missing are reported on their line, and
// what the daemon does not carry out is reported as well. So nothing is dropped in silence.
func TestEveryKeyword(t *testing.T) {
	n := 0
	for _, p := range theSchema().Blocks {
		for _, name := range p.Order {
			k := p.Keywords[name]
			if !k.IsStatement() || k.Value == "" { // TestTables knows the few that are our own
				continue
			}
			n++
			t.Run(strings.TrimSpace(k.Block+" "+name), func(t *testing.T) { testKeyword(t, k) })
		}
	}
	if n < 500 {
		t.Errorf("only %d keywords tested", n)
	}
}

func testKeyword(t *testing.T, k *schema.Keyword) {
	good, bad := example(k)
	line := func(v string) string {
		if k.Kind == "listblock" {
			return k.Name + " " + blockName(k.Block, k.Name) + " { " + v + " }"
		}
		if k.Kind == "block" {
			return k.Name + " " + blockName(k.Block, k.Name) + " { }"
		}
		return k.Name + " " + v
	}
	before := ""
	if strings.HasPrefix(k.Name, "sorry_server_") {
		before = "sorry_server 10.0.0.8 80\n" // needed first
	}
	if k.Name == "hysteresis" {
		before = "quorum 5\n"
	}
	if strings.HasPrefix(k.Name, "sh-") || strings.HasPrefix(k.Name, "mh-") {
		before = "lb_algo " + k.Name[:2] + "\n"
	}
	without, _ := around(k.Block, before)
	text, at := around(k.Block, before+line(good))
	at += strings.Count(before, "\n")
	// What lines refer to must exist.
	others := "vrrp_script T { script /bin/true }\ntrack_file T { file /t }\nvrrp_track_process T { process x }\nbfd_instance T { neighbor_ip 10.9.9.9 }\nvrrp_instance w1 { }\n"
	if strings.HasPrefix(k.Name, "lvs_sync_daemon") { // it needs connections
		others += "virtual_server 10.0.0.1 80 { }\n"
	}
	without, text = without+others, text+others
	a, _ := Parse("k", Files{"k": without}, Options{ConfigID: "d1"})
	b, ds := Parse("k", Files{"k": text}, Options{ConfigID: "d1"})
	refused := []string{"bad-value", "out-of-range", "unknown-keyword", "unexpected-brace", "missing-value",
		"surplus-words", "unmatched-quote", "bad-byte"}
	told := false
	for _, d := range ds {
		if slices.Contains(refused, d.Code) && int(d.Line) == at {
			t.Errorf("refused: %s in\n%s", d, text)
		}
		told = told || int(d.Line) == at && (d.Code == "no-effect" || d.Code == "no-effect-yet")
	}
	if dump(a) == dump(b) && sameTree[k.Block+" "+k.Name] == "" {
		t.Errorf("%q does not get to the tree:\n%s", text, dump(b))
	}
	if f := k.Feature; f != nil && !f.Done && !told {
		t.Errorf("%s is not carried out, but nothing says so:\n%s%s", k.Name, text, ds.Text(nil))
	}
	if k.Feature == nil && k.Rule == schema.NoRule && !insideFeature(k.Block) {
		t.Errorf("%s is not carried out, and no feature says so", k.Name)
	}
	expect := func(what, statement string, codes ...string) {
		text, at := around(k.Block, before+statement)
		at += strings.Count(before, "\n")
		_, ds := Parse("k", Files{"k": text}, Options{ConfigID: "d1"})
		if !slices.ContainsFunc(ds, func(d Diagnostic) bool {
			return int(d.Line) == at && slices.Contains(codes, d.Code)
		}) {
			t.Errorf("%s is not reported:\n%s%s", what, text, ds.Text(nil))
		}
	}
	if bad != "" {
		expect("a wrong value", line(bad), "bad-value", "out-of-range", "unmatched-quote", "missing-value",
			"unknown-option")
	}
	if v := schema.ParseSpec(k.Value); good != "" && !v.Optional && v.Name != "bool" && !k.IsBlock() &&
		v.Name != "ipvlan" &&
		v.Name != "vmac" && v.Name != "initfile" {
		expect("a missing value", k.Name, "missing-value")
	}
}

// insideFeature reports whether a block around path is said not to be carried out.
func insideFeature(path string) bool {
	for path != "" {
		parent, kw := "", path
		if i := strings.LastIndexByte(path, '.'); i >= 0 {
			parent, kw = path[:i], path[i+1:]
		}
		if k := theSchema().Lookup(parent, kw); k != nil && k.Feature != nil && k.Feature.Name != "yes" {
			return true
		}
		path = parent
	}
	return false
}

// Every keyword has a value, and the rules add only the known extensions to keywords.tsv.
func TestRulesMatchTables(t *testing.T) {
	have := map[string]bool{}
	schema.EachRow(func(f []string) {
		have[f[0]+" "+f[1]] = true
	})
	for _, p := range theSchema().Blocks {
		for _, name := range p.Order {
			if k := p.Keywords[name]; k.Value == "" && have[p.Path+" "+name] &&
				!strings.HasPrefix(name, "(positional") {
				t.Errorf("values.tsv has no row for %s %s", p.Path, name)
			}
		}
	}
	for _, p := range theSchema().Blocks {
		for _, name := range p.Order {
			if k := p.Keywords[name]; k.In227 == "" && !k.IsBlock() && name != "smtp_auth" &&
				name != "http_header" && name != "webhook" && name != "vip_probe" && // several values
				(k.Value == "" || k.Default == "") {
				t.Errorf("%s %s: nothing says its value and its default", p.Path, name)
			}
		}
	}
	var own []string
	for _, r := range rules() {
		at := strings.LastIndexByte(r.block, '.')
		inOwn := at > 0 && !have[r.block[:at]+" "+r.block[at+1:]] // the block is listed, that is enough
		if !r.maybe && !have[r.block+" "+r.keyword] && !inOwn {
			own = append(own, r.block+" "+r.keyword)
		}
	}
	if want := []string{"global_defs smtp_auth", "global_defs shared_checks", "global_defs lvs_expire_nodest_conn",
		"global_defs notify_script_timeout", "global_defs notify_in_order", " cluster", "cluster flows",
		"cluster flows_wait", "cluster dead_interval", "cluster takeover", "cluster without_quorum",
		"cluster peer", "cluster fence",
		"cluster sign_adverts", "cluster mail", "cluster webhook", "cluster path_checks", "cluster heal",
		"cluster release_clients",
		"cluster drain_connections", "cluster vip_probe",
		"cluster bgp", "vrrp_instance preempt_below",
		"vrrp_instance track_service",
		"virtual_server flows", "virtual_server panic_threshold", "virtual_server slow_start", "virtual_server flap_damping",
		"virtual_server owner_only", "virtual_server.real_server lb_kind",
		"virtual_server.real_server backup",
		"virtual_server.real_server PATH_CHECK", "virtual_server.real_server AGENT_CHECK",
		"virtual_server.real_server REDIS_CHECK",
		"virtual_server.real_server.TCP_CHECK proxy_protocol",
		"virtual_server.real_server.HTTP_GET proxy_protocol",
		"virtual_server.real_server.SSL_GET proxy_protocol",
		"virtual_server.real_server.SMTP_CHECK proxy_protocol",
		"virtual_server.real_server.HTTP_GET http_header",
		"virtual_server.real_server.SSL_GET http_header",
		"vrrp_script primary", "vrrp_script keep_if_silent",
		"vrrp_script TCP_CHECK", "vrrp_script HTTP_GET", "vrrp_script SSL_GET",
		"vrrp_script SMTP_CHECK", "vrrp_script DNS_CHECK", "vrrp_script UDP_CHECK", "vrrp_script PING_CHECK",
		"vrrp_script REDIS_CHECK"}; !slices.Equal(own, want) {
		t.Errorf("rules for words that keepalived does not know: %q", own)
	}
}
