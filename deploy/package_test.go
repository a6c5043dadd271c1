package deploy

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/sim/uml"
)

// epoch is the date of every build.
const epoch = "1700000000"

// release makes the files of a release of that version, and returns the directory where they are.
func release(t *testing.T, root, version string, more ...string) string {
	t.Helper()
	testenv.Need(t, "go")
	out := t.TempDir()
	cmd := exec.Command("go", append([]string{"run", "./packaging", "-root", root, "-out", out, "-version",
		version,
		"-arch", "amd64", "-epoch", epoch}, more...)...)
	cmd.Dir = root
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return out
}

// testHost: a host that keepalived serves gets the package, is taken over, upgraded, and given
// back, under systemd, while a client asks for the address all the time.
func testHost(t *testing.T, old, next string) {
	testenv.NeedRoot(t)
	testenv.NeedUML(t)
	testenv.Need(t, "apt-get", "apparmor_parser", "keepalived", "ping", "systemctl")
	data, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	var out, console bytes.Buffer
	code, err := uml.Run(context.Background(), uml.Job{
		Argv: []string{"/bin/sh", "-c", `exec bash "$0" "$1" "$2" "$QUORATE_DIR/status" "$3"`,
			filepath.Join(data, "package.sh"),
			old, next, os.Getenv("QUORATE_SOAK")},
		MemoryMB: 1500, Timeout: 15 * time.Minute, Stdout: &out, Console: &console,
		KernelArgs: []string{"init=" + filepath.Join(data, "init.sh"), "apparmor=1", "security=apparmor"},
	})
	t.Log(out.String())
	if err != nil || code != 0 {
		t.Errorf("status %d, %v\nthe guest's console:\n%s", code, err, strings.ToValidUTF8(console.String(), "?"))
	}
}
