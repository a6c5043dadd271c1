package conncmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/sourcenat"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/ipvs"
)

// canary is a test connection that is looked up in the kernels of all directors.
type canary struct {
	Client  netip.AddrPort `json:"client"`
	Virtual netip.AddrPort `json:"virtual"`
	Server  netip.AddrPort `json:"server,omitzero"`
	// Found maps each director that has the connection to the seconds that it took to appear there.
	Found     map[string]float64 `json:"found"`
	Missing   []string           `json:"missing"`
	SourceNAT sourcenat.List     `json:"source_nat,omitempty"`
}

const (
	canaryWait  = 10 * time.Second
	canaryEvery = 50 * time.Millisecond
)

func Sync(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "sync", Short: "show or test connection sync"}
	cmd.AddCommand(syncStatus(c, "status"), &cobra.Command{
		Use: "verify [ADDRESS:PORT]", Short: "check that established connections are synced to every director",
		Args: console.OneArgAtMost("ADDRESS:PORT"),
		Long: `Compare the established connections in the kernels of all directors. Differences
are checked again for 10 s, because connections open and close during the
comparison.

A table of more than 30,000 entries takes too long to list. The command then
compares each kernel's counters for every real server, waits for any repair, and
shows its progress on standard error.

With the ADDRESS:PORT of a virtual_server, open a test connection from this host
and report how long it takes to sync to every director. Run this test on a
client, not on a director. The client needs a context file for --context (see
"clusterctl user add").

The exit code is 1 if a kernel is missing a connection, or if source NAT
prevents connections from surviving a failover.`,
		Example: `  # Compare the connections of all services
  clusterctl sync verify
  # From a client, open a test connection and check that it is synced
  clusterctl --context admin sync verify 192.0.2.80:443`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			s, err := cl.Sync(ctx)
			if err != nil {
				return err
			}
			var names []string
			for _, n := range s.Nodes {
				if n.Off == "" {
					names = append(names, n.Node)
				}
			}
			if len(names) < 2 {
				found := "connection sync is running on fewer than two directors"
				if len(s.Silent) > 0 {
					found = "there is nothing to compare without an answer from " +
						strings.Join(slices.Sorted(maps.Keys(s.Silent)), ", ")
				}
				return api.Errorf(api.CodeNotFound, "%s", found).
					WithHint("to see why, run clusterctl sync status. If you use lvs_sync_daemon, list each " +
						"kernel's connections with clusterctl conn --node NAME")
			}
			if len(args) == 0 {
				x, err := comparison{}, errTooLarge
				if !tooLarge(s) {
					x, err = verifyAll(ctx, cl, names, canaryWait)
				}
				if errors.Is(err, errTooLarge) {
					x, err = verifyCounters(cmd.Context(), s, cmd.ErrOrStderr(), measurer(c))
				}
				if err != nil {
					return err
				}
				x.Silent, x.SourceNAT, x.excluded = s.Silent, s.SourceNAT, excludedOf(s)
				return cmp.Or(c.Print(x, func(w io.Writer) { showComparison(w, x) }),
					cli.FailIf(!x.complete() || x.SourceNAT.Certain()))
			}
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", args[0])
			if err != nil {
				return api.Errorf(api.CodeUnreachable, "%v", err).
					WithHint("to list the service addresses: clusterctl services")
			}
			defer conn.Close()
			x := canary{Client: addrOf(conn.LocalAddr()), Virtual: addrOf(conn.RemoteAddr())}
			x.SourceNAT = sourcenat.List(s.SourceNAT).For(x.Virtual)
			if err := x.find(ctx, cl, names); err != nil {
				return err
			}
			return cmp.Or(c.Print(x, func(w io.Writer) { showCanary(w, x) }),
				cli.FailIf(len(x.Missing) > 0 || x.SourceNAT.Certain()))
		},
	})
	return cmd
}

func addrOf(a net.Addr) netip.AddrPort {
	ap := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap().WithZone(""), ap.Port())
}

// find polls the directors until all have the connection, for at most canaryWait.
func (x *canary) find(ctx context.Context, cl *api.Client, names []string) error {
	began := time.Now()
	x.Found, x.Missing = map[string]float64{}, slices.Clone(names)
	for {
		x.Missing = slices.DeleteFunc(x.Missing, func(name string) bool {
			if !x.isOn(ctx, cl, name) {
				return false
			}
			x.Found[name] = time.Since(began).Seconds()
			return true
		})
		if len(x.Missing) == 0 || time.Since(began) > canaryWait {
			return nil
		}
		if !pulse.Sleep(ctx, canaryEvery) {
			return cli.Interrupted(ctx)
		}
	}
}

// isOn reports whether a director's kernel has the connection.
func (x *canary) isOn(ctx context.Context, cl *api.Client, name string) bool {
	client, _ := ipvs.ParseEndpoint(x.Client.String())
	virtual, _ := ipvs.ParseEndpoint(x.Virtual.String())
	got, err := cl.Conns(ctx, api.ConnsRequest{Node: name,
		ConnQuery: ipvs.ConnQuery{Client: client, Virtual: virtual, Most: 1}})
	if err != nil || len(got.Conns) == 0 {
		return false
	}
	x.Server = got.Conns[0].Server
	return true
}

func showCanary(w io.Writer, x canary) {
	on := strings.Join(slices.Sorted(maps.Keys(x.Found)), " ")
	if len(x.Missing) > 0 {
		on = cmp.Or(on, "none") + ", missing on " + strings.Join(x.Missing, " ")
	}
	last := 0.0
	for _, t := range x.Found {
		last = max(last, t)
	}
	tw := console.Table(w)
	console.Say(tw, "CLIENT\tVIRTUAL\tSERVER\tSYNCED TO\tAFTER\n")
	console.Say(tw, "%s\t%s\t%s\t%s\t%.1f s\n", x.Client, x.Virtual, x.Server, console.Clean(on), last)
	_ = tw.Flush()
	x.SourceNAT.Show(w)
}
