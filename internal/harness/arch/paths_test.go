package arch

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pathInText matches an absolute path, or a relative one that begins with "..". It does not match the end of a URL,
// or what follows a variable.
var pathInText = regexp.MustCompile(`(?:^|[\s"'` + "`" + `(=])((?:\.\./|/)[\w.-]+(?:/[\w.-]+)*)`)

// systemDirs are the top-level directories whose content is the same on every machine, or belongs to the product.
var systemDirs = []string{"bin", "dev", "etc", "lib", "opt", "proc", "run", "sbin", "sys", "usr", "var"}

// foreignPaths returns the paths in a file's text that exist only on some developer's machine. files lists the tree.
func foreignPaths(file, text string, files map[string]bool) (found []string) {
	for _, match := range pathInText.FindAllStringSubmatch(text, -1) {
		name := strings.TrimRight(match[1], ".")
		top, _, _ := strings.Cut(strings.TrimLeft(name, "./"), "/")
		if slices.Contains(systemDirs, top) {
			continue
		}
		leavesTree := strings.HasPrefix(name, "../") && strings.HasPrefix(path.Join(path.Dir(file), name), "../")
		if leavesTree || path.IsAbs(name) && inSomeCheckout(name, files) {
			found = append(found, name)
		}
	}
	return found
}

// inSomeCheckout reports whether an absolute path leads to sources: to a file of this tree below another directory,
// or to a Go or Markdown file of another tree.
func inSomeCheckout(name string, files map[string]bool) bool {
	parts := strings.Split(name, "/")[1:]
	if files[name[1:]] { // the program puts the tree's root in front of it
		return false
	}
	for i := 1; i < len(parts)-1; i++ {
		if files[path.Join(parts[i:]...)] {
			return true
		}
	}
	return len(parts) > 2 && slices.Contains([]string{".go", ".md"}, path.Ext(name))
}

// The project stands alone, whatever machine it was built on.
func TestNoForeignPaths(t *testing.T) {
	files := map[string]bool{}
	for _, f := range tracked(t) {
		files[f] = true
	}
	here := regexp.MustCompile(`(^|[^\w./-])` + regexp.QuoteMeta(root(t)) + `\b`)
	nested := filepath.Dir(root(t)) != "/" // a name such as "/src" is also used for other things
	for f := range files {
		text, err := os.ReadFile(filepath.Join(root(t), f))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range foreignPaths(f, string(text), files) {
			t.Errorf("%s mentions %s: use a path inside the tree, or copy what is needed into testdata", f, name)
		}
		if nested && here.Match(text) {
			t.Errorf("%s mentions the place of this checkout, %s", f, root(t))
		}
	}
}

func TestForeignPaths(t *testing.T) {
	files := map[string]bool{"docs/install.md": true, "scripts/test": true}
	// With "|" for "/", so that this file passes the test above.
	for text, foreign := range map[string]bool{
		"run |home|carol|quorate|scripts|test.":    true,
		`open("|build|scripts|test")`:              true,
		"see `|data|notes|facts|vrrp.md`":          true,
		"[design](..|..|notes|design.txt)":         true,
		"[install](..|README.md)":                  false,
		`repository + "|docs|install.md"`:          false,
		"|usr|share|doc|quorate|docs|install.md":   false,
		"https:||example.com|tree|docs|install.md": false,
		"GET |api|v1|status, $DIR|x|scripts|test":  false,
	} {
		if got := foreignPaths("docs/page.md", strings.ReplaceAll(text, "|", "/"), files); len(got) > 0 != foreign {
			t.Errorf("%s: found %q", text, got)
		}
	}
}
