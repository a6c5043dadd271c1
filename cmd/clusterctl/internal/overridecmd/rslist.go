package overridecmd

import (
	"context"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/node"
)

// serverRow is one real server of one service.
type serverRow struct {
	Service string `json:"service"`
	State   string `json:"state"`
	On      string `json:"on"` // the director that reports it
	node.RealServerStatus
}

func listServersCmd(c *cli.Session) *cobra.Command {
	return &cobra.Command{
		Use: "list [SERVICE|SERVER]", Short: "list the real servers, one per line",
		Long: `List real servers with their configured weight, active connections and state, as
seen by the director that owns the VIP. The state is up, down, unchecked (no
result yet) or out (taken out by an override). For an active-active VIP, the
connections are those of all directors.

In SERVICE, "*" matches any text.`,
		Example: `  # List a service's real servers
  clusterctl rs list 192.0.2.80:80
  # Show one real server as JSON
  clusterctl rs list 192.0.2.83 -o json`,
		Args: console.OneArgAtMost("SERVICE or SERVER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var q api.ServicesRequest
			if len(args) > 0 {
				q.Match = args[0]
			}
			return listServers(cmd.Context(), c, q)
		},
	}
}

func listServers(ctx context.Context, c *cli.Session, q api.ServicesRequest) error {
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	rows, silent := []serverRow{}, map[string]string{}
	for {
		page, err := cl.Services(ctx, q)
		if err != nil {
			return err
		}
		for _, s := range page.Services {
			rows = append(rows, serverRows(s, q.Match)...)
		}
		maps.Copy(silent, page.Silent)
		if q.After, q.Without = page.Next, slices.Sorted(maps.Keys(silent)); q.After == "" {
			break
		}
	}
	return c.Print(map[string]any{"servers": rows, "silent": silent}, func(w io.Writer) {
		t := console.Table(w)
		console.Say(t, "SERVICE\tSERVER\tWEIGHT\tCONNS\tSTATE\tDETAIL\n")
		for _, r := range rows {
			conns, detail := "-", r.Order
			if r.Kernel != nil {
				conns = strconv.Itoa(int(r.Kernel.Active))
			}
			if detail == "" {
				detail = r.Detail
			}
			console.Say(t, "%s\t%s\t%d\t%s\t%s\t%s\n", console.Clean(r.Service), console.Clean(r.Server), r.Weight,
				conns, r.State, console.Clean(detail))
		}
		_ = t.Flush()
		for _, name := range q.Without {
			console.Say(c.Err, "! %s\n", console.Clean(api.NoAnswer(name, silent[name])))
		}
	})
}

// serverRows returns the real servers that pattern names, or all if it names none of them.
func serverRows(s api.Service, pattern string) []serverRow {
	addr, _ := netip.ParseAddr(pattern)
	endpoint, _ := netip.ParseAddrPort(pattern)
	var all, named []serverRow
	for _, r := range s.Servers {
		row := serverRow{Service: s.Service, State: "down", On: s.On, RealServerStatus: r}
		switch {
		case r.Sorry:
			continue
		case r.Taken:
			row.State = "out"
		case r.Detail == node.NotChecked:
			row.State = "unchecked"
		case r.Up:
			row.State = "up"
		}
		all = append(all, row)
		if at, err := netip.ParseAddrPort(r.Server); err == nil && (at == endpoint || at.Addr() == addr) {
			named = append(named, row)
		}
	}
	if named != nil {
		return named
	}
	return all
}
