package statuscmd

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/internal/program/dropin"
)

// Daemons returns the command that lists the daemons that run as keepalived.
func Daemons(c *cli.Session) *cobra.Command {
	return &cobra.Command{
		Use: "daemons", Short: "list the daemons that run as keepalived on this host",
		Args: console.NoArgs,
		Long: `List the daemons that run under the name keepalived on this host. Each has its
own PID file. To address one of them, add --daemon to another command.`,
		Example: "  clusterctl status --daemon /run/router1.pid",
		RunE: func(*cobra.Command, []string) error {
			list := append([]dropin.Note{}, dropin.List(dropin.RunRoot)...)
			return c.Print(list, func(w io.Writer) {
				if len(list) == 0 {
					console.Say(w, "no daemon runs as keepalived on this host\n")
					return
				}
				rows := console.Table(w)
				console.Say(rows, "ID\tPID\tNAMESPACE\tPID FILE\tCONFIGURATION\n")
				for _, n := range list {
					console.Say(rows, "%s\t%d\t%s\t%s\t%s\n", console.Clean(n.ID), n.PID,
						console.Clean(cmp.Or(n.Namespace, "-")), console.Clean(n.PIDFile), console.Clean(n.File))
				}
				_ = rows.Flush() // like Say
			})
		},
	}
}
