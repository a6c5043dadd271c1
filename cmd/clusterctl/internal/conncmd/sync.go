package conncmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/sourcenat"
	"quorate/internal/program/console"
)

// Show is the older spelling of "sync status".
func Show(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "show", Short: "show state that the directors share", Hidden: true}
	cmd.AddCommand(syncStatus(c, "sync"))
	return cmd
}

func syncStatus(c *cli.Session, name string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: "show which connections would survive a failover",
		Args: console.NoArgs,
		Long: `Show the state of connection sync. A connection survives a failover if every
director's kernel has it. The command sends a marker from each owner's kernel to
the others, and compares each kernel's connection counters with the cluster's.

  EPOCH        a counter that increases with each takeover
  UNSENT       connections that the owner has not yet sent to the others
  IN SYNC ON   directors that the marker has reached, and that lack nothing
  CONNECTIONS  in a director's row: synced connections known to that director
  KERNEL       "in sync", or what that director's kernel lacks or is doing

The row "all others" covers firewall marks and addresses that belong to no
vrrp_instance. Abandoned connections are counted until they time out.

The exit code does not depend on the state. "clusterctl sync verify" compares
the kernels connection by connection, and exits with 1 if one is missing.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			s, err := cl.MeasureSync(ctx)
			if err != nil {
				return err
			}
			return c.Print(s, func(w io.Writer) { showSync(w, s) })
		},
	}
}

func showSync(w io.Writer, s *api.Sync) {
	tw := console.Table(w)
	if len(s.VIPs) > 0 {
		console.Say(tw, "VIP\tOWNER\tEPOCH\tCONNECTIONS\tUNSENT\tIN SYNC ON\n")
	}
	for _, v := range s.VIPs {
		name, owner, epoch := "all others", "-", "-"
		if v.VIP.IsValid() {
			name, owner, epoch = v.VIP.String(), cmp.Or(v.Owner, "?"), strconv.FormatUint(v.Epoch, 10)
		}
		same := strings.Join(v.Same, " ")
		if len(v.Differ) > 0 {
			same += ", not on " + strings.Join(v.Differ, " ")
		}
		console.Say(tw, "%s\t%s\t%s\t%d\t%d\t%s\n", name, console.Clean(owner), epoch, v.Conns, v.Waiting,
			console.Clean(strings.TrimPrefix(same, ", ")))
	}
	if _ = tw.Flush(); len(s.VIPs) > 0 {
		console.Say(w, "\n")
	}
	console.Say(tw, "DIRECTOR\tCONNECTIONS\tKERNEL\n")
	for _, n := range s.Nodes {
		console.Say(tw, "%s\t%d\t%s\n", n.Node, n.Conns, console.Clean(kernelState(n)))
	}
	_ = tw.Flush()
	for _, n := range s.Nodes {
		if n.Missing() > 0 {
			for _, p := range n.Audit.Lacking {
				console.Say(w, "%s lacks connections of %v\n", n.Node, p)
			}
		}
		if n.Audit != nil && !n.Absent.IsValid() {
			for _, p := range n.Audit.Unknown {
				console.Say(w, "%s is not compared for %v, which is out of service there\n", n.Node, p)
			}
		}
		// An update can be a refresh, a close or a template, and a later one or a repair can replace it.
		for _, why := range slices.Sorted(maps.Keys(n.Dropped)) {
			console.Say(w, "%s has discarded %s since it started: %s\n", n.Node,
				api.Plural(int(n.Dropped[why]), "update"), console.Clean(why))
		}
	}
	if slices.ContainsFunc(s.Nodes, func(n api.SyncNode) bool { return n.Unconfirmed }) &&
		!slices.ContainsFunc(s.Nodes, func(n api.SyncNode) bool { return n.Scan != nil && !n.Stalled || n.Paused != "" }) {
		console.Say(w, "If this lasts, clusterctl status names the cause. Often a firewall drops traffic on lo.\n")
	}
	if len(s.VIPs) > 0 {
		console.Say(w, "\"In sync\" does not count UDP flows or FTP data connections. To compare them: clusterctl sync verify\n")
	}
	showExcluded(w, excludedOf(s))
	sourcenat.List(s.SourceNAT).Show(w)
	showUnreachable(w, s.Silent)
}

// excludedOf names the services with "flows off", as the director with the most of them lists them.
func excludedOf(s *api.Sync) (names string) {
	most := 0
	for _, n := range s.Nodes {
		if n.Audit == nil || n.Audit.Excluded.Services <= most {
			continue
		}
		x := n.Audit.Excluded
		if most, names = x.Services, strings.Join(x.Names, ", "); most > len(x.Names) {
			names += fmt.Sprintf(" and %d more", most-len(x.Names))
		}
	}
	return names
}

func showExcluded(w io.Writer, names string) {
	if names != "" {
		console.Say(w, "Not synced because of \"flows off\": %s\n", console.Clean(names))
	}
}

// showUnreachable names the directors that did not respond.
func showUnreachable(w io.Writer, silent map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(silent)) {
		console.Say(w, "! %s\n", console.Clean(api.NoAnswer(name, silent[name])))
	}
}

// kernelState describes how far a director's kernel is in sync with the other directors.
func kernelState(n api.SyncNode) string {
	switch {
	case n.Off != "":
		return "sync is off: " + n.Off
	case !n.Joined:
		return "not syncing: " + n.Node + " has just started or cannot reach the other directors"
	case !n.Caught:
		return "initial sync"
	case n.Paused != "":
		return fmt.Sprintf("paused, at least %s not synced: %s", api.Plural(n.AtRisk, "connection"), n.Paused)
	case n.Stalled && n.AtRisk > 0:
		return fmt.Sprintf("has stopped reporting: at least %s not synced", api.Plural(n.AtRisk, "connection"))
	case n.Stalled:
		return "does not respond to markers"
	case n.Missing() > 0:
		return fmt.Sprintf("lacks %s; repairing", api.Plural(n.Missing(), "connection"))
	case n.Absent.IsValid():
		return fmt.Sprintf("cannot hold the connections to %v, which is out of service here", n.Absent)
	case n.Scan != nil:
		return fmt.Sprintf("looking for unsynced connections: %d read, %d found", n.Scan.Read, n.Scan.Missing)
	case n.Again:
		return "full resync in progress (normal after a real server comes back up)"
	case n.Lacks == 1:
		return "1 change behind"
	case n.Lacks > 0:
		return fmt.Sprintf("%d changes behind", n.Lacks)
	case n.Unconfirmed:
		return "not confirmed: the marker did not arrive in time"
	}
	return "in sync"
}
