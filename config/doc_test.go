package config

import (
	"cmp"
	stdflag "flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"quorate/config/internal/schema"
)

const keywordsMD = "../docs/reference/keywords.md"

// docs/reference/keywords.md is made from the tables the reader works with, so it cannot say anything
// else than the reader does. go test ./config -run TestKeywordsDocument -rewrite makes it anew.
func TestKeywordsDocument(t *testing.T) {
	want := keywordsDocument()
	if f := stdflag.Lookup("rewrite"); f != nil && f.Value.String() == "true" {
		if err := os.WriteFile(keywordsMD, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(keywordsMD)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("docs/reference/keywords.md is not what the tables say: go test ./config -run TestKeywordsDocument -rewrite\n%s",
			firstDifference(string(got), want))
	}
	// Every keyword path of the table has its line.
	block := ""
	have := map[string]bool{}
	for line := range strings.Lines(want) {
		if h, ok := strings.CutPrefix(line, "## "); ok {
			block = strings.Trim(strings.TrimSpace(h), "`")
		}
		if cell, ok := strings.CutPrefix(line, "| `"); ok {
			have[block+" "+cell[:strings.IndexByte(cell, '`')]] = true
		}
	}
	rows := 0
	schema.EachRow(func(f []string) {
		if f[0] == "(cli)" {
			return // flags of the daemon
		}
		if f[0] == "(parser)" {
			if !strings.Contains(want, "| `"+f[1]+"` |") {
				t.Errorf("keywords.tsv has the directive %s, the document has not", f[1])
			}
			return
		}
		rows++
		if block := heading(f[0]); !have[block+" "+f[1]] {
			t.Errorf("keywords.tsv has %s %s, the document has not", block, f[1])
		}
	})
	if rows < 600 {
		t.Errorf("only %d rows", rows)
	}
}

func heading(block string) string {
	if block == "" {
		return "top level"
	}
	return block
}

const keywordsIntro = `# keepalived.conf keywords

<!-- Generated from keywords.tsv, values.tsv and feature.go in config/internal/schema:
     go test ./config -run TestKeywordsDocument -rewrite -->

quorate parses and validates every keyword of keepalived 2.2.7 to 2.4.3. This page lists each keyword and whether
it is supported. [configuration.md](../configuration.md) explains the keywords that only quorate has.

| status | meaning |
|---|---|
| supported | The keyword has the same effect as in keepalived. |
| ignored by design | The keyword has no effect, and none is planned. A warning gives the reason. |
| not implemented, ignored | The keyword has no effect yet. A warning says what happens instead. |
| same as block | The keyword has the status of the block or line that contains it. |

The keyword tables have these other columns:

| column | meaning |
|---|---|
| value | What follows the keyword. |
| default | The value if the keyword is absent. RS is the real_server and VS is the virtual_server. "global" refers to global_defs. "(reported)" means that omitting the keyword causes a warning. |
| inherited from | The setting that supplies the default. |
| tier | Tiers 1 and 2 change a director's behavior. Tier 3 is rarely used or cosmetic. |
| in 2.2.7 | Whether keepalived 2.2.7, the version in Debian 12, has the keyword. |
`

var lossWords = map[schema.Loss]string{schema.Harmless: "harmless", schema.Noticeable: "noticeable",
	schema.Unsafe: "unsafe"}

const lossLegend = `
| loss | what can happen without the keyword |
|---|---|
| harmless | Clients, peers and other programs see no difference that matters. |
| noticeable | A script or a monitoring tool may miss something, or timing may differ under load. |
| unsafe | An election may end differently, or traffic may stop. A switch from keepalived is refused for such a file. |
`

func keywordsDocument() string {
	var b strings.Builder
	b.WriteString(keywordsIntro)
	b.WriteString("\n# Unsupported features\n\nIf a keyword is unsupported, its status names one of these features in parentheses. " +
		"All other features are supported.\n" + lossLegend + "\n| feature | status | loss | note |\n|---|---|---|---|\n")
	for _, f := range schema.Features {
		if !f.Done {
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", f.Name, featureStatus(f),
				strings.TrimSuffix(lossWords[f.Loss]+" if "+f.When, " if "), cell(f.Why))
		}
	}
	b.WriteString("\n# Keywords by block\n\nA heading in parentheses, such as `(route line)`, refers to the options of a single line.\n")
	for _, p := range theSchema().Blocks {
		fmt.Fprintf(&b, "\n## `%s`\n\n| keyword | value | default | inherited from | tier | in 2.2.7 | status |\n"+
			"|---|---|---|---|---|---|---|\n", heading(p.Path))
		for _, name := range p.Order {
			k := p.Keywords[name]
			status := "same as block"
			if k.Feature != nil {
				if status = featureStatus(k.Feature); !k.Feature.Done {
					status += " (" + k.Feature.Name + "), " + lossWords[k.Feature.Loss]
				}
			}
			in227, tier := k.In227, fmt.Sprint(k.Tier)
			if in227 == "" {
				in227, tier = "[quorate only](../configuration.md#"+strings.ToLower(ownSection(k))+")", ""
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s | %s |\n", name, cell(valueText(k)), cell(k.Default),
				cell(k.Inherits), tier, in227, status)
		}
	}
	b.WriteString("\n# File syntax\n\nAll of keepalived's file syntax is supported.\n\n" +
		"| directive | form | meaning |\n|---|---|---|\n")
	schema.EachRow(func(f []string) {
		if f[0] == "(parser)" {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f[1], cell(f[2]), cell(f[5]))
		}
	})
	b.WriteString("\n# Obsolete keywords\n\n" +
		"Old files and tutorials contain keywords that keepalived has removed, renamed or never had. quorate warns about\n" +
		"them and suggests a replacement, except for `nat_mask`, which it ignores silently. A keyword with an empty\n" +
		"\"treated as\" column has no effect.\n\n| keyword | block | treated as | replacement |\n|---|---|---|---|\n")
	for _, o := range schema.ObsoleteWords {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", o.Word, strings.ReplaceAll(o.Blocks, " ", ", "),
			cell(o.ReadAs), cell(o.Modern))
	}
	return b.String()
}

