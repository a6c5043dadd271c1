package diagcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/lint"
	"quorate/cmd/clusterctl/support"
	"quorate/config"
	"quorate/internal/base/replyroute"
	"quorate/internal/program/console"
	"quorate/node"
	"quorate/node/doctor"
	"quorate/node/host/examine"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

const (
	// doctorTimeout is longer than a director takes to examine its host.
	doctorTimeout = 15 * time.Second
	// hungAfter is how long clusterd may take to answer a trivial request before it counts as hung.
	hungAfter      = 3 * time.Second
	keepalivedConf = "/etc/keepalived/keepalived.conf"
)

func Doctor(c *cli.Session) *cobra.Command {
	var all, tunnel bool
	var file, as, stateDir string
	var vips []string
	listen := examine.ListenFor
	cmd := &cobra.Command{
		Use: "doctor [DIRECTOR]", Short: "diagnose a host and suggest fixes",
		Long: `Check a director's kernel settings and modules, firewall, connectivity to the
other directors, clock, resource limits and other VRRP daemons. Each finding
includes the command that fixes it. doctor itself changes nothing.

Without an argument, check this host. That also works before init and while
clusterd is down. With --vip, check this host as a real server.

The exit code is 1 if something needs fixing.`,
		Example: `  # Check this host, another director, or all directors
  clusterctl doctor
  clusterctl doctor d2
  clusterctl doctor --all
  # Check whether this host can run a file
  clusterctl doctor -f keepalived.conf
  # On a real server, check its setup for direct routing
  clusterctl doctor --vip 192.0.2.80:80`,
		Args: console.OneArgAtMost("DIRECTOR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.Join(args, "")
			if n := len(args); all && n > 0 || (all || n > 0) && (file != "" || len(vips) > 0) ||
				file != "" && len(vips) > 0 {
				return console.Usagef("%s: DIRECTOR, --all, --file and --vip are mutually exclusive",
					cmd.CommandPath())
			}
			var got *api.Examinations
			var err error
			switch {
			case len(vips) > 0:
				got, err = examineServer(cmd.Context(), c, vips, tunnel)
			case file != "":
				got, err = examineForFile(cmd.Context(), c, file, as, listen, false)
			case all || name != "":
				ctx, cl, done := c.Client(cmd.Context(), doctorTimeout)
				defer done()
				got, err = cl.Examine(ctx, name)
			default:
				got, err = examineLocal(cmd.Context(), c, stateDir)
			}
			if err != nil {
				return err
			}
			return cmp.Or(c.Print(got, func(w io.Writer) { support.ShowReports(w, got, all || name != "") }),
				cli.FailIf(support.Failed(got)))
		},
	}
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "check all directors")
	f.StringVarP(&file, "file", "f", "", "check whether this host can run the configuration in `FILE`")
	f.StringVar(&as, "node", "", "with --file: read the file as director `NAME`")
	console.DurationVar(f, &listen, "listen", examine.ListenFor,
		"with --file: how long to listen for other VRRP routers")
	f.StringSliceVar(&vips, "vip", nil,
		"check that this host is set up as a real server for these services (comma-separated `ADDRESS[:PORT]`)")
	f.BoolVar(&tunnel, "tunnel", false, "with --vip: the services use lvs_method TUN instead of DR")
	f.StringVar(&stateDir, "state-dir", statedir.Default,
		"`path` of clusterd's state directory, used when clusterd is not running")
	cmd.ValidArgsFunction = c.CompleteArg(cli.MemberNames)
	return cmd
}

var noAnswer = doctor.Finding{Check: "clusterd", Harm: doctor.Critical,
	Found: "clusterd does not answer on this host",
	Why:   "this director accepts no pushes, and it might not serve any VIP",
	Fix:   "systemctl restart clusterd",
	Note:  "to find the cause: journalctl -u clusterd; to collect diagnostics: clusterctl debug"}

// examineLocal asks the local clusterd, whose workers run as root. If it does not respond, this process
// examines the host.
func examineLocal(ctx context.Context, c *cli.Session, stateDir string) (*api.Examinations, error) {
	actx, cl, done := c.Client(ctx, doctorTimeout)
	defer done()
	qctx, cancel := context.WithTimeout(actx, hungAfter)
	defer cancel()
	_, err := cl.Me(qctx) // do not wait for a hung clusterd
	var got *api.Examinations
	if err == nil {
		got, err = cl.ExamineOwn(actx)
	}
	if err == nil || c.Context != "" || ctx.Err() != nil {
		return got, err
	}
	if api.AsError(err).Code == api.CodeNotFound { // with -P, no checker worker can examine the host
		if own, err := cl.Node(actx); err == nil && own.Standalone != "" {
			return examineForFile(ctx, c, own.Standalone, own.Name, examine.ListenFor, true)
		}
	}
	if e := api.AsError(err); e.Code != api.CodeUnreachable && e.Code != api.CodeTimeout {
		return nil, err
	}
	hung := api.AsError(err).Code == api.CodeTimeout
	var note string
	if _, serr := os.Stat(c.Socket); serr == nil {
		note = "clusterd: " + err.Error()
	}
	me, err := statedir.Member(stateDir)
	if errors.Is(err, fs.ErrPermission) {
		return nil, api.Errorf(api.CodeDenied, "cannot read %s", stateDir).WithHint("run clusterctl doctor as root")
	}
	if err != nil {
		if _, err := os.Stat(keepalivedConf); err == nil && !hung {
			return examineForFile(ctx, c, keepalivedConf, "", examine.ListenFor, false)
		}
		r := examine.Report(ctx, nil, nil, lint.ShortHost(), 0)
		if r.For = "a director with no configuration yet"; !errors.Is(err, fs.ErrNotExist) {
			r.For = "unreadable state directory"
			r.Findings = append(r.Findings, doctor.Finding{Check: "clusterd", Harm: doctor.Critical,
				Found: "clusterd cannot run on this host", Why: "this director owns no VIP and accepts no pushes",
				Note: err.Error()})
		} else if hung { // it runs standalone, or with another state directory
			r.For, r.Findings = "a director whose configuration is unknown", append(r.Findings, noAnswer)
		}
		r.Sort()
		return &api.Examinations{Reports: []doctor.Report{r}}, nil
	}
	gens := &generations.Dir{Path: filepath.Join(stateDir, "generations"), Self: me,
		Policy: statedir.Policy(stateDir)}
	cfg, n, err := generations.LoadActive(gens, config.Options{ConfigID: me.Name})()
	if cfg == nil && !errors.Is(err, generations.ErrNone) {
		note = strings.TrimPrefix(note+"; "+err.Error(), "; ")
	}
	r := examine.Report(ctx, cfg, gens, me.Name, 0)
	if f, damaged := damagedRoster(stateDir); damaged {
		r.Findings = append(r.Findings, f)
		r.Sort()
	} else if cfg != nil || hung { // clusterd has run here before
		r.Findings = append(r.Findings, noAnswer)
		r.Sort()
	}
	r.For = "generation " + strconv.FormatInt(n, 10)
	if note != "" {
		r.Unseen = append(r.Unseen, note)
	}
	return &api.Examinations{Reports: []doctor.Report{r}}, nil
}

