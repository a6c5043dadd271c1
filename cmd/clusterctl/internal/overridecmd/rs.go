package overridecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	nodes "quorate/node"
)

func RS(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rs", Short: "list, add, remove, drain or reweight real servers",
		Long: `Set an administrative override for a real server, regardless of its health
checks. The override applies on all directors and survives restarts and pushes,
until "rs ready" clears it. status shows who set it and why. "rs add" and
"rs remove" change the configuration itself.

SERVER is an address and port such as 10.0.0.11:80, or 10.0.0.11 for all ports.
SERVICE is an address and port such as 192.0.2.80:80, or a name shown by status.
Without SERVICE, the override applies to every service that uses the server.`,
		Example: `  # Send no new clients to a real server
  clusterctl rs drain 192.0.2.81 -m 'kernel update'
  # Put it back into service
  clusterctl rs ready 192.0.2.81
  # Set its weight to 5 in the service 192.0.2.80:80
  clusterctl rs weight 192.0.2.80:80 192.0.2.81:80 5`,
	}
	cmd.AddCommand(listServersCmd(c), addServerCmd(c), removeServerCmd(c))
	cmd.AddCommand(
		serverOverrideCmd(c, "drain", "stop new connections; remove the server once idle (max. 15 min)"),
		serverOverrideCmd(c, "maint", "remove the server from IPVS immediately (maintenance mode)"),
		serverOverrideCmd(c, "ready", "clear the override and return to normal operation"),
		serverOverrideCmd(c, "weight", "override the server's weight"))
	return cmd
}

func serverOverrideCmd(c *cli.Session, mode, short string) *cobra.Command {
	var why string
	var yes, local bool
	words := "[SERVICE] SERVER"
	most := 2
	if mode == "weight" {
		words, most = words+" NUMBER", 3
	}
	cmd := &cobra.Command{
		Use: mode + " " + words, Short: short,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < most-1 || len(args) > most {
				return console.Usagef("%s: expected %s", cmd.CommandPath(), words)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o := nodes.ServerOrder{Mode: mode, Why: why, By: cli.Author(), Local: local}
			if mode == "weight" {
				n, err := strconv.Atoi(args[len(args)-1])
				if err != nil {
					return console.Usagef("%q is not a valid weight", console.Clean(args[len(args)-1]))
				}
				o.Mode, o.Weight = "ready", &n
				args = args[:len(args)-1]
			}
			o.Server = args[len(args)-1]
			if len(args) == 2 {
				o.Service = args[0]
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			// If the preview fails, the override is still set.
			preview := api.ServicesRequest{ServiceQuery: nodes.ServiceQuery{Match: o.Server}}
			if local { // do not wait for directors that are down
				own, err := cl.Node(ctx)
				if err != nil {
					return err
				}
				preview.Node = own.Name
			}
			before, _ := cl.Services(ctx, preview)
			if before != nil && o.TakesOut() && !yes {
				if lost := api.LoseQuorum(before.Services, o); len(lost) > 0 {
					if err := c.Confirm(strings.Join(lost, "; "), "Continue?", "add --yes"); err != nil {
						return err
					}
				}
			}
			covered, err := cl.Order(ctx, o)
			if err != nil {
				return err
			}
			note := localNote(ctx, cl, o)
			return c.Print(map[string]any{"servers": covered}, func(w io.Writer) {
				state := mode
				if o.Weight != nil {
					state += " " + strconv.Itoa(*o.Weight)
				}
				if why != "" {
					state += " (" + why + ")"
				}
				for _, s := range covered {
					console.Say(w, "%s: set to %s\n", s, state)
				}
				console.Say(w, "%s", note)
			})
		},
	}
	c.LocalFlag(cmd, &local)
	reasonFlags(cmd, &why, "reason, shown by status")
	if mode == "ready" {
		cmd.Aliases = []string{"undrain"}
		cli.AcceptYes(cmd)
	} else {
		cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation, even if a service falls "+
			"below its quorum of real servers")
	}
	return cmd
}

// localNote returns the lines that remind the user of local overrides for the server of o.
func localNote(ctx context.Context, cl *api.Client, o nodes.ServerOrder) (note string) {
	host := func(server string) string {
		h, _, _ := net.SplitHostPort(server)
		return cmp.Or(h, server)
	}
	same := func(l nodes.ServerOrder) bool { return host(l.Server) == host(o.Server) }
	if o.Local {
		if l, _ := cl.Local(ctx); slices.ContainsFunc(l.Servers, same) {
			return cli.LocalNote + "\n"
		}
	} else if st, err := health.Of(ctx, cl); err == nil {
		for _, n := range st.Nodes {
			if n.Local != nil && slices.ContainsFunc(n.Local.Servers, same) {
				note += fmt.Sprintf("! your change may have no effect on %[1]s, which has a local "+
					"override for this server. To see it, run on that director: "+
					"clusterctl local show\n", console.Clean(n.Name))
			}
		}
	}
	return note
}
