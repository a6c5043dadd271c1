package statuscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/ipvs"
	nodes "quorate/node"
)

func Services(c *cli.Session) *cobra.Command {
	var q api.ServicesRequest
	var rate, stats bool
	cmd := &cobra.Command{
		Use:   "services [PATTERN]",
		Short: "list virtual servers and real servers with their state",
		Long: `List the IPVS services, like ipvsadm. Each service's state comes from the
director that owns its VIP, and that director's name is shown. Real servers that
are out of service are listed too, with the time and the reason. For an
active-active VIP, the counters cover all directors.

PATTERN is the address of a service or real server (with or without a port), a
virtual_server_group name, a firewall mark, or a name shown by status. * matches
any text.

Rates are the kernel's estimates per second. -o wide shows both connections and
rates.`,
		Example:           "  clusterctl services 192.0.2.80:443\n  clusterctl services --down\n  clusterctl services --rate '192.0.2.*'",
		Args:              console.OneArgAtMost("PATTERN; quote a name that contains a space or *"),
		ValidArgsFunction: c.CompleteArg(serviceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				q.Match = args[0]
			}
			cols := columns{conns: true, rates: c.Output == "wide"}
			switch {
			case rate && stats:
				return console.Usagef("--rate and --stats are mutually exclusive")
			case rate:
				cols = columns{rates: true}
			case stats:
				cols = columns{totals: true}
			}
			return listServices(cmd.Context(), c, q, serviceView{columns: cols, view: view{relative: c.TTY},
				now: time.Now()})
		},
	}
	cmd.Flags().BoolVar(&q.Down, "down", false,
		"show only services that are below quorum, or have a failed or overridden real server")
	cmd.Flags().StringVar(&q.Node, "node", "", "show the services as director `NAME` sees them, even if it does "+
		"not own their VIPs")
	cmd.Flags().BoolVar(&rate, "rate", false, "show connections, packets and bytes per second")
	cmd.Flags().BoolVar(&stats, "stats", false,
		"show total connections, packets and bytes since the service was created")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	return cmd
}

// listServices prints the table page by page, so that its size does not matter.
func listServices(ctx context.Context, c *cli.Session, q api.ServicesRequest, v serviceView) error {
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	all := api.Services{Services: []api.Service{}, Silent: map[string]string{}}
	n := 0
	for {
		p, err := cl.Services(ctx, q)
		if err != nil {
			return err
		}
		maps.Copy(all.Silent, p.Silent)
		if c.Output == "json" {
			all.Services = append(all.Services, p.Services...)
		} else {
			if n == 0 && len(p.Services) > 0 {
				v.head(c.Out)
			}
			for _, s := range p.Services {
				v.service(c.Out, s)
			}
		}
		n += len(p.Services)
		if p.Next == "" {
			break
		}
		q.After, q.Without = p.Next, slices.Collect(maps.Keys(all.Silent))
	}
	if c.Output == "json" {
		return c.Print(all, nil)
	}
	for _, name := range slices.Sorted(maps.Keys(all.Silent)) {
		console.Say(c.Err, "! %s; its services are shown as another director sees them\n",
			console.Clean(api.NoAnswer(name, all.Silent[name])))
	}
	if n == 0 {
		what := "no virtual_server is configured"
		if q.Match != "" {
			what = fmt.Sprintf("no service or real server matches %q", console.Clean(q.Match))
		}
		if q.Down {
			what = "all real servers are up"
		}
		console.Say(c.Err, "%s\n", what)
	}
	return nil
}

// columns selects the counters of "ipvsadm -L", "-L --rate" and "-L --stats".
type columns struct{ conns, rates, totals bool }

type serviceView struct {
	columns
	view
	now time.Time
}

func (v serviceView) head(w io.Writer) {
	first, second := fmt.Sprintf("%-33s", "Prot LocalAddress:Port"),
		fmt.Sprintf("%-33s", "  -> RemoteAddress:Port")
	if v.conns {
		first, second = fmt.Sprintf("%-70s", "Prot LocalAddress:Port Scheduler Flags"),
			second+" Forward Weight ActiveConn InActConn "
	}
	if v.rates {
		first += "      CPS    InPPS   OutPPS    InBPS   OutBPS"
	}
	if v.totals {
		first += "    Conns   InPkts  OutPkts  InBytes OutBytes"
	}
	second = fmt.Sprintf("%-*s", len(first), second)
	console.Say(w, "%s  On\n%s  State\n", first, second)
}

