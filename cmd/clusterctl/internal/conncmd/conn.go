package conncmd

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/ipvs"
)

// connsListed is the most connections that are listed without --list. More are summarized.
const connsListed = 40

func Conn(c *cli.Session) *cobra.Command {
	var q api.ConnsRequest
	var list int
	var client, virtual, server string
	cmd := &cobra.Command{
		Use:   "conn [ADDRESS]",
		Short: "list client connections and their real servers",
		Long: `Show IPVS connections, like "ipvsadm -Lnc" on the director that serves them. You
can run this command on any director. If more than 40 connections match, it
prints a summary unless you use --list.

ADDRESS is a client, a service or a real server. Any address may include a port,
or be a network such as 203.0.113.0/24. An entry without a client port is a
persistence entry, which keeps the client on the same real server.`,
		Example: `  # Find a client's connections
  clusterctl conn 203.0.113.7
  # Show the open connections to a real server
  clusterctl conn --server 10.0.0.11 --state ESTABLISHED
  # List up to 1000 connections of a service
  clusterctl conn --virtual 192.0.2.80:443 --list 1000`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return console.Usagef("%s takes at most one ADDRESS", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, x := range []struct {
				text string
				to   *ipvs.Endpoint
			}{{strings.Join(args, ""), &q.Any}, {client, &q.Client}, {virtual, &q.Virtual},
				{server, &q.Server}} {
				e, err := ipvs.ParseEndpoint(x.text)
				if err != nil {
					return console.Usagef("%s", console.Clean(err.Error()))
				}
				*x.to = e
			}
			if list < 0 || list > api.MaxConns {
				return console.Usagef("--list %d: must be between 0 and %d", list, api.MaxConns)
			}
			q.Most = cmp.Or(list, connsListed)
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			all, err := cl.Conns(ctx, q)
			if err != nil {
				return err
			}
			for _, name := range slices.Sorted(maps.Keys(all.Silent)) {
				console.Say(c.Err, "! %s; its connections are not shown\n",
					console.Clean(api.NoAnswer(name, all.Silent[name])))
			}
			return c.Print(all, func(w io.Writer) { showConns(w, all, list > 0) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&client, "client", "", "only connections from this client `address`")
	f.StringVar(&virtual, "virtual", "", "only connections to this service `address`")
	f.StringVar(&server, "server", "", "only connections to this real server `address`")
	f.StringVar(&q.State, "state", "", "only connections in this `state`, such as ESTABLISHED; a prefix is enough")
	f.StringVar(&q.Node, "node", "",
		"show all connections in the kernel of director `NAME`, including synced copies")
	f.IntVar(&list, "list", 0, "list up to `N` connections instead of a summary")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	return cmd
}

func showConns(w io.Writer, all *api.Conns, list bool) {
	var on []string
	for _, n := range all.Nodes {
		if n.Total > 0 || len(all.Nodes) == 1 {
			on = append(on, n.Node)
		}
		if n.Cut {
			console.Say(w, "! %s timed out reading its large connection table: the counts are incomplete\n", n.Node)
		}
	}
	if all.Total == 0 {
		console.Say(w, "no connections\n")
		return
	}
	if all.ActiveOn != "" {
		console.Say(w, "connections to active-active VIPs are shown for all directors, using the synced "+
			"copy on %s\n",
			console.Clean(all.ActiveOn))
	}
	tw := console.Table(w)
	if list || all.Total <= len(all.Conns) {
		console.Say(tw, "PROTO\tCLIENT\tVIRTUAL\tSERVER\tSTATE\tEXPIRES\tON\n")
		for _, x := range all.Conns {
			console.Say(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", x.Protocol, x.Client, x.Virtual, x.Server,
				x.State, x.Expires, x.On)
		}
		_ = tw.Flush()
		if more := all.Total - len(all.Conns); more > 0 {
			console.Say(w, "and %d more\n", more)
		}
		return
	}
	console.Say(w, "%d connections on %s\n", all.Total, strings.Join(on, ", "))
	for _, part := range []struct {
		head string
		list []ipvs.ConnCount
	}{{"STATES", all.States}, {"SERVICES", all.Virtuals}, {"REAL SERVERS", all.Servers},
		{"CLIENTS", all.Clients}} {
		console.Say(tw, "\n%s\tCONNECTIONS\n", part.head)
		for _, x := range part.list {
			least := ""
			if x.Least {
				least = "at least "
			}
			console.Say(tw, "%s\t%s%d\n", console.Clean(x.Name), least, x.Count)
		}
		_ = tw.Flush()
	}
	console.Say(w, "\nto list the connections: clusterctl conn --list %d; to filter by address: "+
		"clusterctl conn ADDRESS\n", api.MaxConns)
}
