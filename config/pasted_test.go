package config

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config/internal/diag"
)

const beforePasting = `! director 1
vrrp_instance A {
    interface eth0
    virtual_router_id 5
    priority 100

    virtual_ipaddress {
        10.9.0.100/24 # one` + "\u00a0" + `two
        10.9.0.101
    }
    virtual_ipaddress_excluded {
        2001:db8::5
    }
}
`

func mapLines(text string, f func(n int, line string) string) string {
	var b strings.Builder
	n := 0
	for line := range strings.Lines(text) {
		n++
		b.WriteString(f(n, line))
	}
	return b.String()
}

func numberLines(format, text string) string {
	return mapLines(text, func(n int, line string) string { return fmt.Sprintf(format, n, line) })
}

func indentWith(spaces string) string {
	return strings.ReplaceAll(beforePasting, "    ", spaces)
}

// onlyError returns the single error that check, check --nodes and import all report for text.
func onlyError(t *testing.T, text string) Diagnostic {
	t.Helper()
	files := Files{"k": text}
	ds := Lint("k", files, Options{ConfigID: "d1"})
	if len(ds) != 1 || !ds.HasErrors() {
		t.Fatalf("want one error, got:\n%s", ds.Text(files))
	}
	merged, found := Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return files })
	if merged != "" || len(found) != 1 || found[0].Message != ds[0].Message || found[0].Hint != ds[0].Hint {
		t.Errorf("import reports:\n%s\nand writes:\n%s", found.Text(files), merged)
	}
	if _, found := Render("k", files, []string{"d1", "d2"}); len(found) != 1 {
		t.Errorf("for two directors:\n%s", found.Text(files))
	}
	return ds[0]
}

func TestSuggestedCommandRepairsPastedFiles(t *testing.T) {
	for name, text := range map[string]string{
		"cat -n":             numberLines("%6d\t%s", beforePasting),
		"space":              numberLines("%3d %s", beforePasting),
		"dot":                numberLines("%d. %s", beforePasting),
		"grep -n":            numberLines("%d:%s", beforePasting),
		"pipe":               numberLines("%3d | %s", beforePasting),
		"pipe, trimmed":      strings.ReplaceAll(numberLines("%3d | %s", beforePasting), " \n", "\n"),
		"parenthesis":        numberLines("%d) %s", beforePasting),
		"box drawing":        numberLines("%3d │ %s", beforePasting),
		"number and U+00A0":  numberLines("%2d\u00a0%s", beforePasting),
		"full-width braces":  strings.NewReplacer("{", "｛", "}", "｝").Replace(beforePasting),
		"full-width {":       strings.ReplaceAll(beforePasting, "{", "｛"),
		"full-width }":       strings.ReplaceAll(beforePasting, "}", "｝"),
		"glued":              numberLines("%d%s", beforePasting),
		"glued and aligned":  numberLines("%3d%s", beforePasting),
		"alternating":        numberLines("%d\n%s", beforePasting),
		"column":             numberLines("%d\n%.0s", beforePasting) + beforePasting,
		"no-break spaces":    indentWith("\u00a0\u00a0 \u00a0"),
		"several characters": indentWith("\u3000\u200b \u00a0\u2002"),
	} {
		t.Run(name, func(t *testing.T) { checkRepair(t, text, beforePasting) })
	}
	t.Run("between words", func(t *testing.T) {
		clean := strings.ReplaceAll(beforePasting, "\u00a0", " ")
		checkRepair(t, strings.ReplaceAll(clean, " ", "\u00a0"), clean)
	})
}

func checkRepair(t *testing.T, text, want string) {
	t.Helper()
	hint := onlyError(t, text).Hint
	_, args, ok := strings.Cut(hint, ": sed ")
	if !ok {
		t.Fatalf("no command in %q", hint)
	}
	command := "sed " + args
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "FILE"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, locale := range []string{"C", "C.UTF-8"} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command+" && cat NEW")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "LC_ALL="+locale)
		if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("LC_ALL=%s %s: %v\n%s", locale, command, err, got)
		}
	}
}

func TestNoCommandForAmbiguousFiles(t *testing.T) {
	flat := indentWith("")
	for name, text := range map[string]string{
		"numbers glued to addresses": numberLines("%d%s", flat),
		"slash as separator":         numberLines("%d / %s", beforePasting),
		"unnumbered addresses":       numberLines("%d.%s", "a\nb\nc\n") + flat,
	} {
		if d := onlyError(t, text); d.Code != diag.CodeLineNumbers || strings.Contains(d.Hint, "sed") {
			t.Errorf("%s: %s, hint: %s", name, d, d.Hint)
		}
	}
}

