package sibling

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMain makes a copy of the test binary act as a program that looks for clusterd.
func TestMain(m *testing.M) {
	if dir, ok := os.LookupEnv("SIBLING_DIR"); ok {
		path, err := Find(dir, Clusterd)
		if err != nil {
			path = err.Error()
		}
		fmt.Print(path)
		return
	}
	os.Exit(m.Run())
}

func TestFind(t *testing.T) {
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, self string
		setup      string // shell commands; "program FILE" creates an executable
		run, dir   string
		want       string // @ is the root of the layout; PATH is @/path
	}{
		{name: "clone", self: "bin", setup: "program bin/clusterd sbin/clusterd", want: "@/bin/clusterd"},
		{name: "package", self: "usr/bin", setup: "program usr/sbin/clusterd path/clusterd",
			want: "@/usr/sbin/clusterd"},
		{name: "from sbin", self: "opt/sbin", setup: "program opt/bin/clusterd", want: "@/opt/bin/clusterd"},
		{name: "symlink", self: "opt/bin", run: "usr/bin/link",
			setup: "program opt/sbin/clusterd usr/bin/clusterd; ln -s ../../opt/bin/self usr/bin/link",
			want:  "@/opt/sbin/clusterd"},
		{name: "PATH", self: "home", setup: "program path/clusterd sbin/clusterd", want: "@/path/clusterd"},
		{name: "not a program", self: "bin",
			setup: "mkdir bin/clusterd sbin; touch sbin/clusterd",
			want:  "cannot find the program clusterd at @/bin/clusterd or @/sbin/clusterd or in PATH"},
		{name: "relative directory", self: "bin", dir: "old/bin", setup: "program bin/clusterd old/sbin/clusterd",
			want: "@/old/sbin/clusterd"},
		{name: "no fallback from a directory", self: "bin", dir: "old", setup: "program bin/clusterd path/clusterd",
			want: "cannot find the program clusterd at @/old/clusterd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root, err := filepath.EvalSymlinks(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			run := filepath.Join(root, c.self, "self")
			if err := os.MkdirAll(filepath.Dir(run), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(run, self, 0o755); err != nil {
				t.Fatal(err)
			}
			setup := exec.Command("sh", "-ec", `program() { for f; do install -D /dev/null "$f"; done; }; `+c.setup)
			setup.Dir = root
			if out, err := setup.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if c.run != "" {
				run = filepath.Join(root, c.run)
			}
			cmd := exec.Command(run)
			cmd.Dir, cmd.Env = root, []string{"PATH=" + root + "/path", "SIBLING_DIR=" + c.dir}
			out, err := cmd.Output()
			if want := strings.ReplaceAll(c.want, "@", root); err != nil || string(out) != want {
				t.Errorf("got %q, %v; want %q", out, err, want)
			}
		})
	}
}
