package pushcmd

import (
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/cmd/clusterctl/internal/cli"
)

// push and edit read their file only after they have reached a cluster.
func TestBundleLimits(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, err := range []error{unix.Mkfifo("pipe", 0o600), os.WriteFile("huge", nil, 0o600), os.Truncate("huge", 1<<32),
		os.WriteFile("deep", []byte(strings.Repeat("block {\n", 100_000)), 0o600),
		os.WriteFile("repeated", []byte("~SEQ(x,1,100000) ~SEQ(y,1,100000) word$x$y\n"), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	c := &cli.Session{}
	c.Out, c.Err = io.Discard, io.Discard
	for file, want := range map[string]string{"pipe": "is a named pipe", "huge": "limit of 64 MiB",
		"deep": "too-deep", "repeated": "too-many-errors"} {
		_, _, _, ds, err := readBundle(c, file, []string{"d1", "d2"})
		got := ds.Exceeded().Errors()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("VISUAL", "truncate -s 65M")
	if _, _, err := runEditor(t.Context(), c, ""); err == nil || !strings.Contains(err.Error(), "limit of 64 MiB") {
		t.Errorf("edit: %v", err)
	}
}
