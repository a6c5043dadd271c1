package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#{1,6} +(.+?) *$`)
	fenced  = regexp.MustCompile("(?ms)^```.*?^```$")
)

// TestLinks: every link from one page to another leads to a file and, with a #, to a heading.
func TestLinks(t *testing.T) {
	anchors := map[string]map[string]bool{} // by file
	read := func(path string) map[string]bool {
		if anchors[path] == nil {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil
			}
			anchors[path] = headings(string(text))
		}
		return anchors[path]
	}
	found := 0
	for _, page := range pages(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(fenced.ReplaceAllString(string(text), ""), -1) {
			file, at, _ := strings.Cut(m[1], "#")
			if strings.Contains(file, "://") {
				continue
			}
			found++
			to := filepath.Join(filepath.Dir(page), file)
			if file == "" {
				to = page
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: %s leads nowhere", page, m[1])
			} else if at != "" && !read(to)[at] {
				t.Errorf("%s: %s has no heading for #%s", page, to, at)
			}
		}
	}
	if found < 50 {
		t.Errorf("only %d links found", found)
	}
}

// TestProseIsWrapped: pages are read in terminals and in differences, too.
func TestProseIsWrapped(t *testing.T) {
	const columns = 122
	for _, page := range pages(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		code := false
		for n, line := range strings.Split(string(text), "\n") {
			code = code != strings.HasPrefix(line, "```")
			if code || strings.HasPrefix(line, "|") || strings.HasPrefix(line, "    ") ||
				strings.HasPrefix(line, "#") || strings.HasPrefix(line, "![") ||
				strings.HasPrefix(line, "<!--") {
				continue
			}
			if c := utf8.RuneCountInString(line); c > columns {
				t.Errorf("%s:%d has %d columns, write %d at most", page, n+1, c, columns)
			}
		}
	}
}

// pages are the files with documentation, but for what a test writes.
func pages(t *testing.T) (out []string) {
	t.Helper()
	for _, pattern := range []string{"*.md", "*/README.md", "docs/*.md", "docs/*/*.md"} {
		list, err := filepath.Glob(filepath.Join("../../..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range list {
			if filepath.Base(p) != "keywords.md" {
				out = append(out, p)
			}
		}
	}
	return out
}

// headings are the anchors of a page, as code hosting sites make them.
func headings(text string) map[string]bool {
	out := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		out[anchor(link.ReplaceAllString(m[1], "]"))] = true // of a link, only the text counts
	}
	return out
}

func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}