// valueText describes the value of a keyword. Values with a grammar of their own are shown as
// keywords.tsv writes them.
func valueText(k *schema.Keyword) string {
	v := schema.ParseSpec(k.Value)
	kind, decimals, _ := strings.Cut(v.Name, "/")
	bounds := v.Param(0) + " to " + v.Param(1)
	text := k.Args
	if text == "-" {
		text = ""
	}
	switch kind {
	case "flag":
		text = "none"
	case "bool":
		text = "on or off"
	case "ips":
		text = "IP..."
	case "int":
		text = bounds
	case "one", "onei":
		text = strings.Join(v.Params, " or ")
	case "secs", "ms":
		text = bounds + " " + strings.Replace(kind, "secs", "s", 1)
		if decimals != "0" {
			text += ", up to " + decimals + " decimals"
		}
		if v.Param(2) != "" {
			text += ", or " + v.Param(2)
		}
	case "ints", "weight", "track", "extraif", "lockint":
		return text + " (" + bounds + ")"
	default:
		if k.IsBlock() {
			return cmp.Or(text, "block")
		}
		// The keywords that only quorate has are not in keywords.tsv.
		return cmp.Or(text, strings.ToUpper(k.Value))
	}
	if v.Optional {
		text += " (optional)"
	}
	return text
}

func featureStatus(f *schema.Feature) string {
	switch {
	case f.Done:
		return "supported"
	case f.Never:
		return "ignored by design"
	}
	return "not implemented, ignored"
}

func cell(s string) string { return strings.ReplaceAll(s, "|", "\\|") }
