package membercmd

import (
	"fmt"
	"io"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

func Recover(c *cli.Session) *cobra.Command {
	var lost []string
	var yes bool
	cmd := &cobra.Command{Use: "recover --lost NAME,…",
		Short: "rebuild the cluster from one surviving director", Args: console.NoArgs,
		Long: `Make this director the only member of the cluster, keeping all of its data
except variables, which may be outdated. This restores cluster quorum, so that
you can push again. Use this command only if the other directors will never
return. VIPs, health checks and IPVS are not affected.

Run recover on one director only, then join the other hosts again.

A member that seems lost may still be running as BACKUP, with its cluster port
blocked. This command therefore shows what is known about each lost member, and
asks for confirmation. A lost member that returns still belongs to the old
cluster. In both clusters, "clusterctl status" then reports the split and says
what to do.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			res, err := cl.Recover(ctx, lost, yes)
			if err == nil && !yes {
				if err = confirmRecovery(c, res); err == nil {
					res, err = cl.Recover(ctx, lost, true)
				}
			}
			if err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) {
				console.Say(w, "%s continues as the only member, with generation %d; removed "+
					"members: %s\n", res.Name,
					res.Generation, strings.Join(res.Lost, ", "))
				console.Say(w, "copy of the old store: %s\nto add directors: clusterctl member add\n", res.Kept)
			})
		}}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation that the members are permanently lost")
	cmd.Flags().StringSliceVar(&lost, "lost", nil,
		"comma-separated `names` of the lost members to remove; must list every member except this one")
	return cmd
}

// confirmRecovery shows what is known about the lost members and asks for confirmation. A member that is
// still running would continue as a separate cluster.
func confirmRecovery(c *cli.Session, res *api.RecoverResult) error {
	what := fmt.Sprintf("%s would continue without %s", res.Name, strings.Join(res.Lost, ", "))
	if !c.TTY || c.Output != "table" {
		return &api.Error{Code: api.CodeUsage,
			Message: "recovery needs confirmation, because " + what + ":\n  " +
				console.Clean(strings.Join(res.Known, "\n  ")),
			Hint: fmt.Sprintf("nothing was changed. If you are sure that the other members are "+
				"permanently lost, run clusterctl recover --lost %s --yes",
				shellescape.Quote(strings.Join(res.Lost, ",")))}
	}
	for _, l := range res.Known {
		console.Say(c.Err, "%s\n", console.Clean(l))
	}
	return c.Ask(what + ". This cannot be undone. Are the other members permanently lost?")
}
