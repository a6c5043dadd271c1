package statuscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

func Wait(c *cli.Session) *cobra.Command {
	var conditions []string
	cmd := &cobra.Command{
		Use: "wait --for=CONDITION…", Short: "wait until the cluster reaches a given state",
		Args: console.NoArgs,
		Long: `Wait until all conditions hold at the same time, then exit with 0. If --timeout
(default: 30s) expires first, print the unmet conditions and exit with 9. You
can start waiting before clusterd is running.

  vip=ADDR[=NODE]  the VIP has exactly one owner (NODE, if given); with BGP,
                   routers have an active route for it (from NODE)
  healthy          status reports HEALTHY, which includes BGP sessions, and
                   no instance waits for the first result of a script
  generation=N     every director runs generation N or later
  quorum           a majority of the members sees a leader
  node=NAME        director NAME is ready`,
		Example: `  # Wait up to 10 seconds for d2 to own a VIP
  clusterctl wait --for=vip=192.0.2.80=d2 --timeout 10s
  # Wait until the cluster has quorum and d3 is ready
  clusterctl wait --for=quorum --for=node=d3`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(conditions) == 0 {
				return console.Usagef("wait: --for is required; see clusterctl wait --help")
			}
			var all []condition
			for _, text := range conditions {
				f, err := parseCondition(text)
				if err != nil {
					return err
				}
				all = append(all, f)
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			if err := cli.Await(ctx, cl, func(st *health.Status) string {
				var missing []string
				for _, f := range all {
					if m := f(st); m != "" {
						missing = append(missing, m)
					}
				}
				return strings.Join(missing, "; ")
			}); err != nil {
				return err
			}
			return c.Print(map[string][]string{"holds": conditions}, func(io.Writer) {})
		},
	}
	cmd.Flags().StringArrayVar(&conditions, "for", nil, "`condition` to wait for; can be repeated")
	c.CompleteFlag(cmd, "for", func(context.Context, *api.Client) []string {
		return []string{"vip=", "healthy", "generation=", "quorum", "node="}
	})
	return cmd
}

// condition returns "" if it holds, and otherwise the reason why not.
type condition func(*health.Status) string

func parseCondition(text string) (condition, error) {
	kind, rest, _ := strings.Cut(text, "=")
	switch {
	case kind == "vip" && rest != "":
		addr, node, _ := strings.Cut(rest, "=")
		if _, ok := health.VIPAddr(addr); !ok {
			return nil, console.Usagef("--for=%s: %q is not an IP address", text, addr)
		}
		return func(st *health.Status) string { return ownedBy(st, addr, node) }, nil
	case kind == "generation":
		n, err := strconv.ParseInt(rest, 10, 64)
		if err != nil || n < 1 {
			return nil, console.Usagef("--for=%s: %q is not a generation number", text, rest)
		}
		return func(st *health.Status) string {
			for _, x := range st.Nodes {
				switch {
				case x.Witness: // it runs no generation
				case x.State == "unreachable":
					return x.Name + " is unreachable"
				case x.Generation < n:
					return fmt.Sprintf("%s runs generation %d (%s)", x.Name, x.Generation, x.State)
				}
			}
			return ""
		}, nil
	case kind == "node" && rest != "":
		return func(st *health.Status) string {
			i := slices.IndexFunc(st.Nodes, func(x health.NodeLine) bool { return x.Name == rest })
			switch {
			case i < 0:
				return rest + " is not a member"
			case st.Nodes[i].State != "ready":
				return strings.TrimSuffix(fmt.Sprintf("%s is %s: %s", rest, st.Nodes[i].State,
					st.Nodes[i].Error), ": ")
			}
			return ""
		}, nil
	case text == "healthy":
		return func(st *health.Status) string {
			if st.Verdict == health.Healthy {
				return starting(st)
			}
			return verdictLine(st, inFull)
		}, nil
	case text == "quorum":
		return func(st *health.Status) string {
			if st.Standalone != "" {
				return "clusterd runs standalone, without a cluster"
			}
			if st.Quorum {
				return ""
			}
			return "there is no cluster quorum"
		}, nil
	}
	return nil, console.Usagef("--for=%s: expected vip=ADDR[=NODE], healthy, generation=N, quorum or "+
		"node=NAME", text)
}

// starting names an instance that does not know yet whether its director can take over, or returns "".
func starting(st *health.Status) string {
	for _, l := range st.VIPs {
		for _, c := range l.Next {
			if c.State == "INIT" {
				return l.Instance + " has not started on " + c.Node
			}
		}
	}
	return ""
}

// ownedBy is the condition that a VIP has exactly one owner, which must be node if that is set.
func ownedBy(st *health.Status, addr, node string) string {
	want, _ := health.VIPAddr(addr)
	if l, ok := st.Route(want); ok {
		if missing := announcedBy(l, node); missing != "" || l.Instance == "" {
			return missing
		}
	}
	for _, l := range st.VIPs {
		if a, ok := health.VIPAddr(l.VIP); !ok || a != want {
			continue
		}
		if len(l.Owners) == 1 && (node == "" || l.Owner == node) {
			return ""
		}
		return fmt.Sprintf("%s is on %s", addr, cmp.Or(strings.Join(l.Owners, " and "), l.Heard, "no director"))
	}
	return "no director has the VIP " + addr
}
