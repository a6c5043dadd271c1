package diagcmd

import (
	"cmp"
	"context"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/checker/probe"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/node"
	"quorate/node/host"
	"quorate/node/host/notify"
	"quorate/node/host/statedir"
)

// probeResult is the result of running one check of one real server, or one vrrp_script.
type probeResult struct {
	Service string        `json:"service"`
	Server  string        `json:"server"`
	Check   string        `json:"check"`
	OK      bool          `json:"ok"`
	Weight  *int          `json:"weight,omitempty"` // if the check sets one
	Took    time.Duration `json:"took"`
	Detail  string        `json:"detail"`
	Judged  string        `json:"judged,omitempty"` // the directors' joint result, if it differs
	Script  string        `json:"script,omitempty"` // the name of a vrrp_script, which has no service and no server
	Output  string        `json:"output,omitempty"` // of a program

	script *config.Script
	conf   *config.Check
	id     string // SERVICE > SERVER, as clusterd names them
}

const maxConcurrentProbes = 100

func Probe(c *cli.Session) *cobra.Command {
	var file, node string
	cmd := &cobra.Command{
		Use: "probe [SERVER|SCRIPT...]", Short: "run health checks once and show the results",
		Long: `Run health checks once from this host, for all real servers or only for those
given, such as 10.0.0.11 or 10.0.0.11:80. Give the name of a vrrp_script to
run that. If there are no real servers, probe runs every vrrp_script. The checks
come from the active configuration unless you give -f. The results do not affect
clusterd or IPVS.

probe prints the output of the scripts that it runs, which clusterd discards.
Without -f, only root can run them, and they get the user, the environment and
the directory that they have under clusterd.

The exit code is 0 if all checks that were run pass, and 1 if any fails.`,
		Example: "  clusterctl probe 192.0.2.81:80\n  clusterctl probe chk_nginx\n" +
			"  clusterctl probe -f keepalived.conf          # before it is pushed",
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.Context != "" && file == "" { // anyone who can push would be root on this host
				return console.Usagef("cannot probe a remote cluster's configuration, because its " +
					"MISC_CHECK scripts would run on this host. Run probe on a director, or give a file " +
					"with -f FILE")
			}
			var files []string
			if file != "" {
				files = []string{file}
			}
			cfg, _, err := input.Parse(cmd.Context(), c, files, node)
			if err != nil {
				return err
			}
			list, err := checksOf(cfg, args)
			if err != nil {
				return err
			}
			if len(args) == 0 && len(cfg.Scripts) > 0 && list[0].script == nil {
				console.Say(c.Err, "! no vrrp_script is run unless you name it, as in: clusterctl probe %s\n",
					shellescape.Quote(console.Clean(cfg.Scripts[0].Name)))
			}
			policy := statedir.Policy(cmp.Or(api.StateDirInUse(c.Socket), statedir.Default))
			if file != "" {
				policy = nil
			}
			if file == "" && slices.ContainsFunc(list, (*probeResult).runsProgram) {
				if os.Geteuid() != 0 {
					return api.Errorf(api.CodeDenied, "only root can run the scripts of the active configuration").
						WithHint("run the command with sudo")
				}
				if err := adoptEnvironment(c.Socket); err != nil {
					return err
				}
			}
			if err := probeAll(cmd.Context(), list, cfg, policy); err != nil {
				return err
			}
			if file == "" && cfg.Global.SharedChecks.V > 0 {
				addSharedResults(cmd.Context(), c, list)
			}
			err = c.Print(list, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "SERVICE\tSERVER\tCHECK\tRESULT\tTOOK\tDETAIL\n")
				for _, p := range list {
					if p.Judged != "" {
						p.Detail += "; " + p.Judged
					}
					result := map[bool]string{true: "good", false: "FAILED"}[p.OK]
					console.Say(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", cmp.Or(p.Service, "-"), cmp.Or(p.Server, "-"),
						p.Check, result, p.Took.Round(100*time.Microsecond), console.Clean(p.Detail))
				}
				_ = tw.Flush()
				for _, p := range list {
					if p.Output != "" {
						console.Say(w, "\noutput of %s:\n%s\n", strings.TrimSpace(p.Check+" "+p.Server),
							console.Clean(strings.TrimRight(p.Output, "\n")))
					}
				}
			})
			return cmp.Or(err, cli.FailIf(slices.ContainsFunc(list, func(p *probeResult) bool { return !p.OK })))
		},
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "use the checks in `FILE`")
	cmd.Flags().StringVar(&node, "node", "", "read the configuration as director `NAME` (default: this host)")
	return cmd
}