// service prints one virtual server: its services in the kernel, then its real servers.
func (v serviceView) service(w io.Writer, s api.Service) {
	for k, f := range s.Fronts {
		name := fmt.Sprintf("%-4s %s", f.Protocol, f.Address)
		if v.conns {
			name = fmt.Sprintf("%-70s", strings.TrimRight(name+" "+f.Scheduler+" "+f.Flags, " "))
		}
		state := ""
		if k == 0 {
			state = s.Where() + ": " + s.ServiceStatus.String()
			if s.At == nodes.Away {
				state += "; the VIP is not on " + s.On
			}
			if strings.HasPrefix(s.Service, "group ") {
				state += ", " + s.Service
			}
		}
		if f.Missing {
			state = strings.TrimPrefix(state+"; not in the kernel's IPVS table", "; ")
		}
		console.Say(w, "%s\n", strings.TrimRight(fmt.Sprintf("%-33s%s  %s", name, v.numbers(f.Rates, f.Traffic),
			console.Clean(state)), " "))
	}
	if s.More > 0 {
		console.Say(w, "     and %d more addresses in the virtual_server_group; their connections are not "+
			"counted here\n", s.More)
	}
	for _, r := range s.Servers {
		k := nodes.KernelServer{}
		line := fmt.Sprintf("  -> %-28s", r.Server)
		switch {
		case r.Kernel != nil:
			k = *r.Kernel
			line += fmt.Sprintf(" %-7s %-6d %-10d %-10d", k.Forward, k.Weight, k.Active, k.Inactive)
		case r.Sorry && !r.Up:
			continue // an unused sorry server is not in the kernel
		default:
			line += fmt.Sprintf(" %-7s %-6s %-10s %-10s", "-", "-", "-", "-")
		}
		if !v.conns {
			line = fmt.Sprintf("  -> %-28s", r.Server)
		}
		console.Say(w, "%s%s  %s\n", line, v.numbers(k.Rates, k.Traffic), console.Clean(v.state(r)))
	}
}

func (v serviceView) numbers(rates, totals ipvs.Traffic) string {
	var b strings.Builder
	add := func(t ipvs.Traffic) {
		for _, n := range []uint64{t.Conns, t.PacketsIn, t.PacketsOut, t.BytesIn, t.BytesOut} {
			fmt.Fprintf(&b, "%9s", abbreviate(n))
		}
	}
	if v.rates {
		add(rates)
	}
	if v.totals {
		add(totals)
	}
	return b.String()
}

// abbreviate formats a number in at most eight characters, as ipvsadm does.
func abbreviate(n uint64) string {
	for _, unit := range []string{"", "K", "M", "G"} {
		if n < 1e7 || n < 1e8 && unit == "" {
			return fmt.Sprint(n, unit)
		}
		n /= 1000
	}
	return fmt.Sprint(n, "T")
}

func (v serviceView) state(r nodes.RealServerStatus) string {
	if r.Judged != "" {
		says := " (" + r.Judged + ")"
		r.Judged = ""
		return v.state(r) + says
	}
	since := ""
	if !r.Since.IsZero() {
		since = " since " + v.since(r.Since, v.now)
		if v.relative {
			since = " " + v.since(r.Since, v.now)
		}
	}
	switch {
	case r.Sorry && r.Up:
		return "sorry server, in use"
	case r.Sorry:
		return "sorry server, not in use"
	case r.Up && r.Order != "":
		return r.Order
	case r.Up && (r.Detail == nodes.NotChecked || r.Detail == nodes.NoCheck):
		return "up" + since + ", " + r.Detail
	case r.Up:
		return "up" + since
	case r.Order != "":
		since += ", " + r.Order
	}
	return "DOWN" + since + ": " + cmp.Or(r.Detail, "check failed")
}

func serviceNames(ctx context.Context, cl *api.Client) (out []string) {
	p, err := cl.Services(ctx, api.ServicesRequest{})
	if err != nil {
		return nil
	}
	for _, s := range p.Services {
		_, short, _ := strings.Cut(s.Service, " ")
		out = append(out, short+"\t"+s.Service+" "+s.Scheduler+" "+s.ServiceStatus.String())
	}
	return out
}
