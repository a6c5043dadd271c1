package diagcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/lint"
	"quorate/cmd/clusterctl/support"
	"quorate/config"
	"quorate/internal/base/buildinfo"
	"quorate/internal/program/console"
	"quorate/node/host"
	"quorate/node/host/evidence"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

const (
	commandTimeout = 15 * time.Second // for each command whose output is in the bundle
	hostTimeout    = 20 * time.Second // for the host data of one director
	queryTimeout   = 3 * time.Second  // for the queries that decide what to collect
	maxInstances   = 50               // for which "why" is included
)

// bundledCommands are the commands whose output is in every bundle.
var bundledCommands = []struct{ name, args string }{
	{"status.txt", "status"},
	{"status.json", "status -o json"},
	{"doctor.txt", "doctor --all"},
	{"events.txt", "events --since 2d"},
	{"services.txt", "services --stats"},
	{"sync.txt", "sync status"},
	{"members.txt", "member list"},
	{"vrids.txt", "vrid list"},
	{"history.txt", "history"},
	{"configuration/active.conf", "get"},
	{"configuration/previous.conf", "get --gen PREVIOUS"},
	{"configuration/diff.txt", "diff --gen PREVIOUS ACTIVE"},
}

// Debug returns the debug command, which runs other commands in trees made by newRoot.
func Debug(c *cli.Session, newRoot func(*cli.Session) *cobra.Command) *cobra.Command {
	var dir, stateDir string
	var nodes []string
	var since time.Duration
	cmd := &cobra.Command{
		Use: "debug [FILE.tar.gz]", Short: "collect a debug bundle from all directors",
		Long: `Collect status, events, configuration, kernel state, logs and the state of
clusterd's processes from all directors into one archive. Passwords, keys and
tokens are removed.

If clusterd is down or hangs, run this command as root on each director.`,
		Example: `  # Collect diagnostics from all directors
  clusterctl debug
  # Collect from d1 only, with six hours of logs
  clusterctl debug --since 6h --node d1 /tmp/d1.tar.gz
  # Write a directory instead of an archive
  clusterctl debug --dir /tmp/bundle`,
		Args: console.OneArgAtMost("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			now := time.Now()
			path := strings.Join(args, "")
			switch {
			case path != "" && dir != "":
				return console.Usagef("%s: give either FILE or --dir, not both", cmd.CommandPath())
			case dir != "":
				path = strings.TrimSuffix(filepath.Clean(dir), ".tar.gz")
			case path == "":
				path = fmt.Sprintf("quorate-debug-%s-%s.tar.gz", lint.ShortHost(),
					now.UTC().Format("20060102T150405Z"))
			case !strings.HasSuffix(path, ".tar.gz"):
				return console.Usagef("%s: the file name must end in .tar.gz; to write a directory, "+
					"use --dir", console.Clean(path))
			}
			if _, err := os.Lstat(path); err == nil {
				return console.Usagef("%s already exists", console.Clean(path))
			}
			files, clean := collector{c, newRoot}.gather(cmd.Context(), nodes, stateDir, since)
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			head := fmt.Sprintf("Output of clusterctl debug: taken on %s at %s, version %s.", lint.ShortHost(),
				now.UTC().Format(time.RFC3339), buildinfo.Version)
			if err := support.Write(path, head, files, clean, now); err != nil {
				return err
			}
			return c.Print(map[string]any{"path": path, "files": files}, func(w io.Writer) {
				console.Say(w, "wrote %s: its README.txt describes each file\n", console.Clean(path))
				if n := len(slices.DeleteFunc(files, func(f support.File) bool { return f.Missing == "" })); n > 0 {
					console.Say(w, "README.txt lists %s as missing or incomplete\n", api.Plural(n, "file"))
				}
				console.Say(w,
					"passwords, keys and the arguments of commands were masked, but addresses and names were not: review the bundle "+
						"before you share it\n")
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&dir, "dir", "", "write to directory `DIR` instead of an archive")
	f.StringSliceVar(&nodes, "node", nil, "collect host data only from these directors (comma-separated `names`)")
	f.StringVar(&stateDir, "state-dir", statedir.Default, "`path` of clusterd's state directory")
	console.DurationVar(f, &since, "since", time.Hour, "how far back to collect logs")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	return cmd
}

// collector gathers the files of a debug bundle.
type collector struct {
	c       *cli.Session
	newRoot func(*cli.Session) *cobra.Command
}

// gather queries all sources concurrently. A source that hangs is listed as missing.
func (d collector) gather(ctx context.Context, nodes []string, stateDir string,
	since time.Duration) ([]support.File, *evidence.Scrubber) {
	self, members, instances, why := d.identify(ctx)
	written := localConfigs(filepath.Dir(d.c.Socket))
	gens := &generations.Dir{Path: filepath.Join(stateDir, "generations")}
	here, root := self, d.c.Context == "" && os.Geteuid() == 0
	if me, err := statedir.Member(stateDir); err == nil && here == "" && d.c.Context == "" {
		here = me.Name
	}
	here = cmp.Or(here, lint.ShortHost())
	clean := evidence.ScrubberOf(gens, written)
	var list []func() []support.File
	if self == "" {
		list = append(list, func() []support.File {
			files := maskedFiles(here, written)
			if _, err := os.Stat(stateDir); err == nil {
				files = append(files, support.Of(here, evidence.Records(stateDir, gens))...)
			}
			return append(files, d.run(ctx, "doctor.txt", "doctor", "--state-dir", stateDir),
				support.File{Name: "status.txt", Missing: api.AsError(why).Message +
					"; if there are other directors, run clusterctl debug there as well"})
		})
	} else {
		for _, s := range d.commands(ctx, instances) {
			list = append(list, func() []support.File { return []support.File{d.run(ctx, s.file, s.args...)} })
		}
	}
	if root && (len(nodes) == 0 || slices.Contains(nodes, here)) {
		list = append(list, func() []support.File { return d.localHost(ctx, here, self, clean, since) })
		members = slices.DeleteFunc(members, func(m string) bool { return m == here })
	}
	for _, m := range members {
		if len(nodes) == 0 || slices.Contains(nodes, m) {
			list = append(list, func() []support.File { return d.remoteHost(ctx, m, since) })
		}
	}
	parts := make([][]support.File, len(list))
	var wg sync.WaitGroup
	places := make(chan struct{}, 4) // limits the load on the directors
	for i, f := range list {
		wg.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			start := time.Now()
			parts[i] = f()
			if n := len(parts[i]); n > 1 { // the files of one host: record the time on their directory
				parts[i] = append(parts[i], support.File{Name: filepath.Dir(parts[i][0].Name)})
			}
			parts[i][len(parts[i])-1].Took = time.Since(start)
		})
	}
	wg.Wait()
	return slices.Concat(parts...), clean
}

// identify asks clusterd for its name, the members and the instances.
func (d collector) identify(ctx context.Context) (self string, members, instances []string, err error) {
	ctx, cl, done := d.c.ClientFor(ctx, queryTimeout)
	defer done()
	own, err := cl.Node(ctx)
	if err != nil {
		return "", nil, nil, err
	}
	for _, m := range own.Store.Members {
		members = append(members, m.Name)
	}
	for _, i := range own.Instances[:min(len(own.Instances), maxInstances)] {
		instances = append(instances, i.Name)
	}
	return own.Name, members, instances, nil
}

// command is a clusterctl command line, and the file for its output.
type command struct {
	file string
	args []string
}

// commands lists the command lines to run.
func (d collector) commands(ctx context.Context, instances []string) (out []command) {
	active, previous := "", ""
	ctx, cl, done := d.c.ClientFor(ctx, queryTimeout)
	defer done()
	gens, _ := cl.Generations(ctx) // on failure, each command reports the error
	for _, g := range gens {
		if g.Active {
			active = fmt.Sprint(g.Number)
		} else if active != "" && previous == "" {
			previous = fmt.Sprint(g.Number)
		}
	}
	for _, s := range bundledCommands {
		if strings.Contains(s.args, "PREVIOUS") && previous == "" {
			continue
		}
		args := strings.NewReplacer("PREVIOUS", previous, "ACTIVE", active).Replace(s.args)
		out = append(out, command{s.name, strings.Fields(args)})
	}
	for _, i := range instances {
		name := strings.Map(func(r rune) rune {
			if r == '/' || r < ' ' {
				return '_'
			}
			return r
		}, i)
		out = append(out, command{"why/" + name + ".txt", []string{"why", "--", i}})
	}
	return out
}

// run runs a command line and captures its output.
func (d collector) run(ctx context.Context, name string, args ...string) support.File {
	var out, bad bytes.Buffer
	s := d.c.Fork(console.Streams{In: strings.NewReader(""), Out: &out, Err: &bad})
	all := []string{"--socket", d.c.Socket, "--timeout", commandTimeout.String()}
	if d.c.Context != "" {
		all = append(all, "--context", d.c.Context)
	}
	code := s.Execute(ctx, d.newRoot(s), append(all, args...))
	f := support.File{Name: name, About: "clusterctl " + shellescape.QuoteCommand(args), Text: out.String()}
	if f.Text == "" && code != 0 {
		f.Missing = strings.Join(strings.Fields(bad.String()), " ")
	} else {
		f.Text += bad.String()
	}
	return f
}

// localHost examines this host directly, because clusterd may be what hangs. It asks clusterd only for the
// stacks of its processes.
func (d collector) localHost(ctx context.Context, here, self string, clean *evidence.Scrubber,
	since time.Duration) []support.File {
	files := support.Of(here, evidence.Host(ctx, clean, since))
	if self == "" {
		return append(files, support.File{Name: here + "/stacks", Missing: "clusterd does not answer"})
	}
	for _, f := range d.remoteHost(ctx, self, time.Second) {
		if f.Name == self { // the request failed
			f.Name += "/stacks"
		}
		if strings.Contains(f.Name, "/stacks") {
			files = append(files, f)
		}
	}
	return files
}

func (d collector) remoteHost(ctx context.Context, name string, since time.Duration) []support.File {
	ctx, cl, done := d.c.ClientFor(ctx, hostTimeout)
	defer done()
	pieces, err := cl.Evidence(ctx, name, since)
	if err != nil {
		return []support.File{{Name: name,
			Missing: api.AsError(err).Message + "; run clusterctl debug as root on that host"}}
	}
	return support.Of(name, pieces)
}

// maskedFiles returns configuration files as bundle entries, without their secrets.
func maskedFiles(here string, written config.Files) (out []support.File) {
	masked := config.MaskSecrets(written)
	for _, name := range slices.Sorted(maps.Keys(masked)) {
		out = append(out, support.File{Name: here + "/configuration/" +
			strings.Trim(filepath.ToSlash(filepath.Clean("/"+name)), "/"),
			About: "as stored on disk", Text: masked[name]})
	}
	return out
}

// localConfigs reads the files of a standalone clusterd and of keepalived, with their includes. Their
// secrets must not appear in a bundle either.
func localConfigs(runDir string) config.Files {
	src := &config.Recorder{Source: &lint.Disk{In: strings.NewReader("")}}
	_, alone, _ := host.ReadNote(runDir)
	for _, file := range []string{alone, keepalivedConf} {
		if _, err := os.Stat(file); err == nil {
			config.Parse(file, src, config.Options{ConfigID: lint.ShortHost()})
		}
	}
	return src.Files
}
