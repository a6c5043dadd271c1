package main

import (
	"bytes"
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
	"quorate/cmd/clusterctl/lint"
	"quorate/cmd/clusterctl/support"
	"quorate/config"
	"quorate/internal/buildinfo"
	"quorate/internal/console"
	"quorate/node/host"
	"quorate/node/host/evidence"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

const (
	debugCommand = 15 * time.Second // for each command whose output is in the bundle
	debugHost    = 20 * time.Second // for what a director's host says
	debugKnock   = 3 * time.Second  // for clusterd to say who it is
	mostStories  = 50
)

// bundled are the commands whose output a bundle has.
var bundled = []struct{ name, args string }{
	{"status.txt", "status"},
	{"status.json", "status -o json"},
	{"doctor.txt", "doctor --all"},
	{"events.txt", "events --since 2d"},
	{"services.txt", "services --stats"},
	{"sync.txt", "show sync"},
	{"members.txt", "member list"},
	{"vrids.txt", "vrid list"},
	{"history.txt", "history"},
	{"configuration/active.conf", "get"},
	{"configuration/previous.conf", "get --gen PREVIOUS"},
	{"configuration/diff.txt", "diff --gen PREVIOUS ACTIVE"},
}

func (c *cli) debugCmd() *cobra.Command {
	var dir, stateDir string
	var nodes []string
	since := time.Hour
	cmd := &cobra.Command{
		Use: "debug [FILE.tar.gz]", Short: "collect a debug bundle from all directors",
		Long: `Collect status, events, configuration, kernel state, logs and the state of
clusterd's processes from all directors into one archive. Passwords, keys and
tokens are removed.

If clusterd is down or hangs, run this command as root on each director.`,
		Example: "  clusterctl debug\n  clusterctl debug --since 6h --node d1 /tmp/d1.tar.gz\n  clusterctl debug --dir /tmp/bundle",
		Args:    console.OneArgAtMost("FILE"),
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
			files, clean := c.gather(cmd.Context(), nodes, stateDir, since)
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
				if n := len(slices.DeleteFunc(files,
					func(f support.File) bool { return f.Missing == "" })); n > 0 {
					console.Say(w, "%d files are missing or incomplete; README.txt lists them\n", n)
				}
				console.Say(w,
					"passwords and keys were masked, but addresses and names were not: review the bundle "+
						"before you share it\n")
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&dir, "dir", "", "write to directory `DIR` instead of an archive")
	f.StringSliceVar(&nodes, "node", nil,
		"collect host data only from these directors (comma-separated `names`)")
	f.StringVar(&stateDir, "state-dir", statedir.Default, "`path` of clusterd's state directory")
	console.DurationVar(f, &since, "since", time.Hour, "how far back to collect logs")
	c.completeFlag(cmd, "node", memberNames)
	return cmd
}

// gather asks everybody at once. What hangs is missing.
func (c *cli) gather(ctx context.Context, nodes []string, stateDir string,
	since time.Duration) ([]support.File, *evidence.Scrubber) {
	self, members, instances, why := c.knock(ctx)
	written := filesOnDisk(filepath.Dir(c.socket))
	gens := &generations.Dir{Path: filepath.Join(stateDir, "generations")}
	here, root := self, c.context == "" && os.Geteuid() == 0
	if me, err := statedir.Member(stateDir); err == nil && here == "" && c.context == "" {
		here = me.Name
	}
	if here == "" {
		here = lint.ShortHost()
	}
	clean := evidence.ScrubberOf(gens, written)
	var list []func() []support.File
	if self == "" {
		list = append(list, func() []support.File {
			files := onDisk(here, written)
			if _, err := os.Stat(stateDir); err == nil {
				files = append(files, support.Of(here, evidence.Records(stateDir, gens))...)
			}
			return append(files, c.output(ctx, []string{"doctor.txt"},
				[]string{"doctor", "--state-dir", stateDir}), support.File{Name: "status.txt",
				Missing: api.AsError(why).Message +
					"; if there are other directors, run clusterctl debug there as well"})
		})
	} else {
		for _, s := range c.outputs(ctx, instances) {
			list = append(list, func() []support.File { return []support.File{c.output(ctx, s[0], s[1])} })
		}
	}
	if root && (len(nodes) == 0 || slices.Contains(nodes, here)) {
		list = append(list, func() []support.File { return c.ownHost(ctx, here, self, clean, since) })
		members = slices.DeleteFunc(members, func(m string) bool { return m == here })
	}
	for _, m := range members {
		if len(nodes) == 0 || slices.Contains(nodes, m) {
			list = append(list, func() []support.File { return c.otherHost(ctx, m, since) })
		}
	}
	parts := make([][]support.File, len(list))
	var wg sync.WaitGroup
	places := make(chan struct{}, 4) // the directors have other things to do
	for i, f := range list {
		wg.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			start := time.Now()
			parts[i] = f()
			if n := len(parts[i]); n > 1 { // of a host
				parts[i] = append(parts[i], support.File{Name: filepath.Dir(parts[i][0].Name)})
			}
			parts[i][len(parts[i])-1].Took = time.Since(start)
		})
	}
	wg.Wait()
	return slices.Concat(parts...), clean
}

