package configcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/base/textfile"
	"quorate/internal/program/console"
	"quorate/internal/program/hostconf"
)

func Render(c *cli.Session) *cobra.Command {
	var node string
	var po config.PrintOptions
	var schema, fromJSON bool
	cmd := &cobra.Command{
		Use: "render [FILE]", Short: "print the configuration as one director reads it",
		Args: func(cmd *cobra.Command, args []string) error {
			if schema || len(args) == 0 && !fromJSON {
				return console.NoArgs(cmd, args)
			}
			return console.OneArg("FILE")(cmd, args)
		},
		Long: `Print FILE as one director reads it, one statement per line, with conditions,
variables, repetitions and includes expanded. Use - for standard input. Without
FILE, print the active generation. Passwords are masked unless you give
--show-secrets, which also warns about each line that keepalived would drop.

With -o json the output is {node, text, statements, tree, diagnostics}.
"statements" is the text as structured data, and "tree" holds the parsed
settings without defaults. --from-json converts the statements back into an
equivalent keepalived.conf, and --schema prints their JSON schema.

"text" and "tree" always cover one director. Without --node, "statements" covers
all directors: an @NAME prefix becomes an "only" field, and an @^NAME prefix
becomes an "except" field.`,
		Example: `  # Show the configuration that d2 would run
  clusterctl render --node d2 keepalived.conf
  # Convert a file to JSON and back
  clusterctl render --show-secrets -o json keepalived.conf > tree.json
  clusterctl render --from-json tree.json | clusterctl check -`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if schema {
				return c.JSON(config.JSONSchema())
			}
			file, err := input.FileOrActive(cmd.Context(), c, args)
			if err != nil {
				return err
			}
			if fromJSON {
				return renderJSON(c, file)
			}
			if file = file.WithoutServices(); c.Output == "json" && node == "" {
				return renderAll(cmd.Context(), c, file, po, len(args) == 0)
			}
			as := directorOrHost(cmd.Context(), c, node, file)
			return render(c, file, config.Options{ConfigID: as}, po, len(args) == 0, nil)
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "read the file as director `NAME` (default: this host)")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	cmd.Flags().BoolVar(&po.ShowSecrets, "show-secrets", false, "print passwords, keys and the arguments of commands")
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON schema of the \"statements\" field in "+
		"the output of -o json")
	cmd.Flags().BoolVar(&fromJSON, "from-json", false,
		"read FILE as JSON (the output of -o json) and print it in keepalived.conf syntax")
	cmd.Flags().BoolVar(&po.Origin, "origin", false, "show the file and line that each statement comes from")
	return cmd
}

// renderAll prints JSON with the statements of all directors. The other fields describe this host or, if
// the file does not name it, the first director that it names.
func renderAll(ctx context.Context, c *cli.Session, file input.Config, po config.PrintOptions, active bool) error {
	as, unnamed := input.Director(ctx, c, "", file)
	if err := file.Complete(c, as); err != nil {
		return err
	}
	read, names := &config.Recorder{Source: file.Source}, file.Read(as).Names
	if unnamed != nil {
		as = cmp.Or(names...)
	}
	opt := config.Options{ConfigID: as}
	config.Parse(file.Main, read, config.Options{ConfigID: as, Outline: true})
	if len(names) == 0 && !anyFile(read.Files, builtInVariable) { // all directors read the same
		return render(c, file, opt, po, active, nil)
	}
	names = slices.Concat(names, memberNames(ctx, c), []string{as})
	all, err := config.AllStatements(file.Main, read, names, po)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%s: %v", file.Name, err).WithHint("choose one director with --node")
	}
	if anyFile(read.Files, instanceVariable) {
		slices.Sort(names)
		console.Say(c.Err, "clusterctl: lines with ${_INSTANCE} will not apply to directors that you add "+
			"later. The JSON has a fixed copy of those lines for each of: %s\n",
			console.Clean(strings.Join(slices.Compact(names), ", ")))
	}
	return render(c, file, opt, po, active, all)
}

var (
	builtInVariable  = regexp.MustCompile(`\$\{?_`)
	instanceVariable = regexp.MustCompile(`\$\{?_INSTANCE\b`)
)

