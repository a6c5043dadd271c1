package main

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cmd/clusterctl/lint"
	"quorate/cmd/clusterctl/support"
	"quorate/config"
	"quorate/internal/console"
	"quorate/node/doctor"
	"quorate/node/host/examine"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

const (
	// doctorTimeout is more than directors take to look at their hosts.
	doctorTimeout = 15 * time.Second
	// hungAfter is when a clusterd counts as hung that does not even say who it is.
	hungAfter      = 3 * time.Second
	keepalivedConf = "/etc/keepalived/keepalived.conf"
)

func (c *cli) doctorCmd() *cobra.Command {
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
		Example: "  clusterctl doctor\n  clusterctl doctor d2\n  clusterctl doctor --all\n  clusterctl doctor -f keepalived.conf\n  clusterctl doctor --vip 192.0.2.80:80",
		Args:    console.OneArgAtMost("DIRECTOR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.Join(args, "")
			if n := len(args); all && n > 0 || (all || n > 0) && (file != "" || len(vips) > 0) ||
				file != "" && len(vips) > 0 {
				return console.Usagef("%s: DIRECTOR, --all, --file and --vip are mutually exclusive",
					cmd.CommandPath())
			}
			got, err := &api.Examinations{}, error(nil)
			switch {
			case len(vips) > 0:
				got, err = examineServer(cmd.Context(), vips, tunnel)
			case file != "":
				got, err = c.examineFor(cmd.Context(), file, as, listen)
			case all || name != "":
				ctx, cl, done := c.client(cmd.Context(), doctorTimeout)
				defer done()
				got, err = cl.Examine(ctx, name)
			default:
				got, err = c.examineHere(cmd.Context(), stateDir)
			}
			if err != nil {
				return err
			}
			if err := c.Print(got, func(w io.Writer) {
				support.ShowReports(w, got, all || name != "")
			}); err != nil {
				return err
			}
			if support.Failed(got) {
				return console.ExitCode(1)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "check all directors")
	f.StringVarP(&file, "file", "f", "", "check whether this host can run the configuration in `FILE`")
	f.StringVar(&as, "node", "", "with --file: read the file as director `NAME`")
	console.DurationVar(f, &listen, "listen", examine.ListenFor,
		"with --file: how long to listen for other VRRP routers")
	f.StringSliceVar(&vips, "vip", nil,
		"check this host as a real server of these services (comma-separated `ADDRESS[:PORT]`)")
	f.BoolVar(&tunnel, "tunnel", false, "with --vip: the services use lvs_method TUN instead of DR")
	f.StringVar(&stateDir, "state-dir", statedir.Default,
		"`path` of clusterd's state directory, used when clusterd is not running")
	cmd.ValidArgsFunction = c.completeOne(memberNames)
	return cmd
}

// examineHere asks the clusterd of this host, whose workers are root. If it does not answer, this
// process looks itself.
func (c *cli) examineHere(ctx context.Context, stateDir string) (*api.Examinations, error) {
	actx, cl, done := c.client(ctx, doctorTimeout)
	defer done()
	qctx, cancel := context.WithTimeout(actx, hungAfter)
	defer cancel()
	_, err := cl.Me(qctx) // one that hangs is not waited for
	var got *api.Examinations
	if err == nil {
		got, err = cl.ExamineOwn(actx)
	}
	if err == nil || c.context != "" || ctx.Err() != nil {
		return got, err
	}
	if e := api.AsError(err); e.Code != api.CodeUnreachable && e.Code != api.CodeTimeout {
		return nil, err
	}
	var note string
	if _, serr := os.Stat(c.socket); serr == nil {
		note = "clusterd: " + err.Error()
	}
	me, err := statedir.Member(stateDir)
	if errors.Is(err, fs.ErrPermission) {
		return nil, api.Errorf(api.CodeDenied, "cannot read %s", stateDir).WithHint("run clusterctl doctor as root")
	}
	if err != nil {
		if _, err := os.Stat(keepalivedConf); err == nil {
			return c.examineFor(ctx, keepalivedConf, "", examine.ListenFor)
		}
		r := examine.Report(ctx, nil, nil, lint.ShortHost(), 0)
		if r.For = "a director with no configuration yet"; !errors.Is(err, fs.ErrNotExist) {
			r.For = "a director whose identity cannot be read"
			r.Findings = append(r.Findings, doctor.Finding{Check: "clusterd", Harm: doctor.Critical,
				Found: "clusterd cannot run on this host", Why: "this director owns no VIP and accepts no pushes",
				Note: err.Error()})
			r.Sort()
		}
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
	} else if cfg != nil { // it has run
		r.Findings = append(r.Findings, doctor.Finding{Check: "clusterd", Harm: doctor.Critical,
			Found: "clusterd does not answer on this host",
			Why:   "this director accepts no pushes and may own no VIP",
			Fix:   "systemctl restart clusterd",
			Note:  "to find the cause: journalctl -u clusterd; to collect diagnostics: clusterctl debug"})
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
		Why:   "the cluster worker cannot start, so this director accepts no pushes; a restart does not help",
		Note: statedir.JoinAnew(stateDir) + ". If this is the only director, run clusterctl init instead " +
			"of join, and push the configuration again"}, true
}

// examineFor looks at this host for a file.
func (c *cli) examineFor(ctx context.Context, file, as string,
	listen time.Duration) (*api.Examinations, error) {
	from, err := c.fileOrRunning(ctx, []string{file})
	if err != nil {
		return nil, err
	}
	if as, err = c.director(ctx, as, from); err != nil {
		return nil, err
	}
	cfg, ds := config.Parse(from.main, from.src, config.Options{ConfigID: as})
	if ds.HasErrors() {
		return nil, c.invalid(ds, from.src, "")
	}
	r := examine.Report(ctx, cfg, nil, as, listen)
	r.For = file
	return &api.Examinations{Reports: []doctor.Report{r}}, nil
}

// examineServer looks at this host as a real server.
func examineServer(ctx context.Context, vips []string, tunnel bool) (*api.Examinations, error) {
	var cs doctor.Case
	for _, v := range vips {
		s := doctor.Served{Tunnel: tunnel}
		if ap, err := netip.ParseAddrPort(v); err == nil {
			s.VIP, s.Port = ap.Addr(), int(ap.Port())
		} else if s.VIP, err = netip.ParseAddr(v); err != nil {
			return nil, console.Usagef("--vip %q: expected ADDRESS or ADDRESS:PORT", console.Clean(v))
		}
		cs.Serves = append(cs.Serves, s)
	}
	r := doctor.Judge(cs, examine.Host(ctx, cs, ""))
	r.Host, r.For = lint.ShortHost(), "a real server of "+strings.Join(vips, ", ")
	return &api.Examinations{Reports: []doctor.Report{r}}, nil
}
