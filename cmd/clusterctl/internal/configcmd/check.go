package configcmd

import (
	"io"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/internal/takeover"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/program/console"
)

// collectLess makes the garbage collector run less often, until restore is called. That costs little
// memory, because check holds only the file and one service.
func collectLess() (restore func()) {
	before := debug.SetGCPercent(400)
	return func() { debug.SetGCPercent(before) }
}

func Check(c *cli.Session) *cobra.Command {
	var nodes []string
	var node string
	var strict bool
	cmd := &cobra.Command{
		Use: "check FILE...", Short: "validate a keepalived.conf offline",
		Args: cli.SomeArgs("FILE"),
		Long: `Validate each FILE and its includes, and report all problems in one pass.
Use - for standard input. No cluster is needed. For a valid file, also show the
takeover timing that each instance gets in a cluster, and why.

Only the file is examined. To also check its interfaces, scripts and @NAME lines
against the actual directors, use "clusterctl push --dry-run".

Exit codes:

  0  no errors (with --strict: no warnings either)
  2  the file does not exist
  4  the file has errors

-o sarif prints SARIF, which code hosting sites show as annotations. -o json
prints these fields:

  {"diagnostics": [{severity, code, file, line, column, keyword,
                    message, hint}],
   "timings": [{instance, dead_interval_ns, auto, why, nodes, file}]}`,
		Example: `  clusterctl check keepalived.conf --nodes d1,d2,d3

  # in .git/hooks/pre-commit
  git diff --cached --name-only -z -- '*.conf' |
    xargs -0r clusterctl check --strict --`,
		RunE: func(_ *cobra.Command, args []string) error {
			defer collectLess()()
			src := &lint.Disk{In: c.In}
			var all config.Diagnostics
			bad, timings := false, []takeover.Timing{}
			for _, arg := range args {
				main, err := src.Open(arg)
				if err != nil {
					return err
				}
				trees, ds, as := lint.Read(main, src, node, nodes)
				first := len(timings)
				if !ds.HasErrors() {
					for _, t := range takeover.FromConfigs(trees, nil) {
						t.File = main
						timings = append(timings, t)
					}
				}
				who := ""
				if len(as) > 0 {
					who = " for " + console.Clean(strings.Join(as, ", "))
				}
				failed := ds.HasErrors() || strict && ds.Count(config.Warning) > 0
				bad = bad || failed
				all = append(all, ds...)
				if c.Output != "table" {
					continue
				}
				ds, ownKeywords := input.SplitOwnKeywords(ds)
				if len(ownKeywords) > 0 && !failed {
					who += ", but not for keepalived, which lacks " + console.Clean(strings.Join(ownKeywords, ", "))
				}
				if failed {
					input.ShowDiagnostics(c.Err, ds, src)
					console.Say(c.Err, "clusterctl: %s%s: %s\n", console.Clean(main), who, api.Findings(ds))
				} else {
					input.ShowDiagnostics(c.Out, ds, src)
					if takeover.Informative(timings[first:], takeover.HasServices(trees)) {
						takeover.Show(c.Out, timings[first:], c.TTY)
						console.Say(c.Out, "\n")
					}
					console.Say(c.Out, "%s: valid%s (%s)\n", console.Clean(main), who,
						strings.TrimPrefix(api.Findings(ds), "0 errors, "))
				}
			}
			var err error
			switch c.Output {
			case "json":
				err = c.Print(map[string]any{"diagnostics": lint.Findings(all), "timings": timings}, nil)
			case "sarif":
				err = c.Print(lint.SARIF(all, src), nil)
			}
			if err == nil && bad {
				return console.ExitCode(api.CodeInvalid.ExitCode())
			}
			return err
		},
	}
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil,
		"check the file for each of these directors, and compare the results (comma-separated `names`)")
	cmd.Flags().StringVar(&node, "node", "",
		"check the file as director `name` (default: this host, or every director in the file if this "+
			"host is not one of them)")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	cmd.Flags().BoolVar(&strict, "strict", false, "treat warnings as errors")
	return cmd
}

func LSP(c *cli.Session) *cobra.Command {
	var nodes []string
	cmd := &cobra.Command{
		Use: "lsp", Short: "run a language server for keepalived.conf", Args: console.NoArgs,
		Long: `Run a language server (Language Server Protocol 3.17) on standard input and
output. It provides the diagnostics of "clusterctl check", keyword help, keyword
completion and the formatting of "clusterctl fmt". Included files are read from
disk.`,
		Example: `  -- Neovim 0.11, in init.lua
  vim.filetype.add({ filename = { ['keepalived.conf'] = 'keepalived' } })
  vim.lsp.config('clusterctl', {
    cmd = { 'clusterctl', 'lsp' },
    filetypes = { 'keepalived' },
  })
  vim.lsp.enable('clusterctl')`,
		RunE: func(*cobra.Command, []string) error {
			return lint.Serve(c.In, c.Out, nodes)
		},
	}
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil,
		"check files for each of these directors, and compare the results (comma-separated `names`)")
	return cmd
}

func Fmt(c *cli.Session) *cobra.Command {
	var write, check bool
	cmd := &cobra.Command{
		Use: "fmt FILE...", Short: "format a keepalived.conf", Args: cli.SomeArgs("FILE"),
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
				text, refused := config.FormatFile(name, string(b))
				if err := input.Refuse(c, refused, src); err != nil {
					return err
				}
				switch same := text == string(b); {
				case check:
					if !same {
						differ = true
						console.Say(c.Out, "%s\n", console.Clean(name))
					}
				case !write || name == lint.Stdin:
					if c.TTY { // the output is for reading, not for saving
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
			return cli.FailIf(differ)
		},
	}
	cmd.Flags().BoolVarP(&write, "write", "w", false, "rewrite the files in place")
	cmd.Flags().BoolVar(&check, "check", false,
		"only list the files that need formatting; exit with status 1 if there are any")
	return cmd
}
