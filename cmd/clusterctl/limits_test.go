package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/console"
)

func writeFiles(t testing.TB, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

const etcdFlags = "--etcd https://127.0.0.1:1 "

// The command lines that read a file, with % for its path. TestReadersAreListed keeps them complete.
var (
	configReaders = []string{"check %", "fmt %", "fmt -w %", "render %", "render -o json %", "diff good.conf %",
		"diff % good.conf", "diff --exit-code good.conf %", "import d1=%", "probe --file %", "doctor --file %"}
	credentialReaders = func() []string {
		const initialize = "init --name d1 --address 127.0.0.1:1 --state-dir state "
		lines := []string{"status --context ./%", "token create --secret-file %",
			"join --address 127.0.0.1:2 --member 127.0.0.1:1 --state-dir state --secret-file %", initialize + "--secret-file %",
			"snapshot inspect good.conf --passphrase-file %", "snapshot save new.backup --passphrase-file %",
			"snapshot restore good.conf --address 127.0.0.1:1 --state-dir state --passphrase-file %",
			"user add alice --role viewer --passphrase-file %"}
		for _, flag := range []string{"ca", "cert", "key", "user u --etcd-password-file"} {
			lines = append(lines, initialize+etcdFlags+"--etcd-"+flag+" %", "migrate "+etcdFlags+"--etcd-"+flag+" %")
		}
		return lines
	}()
	backupReaders = []string{"snapshot inspect % --passphrase-file passphrase",
		"snapshot restore % --address 127.0.0.1:1 --state-dir state --passphrase-file passphrase"}
)

// refusal is the message with which some command lines refuse a file.
type refusal struct {
	lines      []string
	file, want string
}

// withBadFiles changes to a directory with files, and with those that all tests of bad files use.
func withBadFiles(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	writeFiles(t, files)
	writeFiles(t, map[string]string{"good.conf": services(1, 100, func(int) int { return 1 })})
	if err := os.Symlink("/dev/zero", "endless"); err != nil {
		t.Fatal(err)
	}
}

func expectRefusals(t *testing.T, cases ...refusal) {
	in, err := os.Open("endless")
	if err != nil {
		t.Error(err)
		return
	}
	defer in.Close()
	for _, c := range cases {
		for _, line := range c.lines {
			var out strings.Builder
			line = strings.ReplaceAll(line, "%", c.file)
			code := execute(t.Context(), append(strings.Fields(line), "--socket", "none"),
				console.Streams{In: in, Out: &out, Err: &out})
			if text := out.String(); code == 0 || !strings.Contains(text, c.want) || len(text) > 1<<20 {
				t.Errorf("%s: exit status %d and %d bytes, want %q in:\n%.400s", line, code, len(text), c.want, text)
			}
		}
	}
}

func TestBadFilesAreRefused(t *testing.T) {
	const nginx = "user www-data;\nworker_processes auto;\nhttp {\n\tinclude mime.types;\n\tsendfile on;\n}\n"
	withBadFiles(t, map[string]string{"passphrase": "long enough for a backup\n", "huge": "", "nginx.conf": nginx,
		"deep": strings.Repeat("block {\n", 100_000),
		"wide": strings.Repeat("w", 70_000) + "\n",
	})
	for _, err := range []error{os.Truncate("huge", 1<<32), unix.Mkfifo("pipe", 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	var waiting sync.WaitGroup // each command gives a pipe's writer a second
	for _, line := range slices.Concat(configReaders, credentialReaders, backupReaders) {
		waiting.Go(func() { expectRefusals(t, refusal{[]string{line}, "pipe", "is a named pipe"}) })
	}
	defer waiting.Wait()
	expectRefusals(t, []refusal{
		{configReaders, "huge", "limit of 64 MiB"},
		{configReaders, "deep", "nested more than 32 deep"},
		{configReaders, "wide", "the line is too long"},
		{configReaders, "nginx.conf", "this is not a keepalived configuration"},
		{credentialReaders, "endless", "limit of 1 MiB"},
		{credentialReaders, "huge", "limit of 1 MiB"},
		{[]string{"token create --secret-file %", "join --address 127.0.0.1:2 --state-dir state %"}, "-", "limit of 1 MiB"},
		{backupReaders, "endless", "not a backup"},
		{[]string{"lsp"}, "", "header is not terminated"},
	}...)
	if text, _ := os.ReadFile("nginx.conf"); string(text) != nginx {
		t.Errorf("nginx.conf was rewritten:\n%s", text)
	}
}

// These files are refused only after a command has worked its way up to a limit.
func TestFilesBeyondLimitsAreRefused(t *testing.T) {
	testenv.Heavy(t)
	withBadFiles(t, map[string]string{
		"repeated": "~SEQ(x,1,100000) ~SEQ(y,1,100000) word$x$y\n",
		"long":     strings.Repeat("\n", 10_000_001),
		"includes": "include endless\n",
		"padded":   "block {\n" + strings.Repeat("w", 60_000) + " #\n" + strings.Repeat("w #\n", 2000) + "}\n",
		"crowded":  "block {\n" + strings.Repeat("w\n", 1_000_001),
		"objects":  "[" + strings.Repeat("{},", 2_000_000) + "{}]",
	})
	expectRefusals(t, []refusal{
		{configReaders, "long", "limit of 10000000 lines and braces"},
		{slices.DeleteFunc(slices.Clone(configReaders), func(line string) bool {
			return strings.HasPrefix(line, "fmt") || strings.HasPrefix(line, "import")
		}), "repeated", "more than 1000 errors"},
		{[]string{"import d1=%"}, "repeated", "limit of 100000 unknown keywords"},
		{[]string{"fmt %"}, "repeated", "expansion-too-large"},
		{[]string{"check %", "fmt %", "diff good.conf %", "import d1=%"}, "endless", "limit of 64 MiB"},
		{[]string{"render %", "import d1=%"}, "includes", "limit of 64 MiB"},
		{[]string{"check %", "render --from-json %"}, "-", "limit of 64 MiB"},
		{[]string{"check %"}, "crowded", "limit of 1000000 statements"},
		{[]string{"fmt %"}, "padded", "limit of 64 MiB"},
		{[]string{"render --from-json %"}, "objects", "limit is 2000000 objects"},
	}...)
}

// Each FILE in the help is in the table above, or has a reason not to be.
func TestReadersAreListed(t *testing.T) {
	exempt := []string{
		"debug", "import --out", "snapshot save", "user add --file", "leave", // written
		"reload", // needs a cluster: see TestReloadOnMembers
		"push",   // needs a cluster: see TestBundleLimits
		"snapshot restore --secret-file", "snapshot restore --etcd-ca", "snapshot restore --etcd-cert",
		"snapshot restore --etcd-key", "snapshot restore --etcd-password-file", // shared with init
	}
	lines := slices.Concat(configReaders, credentialReaders, backupReaders)
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		name := strings.TrimPrefix(cmd.CommandPath(), "clusterctl ")
		need := func(flag string) {
			if what := strings.TrimSpace(name + " " + flag); !slices.Contains(exempt, what) &&
				!slices.ContainsFunc(lines, func(l string) bool {
					return strings.HasPrefix(l, name+" ") && (flag == "" || strings.Contains(l, flag+" %"))
				}) {
				t.Errorf("%s takes a FILE, but TestBadFilesAreRefused does not try it", what)
			}
		}
		if strings.Contains(cmd.Use, "FILE") {
			need("")
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if value, _ := pflag.UnquoteUsage(f); strings.EqualFold(value, "FILE") {
				need("--" + f.Name)
			}
		})
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newRoot(new(cli.Session)))
}

// A shell's <(command) can be read only once, but commands parse a file several times.
func TestPipesAreReadOnce(t *testing.T) {
	piped := func(priority int) string {
		r, w, err := os.Pipe()
		if err == nil {
			_, err = w.WriteString(services(1, priority, func(int) int { return 1 }))
		}
		if err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close() })
		return fmt.Sprint("/dev/fd/", r.Fd())
	}
	for want, args := range map[string][]string{"priority 100 -> 150": {"diff", piped(100), piped(150)},
		"@d2 priority 150": {"import", "d1=" + piped(100), "d2=" + piped(150)}, "priority 100": {"render", piped(100)}} {
		var out strings.Builder
		code := execute(t.Context(), append(args, "--socket", t.TempDir()+"/none"), console.Streams{Out: &out, Err: &out})
		if code != 0 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit status %d, want %q in:\n%s", args[0], code, want, &out)
		}
	}
}
