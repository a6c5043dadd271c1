package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/config/internal/schema"
)

var (
	pageHeading = regexp.MustCompile(`(?m)^#{2,3} (.+)\n`)
	pageExample = regexp.MustCompile("(?ms)^```\n(.*?)^```$")
)

// configurationSections returns the text under each heading of docs/configuration.md.
func configurationSections(t *testing.T) map[string]string {
	page, err := os.ReadFile("../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	sections, texts := map[string]string{}, pageHeading.Split(string(page), -1)
	for n, h := range pageHeading.FindAllStringSubmatch(string(page), -1) {
		sections[h[1]] = texts[n+1]
	}
	return sections
}

// ownSection is the heading under which a keyword that keepalived lacks is described.
func ownSection(k *schema.Keyword) string {
	block := k.Block[strings.LastIndexByte(k.Block, '.')+1:]
	if schema.InBGP(k.Block) && !k.IsBlock() || block == "vrrp_script" && k.IsBlock() {
		return block
	}
	if check := theSchema().Lookup("virtual_server.real_server", block); check != nil && check.In227 == "" {
		return block
	}
	return k.Name
}

// Every keyword that keepalived lacks has a section with its syntax and its default, and an example
// uses it. The settings of a check that keepalived lacks are listed in that check's section or under
// real_server, and those of bgp and neighbor in their sections.
func TestOwnKeywordsAreDocumented(t *testing.T) {
	sections, seen := configurationSections(t), 0
	var examples []string
	for _, text := range sections {
		examples = append(examples, pageExample.FindAllString(text, -1)...)
	}
	for _, p := range theSchema().Blocks {
		block := p.Path[strings.LastIndexByte(p.Path, '.')+1:]
		for _, name := range p.Order {
			if p.Keywords[name].In227 != "" {
				continue
			}
			seen++
			if ownSection(p.Keywords[name]) != name {
				text := sections[block]
				if strings.HasSuffix(block, "_CHECK") {
					text += sections["real_server"]
				}
				if !strings.Contains(text, "`"+name+"`") {
					t.Errorf("the section %s does not list %s", block, name)
				}
				continue
			}
			text := sections[name]
			if !strings.Contains(text, "Syntax: `"+name) || !strings.Contains(text, "Default:") {
				t.Errorf("%s (in %s) has no section with its syntax and default", name, heading(p.Path))
			}
			if strings.Count(p.Path, ".") > 1 && !strings.Contains(text, "`"+block+"`") {
				t.Errorf("the section %s does not say that it applies to %s", name, block)
			}
			if !slices.ContainsFunc(examples, regexp.MustCompile(`(?m)^ *`+name+`\b`).MatchString) {
				t.Errorf("%s has no example", name)
			}
		}
	}
	if seen < 50 {
		t.Errorf("only %d keywords", seen)
	}
}

// Every example parses without errors or warnings, apart from the one that keepalived lacks a keyword.
func TestConfigurationExamples(t *testing.T) {
	seen := 0
	for name, text := range configurationSections(t) {
		for _, m := range pageExample.FindAllStringSubmatch(text, -1) {
			seen++
			file := completeExample(m[1])
			_, ds := Parse("k.conf", Files{"k.conf": file}, Options{ConfigID: "d1"})
			for _, d := range ds {
				if d.Severity != Info && d.Code != "not-in-keepalived" {
					t.Errorf("%s: %s\n%s", name, d.Message, file)
				}
			}
		}
	}
	if seen < 7 {
		t.Errorf("only %d examples", seen)
	}
}

// completeExample replaces "..." with the required settings, and adds the blocks that examples refer to.
func completeExample(text string) string {
	for _, b := range [][2]string{
		{"vrrp_instance VI_WEB", "interface eth0\npriority 100\nvirtual_router_id 51\nvirtual_ipaddress {\n192.0.2.80\n}"},
		{"vrrp_instance VI_DB", "interface eth0\npriority 100\nvirtual_router_id 52\nvirtual_ipaddress {\n192.0.2.70\n}"},
		{"virtual_server 192.0.2.80", "lb_algo wrr\nlvs_method DR\nprotocol TCP\nreal_server 192.0.2.81 80 {\nTCP_CHECK {\n}\n}"},
	} {
		switch header, body := b[0], b[1]; {
		case strings.HasPrefix(text, header):
			text = strings.Replace(text, "...", body, 1)
		case strings.HasPrefix(header, "virtual_server"):
			text += header + " 80 {\n" + body + "\n}\n"
		default:
			text += header + " {\n" + body + "\n}\n"
		}
	}
	return text
}
