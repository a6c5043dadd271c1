package main

import (
	"errors"

	"github.com/spf13/cobra"

	"quorate/examples"
	"quorate/internal/program/console"
	"quorate/sim/demo"
)

func (c *cli) demoCmd() *cobra.Command {
	var o demo.Options
	var shell bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "demonstrate a failover in an isolated lab on this machine",
		Long: `Start an isolated lab with three directors, two real servers and a client. The
demo pushes examples/lvs-dr.conf, cuts the power of the VIP's owner, and shows
what the client saw. It does not touch this machine's network, and Ctrl-C
removes the lab.

Without IPVS, or with --level vip, each director runs a web server instead.
Before it cuts the power, that demo shows drain_connections: it drains and
reboots the owner during slow downloads, and counts the broken connections.

You do not need root if user namespaces are allowed. The exit code is 0 if the
client was served again and no connection that should survive was lost.

With --ecmp, the three directors share the VIP behind a BGP router, and one
loses power. The report (text or JSON) shows each director's share of traffic.
The exit code is 0 only if no connection broke. This needs FRR or BIRD.

With --shell, start three directors that are not yet a cluster, and open a shell
on the first. Add --ecmp for a lab with IPVS and a router.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Out, o.JSON = c.Out, c.Output == "json"
			o.Examples = examples.FS
			run := demo.Run
			if shell {
				run, o.Out = demo.Shell, console.Verbatim(c.Out)
			}
			err := run(cmd.Context(), o)
			var exit *demo.ExitError
			if errors.As(err, &exit) {
				return console.ExitCode(exit.Code)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar((*string)(&o.Level), "level", "auto",
		"`mode` of the lab: auto, netns (this kernel's IPVS), uml (a guest kernel's IPVS) or vip (no IPVS)")
	f.StringVar((*string)(&o.Fault), "fault", "power",
		"`fault` to inject on the owner: power (switch off), cable (link down), route (delete its default "+
			"route), kill (SIGKILL) or hang (SIGSTOP)")
	f.BoolVar(&o.ECMP, "ecmp", false, "make all directors active for one VIP, behind a BGP router")
	f.StringVar(&o.Router, "router", "",
		"with --ecmp: the routing `daemon`, frr or bird (default: whichever is installed)")
	f.BoolVar(&shell, "shell", false,
		"open a shell on the first director of an unconfigured lab, to try the commands in the manual")
	f.StringVar(&o.Keep, "keep", "",
		"keep the packet capture and logs in `DIR` (default: a new temporary directory)")
	f.StringVar(&o.BinDir, "bin-dir", "",
		"look for clusterd and clusterctl in `DIR` (default: those installed with this program)")
	return cmd
}
