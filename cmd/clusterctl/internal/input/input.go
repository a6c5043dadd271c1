package input

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/console"
)

// Config is an unparsed configuration: a local file or a stored generation.
type Config struct {
	Name   string // for messages
	Main   string // the main file in Source
	Source config.Source
}

// Generation fetches generation n, or the active one if n is 0.
func Generation(ctx context.Context, c *cli.Session, n int64) (Config, error) {
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	g, err := cl.Generation(ctx, n)
	return Config{Name: fmt.Sprintf("generation %d", g.Number), Main: g.Main, Source: config.Files(g.Files)}, err
}

// FileOrActive opens the file in args, or fetches the active generation if args is empty.
func FileOrActive(ctx context.Context, c *cli.Session, args []string) (Config, error) {
	if len(args) > 0 {
		src := &lint.Disk{In: c.In}
		name, err := src.Open(args[0])
		return Config{Name: name, Main: name, Source: src}, err
	}
	return Generation(ctx, c, 0)
}

// Director returns the name to read files as: node, or else this host's member name, or else its host
// name. If the files have @NAME lines and none matches, they lack priorities and addresses but look
// complete, so Director warns or fails. It returns the name even with an error.
func Director(ctx context.Context, c *cli.Session, node string, files ...Config) (string, error) {
	as, sure := node, false
	if as == "" {
		ctx, cl, done := c.Client(ctx, time.Second)
		defer done()
		as = lint.ShortHost()
		if st, err := cl.Node(ctx); err == nil {
			as, sure = st.Name, true
		}
	}
	var named []string
	for _, f := range files {
		_, _, ids := config.LintTree(f.Main, f.Source, config.Options{ConfigID: as})
		named = append(named, ids...)
	}
	slices.Sort(named)
	named = slices.Compact(named)
	switch text := fmt.Sprintf("%s has no @NAME lines for host %s, only for %s",
		files[len(files)-1].Name, as, strings.Join(named, ", ")); {
	case sure || len(named) == 0 || slices.Contains(named, as):
	case node == "":
		return as, console.Usagef("%s. Choose one with --node", console.Clean(text))
	default:
		console.Say(c.Err, "clusterctl: %s\n", console.Clean(text))
	}
	return as, nil
}

// Parse parses FileOrActive(args) as Director(node), whose name it also returns.
func Parse(ctx context.Context, c *cli.Session, args []string, node string) (cfg *config.Config, as string, err error) {
	from, err := FileOrActive(ctx, c, args)
	if err == nil {
		as, err = Director(ctx, c, node, from)
	}
	if err != nil {
		return nil, "", err
	}
	cfg, ds := config.Parse(from.Main, from.Source, config.Options{ConfigID: as})
	if ds.HasErrors() {
		return nil, "", Invalid(c, ds, from.Source, "")
	}
	return cfg, as, nil
}

// Invalid reports the errors of a configuration, with source lines unless the output is JSON. The returned
// error has exit code 4.
func Invalid(c *cli.Session, ds config.Diagnostics, src config.Source, hint string) error {
	e := &api.Error{Code: api.CodeInvalid, Diagnostics: ds, Hint: hint,
		Message: api.Findings(ds)}
	if c.Output == "table" {
		ShowDiagnostics(c.Err, ds, src)
	}
	return e
}

// ShowDiagnostics prints findings with their source lines. Errors come last, where they stay visible on a
// terminal.
func ShowDiagnostics(w io.Writer, ds []config.Diagnostic, src config.Source) {
	ds = slices.Clone(ds)
	slices.SortStableFunc(ds, func(a, b config.Diagnostic) int { return cmp.Compare(a.Severity, b.Severity) })
	for line := range strings.Lines(config.Diagnostics(ds).Text(src)) {
		if strings.HasPrefix(line, "  ") && !strings.HasPrefix(line, "  hint: ") {
			console.Say(console.Verbatim(w), "%s", line) // the source line and its caret must stay aligned
		} else {
			console.Say(w, "%s", line)
		}
	}
}