func anyFile(files config.Files, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(files)), pattern.MatchString)
}

// render prints a configuration as one director reads it. active is set for the active generation. In
// JSON, statements replaces that director's statements unless it is nil.
func render(c *cli.Session, file input.Config, opt config.Options, po config.PrintOptions, active bool,
	statements []config.Statement) error {
	text, err := expand(c, file, opt.ConfigID, po)
	if err != nil {
		return err
	}
	read := file.Read(opt.ConfigID)
	ds := read.Diagnostics()
	if active && !po.ShowSecrets { // it was valid when pushed, so any error comes from a masked password
		ds = slices.DeleteFunc(ds, func(d config.Diagnostic) bool { return d.Severity == config.Error })
	}
	if c.Output == "json" {
		// The statements and the tree are each several times as large as the file.
		doc := map[string]any{"node": opt.ConfigID, "text": text, "statements": statements,
			"tree": later(func() any { return settingsTree(file, opt, po) }), "diagnostics": lint.Findings(ds),
			"resolved_for": ""} // the director whose @ lines were applied to the statements, if any were
		if statements == nil {
			doc["statements"] = later(func() any {
				list, _ := config.Statements(file.Main, file.Source, opt, po)
				return list
			})
			if len(read.Names) > 0 {
				doc["resolved_for"] = opt.ConfigID
			}
		}
		err = printObject(c, doc)
	} else {
		warnSkippedIncludes(c, file, withoutNotes(ds), "the output")
		if po.ShowSecrets { // only then can keepalived run the output
			warnNotInKeepalived(c, file, opt)
		}
		_, err = io.WriteString(c.Out, text)
	}
	if err != nil || !ds.HasErrors() {
		return err
	}
	if c.Output == "table" {
		ds = slices.DeleteFunc(ds, func(d config.Diagnostic) bool { return d.Severity != config.Error })
		input.ShowDiagnostics(c.Err, ds, file.Source)
	}
	return console.ExitCode(api.CodeInvalid.ExitCode())
}

// warnNotInKeepalived names the lines that keepalived would drop, such as a built-in check.
func warnNotInKeepalived(c *cli.Session, file input.Config, opt config.Options) {
	_, _, found := config.ForKeepalived(file.Main, file.Source, opt, configDir)
	_, dropped := hostconf.SplitTwoReadings(found)
	for _, d := range dropped {
		console.Say(c.Err, "clusterctl: warning: %s: %s\n", console.Clean(d.Pos.String()), console.Clean(d.Message))
	}
	if len(dropped) > 0 {
		console.Say(c.Err, "  hint: keepalived drops such lines. To return this host to keepalived with a file that "+
			"means the same: clusterctl leave\n")
	}
}

// settingsTree returns the explicit settings of a configuration, for printObject.
func settingsTree(file input.Config, opt config.Options, po config.PrintOptions) any {
	cfg, ds := config.Parse(file.Main, file.Source, opt)
	if !po.ShowSecrets {
		cfg.Mask()
	}
	if ds.HasErrors() || len(cfg.VirtualServers) == 0 { // an invalid service may have no settings
		return explicitSettings(reflect.ValueOf(cfg))
	}
	var services []later
	for _, v := range cfg.VirtualServers {
		services = append(services, func() any { return explicitSettings(reflect.ValueOf(v)) })
	}
	cfg.VirtualServers = nil
	tree := map[string]any{"VirtualServers": services}
	rest, _ := explicitSettings(reflect.ValueOf(cfg)).(map[string]any)
	maps.Copy(tree, rest)
	return tree
}

// expand returns the text that a director reads, or refuses a file that cannot be read completely.
func expand(c *cli.Session, file input.Config, director string, po config.PrintOptions) (string, error) {
	if err := file.Complete(c, director); err != nil {
		return "", err
	}
	text, ds := config.Print(file.Main, file.Source, config.Options{ConfigID: director}, po)
	return text, input.Refuse(c, ds.Oversized(), file.Source)
}

