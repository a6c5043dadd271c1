package probe

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

func url(pattern string, options ...string) *config.URL {
	u := &config.URL{Options: options}
	u.Regex = config.Value[string]{V: pattern, Set: true}
	return u
}

// TestLikePCRE2 compares with grep -P, which is PCRE2 as keepalived has it: about bytes.
func TestLikePCRE2(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pages := []string{"ok", "a ok-12 é_b", "OK.A, b\tab,ba\x0b ", "aabb--{2} ]o."}
	for _, pattern := range []string{
		`o++k`, `a{1,2}+b`, `(?>o+)k`, `[[:alpha:]]+`, `^[[:alpha:]]+$`, `[[:^alpha:][:digit:]]-`,
		`[^[:print:]]`,
		`(?i)[[:^alpha:]]`, `[[:word:]]{3}`,
		`\Qok\E`, `\Qo.\E`, `[\Q]o\E]k`, `(?i)\QOK\E`, `\x6f\x{6b}\E`, `\o{157}k`, `o\Kk`, `\_`,
		`o\h*k`, `\h\H`, `[\h]o`, `\v`, `[^\V]`, `b\V+`, `o\N`, `k\R`, `\X-`,
		`(?P<n>o)k`, `(?P<n>a)(?P=n)`, `(?<n>b)\k{n}`, `(?'n'b)\g{n}`, `(a)\g1`, `(a)(?:x|(b))\g{-1}`,
		`(a)(?<n>b)\2`,
		`é`, `\xc3\xa9`, `^.{8}.\S_`, `[é]_`, `\bé`, `(?i)É`, `(*UTF8)^.{8}_`, `(*UTF)é`,
		`[]o]\.`, `[^]]o`, `[a-z-[k]]`, `[a[]b`, `a{,2}b`, `(?#[)b`, `(?<=o)k`, `(?<!x)ok`, `(o)(?(1)k)`,
		`(?x) o k`,
		`k$`, `\Aok\Z`,
	} {
		for _, page := range pages {
			grep := exec.Command("grep", "-Pzq", "--", pattern)
			grep.Stdin, grep.Env = strings.NewReader(page), append(os.Environ(), "LC_ALL=C")
			err := grep.Run()
			if grep.ProcessState == nil || grep.ProcessState.ExitCode() > 1 {
				t.Fatalf("grep -P %s: %v", pattern, err)
			}
			if got, no := match(url(pattern), page, regexLimit); no != nil || got != (err == nil) {
				t.Errorf("%s in %q: %v %v, grep says %v", pattern, page, got, no, err == nil)
			}
		}
	}
}

// A match is placed by bytes, whatever the pattern is about.
func TestRegexOffsets(t *testing.T) {
	for _, options := range [][]string{nil, {"utf"}} {
		for from, want := range map[int]bool{5: true, 6: false} {
			u := url("(?<=é)ok", options...)
			u.MinOffset.V, u.MaxOffset = from, config.Value[int]{V: 5, Set: true}
			if got, err := match(u, "é é"+"ok", regexLimit); err != nil || got != want {
				t.Errorf("%v from byte %d: %v %v", options, from, got, err)
			}
		}
	}
}

func TestPatternsThatMatchAStatusLine(t *testing.T) {
	for settings, want := range map[string]string{
		"regex OK": `"HTTP/1.1 200 OK", so any page passes`, "regex ok": "", "regex ^OK": "", "regex .": "",
		"regex ok;regex_options caseless":     "passes",
		"regex 200;regex_no_match":            "any page fails",
		"regex OK;regex_min_offset 200":       "",
		"regex Found":                         "",
		"regex Found;status_code 200 302-304": "HTTP/1.1 302 Found",
	} {
		text := "virtual_server 192.0.2.1 80 {;real_server 192.0.2.2 80 {;HTTP_GET {;url {;path /;" + settings + ";};};};};"
		cfg, _ := config.Parse("k", config.Files{"k": strings.ReplaceAll(text, ";", "\n")}, config.Options{})
		found := JudgePatterns(cfg)
		if want == "" && len(found) == 0 {
			continue
		}
		if want == "" || len(found) != 1 || found[0].Line != 6 || !found[0].Advice() ||
			!strings.Contains(found[0].Message, want) {
			t.Errorf("%s: want %q, got\n%s", settings, want, found.Text(nil))
		}
	}
}

// What the checks cannot use is an error on the line of the pattern, once for each line.
func TestJudgePatterns(t *testing.T) {
	for pattern, want := range map[string]string{
		`o(?R)?k`: "unrecognized grouping construct: (?R", `(?|(o)|(p))k`: "(?|",
		`(*COMMIT)ok`: "repetition operator",
		`[[:alfa:]]`:  "unterminated",
		`\x{100}`:     "hexadecimal", `(o)\g<1>`: `\g`, `[z-a]`: "reverse order", `ok++`: "",
	} {
		text := "virtual_server 192.0.2.1 80 {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\nreal_server 192.0.2.2 80 {\nHTTP_GET {\nurl {\npath /\nregex \"" +
			strings.ReplaceAll(pattern, `\`, `\\`) + "\"\n}\n}\n}\n}\n"
		cfg, _ := config.Parse("k", config.Files{"k": text}, config.Options{})
		found := JudgePatterns(cfg)
		switch {
		case want == "" && len(found) == 0:
		case want == "" || len(found) != 1 || found[0].Line != 9 || found[0].Severity != config.Error ||
			!strings.Contains(found[0].Message, want):
			t.Errorf("%s: want %q, got\n%s", pattern, want, found.Text(nil))
		}
	}
}
