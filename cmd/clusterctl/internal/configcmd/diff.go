package configcmd

import (
	"cmp"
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
	var textOnly, planOnly, exitCode bool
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
			defer collectLess()()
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
			now = now.Beside(old)
			if !exitCode {
				as := directorOrHost(ctx, c, node, old, now)
				return showDiff(c, old, now, config.Options{ConfigID: as}, textOnly, planOnly)
			}
			as, unnamed := input.Director(ctx, c, node, old, now)
			for _, f := range []input.Config{old, now} {
				if err := f.WithinLimits(c, as); err != nil {
					return err
				}
			}
			if unnamed != nil { // a pipeline's host: start with a director that the files name
				as = cmp.Or(append(changedFor(old, now, as, nil), as)...)
			}
			affected := firstAffected(ctx, c, old, now, as, node == "")
			found := now.Read(cmp.Or(affected, as)).Diagnostics()
			found = slices.DeleteFunc(found, func(d config.Diagnostic) bool { return d.Code == "masked-secret" })
			if affected != "" && affected != otherDirectors && found.HasErrors() {
				return input.Invalid(c, found, now.Source, "")
			}
			if affected != "" && (affected != as || unnamed != nil) && c.Output == "table" {
				console.Say(c.Out, "changes for director %s:\n", console.Clean(affected))
			}
			if affected != "" || c.Output == "json" {
				err = showDiff(c, old, now, config.Options{ConfigID: cmp.Or(affected, as)}, textOnly, planOnly)
			}
			if err == nil && affected != "" {
				return console.ExitCode(1)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 1 if there are differences, like git diff")
	cmd.Flags().StringVar(&node, "node", "", "read the files as director `NAME` (default: this host)")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	cmd.Flags().Int64Var(&gen, "gen", 0, "compare generation `N`")
	c.CompleteFlag(cmd, "gen", cli.GenerationNumbers)
	cmd.Flags().BoolVar(&textOnly, "text", false, "show only the changed lines")
	cmd.Flags().BoolVar(&planOnly, "plan", false, "show only the effects")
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
		return !slices.ContainsFunc(diff.Of(old.Read(name).Config, now.Read(name).Config),
			func(c diff.Change) bool { return !known[c] })
	})
}

// warnSkippedIncludes reports the includes of a local file that are missing from a comparison.
// It returns whether there are any.
func warnSkippedIncludes(c *cli.Session, s input.Config, ds config.Diagnostics) (skipped bool) {
	if _, stored := s.Source.(config.Files); stored {
		return false // a generation has all of its files
	}
	for _, d := range ds {
		if d.Code != "include-no-match" && d.Code != "include-unreadable" {
			continue
		}
		skipped = true
		console.Say(c.Err, "clusterctl: %s: the included path %s; the comparison may be incomplete\n",
			console.Clean(d.Pos.String()), console.Clean(d.Message))
		if d.Hint != "" {
			console.Say(c.Err, "  hint: %s\n", console.Clean(d.Hint))
		}
	}
	return skipped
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

func showDiff(c *cli.Session, old, now input.Config, opt config.Options, textOnly, planOnly bool) error {
	is, err := expand(c, now, opt.ConfigID, config.PrintOptions{})
	if err != nil {
		return err
	}
	old = unmasked(old, now, opt.ConfigID)
	was, err := expand(c, old, opt.ConfigID, config.PrintOptions{})
	if err != nil {
		return err
	}
	a, b := old.Read(opt.ConfigID), now.Read(opt.ConfigID)
	ads, bds := a.Diagnostics(), b.Diagnostics()
	skippedOld, skippedNew := warnSkippedIncludes(c, old, ads), warnSkippedIncludes(c, now, bds)
	changes := diff.Of(a.Config, b.Config)
	text := textdiff.Unified(old.Name, now.Name, was, is)
	if c.Output == "json" {
		if changes == nil {
			changes = []diff.Change{}
		}
		return c.Print(map[string]any{"node": opt.ConfigID, "changes": changes, "text": text}, nil)
	}
	for _, x := range []struct {
		name string
		ds   config.Diagnostics
	}{{old.Name, ads}, {now.Name, bds}} {
		x.ds = slices.DeleteFunc(x.ds, func(d config.Diagnostic) bool { return d.Code == "masked-secret" })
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
		}
		for _, x := range changes {
			console.Say(c.Out, "%s\n", console.Clean(x.String()))
		}
		for _, name := range changedFor(old, now, opt.ConfigID, changes) {
			console.Say(c.Out, "director %s has changes that are not shown above; to see them, "+
				"add --node %[1]s\n", console.Clean(name))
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
