package arch

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var lookedAt = flag.Bool("looked-at", false,
	"the Chinese pages say what the English ones say now: note that in docs/zh")

// of marks in a Chinese page which English section a part is about, and how that read then.
var of = regexp.MustCompile(`<!-- of ([a-z-]+\.md)#(\S+) ([0-9a-f]{8}) -->`)

// TestChinesePages: when a section of the English manual has changed, somebody looks at what the
// Chinese one says about it, and then runs this test with -looked-at.
func TestChinesePages(t *testing.T) {
	english := map[string]map[string]string{}
	for _, name := range []string{"install.md", "operate.md", "incidents.md"} {
		text, err := os.ReadFile(filepath.Join("../../../docs", name))
		if err != nil {
			t.Fatal(err)
		}
		english[name] = sections(string(text))
	}
	pages, err := filepath.Glob("../../../docs/zh/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal("no pages", err)
	}
	met := map[string]bool{}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		new := of.ReplaceAllStringFunc(string(text), func(mark string) string {
			m := of.FindStringSubmatch(mark)
			now, ok := english[m[1]][m[2]]
			met[m[1]+"#"+m[2]] = true
			switch {
			case !ok:
				t.Errorf("%s: docs/%s has no section #%s any more", page, m[1], m[2])
			case now != m[3] && !*lookedAt:
				t.Errorf("%s: docs/%s#%s has changed: see that the Chinese text is still true, then go test ./internal/harness/arch -run TestChinesePages -looked-at",
					page, m[1], m[2])
			}
			return fmt.Sprintf("<!-- of %s#%s %s -->", m[1], m[2], now)
		})
		if *lookedAt {
			if err := os.WriteFile(page, []byte(new), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, list := range english {
		for at := range list {
			if !met[name+"#"+at] {
				t.Errorf("docs/%s#%s is in no page of docs/zh", name, at)
			}
		}
	}
}

// output is what commands print, which differs from run to run.
var output = regexp.MustCompile(`(?m)^    (?:[^a-z$]|[a-z][a-z0-9]*[^a-z0-9#]).*$`)

// sections are hashes of a page's sections by their anchors. Neither wrapping nor outputs count.
func sections(page string) map[string]string {
	out := map[string]string{}
	page = fenced.ReplaceAllString(page, "")
	at := heading.FindAllStringSubmatchIndex(page, -1)
	for i, m := range at {
		end := len(page)
		if i+1 < len(at) {
			end = at[i+1][0]
		}
		text := strings.Join(strings.Fields(output.ReplaceAllString(page[m[0]:end], "")), " ")
		out[anchor(page[m[2]:m[3]])] = fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:8]
	}
	return out
}
