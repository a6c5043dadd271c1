package main

import (
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/console"
)

func someArgs(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return console.Usagef("%s: name a %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

func (c *cli) checkCmd() *cobra.Command {
	var nodes []string
	var node string
	var strict bool
	cmd := &cobra.Command{
		Use: "check FILE...", Short: "check a keepalived.conf offline; - is standard input",
		Args: someArgs("FILE"),
		Long: "check reads each FILE with everything it includes and says what is wrong with it, once and all of it.\n" +
			"It needs no cluster. Exit code 0: no errors (with --strict: no warnings either); 4: there are; 2: no such file.\n" +
			"For a valid file it also shows the takeover timing that each instance gets in a cluster, and why.\n" +
			"-o json prints {\"diagnostics\":[{severity,code,file,line,column,keyword,message,hint}],\n" +
			"\"timings\":[{instance,dead_interval_ns,auto,why,nodes,file}]}, -o sarif what code hosting sites show beside the lines.",
		Example: "  clusterctl check keepalived.conf --nodes d1,d2,d3\n" +
			"  git diff --cached --name-only -- '*.conf' | xargs -r clusterctl check --strict    # as .git/hooks/pre-commit",
		RunE: func(_ *cobra.Command, args []string) error {
			// What is live at any moment is the file and one service: collecting less often costs
			// little memory.
			defer debug.SetGCPercent(debug.SetGCPercent(400))
			src := &lint.Disk{In: c.In}
			var all config.Diagnostics
			bad, timings := false, []instanceTiming{}
			for _, arg := range args {
				main, err := src.Open(arg)
				if err != nil {
					return err
				}
				trees, ds, as := lint.Read(main, src, node, nodes)
				first := len(timings)
				if !ds.HasErrors() {
					for _, t := range timingsOf(trees, nil) {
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
				if failed {
					showDiagnostics(c.Err, ds, src)
					console.Say(c.Err, "clusterctl: %s%s: %s\n", console.Clean(main), who, api.Findings(ds))
				} else {
					showDiagnostics(c.Out, ds, src)
					if showTimings(c.Out, timings[first:], c.TTY); len(timings) > first {
						console.Say(c.Out, "\n")
					}
					console.Say(c.Out, "%s: good%s, %s\n", console.Clean(main), who,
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
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil, "read it as each of these directors does, and compare")
	cmd.Flags().StringVar(&node, "node", "",
		"config-id that @NAME lines compare with (default: this host's name, or all that the file names)")
	c.completeFlag(cmd, "node", memberNames)
	cmd.Flags().BoolVar(&strict, "strict", false, "warnings are errors")
	return cmd
}

func (c *cli) lspCmd() *cobra.Command {
	var nodes []string
	cmd := &cobra.Command{
		Use: "lsp", Short: "language server for editors, on standard input and output", Args: console.NoArgs,
		Long: "lsp speaks the Language Server Protocol 3.17: the findings of clusterctl check while a file is edited, what a keyword\n" +
			"means, the keywords that may stand in a block, and the layout of clusterctl fmt. Files that include lines name are\n" +
			"read from the disk.",
		Example: "  -- Neovim 0.11, in init.lua\n" +
			"  vim.filetype.add({ filename = { ['keepalived.conf'] = 'keepalived' } })\n" +
			"  vim.lsp.config('clusterctl', { cmd = { 'clusterctl', 'lsp' }, filetypes = { 'keepalived' } })\n" +
			"  vim.lsp.enable('clusterctl')",
		RunE: func(*cobra.Command, []string) error {
			return lint.Serve(c.In, c.Out, nodes)
		},
	}
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil,
		"read files as each of these directors does, and compare")
	return cmd
}