func TestImportRefusesDamagedSyntax(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"A {", "A ｛", "U+FF5B"},
		{"priority 100", "priority\u00a0100", "U+00A0"},
		{"priority", "prio\u200brity", "U+200B"},
		{"    priority", "5   priority", `unknown keyword "5"`},
	} {
		files := Files{"k": strings.Replace(beforePasting, c.from, c.to, 1)}
		text, ds := Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return files })
		if text != "" || len(ds) != 1 || !strings.Contains(ds.Errors(), c.want) {
			t.Errorf("%q: %s%s", c.to, ds.Text(files), text)
		}
	}
}

func TestImportReadsIncludedListOfNumberedNames(t *testing.T) {
	files := Files{"k": "global_defs {\nnotification_email {\ninclude to\n}\n}\n" + beforePasting,
		"to": "1@example.net\n2@example.net\n3@example.net\n"}
	text, ds := Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return files })
	if ds.HasErrors() || !strings.Contains(text, "3@example.net") {
		t.Errorf("%s%s", ds.Text(nil), text)
	}
}

func TestUnlistedFindingsInLargeFiles(t *testing.T) {
	var b strings.Builder
	for i := range diag.MaxPerCode + 40 {
		fmt.Fprintf(&b, "include missing%d\n", i)
	}
	ds := Lint("k", Files{"k": b.String() + beforePasting}, Options{})
	if len(ds) != diag.MaxPerCode+1 || ds[diag.MaxPerCode:].Count(Warning) != 40 || ds.Count(Warning) != diag.MaxPerCode+40 {
		t.Errorf("%d warnings:\n%s", ds.Count(Warning), ds.Text(nil))
	}
}

func TestPastedBracesInValuesGetNoCommand(t *testing.T) {
	for _, line := range []string{`notify "/bin/echo ｛ ｝"`, "authentication {\nauth_pass a｛b\n}"} {
		text := strings.Replace(strings.ReplaceAll(beforePasting, "{", "｛"), "priority 100", line, 1)
		if d := onlyError(t, text); d.Code != diag.CodeLookalike || strings.Contains(d.Hint, "sed") {
			t.Errorf("%s: %s, hint: %s", line, d, d.Hint)
		}
	}
}

func importText(t *testing.T, conf string) (string, Diagnostics) {
	t.Helper()
	text, ds := Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return Files{"k": conf} })
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	return text, ds
}

func TestImportWritesOneCommentPerLine(t *testing.T) {
	for line, want := range map[string]string{
		"10.9.0.101 // old dev eth1": "keepalived uses 10.9.0.101 dev eth1)\n        10.9.0.101 dev eth1\n",
		"10.9.0.101 // old dev":      "(ignored by keepalived: ",
	} {
		text, ds := importText(t, strings.Replace(beforePasting, "10.9.0.101", line, 1))
		if len(ds) != 1 || strings.Count(text, "# 10.9.0.101") != 1 || !strings.Contains(text, "# "+line+" ") ||
			!strings.Contains(text, want) {
			t.Errorf("%s%s", ds.Text(nil), text)
		}
	}
}

func serviceWith(lines string) string {
	return "virtual_server 192.0.2.1 80 {\nlb_kind DR\nprotocol TCP\n" + lines +
		"\nreal_server 192.0.2.2 80 {\nTCP_CHECK {\n}\n}\n}\n"
}

func TestImportExplainsBraceOfUnknownBlock(t *testing.T) {
	text, ds := importText(t, serviceWith("lb_algo rr\n// real_server 192.0.2.3 80 {\n// weight 1\n// }"))
	for _, want := range []string{diag.HintComments,
		"mistakes its } for the end of the virtual_server block",
		"the } at k:7:4 has already closed the virtual_server block"} {
		if !strings.Contains(text, want) || !strings.Contains(ds.Text(nil), want) {
			t.Errorf("no %q in:\n%s%s", want, ds.Text(nil), text)
		}
	}
}

func TestImportHintsAtSemicolon(t *testing.T) {
	for _, line := range []string{"lb_algo wrr;", "lvs_sched wrr;"} {
		// The first service really has no scheduler.
		_, ds := importText(t, strings.Replace(serviceWith(""), "192.0.2.1", "192.0.2.9", 1)+serviceWith(line))
		if len(ds) != 3 || ds[0].Hint != "add: lb_algo wlc" || !strings.Contains(ds[1].Hint, diag.HintSemicolon) ||
			!strings.Contains(ds[2].Hint, diag.HintSemicolon) {
			t.Errorf("%s:\n%s", line, ds.Text(nil))
		}
	}
}

func TestPastedBlockCommentOnOneLine(t *testing.T) {
	for lines, want := range map[string]bool{"/* weight 3 */": false, "/*weight*/": false, "/* old\nweight 3\n*/": true} {
		conf := serviceWith("lb_algo rr\n" + lines)
		text, _ := importText(t, conf)
		for _, out := range []string{text, Lint("k", Files{"k": conf}, Options{}).Text(nil)} {
			if strings.Contains(out, diag.HintBlockComment) != want {
				t.Errorf("%q:\n%s", lines, out)
			}
		}
	}
}
