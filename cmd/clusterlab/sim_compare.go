package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"quorate/internal/program/console"
	"quorate/sim/rehearsal"
)

func (c *cli) simCompareCmd() *cobra.Command {
	var nodes []string
	var owners map[string]string
	cmd := &cobra.Command{
		Use:   "compare OLD NEW",
		Short: "compare how two configurations handle failures",
		Long: `Simulate a push of NEW to directors that run OLD, and show who owns each VIP.
Then run every failure case of "sim run --conf" with both files, in virtual
time.

The exit code is 1 if a failure has a worse outcome with NEW, or if a VIP does
not have exactly one owner.`,
		Args: cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			var files [2][]rehearsal.File
			for i, a := range args {
				own, err := ownFiles([]string{a})
				if err != nil {
					return err
				}
				files[i] = own
			}
			change, err := rehearsal.Compare(files[0], files[1], nodes, owners)
			if err != nil {
				return c.confError(err, files[1])
			}
			if err := c.Print(change, func(w io.Writer) { showChange(w, change) }); err != nil {
				return err
			}
			if change.Worse() {
				return console.ExitCode(1)
			}
			return nil
		},
	}
	cmd.Flags().StringArrayVar(&nodes, "node", nil,
		"`name` of a director; can be repeated (default: the names in @NAME lines)")
	cmd.Flags().StringToStringVar(&owners, "owner", nil,
		"director that owns an instance before the push, as `INSTANCE=NAME` (default: whichever wins the "+
			"election with OLD)")
	return cmd
}

// showChange prints what moves and what gets worse, and counts the rest.
func showChange(w io.Writer, c *rehearsal.Change) {
	say := func(what, text string) {
		console.Say(w, "%-10s %s\n", what, console.Clean(text))
	}
	for _, h := range c.Head {
		say("note", h)
	}
	stay := 0
	for _, m := range c.VIPs {
		if !m.Moves() && m.GapMS == 0 && len(m.To) == 1 {
			stay++
			continue
		}
		say("vip", m.String())
	}
	if stay > 0 {
		say("vip", fmt.Sprintf("%d of %d VIPs keep their owner and are not interrupted", stay,
			len(c.VIPs)))
	}
	same, better, fresh := 0, 0, 0
	for _, k := range c.Cases {
		switch k.Than {
		case "same":
			same++
		case "better":
			better++
			say("better", k.Name+": "+k.Is.Said)
		case "new":
			fresh++
			say("new", k.Name+": "+k.Is.Said+". Before: "+k.Was.Said)
		default:
			text := k.Name + ": " + k.Is.Said
			if k.Was.Result != "" {
				text += ". Before: " + k.Was.Said
			}
			say("WORSE", text)
		}
	}
	text := fmt.Sprintf("%d cases simulated before and after the change: %d worse, %d better, %d unchanged",
		len(c.Cases)-fresh,
		len(c.Cases)-same-better-fresh, better, same)
	if fresh > 0 {
		text += fmt.Sprintf("; %d cannot be compared", fresh)
	}
	say("failures", text)
}
