package overridecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/internal/program/console"
	"quorate/node"
)

const serverEditHelp = `

The change is a new generation that keeps the file's comments and layout. It is
never rolled back automatically. If an earlier change is still running or awaits
confirmation, the command first waits for it, up to 2 minutes (see --timeout).`

func addServerCmd(c *cli.Session) *cobra.Command {
	var q api.RealServerRequest
	var weight int
	cmd := &cobra.Command{
		Use: "add SERVICE SERVER", Short: "add a real server to the configuration",
		Long: `Add a real server to a service. Its port, weight and health checks are copied
from another real server of the service, with the address replaced. If the
service already has the server, print "unchanged" and exit with status 0.

The server gets clients once its checks have passed. If they fail, the command
prints a note, and still exits with status 0.` + serverEditHelp,
		Example: `  # Add the real server 192.0.2.83 to the service 192.0.2.80:80
  clusterctl rs add 192.0.2.80:80 192.0.2.83 -m 'scale out'
  # Add it with the health checks of 192.0.2.81, and weight 5
  clusterctl rs add 192.0.2.80:80 192.0.2.83 --like 192.0.2.81 --weight 5`,
		Args: serverArgs(2, "SERVICE SERVER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Service, q.Server = args[0], args[1]
			if cmd.Flags().Changed("weight") {
				q.Weight = &weight
			}
			return editServer(cmd.Context(), c, q, false)
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.Like, "like", "", "copy the settings of this `SERVER` (default: the service's last "+
		"server, skipping backups and servers with weight 0)")
	f.IntVar(&weight, "weight", 0, "weight `N` of the new server, 0 to 65535 (default: copied from "+
		"another server; see --like)")
	f.StringVar(&q.Check, "check", "", "instead of copying another server, use this `CHECK`: tcp, http:/PATH, https:/PATH or none")
	f.BoolVar(&q.KeepTargets, "keep-targets", false, "copy health checks even if they cannot be pointed "+
		"at the new server. For example, a copied FILE_CHECK still watches the original file")
	serverEditFlags(cmd, &q, "has no effect, because this command never asks for confirmation")
	return cmd
}

func removeServerCmd(c *cli.Session) *cobra.Command {
	var q api.RealServerRequest
	cmd := &cobra.Command{
		Use: "remove [SERVICE] SERVER", Short: "remove a real server from the configuration",
		Long: `Remove a real server from a service, or from all services, and clear its
overrides. This breaks its open connections, so run "rs drain" first. If there
is no such server, print "unchanged" and exit with status 0.` + serverEditHelp,
		Example: "  clusterctl rs remove 192.0.2.83 -m 'scale in'",
		Args:    serverArgs(1, "[SERVICE] SERVER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if q.Server = args[len(args)-1]; len(args) == 2 {
				q.Service = args[0]
			}
			err := editServer(cmd.Context(), c, q, true)
			if err == nil || api.AsError(err).Code != api.CodeUnconfirmed {
				return err
			}
			if err := c.Confirm(err.Error(), "Continue?", "add --yes"); err != nil {
				return err
			}
			q.Confirmed = true
			return editServer(cmd.Context(), c, q, true)
		},
	}
	serverEditFlags(cmd, &q, "do not ask for confirmation, even if a service loses its quorum or its last real server")
	return cmd
}

// serverArgs rejects an empty SERVICE too: an unset shell variable must not select all services.
func serverArgs(least int, words string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > 2 || args[0] == "" {
			return console.Usagef("%s: expected %s", cmd.CommandPath(), words)
		}
		return nil
	}
}

func serverEditFlags(cmd *cobra.Command, q *api.RealServerRequest, yes string) {
	f := cmd.Flags()
	f.StringVarP(&q.Message, "message", "m", "", "reason for the change, shown in the history")
	f.BoolVarP(&q.Confirmed, "yes", "y", false, yes)
	f.BoolVar(&q.DryRun, "dry-run", false, "validate on every director without changing anything")
}

func editServer(ctx context.Context, c *cli.Session, q api.RealServerRequest, remove bool) error {
	q.Author, q.Wait = cli.Author(), cmp.Or(c.Timeout, api.DefaultEditWait)
	ctx, cl, done := c.ClientFor(ctx, q.Wait+3*cli.DefaultTimeout) // the push follows the wait
	defer done()
	call, line, state := cl.AddRealServer, "add        %s to %s", "already has"
	if remove {
		call, line, state = cl.RemoveRealServer, "remove     %s from %s", "does not have"
	}
	if c.TTY && c.Output == "table" {
		if st, err := cl.Node(ctx); err == nil && st.Generation.Trial != nil {
			console.Say(c.Err, "wait       the push of generation %d has not finished; waiting "+
				"up to %v\n", st.Generation.Committed, q.Wait)
		}
	}
	began := time.Now()
	res, err := call(ctx, q)
	if err != nil {
		if c.Output == "table" {
			input.ShowDiagnostics(c.Err, api.AsError(err).Diagnostics, nil)
		}
		return err
	}
	took := time.Since(began)
	if !remove && !q.DryRun && len(res.Changes) > 0 {
		res.Notes = append(res.Notes, checkNotes(ctx, cl, res.Changes)...)
	}
	return c.Print(res, func(w io.Writer) {
		for _, x := range res.Changes {
			console.Say(w, line, console.Clean(x.Server), console.Clean(x.Service))
			if x.Like != "" {
				console.Say(w, ", like %s", console.Clean(x.Like))
			}
			console.Say(w, "\n")
		}
		input.ShowDiagnostics(w, res.Diagnostics, nil)
		for _, note := range res.Notes {
			console.Say(w, "note       %s\n", console.Clean(note))
		}
		switch res.Result {
		case "unchanged":
			console.Say(w, "unchanged  %s %s %s\n", console.Clean(cmp.Or(q.Service, "the configuration")), state,
				console.Clean(q.Server))
		case "checked":
			console.Say(w, "checked    nothing was changed (--dry-run); generation %d is active\n", res.Generation)
		default:
			console.Say(w, "active     generation %d runs on %s  %.1f s\n", res.Generation,
				api.Plural(len(res.Directors), "director"), took.Seconds())
		}
	})
}

// firstCheckWait is a little longer than the default connect_timeout.
const firstCheckWait = 6 * time.Second

// checkNotes waits for the first checks of added servers, and describes those that have not passed.
func checkNotes(ctx context.Context, cl *api.Client, added []api.RealServerChange) (notes []string) {
	q := api.ServicesRequest{ServiceQuery: node.ServiceQuery{Match: added[0].Server}}
	for end := time.Now().Add(firstCheckWait); ; time.Sleep(250 * time.Millisecond) {
		page, err := cl.Services(ctx, q)
		if err != nil {
			return []string{fmt.Sprintf("cannot tell whether %s passes its checks: %v", q.Match, err)}
		}
		q.Without = slices.Sorted(maps.Keys(page.Silent))
		var unchecked []string
		notes = nil
		for _, s := range page.Services {
			for _, r := range s.Servers {
				isThis := func(x api.RealServerChange) bool { return x.Service == s.Service && x.Server == r.Server }
				switch {
				case r.Sorry || !slices.ContainsFunc(added, isThis):
				case r.Detail == node.NotChecked:
					unchecked = append(unchecked, r.Server+" gets clients once its first check has passed")
				case !r.Up:
					notes = append(notes, fmt.Sprintf("%s is DOWN, and gets no clients until its checks pass: %s",
						r.Server, r.Detail))
				}
			}
		}
		if len(unchecked) == 0 || time.Now().After(end) {
			return append(notes, unchecked...)
		}
	}
}
