package config

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// deleteLine matches the hints that call a line redundant.
var deleteLine = regexp.MustCompile(
	`^delete (this ignored line|this line$|th(is|e) line[,;] (which|it) (does|is ignored|has no effect))`)

// Whoever follows a hint must not lose service: a line that a hint calls useless is one without
// which the director runs the same. Every such hint in testdata/golden is followed.
func TestDeletingAsToldChangesNothing(t *testing.T) {
	paths, err := filepath.Glob("testdata/golden/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	followed := 0
	for _, path := range paths {
		files := Files{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			name, opt := "k.conf", Options{ConfigID: "d1"}
			d.MaybeScanArgs(t, "name", &name)
			d.MaybeScanArgs(t, "id", &opt.ConfigID)
			files[name] = d.Input + "\n"
			if d.Cmd != "conf" {
				return d.Expected
			}
			cfg, ds := Parse(name, files, opt)
			for _, f := range ds {
				file, line := f.File.String(), int(f.Line)
				if _, other, ok := strings.Cut(f.Hint, "delete the line at "); ok {
					where := strings.Split(strings.Split(other, ",")[0], ":")
					file = where[0]
					line, _ = strconv.Atoi(where[1])
				} else if !deleteLine.MatchString(f.Hint) {
					continue
				}
				lines := strings.SplitAfter(files[file], "\n")
				if n := strings.Count(lines[line-1], "{") + strings.Count(lines[line-1], "}"); n > 0 {
					continue // it has more on it
				}
				without := Files{}
				for n, text := range files {
					without[n] = text
				}
				without[file] = strings.Join(slices.Delete(lines, line-1, line), "")
				now, _ := Parse(name, without, opt)
				followed++
				for _, c := range changes(cfg, now) {
					t.Errorf("%s: %s\nhint: %s\nbut then: %s", d.Pos, f, f.Hint, c)
				}
			}
			return d.Expected
		})
	}
	if followed < 20 {
		t.Errorf("only %d hints were followed", followed)
	}
}

// What a hint advises about a line that does something, and what it must not advise.
func TestHintsKeepService(t *testing.T) {
	checked := func(body string) string { return strings.Replace(service, "TCP_CHECK { }", body, 1) }
	group := "vrrp_sync_group G {\n group {\n  VI_1\n }\nBODY}\n"
	for name, c := range map[string]struct{ file, code, want, not string }{
		"a server that was commented out": {file: strings.Replace(service, " real_server",
			" //real_server 10.0.0.22 80 {\n  TCP_CHECK { }\n }\n real_server", 1),
			code: "unknown-keyword", want: "comments start with # or !", not: "did you mean"},
		"a line that was commented out": {file: strings.Replace(service, " lb_algo",
			" ;lb_algo wrr\n lb_algo", 1),
			code: "unknown-keyword", want: "comments start with # or !", not: "did you mean"},
		"a server without a check": {file: checked(""), code: "no-check", want: "add: TCP_CHECK"},
		"a server for UDP without a check": {file: strings.Replace(checked(""), "protocol TCP",
			"protocol UDP", 1),
			code: "no-check", want: "add: UDP_CHECK"},
		"a weight written as keepalived does not read it": {file: "vrrp_script s {\n script /bin/true\n}\n" +
			pair(" track_script {\n s weight=0\n }"), code: "bad-value", want: "use: weight 0"},
		"a weight beyond the kernel's": {file: strings.Replace(service, " TCP_CHECK",
			" weight 70000\n TCP_CHECK",
			1), code: "weight-too-large", want: "none exceeds 65535"},
		"a group of one": {file: pair("") + strings.Replace(group, "BODY", "", 1),
			code: "single-member", want: "add the other instances", not: "delete"},
		"peers in strict mode": {file: "global_defs {\n vrrp_strict\n}\n" +
			pair(" unicast_peer {\n 10.0.0.12\n }"), code: "version-dependent",
			want: "delete vrrp_strict, on all routers"},
		"a list of peers for all directors": {file: pair(" unicast_src_ip 10.0.0.11\n unicast_peer {\n 10.0.0.11\n 10.0.0.12\n }"), code: "own-address",
			want: "prefix the line with @^d1", not: "delete"},
	} {
		src := Files{"k": c.file}
		_, ds := Parse("k", src, Options{ConfigID: "d1"})
		i := slices.IndexFunc(ds, func(d Diagnostic) bool { return d.Code == c.code })
		if i < 0 || !strings.Contains(ds[i].Hint, c.want) || c.not != "" && strings.Contains(ds[i].Hint,
			c.not) {
			t.Errorf("%s: want %q, never %q:\n%s", name, c.want, c.not, ds.Text(src))
		}
	}
	_, ds := Parse("k", Files{"k": pair("") + strings.Replace(group, "BODY", " notify_master /bin/true\n", 1)},
		Options{ConfigID: "d1"})
	if slices.ContainsFunc(ds, func(d Diagnostic) bool { return d.Code == "single-member" }) {
		t.Errorf("a group with scripts is not useless:\n%s", ds.Text(nil))
	}
}

// If unicast_src_ip was copied from another director, adding it to unicast_peer is no remedy.
func TestHintForSharedUnicastSource(t *testing.T) {
	const file = `vrrp_instance VI_1 {
		interface eth0
		virtual_router_id 51
		@d1 priority 150
		@d2 priority 100
		unicast_src_ip 10.0.0.1
		unicast_peer {
			10.0.0.2
		}
		virtual_ipaddress {
			10.0.0.100
		}
	}`
	_, ds := Render("k", Files{"k": file}, []string{"d1", "d2"})
	if got := ds.Text(nil); !strings.Contains(got, "@NAME unicast_src_ip") || strings.Contains(got, "add 10.0.0.1") {
		t.Error(got)
	}
}
