package main

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/console"
	"quorate/internal/textdiff"
	"quorate/internal/textfile"
)

// configCmds work on files, without a cluster: what a director would run, how a file is laid out,
// what a change means.
func (c *cli) configCmds() []*cobra.Command {
	return []*cobra.Command{c.renderCmd(), c.fmtCmd(), c.diffCmd(), c.importCmd(), c.lspCmd()}
}

func (c *cli) renderCmd() *cobra.Command {
	var node string
	var po config.PrintOptions
	var schema, fromJSON bool
	cmd := &cobra.Command{
		Use: "render [FILE]", Short: "print the configuration as one director reads it",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case schema, len(args) == 0 && !fromJSON:
				return console.NoArgs(cmd, args)
			}
			return console.OneArg("FILE")(cmd, args)
		},
		Long: `Print FILE as one director reads it, one statement per line, with conditions,
variables, repetitions and includes expanded. Use - for standard input. Without
FILE, print the active generation. Passwords are masked unless you give
--show-secrets.

With -o json the output is {node, text, statements, tree, diagnostics}.
"statements" is the text as structured data, and "tree" holds the parsed
settings without defaults. --from-json converts the statements back into an
equivalent keepalived.conf, and --schema prints their JSON schema.`,
		Example: "  clusterctl render --node d2 keepalived.conf\n" +
			"  clusterctl render --show-secrets -o json keepalived.conf > tree.json\n" +
			"  clusterctl render --from-json tree.json | clusterctl check -",
		RunE: func(cmd *cobra.Command, args []string) error {
			if schema {
				return c.JSON(config.JSONSchema())
			}
			file, err := c.fileOrRunning(cmd.Context(), args)
			if err != nil {
				return err
			}
			if fromJSON {
				return c.renderJSON(file)
			}
			as := c.directorOrHost(cmd.Context(), node, file)
			return c.render(file, config.Options{ConfigID: as}, po, len(args) == 0)
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "read the file as director `NAME` (default: this host)")
	c.completeFlag(cmd, "node", memberNames)
	cmd.Flags().BoolVar(&po.ShowSecrets, "show-secrets", false, "print passwords and keys")
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON schema of \"statements\"")
	cmd.Flags().BoolVar(&fromJSON, "from-json", false,
		"convert FILE from the output of -o json to keepalived.conf syntax")
	cmd.Flags().BoolVar(&po.Origin, "origin", false, "show the file and line that each statement comes from")
	return cmd
}

// render prints a file as a director reads it; running says that the cluster has given it.
func (c *cli) render(file side, opt config.Options, po config.PrintOptions, running bool) error {
	text, _ := config.Print(file.main, file.src, opt, po)
	cfg, ds := config.Parse(file.main, file.src, opt)
	if running && !po.ShowSecrets { // it had no errors when it was pushed: these come of stars for passwords
		ds = slices.DeleteFunc(ds, func(d config.Diagnostic) bool { return d.Severity == config.Error })
	}
	var err error
	if c.Output == "json" {
		if !po.ShowSecrets {
			cfg.Mask()
		}
		statements, _ := config.Statements(file.main, file.src, opt, po)
		err = c.JSON(map[string]any{"node": opt.ConfigID, "text": text, "statements": statements,
			"tree": written(reflect.ValueOf(*cfg)), "diagnostics": lint.Findings(ds)})
	} else {
		_, err = io.WriteString(c.Out, text)
	}
	if err != nil || !ds.HasErrors() {
		return err
	}
	if c.Output == "table" {
		showDiagnostics(c.Err, onlyErrors(ds), file.src)
	}
	return console.ExitCode(api.CodeInvalid.ExitCode())
}

// renderJSON prints the keepalived.conf that -o json was made from.
func (c *cli) renderJSON(file side) error {
	data, err := file.src.ReadFile(file.main)
	if err != nil {
		return console.Usagef("cannot read the configuration: %v", err)
	}
	text, err := config.FromJSON([]byte(textfile.Text(data)))
	if err != nil {
		return &api.Error{Code: api.CodeInvalid, Message: file.main + ": " + err.Error()}
	}
	_, err = io.WriteString(c.Out, text)
	return err
}

func onlyErrors(ds config.Diagnostics) (out config.Diagnostics) {
	for _, d := range ds {
		if d.Severity == config.Error {
			out = append(out, d)
		}
	}
	return out
}

