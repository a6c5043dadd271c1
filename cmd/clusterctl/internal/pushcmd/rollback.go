package pushcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

// recentRollback is the time within which a second rollback may be an accidental repeat of the first.
const recentRollback = 10 * time.Minute

func Rollback(c *cli.Session) *cobra.Command {
	p := pusher{c: c}
	var to int64
	cmd := &cobra.Command{
		Use: "rollback", Short: "roll back to an earlier generation",
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.ClientFor(cmd.Context(), p.totalTimeout())
			defer done()
			active, err := cl.Generation(ctx, 0)
			if err != nil {
				return err
			}
			n := to
			if n == 0 {
				list, err := cl.Generations(ctx)
				if err != nil {
					return err
				}
				if i := slices.IndexFunc(list, func(g api.GenerationInfo) bool { return g.Previous }); i >= 0 {
					n = list[i].Number
				}
			}
			if n < 1 {
				return api.Errorf(api.CodeUsage, "cannot roll back from generation %d: there is no "+
					"suitable earlier generation",
					active.Number).
					WithHint("this command skips generations that were already rolled back or are " +
						"identical to the active one. To restore one anyway, pick it from clusterctl " +
						"history and run clusterctl rollback --to NUMBER")
			}
			g, err := cl.Generation(ctx, n)
			if err != nil {
				return err
			}
			if c.Output == "table" {
				console.Say(c.Out, "rollback   to generation %d  %s, by %s%s\n", n,
					g.Time.UTC().Format(time.RFC3339), console.Clean(g.Author), cli.Suffix(g.Message))
			}
			if age := time.Since(active.Time); to == 0 && active.Again > 0 && age < recentRollback && p.interactive() {
				if err := c.Ask(fmt.Sprintf("generation %d is itself a rollback, made %v ago. "+
					"Roll back further?", active.Number, age.Round(time.Second))); err != nil {
					return err
				}
			}
			if p.ifRev < 0 {
				p.ifRev = active.Number // replace only the generation that was examined
			}
			p.req.Main, p.req.Files, p.req.Again = g.Main, g.Files, n
			p.req.Message = cmp.Or(p.req.Message, g.RollbackMessage())
			return p.push(ctx, cl)
		},
	}
	p.addFlags(cmd)
	cmd.Flags().Int64Var(&to, "to", 0,
		"restore generation `N` (default: the previous one; repeat the command to go further back)")
	c.CompleteFlag(cmd, "to", cli.GenerationNumbers)
	return cmd
}

func Confirm(c *cli.Session) *cobra.Command {
	return &cobra.Command{
		Use: "confirm [GENERATION]", Short: "keep a generation that was pushed with --confirm",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n int64
			if len(args) > 0 {
				var err error
				if n, err = cli.ParseGeneration(args[0]); err != nil {
					return err
				}
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			r, err := cl.Confirm(ctx, n)
			if err != nil {
				return err
			}
			return c.Print(r, func(w io.Writer) { console.Say(w, "generation %d is confirmed\n", r.Generation) })
		},
	}
}
