package deploy

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// sh runs shell commands that must succeed, and returns their output. args become $1, $2 and so on.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("bash", append([]string{"-ec", script, "bash"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// testReferences checks that the package has every file that one of its files names.
func testReferences(t *testing.T, deb string) {
	testenv.Need(t, "dpkg-deb")
	root := t.TempDir()
	sh(t, `dpkg-deb -x "$1" "$2"; gunzip -r "$2/usr/share/man"`, deb, root)
	const doc = "/usr/share/doc/quorate/"
	references := []struct {
		kind, in, pattern string
		target            func(from string, match []string) string // may be a glob
		found             int
	}{
		{kind: "link", in: `\.md$`, pattern: `\]\(([^)\s#:]+)[)#]`,
			target: func(from string, m []string) string { return path.Join(path.Dir(from), m[1]) }},
		{kind: "page or example", pattern: `(?:^|[^\w/.(-])((?:docs|examples)/[\w/*-]+\.(?:md|conf|sh))`,
			target: func(_ string, m []string) string { return doc + m[1] }},
		{kind: "installed path", pattern: `/usr/(?:share/(?:doc/)?quorate(?:[\w/.-]*\w)?|sbin/cluster(?:d|bgp)|bin/cluster\w+)`,
			target: func(_ string, m []string) string { return m[0] }},
		{kind: "script of an example", in: `/examples/.*\.conf$`, pattern: `/etc/keepalived/([\w-]+\.sh)`,
			target: func(_ string, m []string) string { return doc + "examples/" + m[1] }},
		{kind: "man page", in: `/systemd/|/man/`,
			pattern: `(?:man:|\\fB|\.BR? )((?:cluster|quorate)(?:\w|\\?-)*)(?:\\f[PR])? ?\((\d)\)`,
			target: func(_ string, m []string) string {
				return "/usr/share/man/man" + m[2] + "/" + strings.ReplaceAll(m[1], `\`, "") + "." + m[2]
			}},
		{kind: "unit", in: `/systemd/|/install\.md$`, pattern: `(?:clusterd|quorate-\w+)\.(?:service|timer)\b`,
			target: func(_ string, m []string) string { return "/usr/lib/systemd/system/" + m[0] }},
	}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		// The changelog names files of old releases, and the licences those of other projects.
		if err != nil || d.IsDir() || regexp.MustCompile(`bin/|\.(png|gz)$|/copyright$`).MatchString(name) {
			return err
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		for i, r := range references {
			if !regexp.MustCompile(r.in).MatchString("/"+name) || d.Name() == "CHANGELOG.md" && r.kind != "link" {
				continue
			}
			for _, m := range regexp.MustCompile("(?m)"+r.pattern).FindAllStringSubmatch(string(text), -1) {
				references[i].found++
				to := r.target("/"+name, m)
				if found, _ := filepath.Glob(root + to); len(found) == 0 {
					t.Errorf("/%s names %s (%s), which is not in the package: add it in packaging/tree.go",
						name, to, r.kind)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range references {
		if t.Logf("%s: %d references", r.kind, r.found); r.found == 0 {
			t.Errorf("the pattern for %q matches nothing", r.kind)
		}
	}
	sh(t, `for script in "$1"/examples/*.sh; do test -x "$script"; done`, root+doc)
}

// testFormats checks that the deb, the rpm and the tar archive have the same files, and that the
// packages use no feature that is newer than Debian 10's dpkg 1.19 or RHEL 8's rpm 4.14.
func testFormats(t *testing.T, deb, rpm, tar string) {
	testenv.Need(t, "dpkg-deb", "rpm", "ar")
	files := func(list string) map[string]bool {
		set := map[string]bool{}
		for name := range strings.FieldsSeq(strings.Replace(list, "zsh/site-functions/_", "zsh/vendor-completions/_", 1)) {
			if !strings.HasSuffix(name, "/") {
				set[path.Join("/", name)] = true
			}
		}
		return set
	}
	want := files(sh(t, `tar -tzf "$1"`, tar))
	for format, got := range map[string]map[string]bool{
		"deb": files(sh(t, `dpkg-deb --fsys-tarfile "$1" | tar -t`, deb)),
		"rpm": files(sh(t, `rpm -qlvp "$1" | awk '/^-/ { print $NF }'`, rpm)),
	} {
		if !maps.Equal(got, want) {
			t.Errorf("the %s has %v\nthe tar archive has %v", format, slices.Sorted(maps.Keys(got)),
				slices.Sorted(maps.Keys(want)))
		}
	}
	for _, c := range []struct{ script, file, want string }{
		{`ar t "$1"`, deb, "debian-binary control.tar.gz data.tar.gz"},
		{`dpkg-deb -f "$1" Depends Pre-Depends`, deb, ""},
		// Each rpmlib() feature names the version of rpm that introduced it.
		{`rpm -qp --requires "$1"`, rpm, "/bin/sh rpmlib(CompressedFileNames) <= 3.0.4-1 " +
			"rpmlib(FileDigests) <= 4.6.0-1 rpmlib(PayloadFilesHavePrefix) <= 4.0-1"},
		// 8 is SHA-256, which a host in FIPS mode insists on.
		{`rpm -qp --qf '%{PAYLOADFORMAT} %{PAYLOADCOMPRESSOR} %{FILEDIGESTALGO}' "$1"`, rpm, "cpio gzip 8"},
	} {
		if got := strings.Join(strings.Fields(sh(t, c.script, c.file)), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.script, got, c.want)
		}
	}
}
