package configcmd

import (
	"bufio"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/console"
	"quorate/internal/textdiff"
)

func Diff(c *cli.Session) *cobra.Command {
	var node string
	var show shown
	var exitCode bool
	var gen int64
	cmd := &cobra.Command{
		Use:   "diff [OLD] NEW | diff --gen N [M]",
		Short: "compare two configurations",
		Args: func(cmd *cobra.Command, args []string) error {
			if gen > 0 && len(args) < 2 {
				return nil
			}
			if len(args) != 1 && len(args) != 2 {
				return console.Usagef("%s: expected one file (NEW) or two (OLD NEW), but got %d arguments",
					cmd.CommandPath(), len(args))
			}
			return nil
		},
		Long: `Compare two configurations as one director reads them. The output first lists
the effects on VIPs, services, real servers and clients, and then the changed
lines. Passwords are not printed.

Without OLD, compare NEW with the active generation. "--gen 11 12" compares
generations 11 and 12, and "--gen 11" compares 11 with the active generation.

With --exit-code, the exit code is 0 for equal configurations, 1 for different
ones, and 2 or more for errors. Comments and layout are ignored. Without --node,
--exit-code compares all directors, and shows the first one that differs.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			ctx := cmd.Context()
			if exitCode {
				defer func() { err = reserveStatus1(err) }()
			}
			old, now, err := operands(ctx, c, gen, args)
			if exitCode && gen == 0 && err != nil && api.AsError(err).Code == api.CodeNotFound {
				old = input.New("no generation", "none", config.Files{"none": ""})
				now, err = input.FileOrActive(ctx, c, args) // before the first push, all of it is new
			}
			if err != nil {
				return err
			}
			old = old.SharingChecks()
			now = now.Beside(old)
			if exitCode {
				return diffWithExitCode(ctx, c, old, now, node, show)
			}
			return showDiff(c, old, now, directorOrHost(ctx, c, node, old, now), show)
		},
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 1 if there are differences, like git diff")
	cmd.Flags().StringVar(&node, "node", "", "read the files as director `NAME` (default: this host)")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	cmd.Flags().Int64Var(&gen, "gen", 0, "compare generation `N`")
	c.CompleteFlag(cmd, "gen", cli.GenerationNumbers)
	cmd.Flags().BoolVar(&show.textOnly, "text", false, "show only the changed lines")
	cmd.Flags().BoolVar(&show.planOnly, "plan", false, "show only the effects")
	return cmd
}

// operands returns the two configurations that diff compares.
func operands(ctx context.Context, c *cli.Session, gen int64, args []string) (old, now input.Config, err error) {
	if gen == 0 {
		if old, err = input.FileOrActive(ctx, c, args[:len(args)-1]); err == nil {
			now, err = input.FileOrActive(ctx, c, args[len(args)-1:])
		}
		return old, now, err
	}
	with := int64(0)
	if len(args) > 0 {
		if with, err = cli.ParseGeneration(args[0]); err != nil {
			return old, now, err
		}
	}
	if old, err = input.Generation(ctx, c, gen); err == nil {
		now, err = input.Generation(ctx, c, with)
	}
	return old, now, err
}

// changedFor returns the directors that have @NAME lines and whose settings differ between old and now,
// apart from the changes in shown, which are those of the director as.
func changedFor(old, now input.Config, as string, shown []diff.Change) []string {
	if len(old.Read(as).Names)+len(now.Read(as).Names) == 0 {
		return nil
	}
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.Read("").Names, now.Read("").Names))))
	known := map[diff.Change]bool{}
	for _, c := range shown {
		known[c] = true
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(changesBetween(old.Read(name).Config, now.Read(name).Config),
			func(c diff.Change) bool { return !known[c] })
	})
}

// skippedIncludes returns the findings about the includes of a local file that were not read.
func skippedIncludes(f input.Config, ds config.Diagnostics) config.Diagnostics {
	return slices.DeleteFunc(slices.Clone(ds), func(d config.Diagnostic) bool {
		return f.Stored() || d.Code != "include-no-match" && d.Code != includeUnreadable
	})
}

const includeUnreadable = "include-unreadable"

// warnSkippedIncludes reports the includes of a local file that are missing from a result.
// It returns whether there are any.
func warnSkippedIncludes(c *cli.Session, f input.Config, ds config.Diagnostics, result string) bool {
	skipped := skippedIncludes(f, ds)
	for _, d := range skipped {
		console.Say(c.Err, "clusterctl: %s: the included path %s; %s may be incomplete\n",
			console.Clean(d.Pos.String()), console.Clean(d.Message), result)
		if d.Hint != "" {
			console.Say(c.Err, "  hint: %s\n", console.Clean(d.Hint))
		}
	}
	return len(skipped) > 0
}

// unmasked returns a generation with the passwords that a director reads in now: only an admin gets the
// generation's own.
func unmasked(old, now input.Config, director string) input.Config {
	g, stored := old.Source.(config.Files)
	masked := func(text string) bool { return strings.Contains(text, config.Stars) }
	if !stored || !slices.ContainsFunc(slices.Collect(maps.Values(g)), masked) {
		return old
	}
	read := &config.Recorder{Source: now.Source}
	config.Parse(now.Main, read, config.Options{ConfigID: director, Outline: true})
	return input.New(old.Name, old.Main, config.Unmask(g, read.Files)).Beside(now)
}

// shown selects the parts of diff's text output.
type shown struct{ textOnly, planOnly bool }

// comparison is how two configurations differ for one director.
type comparison struct {
	found   [2]config.Diagnostics // of the old and the new one, without those about masked passwords
	faulty  [2]bool               // see countsErrors
	changes []diff.Change
	others  []string // see changedFor
	text    string
}

// compare first compares the settings and then the texts, so that it never has both in memory.
func compare(c *cli.Session, old, now input.Config, director string, withOthers bool) (comparison, error) {
	var out comparison
	files := [2]input.Config{old, now}
	for i, f := range files {
		if err := f.Complete(c, director); err != nil {
			return out, err
		}
		out.found[i], out.faulty[i] = findings(f, director), countsErrors(f, director)
	}
	out.changes = changesBetween(old.Read(director).Config, now.Read(director).Config)
	if withOthers {
		out.others = changedFor(old, now, director, out.changes)
	}
	old.Forget()
	now.Forget()
	var texts [2]string
	for i, f := range files {
		var ds config.Diagnostics
		texts[i], ds = config.Print(f.Main, f.Source, config.Options{ConfigID: director}, config.PrintOptions{})
		if err := input.Refuse(c, ds.Oversized(), f.Source); err != nil {
			return out, err
		}
	}
	out.text = textdiff.Unified(old.Name, now.Name, texts[0], texts[1])
	return out, nil
}

func showDiff(c *cli.Session, old, now input.Config, director string, show shown) error {
	old = unmasked(old, now, director)
	found, err := compare(c, old, now, director, c.Output == "table" && !show.textOnly)
	if err != nil {
		return err
	}
	skipped := false
	for i, f := range []input.Config{old, now} {
		ds := found.found[i]
		if found.faulty[i] && len(found.changes) == 0 && found.text == "" { // it must not pass for "no difference"
			return input.Invalid(c, ds, f.Source, "")
		}
		skipped = warnSkippedIncludes(c, f, ds, "the comparison") || skipped
		if ds.HasErrors() {
			console.Say(c.Err,
				"clusterctl: %s has %s; comparing only the valid parts (for details: clusterctl check)\n",
				console.Clean(f.Name), strings.SplitN(api.Findings(ds), ",", 2)[0])
		}
	}
	if c.Output == "json" {
		if found.changes == nil {
			found.changes = []diff.Change{}
		}
		return printObject(c, map[string]any{"node": director, "changes": found.changes, "text": found.text})
	}
	out := bufio.NewWriter(c.Out)
	if !show.textOnly {
		if len(found.changes) == 0 {
			caveat := ""
			if skipped {
				caveat = ", but some includes were not compared"
			}
			console.Say(out, "nothing changes for director %s%s\n", console.Clean(director), caveat)
		}
		for _, x := range found.changes {
			console.Say(out, "%s\n", console.Clean(x.String()))
		}
		for _, name := range found.others {
			console.Say(out, "director %s has changes that are not shown above; to see them, "+
				"add --node %[1]s\n", console.Clean(name))
		}
	}
	if !show.planOnly && found.text != "" {
		if !show.textOnly {
			console.Say(out, "\n")
		}
		_, _ = out.WriteString(console.Clean(found.text)) // Flush returns the error
	}
	return out.Flush()
}
