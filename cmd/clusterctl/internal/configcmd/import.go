package configcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/node/host/stopscan"
)

func Import(c *cli.Session) *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "import NAME=FILE...",
		Short: "merge the directors' keepalived.conf files into one",
		Args:  cli.SomeArgs("NAME=FILE for each director"),
		Long: `Merge the keepalived.conf of each director into one file for the cluster. Shared
lines appear once, and lines that differ get an @NAME prefix. Differences that
look like mistakes are reported. Comments and layout are kept, and variables and
includes are expanded. The result contains passwords.

FILE is a copy of a director's /etc/keepalived/keepalived.conf, or the directory
that contains it. Included files are looked up next to the copy, never in this
host's /etc. If the copy is under DIR/etc/keepalived, absolute include paths are
looked up under DIR.

Without NAME=, the director is named after the file: d1.conf is for d1. To give
a new director d3 the same settings as d2, including its @d2 lines, pass
d3=d2.conf.

A file with errors is read as keepalived 2.2.7 reads it, skipping invalid lines.
Those lines become comments that give the reason, so the result passes check and
behaves like the original. Only malformed times behave differently: keepalived
reads "6;" or "6s" as 6 microseconds, but import writes 6 seconds and warns.
For advert_int, import writes the value that keepalived actually uses, because
the interval must match on all routers.

A file whose syntax was damaged by copying (line numbers, no-break spaces,
full-width braces) is refused.`,
		Example: "  scp -r d1:/etc/keepalived d1; scp -r d2:/etc/keepalived d2\n  clusterctl import d1 d2 --out keepalived.conf",
		RunE: func(_ *cobra.Command, args []string) error {
			defer collectLess()()
			src := &lint.Disk{In: c.In}
			mains := map[string]string{}
			var nodes []string
			for _, arg := range args {
				name, path, named := strings.Cut(arg, "=")
				if !named {
					path = arg
					name = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
				}
				if name == "" || strings.ContainsAny(name, " \t@^{}#!\"") {
					return console.Usagef("%q is not a valid director name: use NAME=FILE", console.Clean(name))
				}
				if mains[name] != "" {
					return console.Usagef("two files would both belong to a director named %q. Give each "+
						"file its own director name: clusterctl import d1=FILE1 d2=FILE2", name)
				}
				main, err := src.Open(mainFile(path))
				if err != nil {
					return err
				}
				mains[name] = main
				nodes = append(nodes, name)
			}
			merged := cmp.Or(out, "keepalived.conf")
			text, ds := config.Merge(merged, nodes, mains,
				func(node string) config.Source { return directorCopy{src, node, mains[node]} })
			if text == "" {
				input.ShowDiagnostics(c.Err, ds, src)
				return console.ExitCode(api.CodeInvalid.ExitCode())
			}
			ds = append(ds, stopsKeepalived(merged, text, nodes, mains)...)
			ds.Sort()
			var faulty error
			if ds.HasErrors() {
				faulty = console.ExitCode(api.CodeInvalid.ExitCode())
			}
			if c.Output == "json" {
				return cmp.Or(printObject(c, map[string]any{"text": text, "diagnostics": lint.Findings(ds)}), faulty)
			}
			if out == "" && len(ds) > 0 {
				console.Say(c.Err, "clusterctl: in the messages below, %s is the merged file\n", merged)
			}
			input.ShowDiagnostics(c.Err, ds, config.Files{merged: text})
			if slices.ContainsFunc(ds, func(d config.Diagnostic) bool { return d.Code == config.LeftOut }) {
				console.Say(c.Err, "clusterctl: %s: lines that keepalived ignores were commented out\n",
					console.Clean(merged))
			}
			for _, d := range ds {
				if d.Code == config.TimeCorrected {
					console.Say(c.Err, "clusterctl: %s:%d: import changed the value of %s, because "+
						"keepalived read the original as microseconds; review this line\n",
						console.Clean(merged), d.Line, d.Keyword)
				}
			}
			if out == "" {
				_, err := io.WriteString(c.Out, text)
				return cmp.Or(err, faulty)
			}
			if err := console.CreateFile(out, text); errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%w (import does not overwrite files)", err)
			} else if err != nil {
				return err
			}
			if faulty != nil {
				console.Say(c.Err, "clusterctl: wrote %s, but it has errors: fix them there, then run "+
					"clusterctl check\n", console.Clean(out))
			}
			return faulty
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "write to `FILE`, which must not exist (default: standard output)")
	return cmd
}