// damagedRoster reports a member list that keeps the cluster worker from starting. The file has no
// spare copy, so a restart does not repair it.
func damagedRoster(stateDir string) (f doctor.Finding, damaged bool) {
	_, err := identity.LoadRoster(stateDir)
	_, caErr := os.Stat(filepath.Join(stateDir, identity.AuthorityName)) // 506b534 has no such list
	if err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, statedir.ErrNewer) || caErr == nil {
		return f, false
	}
	return doctor.Finding{Check: "clusterd", Harm: doctor.Critical,
		Found: "the member list in " + stateDir + " is missing or damaged: " + err.Error(),
		Why:   "this director accepts no pushes, and restarting clusterd does not help",
		Note: statedir.JoinAnew(stateDir) + ". If this is the only director, skip step 2, and run " +
			"clusterctl init instead of clusterctl join. Then push the configuration again"}, true
}

// examineForFile checks whether this host can run a configuration file. vrrpOnly says that clusterd runs with -P.
func examineForFile(ctx context.Context, c *cli.Session, file, as string,
	listen time.Duration, vrrpOnly bool) (*api.Examinations, error) {
	cfg, as, err := input.Parse(ctx, c, []string{file}, as)
	if err != nil {
		return nil, err
	}
	r := examine.Report(ctx, cfg, nil, as, listen)
	r.For = file
	if vrrpOnly {
		r.AddNoChecker(cfg)
	}
	return &api.Examinations{Reports: []doctor.Report{r}}, nil
}

// examineServer checks this host as a real server.
func examineServer(ctx context.Context, c *cli.Session, vips []string, tunnel bool) (*api.Examinations, error) {
	var cs doctor.Case
	for _, v := range vips {
		s := doctor.Served{Tunnel: tunnel}
		if ap, err := netip.ParseAddrPort(v); err == nil {
			s.VIP, s.Port = ap.Addr(), int(ap.Port())
		} else if s.VIP, err = netip.ParseAddr(v); err != nil {
			return nil, console.Usagef("--vip %q: expected ADDRESS or ADDRESS:PORT", console.Clean(v))
		}
		if ownsVIP(ctx, c, s.VIP) { // the fix for a real server would delete the VIP
			return nil, console.Usagef("--vip is for real servers, but this host is the director that owns %v; "+
				"run clusterctl doctor without --vip", s.VIP)
		}
		cs.Serves = append(cs.Serves, s)
	}
	r := doctor.Judge(cs, examine.Host(ctx, cs, ""))
	dropRoutedVIPs(&r)
	r.Host, r.For = lint.ShortHost(), "a real server of "+strings.Join(vips, ", ")
	return &api.Examinations{Reports: []doctor.Report{r}}, nil
}

// dropRoutedVIPs removes the warning about a missing default route for each VIP whose replies have another
// way out, such as policy routing or a multipath route.
func dropRoutedVIPs(r *doctor.Report) {
	r.Findings = slices.DeleteFunc(r.Findings, func(f doctor.Finding) bool {
		if f.Check != "server-route" {
			return false
		}
		routed, err := replyroute.Exists(f.VIP)
		if err != nil {
			r.Unseen = append(r.Unseen, "the route for replies from "+f.VIP.String()+": "+err.Error())
		}
		return routed || err != nil
	})
}

// ownsVIP reports whether a clusterd on this host is MASTER for an address.
func ownsVIP(ctx context.Context, c *cli.Session, vip netip.Addr) bool {
	if c.Context != "" {
		return false
	}
	ctx, cl, done := c.ClientFor(ctx, hungAfter)
	defer done()
	own, err := cl.Node(ctx)
	return err == nil && slices.ContainsFunc(own.Instances, func(in node.InstanceStatus) bool {
		return in.State == "MASTER" && slices.ContainsFunc(slices.Concat(in.VIPs, in.Excluded), func(text string) bool {
			a, _ := health.VIPAddr(text)
			return a == vip
		})
	})
}
