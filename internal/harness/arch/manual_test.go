package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The pages for users stay within their budgets, are in the index, and leave history and tests to other pages.
func TestManualIsShort(t *testing.T) {
	const manualWords, changelogWords = 35000, 1500
	paths, err := filepath.Glob("../../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	index := readPage(t, "../../../README.md")
	words, release := len(strings.Fields(index)), regexp.MustCompile(`506b534|c5548a8c|25d85773|fa8ea598|e3c885d8|c2d9d1ed|fdc07796`)
	for _, path := range paths {
		text, name := readPage(t, path), filepath.Base(path)
		words += len(strings.Fields(text))
		if !strings.HasPrefix(text, "# ") { // only a link
			continue
		}
		if !strings.Contains(index, "(docs/"+name+")") {
			t.Errorf("README.md does not list %s", name)
		}
		if strings.Contains(text, "go test") || name != "compatibility.md" && release.MatchString(text) {
			t.Errorf("%s has a go test command or names a release by its commit", name)
		}
		if last := text[strings.LastIndex(text, "\n## "):]; !strings.HasPrefix(last, "\n## Limits\n") {
			t.Errorf("%s does not end with its limits", name)
		}
	}
	if words > manualWords {
		t.Errorf("the manual has %d words, want at most %d", words, manualWords)
	}
	if n := len(strings.Fields(readPage(t, "../../../CHANGELOG.md"))); n > changelogWords {
		t.Errorf("the changelog has %d words, want at most %d", n, changelogWords)
	}
}

// Links from outside name the sections of follow-a-service.md. Each leads on, and TestLinks follows it.
func TestSplitPageKeepsAnchors(t *testing.T) {
	leadsOn := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(readPage(t, "../../../docs/follow-a-service.md"), -1) {
		for at := range headings(m[0]) {
			leadsOn[at] = link.MatchString(m[0])
		}
	}
	for at := range strings.FieldsSeq(`a-vip-for-a-service clients-that-wait built-in-checks
		a-databases-primary patroni redis-and-valkey postgresql-without-a-failover-manager scripts order-of-notify-scripts
		shutdown-and-background-programs shared-variables limits`) {
		if !leadsOn[at] {
			t.Errorf("follow-a-service.md#%s is gone, or has no link to its new place", at)
		}
	}
}

// The messages, units and examples of the releases name these pages and sections.
func TestReleasedPageNames(t *testing.T) {
	for name := range strings.FieldsSeq(`automation backup compatibility directors etcd events examples/nginx-vip
		examples/patroni examples/postgres from-keepalived incidents install keywords operate pairs problems security
		simulator split-brain`) {
		readPage(t, "../../../docs/"+name+".md")
	}
	for name, section := range map[string]string{"incidents": "Rejoin a director", "security": "Other users of a director"} {
		if !headings(readPage(t, "../../../docs/"+name+".md"))[anchor(section)] {
			t.Errorf("%s.md has no section %q", name, section)
		}
	}
}