// checksOf lists the checks of the named real servers and scripts, or else of all real servers, or else of all scripts.
func checksOf(cfg *config.Config, names []string) ([]*probeResult, error) {
	used := make([]bool, len(names))
	wanted := func(r *config.RealServer) bool {
		at := netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)).String()
		for k, n := range names {
			if n == at || n == r.Addr.V.String() {
				used[k] = true
				return true
			}
		}
		return len(names) == 0
	}
	list := []*probeResult{}
	for _, v := range cfg.VirtualServers {
		for _, r := range v.RealServers {
			if !wanted(r) {
				continue
			}
			p := probeResult{Service: v.String(), Server: netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)).String()}
			for n, k := range r.Checks {
				one := p
				one.Check, one.conf = k.Kind, k
				one.id, _, _ = strings.Cut(string(node.CheckID(v, r, n)), " #")
				list = append(list, &one)
			}
			if len(r.Checks) == 0 {
				p.Check, p.OK, p.Detail = "-", true, "has no health check, so it is always in service"
				list = append(list, &p)
			}
		}
	}
	if len(names) == 0 && len(list) == 0 {
		for _, s := range cfg.Scripts {
			names = append(names, s.Name)
		}
	}
	for k, n := range names {
		at := slices.IndexFunc(cfg.Scripts, func(s *config.Script) bool { return s.Name == n })
		if at >= 0 {
			list = append(list, &probeResult{Check: "vrrp_script " + console.Name(n), Script: n, script: cfg.Scripts[at]})
		} else if !used[k] {
			return nil, console.Usagef("no virtual_server has the real_server %s; specify a real server as "+
				"ADDRESS or ADDRESS:PORT, or the name of a vrrp_script", console.Clean(n))
		}
	}
	return list, nil
}

// addSharedResults notes where the directors' joint result (shared_checks) differs from the local probe.
// Without a clusterd it does nothing.
func addSharedResults(ctx context.Context, c *cli.Session, list []*probeResult) {
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	st, err := cl.Node(ctx)
	if err != nil {
		return
	}
	byID := make(map[string][]*probeResult, len(list))
	for _, p := range list {
		byID[p.id] = append(byID[p.id], p)
	}
	q := api.ServicesRequest{Node: st.Name}
	for more := true; more; more = q.After != "" {
		page, err := cl.Services(ctx, q)
		if err != nil {
			return
		}
		for _, sv := range page.Services {
			for _, rs := range sv.Servers {
				for _, p := range byID[sv.Service+" > "+rs.Server] {
					if rs.Judged != "" && rs.Up != p.OK {
						p.Judged = map[bool]string{true: "in service: ", false: "out of service: "}[rs.Up] +
							rs.Judged
					}
				}
			}
		}
		q.After = page.Next
	}
}

func (p *probeResult) runsProgram() bool {
	return p.script != nil && p.script.Check == nil || p.conf != nil && p.conf.Misc != nil
}

