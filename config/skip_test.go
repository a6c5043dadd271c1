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
		{name: "block in an unclosed list", more: "virtual_routes {\nvrrp_sync_group G {\n}",
			skipped: []string{"more.conf:2"}, priority: 100},
		{name: "unclosed quote", more: "priority 90 \"\nnotify \"/bin/true x",
			skipped: []string{"more.conf:1", "more.conf:2"}, priority: 90},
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

func TestSkippedLinesCauseNoOthers(t *testing.T) {
	t.Parallel()
	cfg, _ := config.ParseAsKeepalived("k", config.Files{"more.conf": "version 3;\nadvert_int 0.5\n",
		"k": "vrrp_script s {\n}\nvrrp_script s {\nscript /bin/true\n}\n" + withLine}, config.Options{})
	if len(cfg.Scripts) != 1 || cfg.Instances[0].AdvertInt.V.Seconds() != 0.5 {
		t.Errorf("skipped %v", cfg.Skipped())
	}
}

func TestWordsAfterScriptAreNoUser(t *testing.T) {
	t.Parallel()
	for _, line := range []string{`"/bin/check a" fall 1`, `"/bin/check a" b"`} {
		cfg, _ := config.ParseAsKeepalived("k", config.Files{"k": "vrrp_script s {\nscript " + line + "\n}\n"},
			config.Options{})
		if cmd := cfg.Scripts[0].Command; cmd.User != "" || !slices.Equal(cmd.Argv, []string{"/bin/check", "a"}) {
			t.Errorf("%s: got %+v", line, cmd)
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

// hostFiles are a host's own files, with its environment.
type hostFiles struct {
	config.Files
	env map[string]string
}

func (h hostFiles) Env(name string) (string, bool) { v, ok := h.env[name]; return v, ok }

// readBothWays returns what the daemon and an import make of withLine.
func readBothWays(more string, env map[string]string) (runs, imported *config.Config,
	ofDaemon, ofImport config.Diagnostics) {
	src := hostFiles{config.Files{"/etc/k/k.conf": strings.Replace(withLine, "more", "d/more", 1),
		"/etc/k/d/more.conf": more + "\n"}, env}
	runs, ofDaemon = config.ParseAsKeepalived("/etc/k/k.conf", src, config.Options{})
	text, ofImport := config.Merge("m", []string{"d1"}, map[string]string{"d1": "/etc/k/k.conf"},
		func(string) config.Source { return src })
	imported, _ = config.Parse("m", config.Files{"m": text}, config.Options{})
	return runs, imported, ofDaemon, ofImport
}

func hmacBlock(key string) string { return "auth_hmac {\nkey 1 " + key + "\nactive_key 1\n}" }

func TestKeysThatKeepalivedReads(t *testing.T) {
	t.Parallel()
	secret := strings.Repeat("\xab\x0c", 16)
	for key, want := range map[string]config.HMACKey{
		"file:key":        {File: "/etc/k/d/key"},
		"hex:${_ENV KEY}": {Secret: secret},
		`"hex:` + strings.Repeat("ab 0c ", 16) + `"`: {Secret: secret},
		`"hex:` + strings.Repeat(" ABc ", 16) + `"`:  {Secret: secret},
	} {
		for _, other := range []string{"", "\nmisspelt"} { // with it, the importer reads the file for the daemon too
			runs, imported, a, b := readBothWays(hmacBlock(key)+other,
				map[string]string{"KEY": strings.Repeat("ab0c", 16)})
			if a.HasErrors() || b.HasErrors() {
				t.Fatalf("%s: %s; %s", key, a.Errors(), b.Errors())
			}
			for _, cfg := range []*config.Config{runs, imported} {
				if got := cfg.Instances[0].AuthHMAC.Keys[0]; got.File != want.File || got.Secret != want.Secret {
					t.Errorf("%s: got %+v", key, got)
				}
			}
		}
	}
}

// A line that quorate cannot use, and that keepalived is not known to skip, is never left out by an import, nor
// "as in keepalived" by the daemon.
func TestLinesThatKeepalivedMayObey(t *testing.T) {
	t.Parallel()
	for more, daemonRuns := range map[string]bool{
		hmacBlock("hex:${_ENV UNSET}"):                            false,
		hmacBlock("short"):                                        false,
		hmacBlock(strings.Repeat("x", 32) + "\nmode sometimes"):   false,
		"authentication {\nauth_type PASS\nauth_pass ****\n}":     false,
		"authentication {\nauth_type PASS\nauth_pass = secret\n}": false,
		`notify_master "/bin/echo \"a"`:                           true,
		"unicast_peer {\n192.0.2.2-3\n}":                          true,
		"unicast_peer {\n192.0.2.2 min_ttl 9 max_ttl 1\n}":        true,
		"unicast_src_ip 2001:db8::1":                              true,
	} {
		runs, _, ofDaemon, ofImport := readBothWays(more, nil)
		if !ofImport.HasErrors() || len(runs.Dropped()) == 0 || ofDaemon.HasErrors() == daemonRuns {
			t.Errorf("%s:\nimport: %v\ndaemon: %v\ndropped: %v", more, ofImport, ofDaemon, runs.Dropped())
		}
		for _, d := range slices.Concat(runs.Skipped(), ofImport) {
			if d.Code == config.LeftOut || strings.Contains(d.Message, "skipped, as in keepalived") {
				t.Errorf("%s: %v", more, d)
			}
		}
	}
	if _, _, _, ofImport := readBothWays(`notify "/bin/echo ${_ENV UNSET}"`, nil); !ofImport.HasErrors() {
		t.Error("an import has dropped a variable that keepalived may have")
	}
}

// keepalived skips a rejected block only if its { follows. Otherwise the block above gets its lines.
func TestRejectedBlockWithoutBrace(t *testing.T) {
	t.Parallel()
	for header, spills := range map[string]bool{"vrrp_instance VI": true, "vrrp_instance VI {": false} {
		runs, _, _, ofImport := readBothWays("virtual_ipaddress {\n192.0.2.9\n}\n}\n"+header+"\npriority 10", nil)
		if dropped := runs.Dropped(); (len(dropped) > 0) != spills || ofImport.HasErrors() != spills {
			t.Errorf("%s:\nimport: %v\ndropped: %v", header, ofImport, dropped)
		}
	}
}
