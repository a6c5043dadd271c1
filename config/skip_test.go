package config_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"quorate/config"
)

// withLine is an instance that includes more.conf.
const withLine = `vrrp_instance VI {
    interface eth0
    virtual_router_id 7
    include more.conf
    virtual_ipaddress {
        192.0.2.10/24
    }
}
`

func TestParseAsKeepalived(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, before, more, after string
		skipped                   []string // positions
		priority, routes          int
	}{
		{name: "valid", more: "priority 90", priority: 90},
		{name: "keyword of another block", more: "# a comment\ngarp_interval 0.5\npriority 90",
			skipped: []string{"more.conf:2"}, priority: 90},
		{name: "route with gateway", more: "virtual_routes {\n 198.51.100.0/24 dev eth0 gateway 192.0.2.1 onlink table 1\n" +
			" 192.0.2.0/24 dev eth0 scope link table 1\n}", skipped: []string{"more.conf:2"}, priority: 100, routes: 1},
		{name: "replaced value", more: "priority 300", skipped: []string{"more.conf:1"}, priority: 100},
		{name: "two files", before: "$P=80\nnonsense\n", more: "\n\npriority $P\n@d2 other\n@d1 mine", after: "}\n",
			skipped: []string{"k.conf:2", "more.conf:5", "k.conf:11"}, priority: 80},
		{name: "script that is defined too late", before: "vrrp_instance A {\n track_script {\n late\n }\n" +
			" interface eth0\n virtual_router_id 8\n virtual_ipaddress {\n 192.0.2.11\n }\n}\n",
			after: "vrrp_script late {\n script /bin/false\n}\n", skipped: []string{"k.conf:3"}, priority: 100},
	} {
		for _, opt := range []config.Options{{ConfigID: "d1", Memo: &config.Memo{}}, {ConfigID: "d1", NoServices: true}} {
			files := config.Files{"k.conf": c.before + withLine + c.after, "more.conf": c.more + "\n"}
			cfg, ds := config.ParseAsKeepalived("k.conf", files, opt)
			if ds.HasErrors() {
				t.Errorf("%s: %s", c.name, ds.Errors())
				continue
			}
			var at []string
			for _, d := range cfg.Skipped() {
				at = append(at, fmt.Sprintf("%s:%d", d.File, d.Line))
				if !slices.ContainsFunc(ds, func(o config.Diagnostic) bool { return reflect.DeepEqual(o, d) }) {
					t.Errorf("%s: the diagnostics lack %v", c.name, d)
				}
			}
			in := cfg.Instances[len(cfg.Instances)-1]
			if !slices.Equal(at, c.skipped) || in.Priority.V != c.priority || len(in.VirtualRoutes) != c.routes ||
				len(cfg.Instances[0].TrackScripts) != 0 {
				t.Errorf("%s: skipped %v, and got %+v", c.name, cfg.Skipped(), in)
			}
			if got, want := in.VIPs[0].Pos, config.At("k.conf", 6+strings.Count(c.before, "\n"), 9); got != want {
				t.Errorf("%s: the VIP is at %v, want %v", c.name, got, want)
			}
		}
	}
}

func TestParseAsKeepalivedRefuses(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"no VRID":         strings.Replace(withLine, "virtual_router_id 7", "virtual_router_id 700", 1),
		"missing value":   strings.Replace(withLine, "include more.conf", "priority", 1),
		"strict include":  strings.Replace(withLine, "include more.conf", "includem none.conf", 1),
		"include_check":   "global_defs {\n include_check match\n}\ninclude none.conf\n" + withLine,
		"nothing is left": "<html>\n",
	} {
		_, ds := config.ParseAsKeepalived("k.conf", config.Files{"k.conf": text, "more.conf": ""}, config.Options{})
		if !ds.HasErrors() {
			t.Errorf("%s: accepted with %v", name, ds)
		}
	}
}
