package configcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/base/textdiff"
	"quorate/internal/program/console"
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
			if err := refuseTooLarge(old, now, node, exitCode); err != nil {
				return err
			}
			old, now = withoutMasks(ctx, c, old, now, node)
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

// withoutNotes drops the notes, such as that a wildcard matches no file.
func withoutNotes(ds config.Diagnostics) config.Diagnostics {
	return slices.DeleteFunc(slices.Clone(ds), func(d config.Diagnostic) bool { return d.Severity == config.Info })
}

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

// withoutMasks returns old and now as config.Comparable makes them: only an admin gets a generation's secrets, and a file
// from clusterctl get may have masks too.
func withoutMasks(ctx context.Context, c *cli.Session, old, now input.Config, node string) (_, _ input.Config) {
	was, is := filesOf(old, node), filesOf(now, node)
	if !config.HasMasks(was) && !config.HasMasks(is) {
		return old, now
	}
	var stored []config.Vault
	if old.Stored() && !now.Stored() {
		ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
		defer done()
		stored = cl.Vaults(ctx, is)
	}
	with := func(f input.Config, files config.Files) input.Config {
		if f.Stored() {
			return input.New(f.Name, f.Main, files)
		}
		return input.New(f.Name, f.Main, lint.Overlay{Files: files, Source: f.Source})
	}
	was, is = config.Comparable(was, is, stored)
	return with(old, was), with(now, is)
}

// filesOf returns the files that node and the directors named in f read.
func filesOf(f input.Config, node string) config.Files {
	if files, stored := f.Source.(config.Files); stored {
		return files
	}
	read := &config.Recorder{Source: f.Source}
	if text, _ := read.ReadFile(f.Main); !bytes.Contains(text, []byte("include")) {
		return read.Files // without parsing a large file
	}
	_, _, names := config.LintTree(f.Main, read, config.Options{ConfigID: node, Outline: true})
	for _, name := range names {
		config.Parse(f.Main, read, config.Options{ConfigID: name, Outline: true})
	}
	return read.Files
}

// shown selects the parts of diff's text output.
type shown struct{ textOnly, planOnly bool }

// comparison is how two configurations differ for one director. Two large files have no room for their
// settings, their changes and their texts at once, so each is dropped before the next is needed.
type comparison struct {
	files    [2]input.Config // old and new
	director string
	found    [2]config.Diagnostics // see findings
	faulty   [2]bool               // see countsErrors
	changes  []diff.Change
	others   []string // see changedFor
}

// compareSettings fills in the comparison, and frees the parsed configurations.
func (p *comparison) compareSettings(c *cli.Session, withOthers bool) error {
	for i, f := range p.files {
		if err := f.Complete(c, p.director); err != nil {
			return err
		}
		p.found[i], p.faulty[i] = findings(f, p.files[0], p.director), countsErrors(f, p.files[0], p.director)
	}
	old, now := p.files[0], p.files[1]
	p.changes = changesBetween(old.Read(p.director).Config, now.Read(p.director).Config)
	if withOthers {
		p.others = changedFor(old, now, p.director, p.changes)
	}
	old.Forget()
	now.Forget()
	return nil
}

// takeChanges returns the changes, and forgets them.
func (p *comparison) takeChanges() []diff.Change {
	list := p.changes
	if p.changes = nil; list == nil {
		return []diff.Change{}
	}
	return list
}

// writeText passes the unified diff to add.
func (p *comparison) writeText(c *cli.Session, add func(string)) error {
	var texts [2]string
	for i, f := range p.files {
		runtime.GC() // a text needs one large piece of memory, which garbage would fragment
		text, ds := config.Print(f.Main, f.Source, config.Options{ConfigID: p.director}, config.PrintOptions{})
		if err := input.Refuse(c, ds.Oversized(), f.Source); err != nil {
			return err
		}
		texts[i] = text
	}
	textdiff.Write(add, p.files[0].Name, p.files[1].Name, texts[0], texts[1])
	return nil
}

// refuseFaulty refuses a file with errors if no difference is found, because that result would mislead.
func (p *comparison) refuseFaulty(c *cli.Session) error {
	i := slices.Index(p.faulty[:], true)
	if i < 0 || len(p.changes) > 0 {
		return nil
	}
	differ := false
	if err := p.writeText(c, func(string) { differ = true }); err != nil || differ {
		return err
	}
	return input.Invalid(c, p.found[i], p.files[i].Source, "")
}

func showDiff(c *cli.Session, old, now input.Config, director string, show shown) error {
	p := &comparison{files: [2]input.Config{old, now}, director: director}
	if err := p.compareSettings(c, c.Output == "table" && !show.textOnly); err != nil {
		return err
	}
	if err := p.refuseFaulty(c); err != nil {
		return err
	}
	skipped := false
	for i, f := range p.files {
		skipped = warnSkippedIncludes(c, f, p.found[i], "the comparison") || skipped
		if p.found[i].HasErrors() {
			console.Say(c.Err,
				"clusterctl: %s has %s; comparing only the valid parts (for details: clusterctl check)\n",
				console.Clean(f.Name), strings.SplitN(api.Findings(p.found[i]), ",", 2)[0])
		}
	}
	var textErr error
	if c.Output == "json" {
		err := printObject(c, map[string]any{"node": director, "changes": later(func() any { return p.takeChanges() }),
			"text": pieces(func(add func(string)) { textErr = p.writeText(c, add) })})
		return cmp.Or(textErr, err)
	}
	out, gap := bufio.NewWriter(c.Out), ""
	if changes := p.takeChanges(); !show.textOnly {
		showChanges(out, changes, director, p.others, skipped)
		gap = "\n"
	}
	if !show.planOnly {
		textErr = p.writeText(c, func(s string) {
			_, _ = out.WriteString(gap + console.Clean(s)) // Flush returns the error
			gap = ""
		})
	}
	return cmp.Or(textErr, out.Flush())
}

func showChanges(out io.Writer, changes []diff.Change, director string, others []string, skippedIncludes bool) {
	if len(changes) == 0 {
		caveat := ""
		if skippedIncludes {
			caveat = ", but some includes were not compared"
		}
		console.Say(out, "nothing changes for director %s%s\n", console.Clean(director), caveat)
	}
	for _, x := range changes {
		console.Say(out, "%s\n", console.Clean(x.String()))
	}
	for _, name := range others {
		console.Say(out, "director %s has changes that are not shown above; to see them, "+
			"add --node %[1]s\n", console.Clean(name))
	}
}
