package pushcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

func History(c *cli.Session) *cobra.Command {
	var keep cluster.Keep
	cmd := &cobra.Command{
		Use: "history", Short: "list pushed generations, newest first", Args: console.NoArgs,
		Long: `List the generations that were pushed, newest first.

Old generations are deleted once they exceed both the count limit (--keep) and
the age limit (--keep-days). The limits apply to the whole cluster. Each push
deletes at most 20 generations.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			if f := cmd.Flags(); f.Changed("keep") || f.Changed("keep-days") {
				return setKeep(ctx, c, cl, func(k *cluster.Keep) {
					if f.Changed("keep") {
						k.Generations = keep.Generations
					}
					if f.Changed("keep-days") {
						k.Days = keep.Days
					}
				})
			}
			gens, err := cl.Generations(ctx)
			if err != nil {
				return err
			}
			own, err := cl.Node(ctx)
			if err != nil {
				return err
			}
			return c.Print(gens, func(w io.Writer) { showHistory(w, gens, own) })
		}}
	cmd.Flags().IntVar(&keep.Generations, "keep", 0,
		fmt.Sprintf("from now on, retain the last `N` generations (%d to %d, initially %d)",
			cluster.MinGenerations, cluster.MaxGenerations, cluster.DefaultKeep().Generations))
	cmd.Flags().IntVar(&keep.Days, "keep-days", 0,
		fmt.Sprintf("from now on, also retain generations up to `N` days old (%d in a new cluster)",
			cluster.DefaultKeep().Days))
	return cmd
}

func setKeep(ctx context.Context, c *cli.Session, cl *api.Client, change func(*cluster.Keep)) error {
	k, err := cl.Keep(ctx)
	if err != nil {
		return err
	}
	change(&k)
	if err := cl.SetKeep(ctx, k); err != nil {
		return err
	}
	return c.Print(k, func(w io.Writer) {
		console.Say(w, "the history now keeps the last %d generations, plus every generation from the last %s\n",
			k.Generations, api.Plural(k.Days, "day"))
	})
}

// showHistory prints the generations known to the director own.
func showHistory(w io.Writer, gens []api.GenerationInfo, own *api.NodeStatus) {
	tw := console.Table(w)
	console.Say(tw, "GENERATION\tTIME\tAUTHOR\tHASH\tMESSAGE\n")
	for _, g := range gens {
		mark, at := "", "-"
		switch {
		case g.Active:
			mark = " active"
		case g.TakenBack:
			mark = " rolled back"
		}
		if !g.Time.IsZero() {
			at = g.Time.UTC().Format(time.RFC3339)
		}
		console.Say(tw, "%d%s\t%s\t%s\t%.10s\t%s\n", g.Number, mark, at, cmp.Or(console.Clean(g.Author), "-"),
			cmp.Or(g.Hash, "-"), console.Clean(g.Message))
	}
	_ = tw.Flush()
	if own.StoreError != "" || !own.Store.HasQuorum {
		console.Say(w, "! no cluster quorum: showing the local history of %s; other members may have "+
			"newer generations\n", own.Name)
	}
	for _, g := range gens {
		if g.Note != "" {
			console.Say(w, "! generation %d: %s\n", g.Number, g.Note)
		}
	}
}
