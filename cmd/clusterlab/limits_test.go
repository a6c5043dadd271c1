package main

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/internal/program/console"
)

func TestBadFilesAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, err := range []error{os.Symlink("/dev/zero", "endless"), unix.Mkfifo("pipe", 0o600),
		os.WriteFile("comments", []byte(strings.Repeat("# comment\n", 500_000)), 0o600),
		os.WriteFile("continued", []byte(strings.Repeat("run \\\n", 500_000)[:1<<19]), 0o600),
		os.WriteFile("includes", []byte("include endless\n"), 0o600),
		os.WriteFile("deep", []byte(strings.Repeat("block {\n", 100_000)), 0o600),
		os.WriteFile("repeated", []byte("~SEQ(x,1,100000) ~SEQ(y,1,100000) word$x$y\n"), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	scenarios := []string{"sim run", "sim explain", "sim shrink", "sim verify"}
	configs := []string{"sim run --conf", "sim verify --conf"}
	var all sync.WaitGroup // each command gives a pipe's writer a second
	defer all.Wait()
	for _, c := range []struct {
		commands   []string
		file, want string
	}{
		{scenarios, "pipe", "is a named pipe"},
		{scenarios, "endless", "limit of 16 MiB"},
		{scenarios[:1], "comments", "no verbs found"},
		{scenarios[:1], "continued", "is not followed by"},
		{configs, "pipe", "is a named pipe"},
		{configs[:1], "endless", "limit of 64 MiB"},
		{configs[:1], "includes", "limit of 64 MiB"},
		{configs, "deep", "nested more than 32 deep"},
		{configs, "repeated", "more than 1000 errors"},
		{[]string{"vrrp decode -r", "sim replay"}, "endless", "neither pcap nor pcapng"},
	} {
		for _, command := range c.commands {
			all.Go(func() {
				var out strings.Builder
				code := execute(t.Context(), strings.Fields(command+" "+c.file), console.Streams{Out: &out, Err: &out})
				if code == 0 || !strings.Contains(out.String(), c.want) {
					t.Errorf("%s %s: exit status %d, want %q in:\n%.400s", command, c.file, code, c.want, &out)
				}
			})
		}
	}
	// A capture may start later. Ctrl-C ends the wait.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	execute(ctx, []string{"vrrp", "decode", "-r", "pipe"}, console.Streams{Out: &out, Err: &out})
	if !strings.Contains(out.String(), "waiting for a program to write") {
		t.Errorf("a capture in a pipe: %s", &out)
	}
}
