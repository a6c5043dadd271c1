package configcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/program/console"
)

// otherDirectors stands for the directors that a file does not name.
const otherDirectors = "(others)"

// memberNames returns the directors of the cluster, or nil if no clusterd answers.
func memberNames(ctx context.Context, c *cli.Session) (names []string) {
	ctx, cl, done := c.Client(ctx, 5*time.Second)
	defer done()
	if own, err := cl.Node(ctx); err == nil {
		for _, m := range own.Store.Members {
			if !m.Witness {
				names = append(names, m.Name)
			}
		}
	}
	return names
}

// diffWithExitCode is diff --exit-code.
func diffWithExitCode(ctx context.Context, c *cli.Session, old, now input.Config, node string, show shown) error {
	was, is := old.WithoutServices(), now.WithoutServices()
	as, unnamed := input.Director(ctx, c, node, was, is)
	directors := []string{as}
	if node == "" {
		directors = allDirectors(ctx, c, was, is, as)
	}
	for _, name := range directors {
		for _, f := range []input.Config{was, is} {
			if err := checkOperand(c, f, was, name); err != nil {
				return err
			}
		}
	}
	affected := firstAffected(was, is, directors)
	if affected == "" {
		if err := refuseMissingIncludes(c, was, is, directors); err != nil {
			return err
		}
		if c.Output == "json" {
			return printObject(c, map[string]any{"node": as, "changes": []diff.Change{}, "text": ""})
		}
		return nil
	}
	if unnamed != nil { // a pipeline's host: show a director that the files name
		affected = cmp.Or(append(changedFor(old, now, as, nil), affected)...)
	}
	if found := findings(is, was, affected); affected != otherDirectors && found.HasErrors() {
		return input.Invalid(c, found, now.Source, "")
	}
	if (affected != as || unnamed != nil) && c.Output == "table" {
		console.Say(c.Out, "changes for director %s:\n", console.Clean(affected))
	}
	return cmp.Or[error](showDiff(c, old, now, affected, show), console.ExitCode(1))
}

// allDirectors returns as, the cluster's members if old is a generation, the directors that the files name,
// and otherDirectors.
func allDirectors(ctx context.Context, c *cli.Session, old, now input.Config, as string) []string {
	names := []string{as}
	if old.Stored() {
		names = append(names, slices.DeleteFunc(memberNames(ctx, c), func(name string) bool { return name == as })...)
	}
	names = append(names, otherDirectors)
	for i := 0; i < len(names); i++ {
		for _, f := range []input.Config{old, now} {
			ids := slices.DeleteFunc(slices.Clone(f.Read(names[i]).Names),
				func(id string) bool { return slices.Contains(names, id) })
			names = slices.Insert(names, i+1, ids...)
		}
	}
	return names
}

// findings returns a director's diagnostics, without those that masks cause. If old has masks, these
// include all of its errors, such as that a masked variable is no address.
func findings(f, old input.Config, director string) config.Diagnostics {
	masked := sync.OnceValue(func() bool { return config.HasMasks(filesOf(old, director)) })
	return slices.DeleteFunc(f.Read(director).Diagnostics(), func(d config.Diagnostic) bool {
		return d.Code == config.CodeMasked || d.Severity == config.Error && masked() &&
			slices.ContainsFunc(old.Read(director).Diagnostics(), func(o config.Diagnostic) bool {
				return o.Code == d.Code && o.Message == d.Message
			})
	})
}

// countsErrors reports whether a local file has errors for a director that it is written for. Other
// directors lack the settings in its @NAME lines, so their errors say nothing about the file.
func countsErrors(f, old input.Config, director string) bool {
	names := f.Read(director).Names
	return !f.Stored() && (len(names) == 0 || slices.Contains(names, director)) && findings(f, old, director).HasErrors()
}

// checkOperand refuses a file that has errors for a director, or an include that cannot be read.
func checkOperand(c *cli.Session, f, old input.Config, director string) error {
	if err := f.Complete(c, director); err != nil {
		return err
	}
	found := findings(f, old, director)
	if countsErrors(f, old, director) {
		return input.Invalid(c, found, f.Source, "")
	}
	for _, d := range skippedIncludes(f, found) {
		if d.Code == includeUnreadable {
			return cannotCompare(d)
		}
	}
	return nil
}

// refuseMissingIncludes refuses to call two local files equal if they include a file that does not exist
// here. A comparison with a generation only warns, because a push would skip that file too.
func refuseMissingIncludes(c *cli.Session, old, now input.Config, directors []string) error {
	for _, name := range directors {
		for _, f := range []input.Config{old, now} {
			missing := skippedIncludes(f, withoutNotes(findings(f, old, name)))
			if len(missing) > 0 && !old.Stored() {
				return cannotCompare(missing[0])
			}
			if warnSkippedIncludes(c, f, missing, "the comparison") {
				return nil
			}
		}
	}
	return nil
}

func cannotCompare(include config.Diagnostic) error {
	return api.Errorf(api.CodeUsage, "cannot compare the configurations: %s: the included path %s", include.Pos,
		include.Message).WithHint("%s", include.Hint)
}

// firstAffected returns the first director that reads different statements in old and now, or "" if there
// is none.
func firstAffected(old, now input.Config, directors []string) string {
	for _, name := range directors {
		opt, po := config.Options{ConfigID: name}, config.PrintOptions{ShowSecrets: true}
		was, _ := config.Print(old.Main, old.Source, opt, po)
		is, _ := config.Print(now.Main, now.Source, opt, po)
		if was != is {
			return name
		}
	}
	return ""
}

// reserveStatus1 makes an error that would exit with status 1 exit with 2, so that a script cannot mistake
// it for a difference.
func reserveStatus1(err error) error {
	var code console.ExitCode
	if err == nil || errors.As(err, &code) || errors.Is(err, context.Canceled) {
		return err
	}
	if e := *api.AsError(err); e.Code.ExitCode() == 1 {
		e.Code = api.CodeUsage
		return &e
	}
	return err
}
