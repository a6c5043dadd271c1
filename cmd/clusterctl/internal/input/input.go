package input

import (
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
	"quorate/internal/program/console"
)

// Config is an unparsed configuration: a local file or a stored generation.
type Config struct {
	Name   string // for messages
	Main   string // the main file in Source
	Source config.Source

	parser   *config.Renderer   // nil if services are not kept
	readings map[string]Reading // by director
}

// New returns the configuration whose main file is main in src.
func New(name, main string, src config.Source) Config {
	return Config{name, main, src, new(config.Renderer), map[string]Reading{}}
}

// Beside returns f, set up to reuse the services that it has in common with other. The positions in such
// a service may be those of either file.
func (f Config) Beside(other Config) Config {
	f.parser = other.parser
	return f
}

// WithoutServices returns f, set up to validate services without keeping them. They take most of the memory.
func (f Config) WithoutServices() Config {
	f.parser, f.readings = nil, map[string]Reading{}
	return f
}

// SharingChecks returns f, set up to read with config.Options.ShareChecks.
func (f Config) SharingChecks() Config {
	f.parser, f.readings = &config.Renderer{ShareChecks: true}, map[string]Reading{}
	return f
}

// Forget frees the memory of all readings.
func (f Config) Forget() {
	if clear(f.readings); f.parser != nil {
		*f.parser = config.Renderer{ShareChecks: f.parser.ShareChecks}
	}
}

// Stored reports whether f is a generation. It was valid when it was pushed, and has all of its files, but
// its masked passwords may count as errors.
func (f Config) Stored() bool {
	_, stored := f.Source.(config.Files)
	return stored
}

// Reading is what one director makes of a Config.
type Reading struct {
	Config *config.Config
	found  config.Diagnostics
	Names  []string // of the directors in @NAME lines
}

// Diagnostics returns a copy of the findings.
func (r Reading) Diagnostics() config.Diagnostics { return slices.Clone(r.found) }

// Read parses the configuration, once for each director.
func (f Config) Read(director string) Reading {
	r, known := f.readings[director]
	switch {
	case known:
	case f.parser == nil:
		r.Config, r.found, r.Names = config.LintTree(f.Main, f.Source, config.Options{ConfigID: director})
	default:
		r.Config, r.found, r.Names = f.parser.Read(f.Main, f.Source, director)
	}
	f.readings[director] = r
	return r
}

// Complete refuses a file that a director can read only in part, or not at all.
func (f Config) Complete(c *cli.Session, director string) error {
	if f.Stored() {
		return nil
	}
	return Refuse(c, config.Unread(f.Read(director).found), f.Source)
}

// Refuse is Invalid for the errors that kept a file from being read. It returns nil if there are none.
func Refuse(c *cli.Session, unread config.Diagnostics, src config.Source) error {
	switch {
	case len(unread) == 0:
		return nil
	case unread.Exceeded() == nil:
		return Invalid(c, unread, src, "")
	}
	return Invalid(c, unread, src, `the file exceeds a limit; "clusterctl check" lists all of its problems`)
}

// Generation fetches generation n, or the active one if n is 0.
func Generation(ctx context.Context, c *cli.Session, n int64) (Config, error) {
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	g, err := cl.Generation(ctx, n)
	return New(fmt.Sprintf("generation %d", g.Number), g.Main, config.Files(g.Files)), err
}

// FileOrActive opens the file in args, or fetches the active generation if args is empty.
func FileOrActive(ctx context.Context, c *cli.Session, args []string) (Config, error) {
	if len(args) > 0 {
		src := &lint.Disk{In: c.In}
		name, err := src.Open(args[0])
		return New(name, name, src), err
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
		named = append(named, f.Read(as).Names...)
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
	r := from.Read(as)
	if r.found.HasErrors() {
		return nil, "", Invalid(c, r.found, from.Source, "")
	}
	return r.Config, as, nil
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

// ShowDiagnostics prints findings with their source lines, errors last.
func ShowDiagnostics(w io.Writer, ds config.Diagnostics, src config.Source) {
	ds = slices.Clone(ds)
	ds.ErrorsLast()
	for line := range strings.Lines(ds.Text(src)) {
		if strings.HasPrefix(line, "  ") && !strings.HasPrefix(line, "  hint: ") {
			console.Say(console.Verbatim(w), "%s", line) // the source line and its caret must stay aligned
		} else {
			console.Say(w, "%s", line)
		}
	}
}