// renderJSON converts the output of -o json back to a keepalived.conf.
func renderJSON(c *cli.Session, file input.Config) error {
	data, err := file.Source.ReadFile(file.Main)
	if err != nil {
		return console.Usagef("cannot read the configuration: %v", err)
	}
	data = []byte(textfile.Text(data))
	text, err := config.FromJSON(data)
	if err != nil {
		return &api.Error{Code: api.CodeInvalid, Message: file.Main + ": " + err.Error()}
	}
	var doc struct {
		ResolvedFor string `json:"resolved_for"`
	}
	if json.Unmarshal(data, &doc) == nil && doc.ResolvedFor != "" {
		console.Say(c.Err, "clusterctl: warning: %s has only the settings of director %s, and a push "+
			"would apply them to all directors. To keep every director's settings, create the JSON "+
			"again without --node\n", console.Clean(file.Main),
			console.Clean(doc.ResolvedFor))
	}
	_, err = io.WriteString(c.Out, text)
	return err
}

// directorOrHost is like input.Director, but only warns if the files do not name this host.
func directorOrHost(ctx context.Context, c *cli.Session, node string, files ...input.Config) string {
	as, err := input.Director(ctx, c, node, files...)
	if err != nil {
		console.Say(c.Err, "clusterctl: %v\n", err)
	}
	return as
}

func Get(c *cli.Session) *cobra.Command {
	var n int64
	var node string
	var secrets, local bool
	cmd := &cobra.Command{
		Use: "get", Short: "print the active configuration, or another generation", Args: console.NoArgs,
		Long: `Print a pushed configuration as one file, with its includes inlined. An added
comment records the generation, so that push can detect conflicting changes in
an edited copy.

Passwords, keys, the arguments of commands, the queries of paths and unused
variables are masked. You can edit and push the masked text: push puts the
stored values back. Keep the tag after each mask: it names the value. Root
and users with the admin role can print the secrets with --show-secrets.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			var g api.Generation
			var err error
			if n == 0 {
				g, err = cli.Configuration(ctx, cl, local)
			} else {
				g, err = cl.Generation(ctx, n)
			}
			if err != nil {
				return err
			}
			if g.Note != "" {
				console.Say(c.Err, "! generation %d: %s\n", g.Number, g.Note)
			}
			if node != "" {
				if err := identity.CheckName(node); err != nil {
					return console.Usagef("--node: %v", err)
				}
				cfg, ds := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: node})
				if ds.HasErrors() {
					return input.Invalid(c, ds, config.Files(g.Files), "")
				}
				if !secrets {
					cfg.Mask()
				}
				return c.JSON(explicitSettings(reflect.ValueOf(cfg)))
			}
			if !secrets {
				g.Files = config.TagSecrets(g.Vault())
			}
			if text, ok := config.Inline(g.Main, config.Files(g.Files)); ok && c.Output == "table" {
				g.Files = config.Files{g.Main: text}
			}
			g.Files[g.Main] = api.WithOrigin(g.Generation)
			return c.Print(g, func(w io.Writer) {
				if len(g.Files) == 1 {
					_, _ = io.WriteString(w, g.Files[g.Main])
					return
				}
				console.Say(c.Err, "! this output contains several files, because the includes differ per "+
					"director. Before you push, split this output into separate files at the \"# ---- "+
					"NAME\" lines\n")
				names := slices.DeleteFunc(slices.Sorted(maps.Keys(g.Files)),
					func(f string) bool { return f == g.Main })
				for _, name := range append([]string{g.Main}, names...) {
					console.Say(w, "# ---- %s\n", name)
					_, _ = io.WriteString(w, g.Files[name])
				}
			})
		},
	}
	cmd.Flags().Int64Var(&n, "gen", 0, "print generation `N` (default: the active one)")
	cmd.Flags().StringVar(&node, "node", "",
		"print the configuration of director `NAME` as JSON, omitting default values")
	c.CompleteFlag(cmd, "gen", cli.GenerationNumbers)
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	cmd.Flags().BoolVar(&secrets, "show-secrets", false, "print passwords, keys and the arguments of commands")
	c.LocalFlag(cmd, &local, "gen")
	cmd.Flags().Lookup("local").Usage = "print this director's local configuration, if it has one"
	return cmd
}