// stopsKeepalived warns of the scripts that stop keepalived, as far as they were copied.
func stopsKeepalived(merged, text string, nodes []string, mains map[string]string) (out config.Diagnostics) {
	mentions := func(word string) bool { return strings.Contains(text, word) }
	if !slices.ContainsFunc([]string{"script", "notify", "quorum_", "misc_path"}, mentions) {
		return nil
	}
	for _, node := range nodes {
		cfg, _, _ := config.LintTree(merged, config.Files{merged: text}, config.Options{ConfigID: node})
		for _, s := range stopscan.Find(stopscan.Scripts(cfg.TrackedScripts(), cfg.Programs()), directorCopy{main: mains[node]}.locate) {
			d := s.Diagnostic()
			at := slices.IndexFunc(out, func(o config.Diagnostic) bool { return o.Pos == d.Pos && o.Message == d.Message })
			if at < 0 {
				at, out = len(out), append(out, d)
			}
			out[at].Nodes = append(out[at].Nodes, node)
		}
	}
	return out
}

// configDir is where keepalived.conf is on a director.
const configDir = "/etc/keepalived"

// mainFile returns the keepalived.conf in a copied directory, or path itself if there is none.
func mainFile(path string) string {
	for _, below := range []string{"keepalived.conf", configDir + "/keepalived.conf"} {
		if st, err := os.Stat(filepath.Join(path, below)); err == nil && !st.IsDir() {
			return filepath.Join(path, below)
		}
	}
	return path
}

// directorCopy is a local copy of a director's files. Paths in them refer to the director's file system,
// never to this host's or to another director's copy.
type directorCopy struct {
	*lint.Disk
	director string
	main     string
}

// locate returns the place in the copy for an absolute path on the director, or "" if there is none.
func (t directorCopy) locate(path string) string {
	dir, err := filepath.Abs(filepath.Dir(t.main))
	if root, whole := strings.CutSuffix(dir, configDir); whole && err == nil {
		return root + path
	}
	if beside, home := strings.CutPrefix(path, configDir+"/"); home {
		return filepath.Join(filepath.Dir(t.main), beside)
	}
	return ""
}

// Glob finds the copies of the files that a pattern matches on the director.
func (t directorCopy) Glob(pattern string) ([]string, error) {
	abs, err := filepath.Abs(t.main)
	if err != nil {
		return nil, err
	}
	dir := filepath.Dir(abs)
	at := pattern
	switch copied := t.locate(pattern); {
	case dir == configDir: // the director is this host
		return t.Disk.Glob(pattern)
	case !filepath.IsAbs(pattern), strings.HasPrefix(pattern, dir+"/"):
	case copied != "":
		at = copied
	default:
		return nil, config.NotHere{
			Why: fmt.Sprintf("is outside %s, so it is missing from the copy of %s's files", configDir,
				t.director),
			Hint: fmt.Sprintf("create a local directory DIR. Copy %[1]s:%[2]s to DIR%[2]s, and copy "+
				"%[1]s:%[3]s to DIR%[3]s. Then import again with "+
				"the argument %[1]s=DIR", t.director, configDir, filepath.Dir(pattern))}
	}
	names, err := t.Disk.Glob(at)
	if err != nil || len(names) > 0 {
		return names, err
	}
	place := at
	for strings.ContainsAny(place, "*?[") {
		place = filepath.Dir(place)
	}
	if _, err := os.Stat(place); err == nil {
		return nil, nil // an empty directory
	}
	return nil, config.NotHere{Why: fmt.Sprintf("was not copied from %s: %s does not exist", t.director, place),
		Hint: fmt.Sprintf(`copy the whole directory with "scp -r %s:%s DIR", then import again with the `+
			`argument %s=DIR. If the included file or directory is missing on %s too, create an empty one `+
			`in your copy`,
			shellescape.Quote(t.director), configDir, t.director, t.director)}
}
