package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"quorate/internal/program/console"
	"quorate/sim/scenario"
)

// listed is a built-in scenario as list shows it.
type listed struct {
	Name      string `json:"scenario"`
	Proves    string `json:"proves"`
	Incidents string `json:"incidents"`
}

func (c *cli) simListCmd() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "list the built-in scenarios", Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			files, err := builtIn()
			if err != nil {
				return err
			}
			var list []listed
			for _, f := range files {
				sc, err := scenario.Parse(f.path, f.text)
				if err != nil {
					return err
				}
				list = append(list, summary(f.name, sc.Comment))
			}
			return c.Print(list, func(w io.Writer) {
				table := console.Table(w)
				for _, l := range list {
					console.Say(table, "%s\t%s\n", l.Name, l.Proves)
				}
				_ = table.Flush()
				console.Say(w, "\nFor a description, run clusterctl sim explain NAME\nTo run a scenario: "+
					"clusterctl sim run NAME\n")
			})
		},
	}
}

// summary takes the first sentence of a comment and the incidents it names.
func summary(name, comment string) listed {
	flat := strings.Join(strings.Fields(comment), " ")
	proves, incidents, _ := strings.Cut(flat, "Related incidents: ")
	proves = strings.SplitAfter(proves, ". ")[0]
	return listed{Name: name, Proves: strings.TrimSpace(proves), Incidents: incidents}
}

func (c *cli) simExplainCmd() *cobra.Command {
	return &cobra.Command{
		Use: "explain FILE", Short: "describe a scenario in plain sentences", Args: console.OneArg("FILE"),
		Long: `Describe what a scenario does and expects. FILE is a scenario file, or a name
from "clusterctl sim list". To test a keepalived.conf, use "sim run --conf".`,
		RunE: func(_ *cobra.Command, args []string) error {
			f, err := findScenario(args[0])
			if err != nil {
				return err
			}
			sc, err := scenario.Parse(f.path, f.text)
			if err != nil {
				return console.Usagef("%v", err)
			}
			text, err := scenario.Explain(sc)
			if err != nil {
				return console.Usagef("%v", err)
			}
			return c.Print(map[string]string{"scenario": f.name, "story": text},
				func(w io.Writer) { console.Say(w, "%s", text) })
		},
	}
}

func (c *cli) simReplayCmd() *cobra.Command {
	return &cobra.Command{
		Use: "replay FILE", Short: "show the VIP ownership timeline of a packet capture",
		Args: console.OneArg("FILE"),
		Long: `Read a pcap or pcapng file, from production or from --pcap. Show who owned each
VIP and when, every election with its cause and packet numbers, and any
conflicts.

"clusterctl vrrp decode -r FILE" does the same and has more options.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.decodeFile(cmd.Context(), decodeOptions{file: args[0]})
		},
	}
}

func (c *cli) simVerbsCmd() *cobra.Command {
	return &cobra.Command{
		Use: "verbs", Short: "list the verbs of the scenario language", Args: console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			console.Say(c.Out, "%s", new(scenario.Language).Help())
			return nil
		},
	}
}

func (c *cli) simShrinkCmd() *cobra.Command {
	var o simOptions
	var write bool
	cmd := &cobra.Command{
		Use: "shrink FILE", Short: "reduce a failing scenario to a minimal one",
		Args: console.OneArg("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.seedSet = cmd.Flags().Changed("seed")
			f, err := findScenario(args[0])
			if err != nil {
				return err
			}
			fails := func(text string) error { _, err := o.playText(f.path, text); return err }
			first := fails(f.text)
			if first == nil {
				return fmt.Errorf("%s does not fail: nothing to shrink", f.path)
			}
			if !errors.Is(first, scenario.ErrExpect) {
				return console.Usagef("%v", first)
			}
			short := scenario.Shrink(f.text, fails)
			before, after := strings.Count(f.text, "\n"), strings.Count(short, "\n")
			console.Say(c.Err, "%v\nreduced the scenario from %d lines to %d\n", first, before, after)
			if write {
				return os.WriteFile(f.path, []byte(short), 0o644)
			}
			console.Say(console.Verbatim(c.Out), "%s", short)
			return nil
		},
	}
	cmd.Flags().BoolVarP(&write, "write", "w", false, "overwrite FILE with the reduced scenario")
	cmd.Flags().Uint64Var(&o.seed, "seed", 0, "use seed `N` instead of the scenario's seed")
	return cmd
}