func (c *cli) fmtCmd() *cobra.Command {
	var write, check bool
	cmd := &cobra.Command{
		Use: "fmt FILE...", Short: "format a keepalived.conf", Args: someArgs("FILE"),
		Long: `Print FILE in a standard layout, with four spaces per level and aligned
comments. Use - for standard input.

The meaning of the file does not change. Comments, conditions, variables and
includes are kept. Passwords are masked when the output is a terminal.`,
		RunE: func(_ *cobra.Command, args []string) error {
			differ := false
			for _, arg := range args {
				src := &lint.Disk{In: c.In}
				name, err := src.Open(arg)
				if err != nil {
					return err
				}
				b, err := src.ReadFile(name)
				if err != nil {
					return console.Usagef("cannot read the configuration: %v", err)
				}
				text := config.Format(string(b))
				switch same := text == string(b); {
				case check:
					if !same {
						differ = true
						console.Say(c.Out, "%s\n", console.Clean(name))
					}
				case !write || name == lint.Stdin:
					if c.TTY { // to be read, not to be saved
						text = config.MaskSecrets(config.Files{name: text})[name]
					}
					if _, err := io.WriteString(c.Out, text); err != nil {
						return err
					}
				case !same:
					if err := console.ReplaceFile(name, text); err != nil {
						return err
					}
				}
			}
			if differ {
				return console.ExitCode(1)
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&write, "write", "w", false, "rewrite the files in place")
	cmd.Flags().BoolVar(&check, "check", false,
		"only list the files that need formatting; exit with status 1 if there are any")
	return cmd
}

func (c *cli) diffCmd() *cobra.Command {
	var node string
	var textOnly, planOnly bool
	var gen int64
	cmd := &cobra.Command{
		Use:   "diff [OLD] NEW | diff --gen N [M]",
		Short: "compare two configurations",
		Args: func(cmd *cobra.Command, args []string) error {
			if gen > 0 && len(args) < 2 {
				return nil
			}
			if len(args) != 1 && len(args) != 2 {
				return console.Usagef("%s: expected NEW or OLD NEW, but got %d arguments", cmd.CommandPath(),
					len(args))
			}
			return nil
		},
		Long: `Compare two configurations as one director reads them. The output first lists
the effects on VIPs, services, real servers and clients, and then the changed
lines. Passwords are not printed.

Without OLD, compare NEW with the active generation. With --gen, compare
generation N with generation M, or with the active generation.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			old, now, err := c.sides(cmd.Context(), gen, args)
			if err != nil {
				return err
			}
			as := c.directorOrHost(cmd.Context(), node, old, now)
			return c.diff(old, now, config.Options{ConfigID: as}, textOnly, planOnly)
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "read the files as director `NAME` (default: this host)")
	c.completeFlag(cmd, "node", memberNames)
	cmd.Flags().Int64Var(&gen, "gen", 0, "compare generation `N`")
	c.completeFlag(cmd, "gen", generationNumbers)
	cmd.Flags().BoolVar(&textOnly, "text", false, "show only the changed lines")
	cmd.Flags().BoolVar(&planOnly, "plan", false, "show only the effects")
	return cmd
}

// side is a configuration, for example one of two that are compared.
type side struct {
	name, main string
	src        config.Source
}

// sides are what diff compares.
func (c *cli) sides(ctx context.Context, gen int64, args []string) (old, now side, err error) {
	if gen == 0 {
		if old, err = c.fileOrRunning(ctx, args[:len(args)-1]); err == nil {
			now, err = c.fileOrRunning(ctx, args[len(args)-1:])
		}
		return old, now, err
	}
	with := int64(0)
	if len(args) > 0 {
		if with, err = strconv.ParseInt(args[0], 10, 64); err != nil || with < 1 {
			return old, now, console.Usagef("invalid generation %q: must be a number, 1 or higher", args[0])
		}
	}
	if old, err = c.generation(ctx, gen); err == nil {
		now, err = c.generation(ctx, with)
	}
	return old, now, err
}

// generation is one that was pushed; 0: the running one.
func (c *cli) generation(ctx context.Context, n int64) (side, error) {
	ctx, cl, done := c.client(ctx, defaultTimeout)
	defer done()
	g, err := cl.Generation(ctx, n)
	return side{name: fmt.Sprintf("generation %d", g.Number), main: g.Main, src: config.Files(g.Files)}, err
}

// fileOrRunning is the file that args names, or the running generation if it names none.
func (c *cli) fileOrRunning(ctx context.Context, args []string) (side, error) {
	if len(args) > 0 {
		src := &lint.Disk{In: c.In}
		name, err := src.Open(args[0])
		return side{name: name, main: name, src: src}, err
	}
	return c.generation(ctx, 0)
}

// director is the one that files are read as: --node, else this host by its name in the cluster,
// else by its own. Read for a name that no line is for while others have lines, a file lacks
// priorities and addresses, and looks complete. The name is returned even with an error.
func (c *cli) director(ctx context.Context, node string, files ...side) (string, error) {
	as, sure := node, false
	if as == "" {
		ctx, cl, done := c.client(ctx, time.Second)
		defer done()
		as = lint.ShortHost()
		if st, err := cl.Node(ctx); err == nil {
			as, sure = st.Name, true
		}
	}
	var named []string
	for _, f := range files {
		_, _, ids := config.LintTree(f.main, f.src, config.Options{ConfigID: as})
		named = append(named, ids...)
	}
	slices.Sort(named)
	named = slices.Compact(named)
	switch text := fmt.Sprintf("no @NAME line in %s matches %s; the names in the file are %s",
		files[len(files)-1].name,
		as, strings.Join(named, ", ")); {
	case sure || len(named) == 0 || slices.Contains(named, as):
	case node == "":
		return as, console.Usagef("%s: name the director with --node", console.Clean(text))
	default:
		console.Say(c.Err, "clusterctl: %s\n", console.Clean(text))
	}
	return as, nil
}

// directorOrHost is like director, but only warns if the files do not name this host.
func (c *cli) directorOrHost(ctx context.Context, node string, files ...side) string {
	as, err := c.director(ctx, node, files...)
	if err != nil {
		console.Say(c.Err, "clusterctl: %v\n", err)
	}
	return as
}

// changedFor returns the directors with lines of their own to whom two files mean different things.
func changedFor(old, now side) []string {
	_, _, before := config.LintTree(old.main, old.src, config.Options{})
	_, _, after := config.LintTree(now.main, now.src, config.Options{})
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, after))))
	return slices.DeleteFunc(names, func(name string) bool {
		a, _ := config.Parse(old.main, old.src, config.Options{ConfigID: name})
		b, _ := config.Parse(now.main, now.src, config.Options{ConfigID: name})
		return len(diff.Of(a, b)) == 0
	})
}

// warnSkippedIncludes reports the includes of a local file that are missing from a comparison.
// It returns whether there are any.
func (c *cli) warnSkippedIncludes(s side, ds config.Diagnostics) (skipped bool) {
	if _, stored := s.src.(config.Files); stored {
		return false // a generation has all of its files
	}
	for _, d := range ds {
		if d.Code != "include-no-match" && d.Code != "include-unreadable" {
			continue
		}
		skipped = true
		console.Say(c.Err, "clusterctl: %s: include %s; the comparison may be incomplete\n",
			console.Clean(d.Pos.String()), console.Clean(d.Message))
		if d.Hint != "" {
			console.Say(c.Err, "  hint: %s\n", console.Clean(d.Hint))
		}
	}
	return skipped
}

func (c *cli) diff(old, now side, opt config.Options, textOnly, planOnly bool) error {
	read := &config.Recorder{Source: now.src}
	b, bds := config.Parse(now.main, read, opt)
	if g, ok := old.src.(config.Files); ok {
		old.src = config.Unmask(g, read.Files) // only an admin gets the passwords
	}
	a, ads := config.Parse(old.main, old.src, opt)
	skippedOld, skippedNew := c.warnSkippedIncludes(old, ads), c.warnSkippedIncludes(now, bds)
	changes := diff.Of(a, b)
	was, _ := config.Print(old.main, old.src, opt, config.PrintOptions{})
	is, _ := config.Print(now.main, now.src, opt, config.PrintOptions{})
	text := textdiff.Unified(old.name, now.name, was, is)
	if c.Output == "json" {
		if changes == nil {
			changes = []diff.Change{}
		}
		return c.Print(map[string]any{"node": opt.ConfigID, "changes": changes, "text": text}, nil)
	}
	for _, x := range []struct {
		side
		ds config.Diagnostics
	}{{old, ads}, {now, bds}} {
		x.ds = slices.DeleteFunc(slices.Clone(x.ds), func(d config.Diagnostic) bool { return d.Code == "masked-secret" })
		if n := x.ds.Count(config.Error); n > 0 {
			console.Say(c.Err,
				"clusterctl: %s has %s; comparing only the valid parts (for details: clusterctl check)\n",
				console.Clean(x.name), strings.SplitN(api.Findings(x.ds), ",", 2)[0])
		}
	}
	if !textOnly {
		if len(changes) == 0 {
			caveat := ""
			if skippedOld || skippedNew {
				caveat = ", but some includes were not compared"
			}
			console.Say(c.Out, "nothing changes for director %s%s\n", console.Clean(opt.ConfigID), caveat)
			for _, name := range changedFor(old, now) {
				console.Say(c.Out, "the configuration changes for director %s; to see them, add --node "+
					"%[1]s\n",
					console.Clean(name))
			}
		}
		for _, x := range changes {
			console.Say(c.Out, "%s\n", console.Clean(x.String()))
		}
	}
	if !planOnly && text != "" {
		if !textOnly {
			console.Say(c.Out, "\n")
		}
		console.Say(c.Out, "%s", console.Clean(text))
	}
	return nil
}