func probeAll(ctx context.Context, list []*probeResult, cfg *config.Config, policy *notify.Policy) error {
	shared := host.NewOneShot(cfg, policy, nil)
	defer shared.Close()
	var wg sync.WaitGroup
	places, errs := make(chan struct{}, maxConcurrentProbes), make([]error, len(list))
	for i, p := range list {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			if !p.runsProgram() {
				p.run(ctx, shared)
				return
			}
			p.Output, errs[i] = captureOutput(func(output *os.File) {
				own := host.NewOneShot(cfg, policy, output)
				defer own.Close()
				p.run(ctx, own)
			})
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func (p *probeResult) run(ctx context.Context, by *host.OneShot) {
	began := time.Now()
	switch {
	case p.script != nil:
		r := by.Script(ctx, p.script)
		p.OK, p.Detail, p.Took = r.ExitCode == 0, r.Detail, time.Since(began)
	case p.conf != nil:
		r := by.Check(ctx, p.conf)
		p.OK, p.Detail, p.Took = r.OK && !r.Skipped, r.Detail, time.Since(began)
		if r.Weight.Sets {
			p.Weight = &r.Weight.N
		}
	}
}

func Genhash(c *cli.Session) *cobra.Command {
	var k config.Check
	var h config.HTTPCheck
	var u config.URL
	var server, protocol string
	var port, timeout, mark int
	var secure, verbose bool
	cmd := &cobra.Command{
		Use:   "genhash -s ADDRESS -p PORT -u PATH",
		Short: "print the digest of a page for an HTTP_GET check", Args: console.NoArgs,
		Long: `Fetch a page as a health check does, and print the value for the digest keyword.
The digest is the same as that of keepalived's genhash.`,
		Example: "  clusterctl genhash -s 192.0.2.81 -p 80 -u /health -V www.example.net",
		RunE: func(cmd *cobra.Command, _ []string) error {
			addr, err := netip.ParseAddr(server)
			if err != nil {
				return console.Usagef("-s %q is not an IP address", console.Clean(server))
			}
			k.Kind = "HTTP_GET"
			if secure {
				k.Kind = "SSL_GET"
				port = cmp.Or(port, 443)
			}
			k.ConnectIP.V, k.ConnectPort.V, k.ConnectTimeout.V = addr, cmp.Or(port, 80),
				time.Duration(timeout)*time.Second
			if k.ConnectPort.V < 1 || k.ConnectPort.V > 65535 || timeout < 1 {
				return console.Usagef("-p must be a port from 1 to 65535, and -t must be at least 1 second")
			}
			if h.Protocol.V = strings.ToUpper(protocol); h.Protocol.V != "1.0" && h.Protocol.V != "1.0C" &&
				h.Protocol.V != "1.1" {
				return console.Usagef("-P must be 1.0, 1.0c or 1.1")
			}
			if mark != 0 {
				k.Bind = &config.CheckBind{}
				k.Bind.FWMark.V = mark
			}
			h.URLs, k.HTTP = []*config.URL{&u}, &h
			digest, status, err := probe.Digest(cmd.Context(), &k)
			if err != nil {
				return err
			}
			if status < 200 || status > 299 {
				console.Say(c.Err, "! the server answered with status %d\n", status)
			}
			if verbose {
				console.Say(c.Err, "status %d from %s\n", status, k.Target())
			}
			return c.Print(map[string]any{"digest": digest, "status": status},
				func(w io.Writer) { console.Say(w, "%s\n", digest) })
		},
	}
	f := cmd.Flags()
	f.StringVarP(&server, "server", "s", "", "`address` of the server")
	f.IntVarP(&port, "port", "p", 0, "`port` of the server (default: 80, or 443 with -S)")
	f.StringVarP(&u.Path.V, "url", "u", "/", "`path` of the page")
	f.BoolVarP(&secure, "use-ssl", "S", false, "use TLS")
	f.BoolVarP(&h.SNI.V, "use-sni", "I", false, "send the virtual host as SNI")
	f.StringVarP(&u.VirtualHost.V, "use-virtualhost", "V", "", "`host` to send in the Host header")
	f.StringVarP(&protocol, "protocol", "P", "1.0", "HTTP `version`: 1.0, 1.0c (with Connection: close) or 1.1")
	f.IntVarP(&timeout, "wait", "t", 5, "timeout for each step, in `seconds`")
	f.IntVarP(&mark, "fwmark", "m", 0, "firewall `mark` to set on the packets")
	f.BoolVarP(&verbose, "verbose", "v", false, "print more detail")
	_ = cmd.MarkFlagRequired("server")
	return cmd
}