// knock asks clusterd who it is, and who the others are.
func (c *cli) knock(ctx context.Context) (self string, members, instances []string, err error) {
	ctx, cl, done := c.clientFor(ctx, debugKnock)
	defer done()
	own, err := cl.Node(ctx)
	if err != nil {
		return "", nil, nil, err
	}
	for _, m := range own.Store.Members {
		members = append(members, m.Name)
	}
	for _, i := range own.Instances[:min(len(own.Instances), mostStories)] {
		instances = append(instances, i.Name)
	}
	return own.Name, members, instances, nil
}

// outputs are names of files with the arguments of clusterctl that make them.
func (c *cli) outputs(ctx context.Context, instances []string) (out [][2][]string) {
	active, previous := "", ""
	ctx, cl, done := c.clientFor(ctx, debugKnock)
	defer done()
	gens, _ := cl.Generations(ctx) // each command tells what is wrong itself
	for _, g := range gens {
		if g.Active {
			active = fmt.Sprint(g.Number)
		} else if active != "" && previous == "" {
			previous = fmt.Sprint(g.Number)
		}
	}
	for _, s := range bundled {
		if strings.Contains(s.args, "PREVIOUS") && previous == "" {
			continue
		}
		args := strings.NewReplacer("PREVIOUS", previous, "ACTIVE", active).Replace(s.args)
		out = append(out, [2][]string{{s.name}, strings.Fields(args)})
	}
	for _, i := range instances {
		name := strings.Map(func(r rune) rune {
			if r == '/' || r < ' ' {
				return '_'
			}
			return r
		}, i)
		out = append(out, [2][]string{{"why/" + name + ".txt"}, {"why", "--", i}})
	}
	return out
}

// output is what a command prints.
func (c *cli) output(ctx context.Context, name, args []string) support.File {
	var out, bad bytes.Buffer
	s := &cli{Console: console.Console{Streams: console.Streams{In: strings.NewReader(""), Out: &out,
		Err: &bad}},
		from: c.from, pass: c.pass}
	all := []string{"--socket", c.socket, "--timeout", debugCommand.String()}
	if c.context != "" {
		all = append(all, "--context", c.context)
	}
	code := s.Execute(ctx, s.root(), append(all, args...))
	f := support.File{Name: name[0], About: "clusterctl " + shellescape.QuoteCommand(args),
		Text: out.String()}
	if f.Text == "" && code != 0 {
		f.Missing = strings.Join(strings.Fields(bad.String()), " ")
	} else {
		f.Text += bad.String()
	}
	return f
}

// ownHost looks itself, since clusterd may be what hangs, and asks it only what its processes do.
func (c *cli) ownHost(ctx context.Context, here, self string, clean *evidence.Scrubber,
	since time.Duration) []support.File {
	files := support.Of(here, evidence.Host(ctx, clean, since))
	if self == "" {
		return append(files, support.File{Name: here + "/stacks", Missing: "clusterd does not answer"})
	}
	for _, f := range c.otherHost(ctx, self, time.Second) {
		if strings.Contains(f.Name, "/stacks") {
			files = append(files, f)
		}
	}
	return files
}

func (c *cli) otherHost(ctx context.Context, name string, since time.Duration) []support.File {
	ctx, cl, done := c.clientFor(ctx, debugHost)
	defer done()
	pieces, err := cl.Evidence(ctx, name, since)
	if err != nil {
		e := api.AsError(err)
		return []support.File{{Name: name,
			Missing: e.Message + "; run clusterctl debug as root on that host"}}
	}
	return support.Of(name, pieces)
}

// onDisk shows configurations that no cluster has, without their secrets.
func onDisk(here string, written config.Files) (out []support.File) {
	masked := config.MaskSecrets(written)
	for _, name := range slices.Sorted(maps.Keys(masked)) {
		out = append(out, support.File{Name: here + "/configuration/" +
			strings.Trim(filepath.ToSlash(filepath.Clean("/"+name)), "/"),
			About: "as stored on disk", Text: masked[name]})
	}
	return out
}

// filesOnDisk are the file of a clusterd without a cluster, and that of a keepalived, with what
// they include: their secrets must not be in a bundle either.
func filesOnDisk(runDir string) config.Files {
	src := &config.Recorder{Source: &lint.Disk{In: strings.NewReader("")}}
	_, alone, _ := host.ReadNote(runDir)
	for _, file := range []string{alone, keepalivedConf} {
		if _, err := os.Stat(file); err == nil {
			config.Parse(file, src, config.Options{ConfigID: lint.ShortHost()})
		}
	}
	return src.Files
}
