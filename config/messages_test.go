package config

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// annotated has a place for a remark after each statement.
var annotated = []string{"vrrp_instance A {", "interface eth0", "virtual_router_id 1", "priority 100", "advert_int 1",
	"track_interface {", "eth1", "}", "nopreempt", "virtual_ipaddress {", "192.0.2.100", "192.0.2.101", "}",
	"garp_master_delay 3", "}"}

func mergeOne(text string) (string, Diagnostics) {
	return Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return Files{"k": text} })
}

// errorsOf lists the place and code of each error.
func errorsOf(ds Diagnostics) (list []string) {
	for _, d := range ds {
		if d.Severity == Error {
			list = append(list, fmt.Sprint(d.Line, ":", d.Column, " ", d.Code))
		}
	}
	return list
}

// A character in a // comment neither hides nor adds an error, and import decides as for its ASCII form.
func TestIndependentMistakesOnOneLine(t *testing.T) {
	mistakes := []func(line string) string{
		func(line string) string { return line },
		func(line string) string { return "x" + line },
		func(line string) string { return strings.Replace(line, " ", "= ", 1) },
		func(line string) string { return strings.Replace(line, " 1", " 1x", 1) },
		func(line string) string { return line + "\n" }, // the comment gets a line of its own
	}
	characters := []struct{ odd, ascii, code string }{
		{"，", ",", "lookalike-character"}, {"：", ":", "lookalike-character"}, {"。", ".", "lookalike-character"},
		{"（a）", "(a)", "lookalike-character"}, {"—", "-", "lookalike-character"}, {"！", ".", "lookalike-character"},
		{"＃", ".", "lookalike-character"}, {"｛a｝", "(a)", "lookalike-character"}, {"｝", ")", "lookalike-character"},
		{"\u3000", " ", ""}, {"\u00a0", " ", ""}, {" “a”", " a", ""},
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 600 {
		odd, ascii := slices.Clone(annotated), slices.Clone(annotated)
		c := characters[rnd.IntN(len(characters))]
		for _, k := range rnd.Perm(4)[:1+rnd.IntN(3)] {
			n := []int{3, 4, 8, 13}[k]
			line := mistakes[rnd.IntN(len(mistakes))](annotated[n]) + []string{" // ", " //", " /* "}[rnd.IntN(3)]
			odd[n], ascii[n] = line+"间隔"+c.odd+"秒", line+"time"+c.ascii+"s"
		}
		oddText, asciiText := strings.Join(odd, "\n"), strings.Join(ascii, "\n")
		got, want := Lint("k", Files{"k": oddText}, Options{}), Lint("k", Files{"k": asciiText}, Options{})
		got.RejectNew()
		reported := c.code == "" || slices.ContainsFunc(got, func(d Diagnostic) bool { return d.Code == c.code })
		if !reported || !slices.Equal(errorsOf(got), errorsOf(want)) {
			t.Fatalf("%s\ngives:\n%sbut its ASCII form gives:\n%s", oddText, got.Text(nil), want.Text(nil))
		}
		merged, got := mergeOne(oddText)
		mergedASCII, want := mergeOne(asciiText)
		if got.HasErrors() != want.HasErrors() || strings.Count(merged, "\n") != strings.Count(mergedASCII, "\n") {
			t.Fatalf("import of\n%s\ngives:\n%s%s\nbut its ASCII form gives:\n%s%s", oddText, got.Text(nil), merged,
				want.Text(nil), mergedASCII)
		}
	}
}

func TestLookalikeHidesOnlyItsOwnError(t *testing.T) {
	for _, c := range []struct {
		from, to, errors string
		refused          bool
	}{
		{"priority 100", "priorty １００", "4:1 unknown-keyword", false},
		{"priority 100", "＃ priority", "4:1 lookalike-character", false},
		{"priority 100", "priorty 100 ＃ high", "4:1 unknown-keyword", false},
		{"priority 100", "说明：优先级", "4:1 unknown-keyword", false},
		{"A {", "A－1 ｛", "1:21 lookalike-character", true},
	} {
		text := strings.Replace(strings.Join(annotated, "\n"), c.from, c.to, 1)
		ds := Lint("k", Files{"k": text}, Options{})
		_, found := mergeOne(text)
		if strings.Join(errorsOf(ds), ", ") != c.errors || found.HasErrors() != c.refused {
			t.Errorf("%s:\n%simport:\n%s", c.to, ds.Text(nil), found.Text(nil))
		}
	}
}

// Import reads braces as keepalived does, so it shows which VIP a stray brace costs.
func TestStrayBracesNameTheLostVIP(t *testing.T) {
	for n := 2; n < len(annotated)-1; n++ { // without the first lines, keepalived does not start
		for _, stray := range []string{" // see {VRID}", "\n// see {VRID}", " /* {a|b} */", " { x }", "\nfoo { x }", " // }"} {
			lines := slices.Clone(annotated)
			lines[n] += stray
			text := strings.Join(lines, "\n")
			merged, _ := mergeOne(text)
			cfg, _ := Parse("k", Files{"k": merged}, Options{})
			kept, said := len(cfg.Instances[0].VIPs), Lint("k", Files{"k": text}, Options{}).Text(nil)
			want := fmt.Sprintf("loses the rest of vrrp_instance A, including the VIP 192.0.2.%d", 100+kept)
			if kept < 2 && !strings.Contains(said, want) || kept == 2 && strings.Contains(said, "the VIP") {
				t.Errorf("line %q: keepalived keeps %d VIPs, but check says:\n%s", lines[n], kept, said)
			}
		}
	}
}

// Only the syntax tree reports a block after a setting or a list entry, so it must know each of them.
func TestNoStatementTakesStrayBlock(t *testing.T) {
	for i, r := range theRules() {
		if k := theSchema().Lookup(r.block, r.keyword); k != nil && k.IsBlock() != r.isBlock() {
			t.Errorf("rule %d and the schema disagree on whether %s is a block", i, r.keyword)
		} else if k != nil && r.each != nil && !k.Body.IsList && len(k.Body.Keywords) > 0 {
			t.Errorf("the schema does not know that %s is a list", r.keyword)
		}
	}
}

func TestUnmatchedBraceInComment(t *testing.T) {
	text := strings.Replace(strings.Join(annotated, "\n"), "nopreempt", "nopreempt // {", 1)
	ds := Lint("k", Files{"k": text}, Options{})
	if said := ds.Text(nil); ds.Count(Error) != 1 || !strings.Contains(said, "delete the {") {
		t.Error(said)
	}
}

func TestCommentAfterPassword(t *testing.T) {
	for value, changes := range map[string]bool{"abcdefg!": true, "a#bcdefghi": true, "abcdefgh!": false,
		"abcdefghi#j": false, `"abc"#old`: false, "abc // new!": false, "abc def!": false} {
		auth := "authentication {\nauth_type PASS\nauth_pass " + value + "\n}"
		text := strings.Replace(strings.Join(annotated, "\n"), "nopreempt", auth, 1)
		if said := Lint("k", Files{"k": text}, Options{}).Text(nil); strings.Contains(said, "comment-in-value") != changes {
			t.Errorf("%s:\n%s", value, said)
		}
	}
}

func TestStrictModeWarnsWheneverItDrops(t *testing.T) {
	for lines, drops := range map[string]bool{"": true, "accept": true, "version 3": true, "version 3\naccept": false,
		"no_accept": false, "accept\nstrict_mode off": false} {
		text := "global_defs { vrrp_strict }\n" + strings.Replace(strings.Join(annotated, "\n"), "nopreempt", lines, 1)
		cfg, ds := Parse("k", Files{"k": text}, Options{})
		if strings.Contains(ds.Text(nil), "drops all packets") != drops || cfg.Instances[0].StrictDrops() != drops {
			t.Errorf("%q:\n%s", lines, ds.Text(nil))
		}
	}
}

func TestUnicastCauseIsReportedOnce(t *testing.T) {
	for lines, want := range map[string]string{
		"unicast_src_ip 10.0.0.1\nunicast_peer {\n10.0.0.2\n10.0.0.3\n}": "a, b and c have the same unicast_src_ip",
		"@a unicast_src_ip 10.0.0.1\n@b unicast_src_ip 10.0.0.2\n@c unicast_src_ip 10.0.0.3\n" +
			"unicast_peer {\n@^a 10.0.0.1\n@^b 10.0.0.2\n}": "c gets no adverts from a and b",
		"@c mcast_dst_ip 224.0.0.19": "c and a send adverts to different multicast groups",
	} {
		var text string
		for n := range 1 + 2*strings.Count(want, "same") {
			text += fmt.Sprintf("vrrp_instance V%d {\ninterface eth0\nvirtual_router_id 1%[1]d\n@a priority 150\n"+
				"@b priority 100\n@c priority 50\n%s\nvirtual_ipaddress { 10.0.0.10%[1]d }\n}\n", n, lines)
		}
		_, ds := Render("k", Files{"k": text}, []string{"a", "b", "c"})
		ds = slices.DeleteFunc(ds, func(d Diagnostic) bool { return d.Severity == Info })
		if len(ds) != 1 || !strings.Contains(ds[0].Message, want) {
			t.Errorf("want only %q, got:\n%s", want, ds.Text(nil))
		}
	}
}
