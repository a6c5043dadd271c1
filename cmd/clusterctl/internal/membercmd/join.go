package membercmd

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/takeovercmd"
	"quorate/internal/program/console"
	"quorate/node/host/statedir"
)

func Join(c *cli.Session) *cobra.Command {
	var o enroll.JoinOptions
	var convert bool
	cmd := &cobra.Command{
		Use: "join --address IP[:PORT]", Short: "add this host to an existing cluster",
		Args: cobra.MaximumNArgs(1),
		Long: `Add this host to an existing cluster. The join token is read from standard
input. Both "clusterctl init" and "clusterctl token create" print a token.

You can also pass the token as an argument. Every user on this host can then see
it while the command runs, and could use it to join the cluster before you do.

With --secret-file and --member, use a join secret instead of a token. The
command then waits for a member to answer, until --timeout (default: 30s).

Repeating the command prints "unchanged" and exits with 0. If the arguments
differ from the first run, the command reports the difference and exits with 7.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.Address == "" {
				return addressRequired("join", "10.0.0.2")
			}
			if err := readCredentials(c, cmd, strings.Join(args, ""), &o); err != nil {
				return err
			}
			o.Address, o.Now, o.Timeout = identity.WithPort(o.Address), time.Now, cmp.Or(c.Timeout, cli.DefaultTimeout)
			var next func() string
			o.StateDir, next = chooseStateDir(c, cmd, o.StateDir)
			adopt, err := planJoinAdoption(cmd.Context(), c, o, convert)
			if err != nil {
				return err
			}
			if id, err := enroll.AlreadyJoined(cmd.Context(), o); err != nil {
				return err
			} else if id != nil && adopt != nil {
				return adopt.resume(cmd.Context(), id)
			} else if id != nil {
				return showUnchanged(c, id)
			}
			var lacks []string
			o.Lacks = func(rules []string) { lacks = rules }
			id, err := enroll.Join(cmd.Context(), o)
			if err != nil {
				return err
			}
			then, err := finishJoin(cmd.Context(), c, o, adopt, next)
			if err != nil {
				return err
			}
			return c.Print(map[string]any{"result": "joined", "cluster": id.Cluster, "name": id.Name,
				"address": id.Address, "state_dir": o.StateDir, "members": id.Roster.Members,
				"policy_lacks": lacks}, func(w io.Writer) {
				console.Say(w, "joined cluster %s as %s at %s (%d members; state in %s)\n",
					id.Cluster.Name, id.Name, id.Address, len(id.Roster.Members), o.StateDir)
				if len(lacks) > 0 {
					console.Say(w, "this host's script policy is stricter than another director's. "+
						"Scripts may fail here, and pushes may be refused. To match the other policy, add "+
						"these lines to %s:\n",
						statedir.PolicyPath(o.StateDir))
				}
				for _, rule := range lacks {
					console.Say(w, "  %s\n", console.Clean(rule))
				}
				console.Say(w, "%s\n", then)
			})
		},
	}
	hostFlags(cmd, &o.Name, &o.Address, &o.StateDir)
	addSecretFlag(cmd)
	cmd.Flags().StringSliceVar(&o.Members, "member", nil,
		"with --secret-file: comma-separated `addresses` (IP[:PORT]) of directors in the cluster")
	cmd.Flags().BoolVar(&convert, "convert", false,
		"merge the running keepalived's configuration into the cluster's, and replace that keepalived "+
			"without downtime")
	cmd.Flags().BoolVar(&o.Witness, "witness", false,
		"join as a witness, which gives a two-director cluster a third vote; a witness runs no VRRP or health "+
			"checks and receives no pushes")
	return cmd
}

// finishJoin settles what becomes of this host's keepalived, and returns what the user has to know or do.
func finishJoin(ctx context.Context, c *cli.Session, o enroll.JoinOptions, adopt *adoption,
	next func() string) (string, error) {
	if o.Witness {
		return next(), nil
	}
	if adopt != nil {
		next()
		return adopt.note(), adopt.run(ctx)
	}
	service, err := takeovercmd.AttachService(ctx, c, o.StateDir)
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(next() + "\n" + service), nil
}
