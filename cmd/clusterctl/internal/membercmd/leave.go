package membercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/reloadcmd"
	"quorate/cmd/clusterctl/internal/takeovercmd"
	"quorate/config"
	"quorate/internal/base/sibling"
	"quorate/internal/program/console"
	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// departure returns a member to keepalived. Each step can be repeated, and one daemon serves at all times:
//
//  1. The host's part of the configuration becomes its keepalived.conf, and the cluster names the host as a peer.
//  2. keepalived starts beside clusterd, and clusterd stops once both are in the same state.
//  3. A clusterd that only votes removes the member. Stopping first keeps the removal from moving the VIPs.
type departure struct {
	c        *cli.Session
	force    bool
	file     string // the argument
	stateDir string
	self     cluster.Member

	announced bool // this run has added the peer line
}

// briefly limits a step without which the command goes on.
const briefly = 10 * time.Second

// leftDir is the directory in which a former member's state stays.
const leftDir = "left"

// Leave returns the command.
func Leave(c *cli.Session) *cobra.Command {
	d := departure{c: c}
	cmd := &cobra.Command{Use: "leave [FILE]", Short: "return this host to keepalived, and leave the cluster",
		Args: console.OneArgAtMost("FILE"),
		Long: `Return this host to keepalived: the real one, or that of the package
quorate-keepalived. No VIP moves, and no notify script runs.

The command writes this director's configuration to FILE (default: that of
keepalived), unless it says the same already. Built-in checks become scripts.
It then starts keepalived, and stops clusterd once both are in the same state.
Last, it removes this member. The remaining directors get a "peer" line for it.

If a line has no equivalent in keepalived, or a drain or real server override is
in effect, the command changes nothing and says why. It never writes a line that
this host's script policy forbids, not even with --force.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			d.file = strings.Join(args, "")
			if c.Context != "" {
				return console.Usagef("leave acts on this host, so it cannot be used with --context")
			}
			if os.Geteuid() != 0 {
				return api.Errorf(api.CodeDenied, "leave must start keepalived").WithHint("run it as root")
			}
			return d.run(cmd.Context())
		}}
	cmd.Flags().BoolVar(&d.force, "force", false, "leave although keepalived would lack a setting or an override, "+
		"or the cluster cannot remove this member")
	return cmd
}

func (d *departure) run(ctx context.Context) (err error) {
	pid, standalone, stateDir := control.ReadLock(filepath.Dir(d.c.Socket))
	d.stateDir = cmp.Or(stateDir, statedir.Default)
	if d.self, err = statedir.Member(d.stateDir); err != nil || standalone != "" && dropin.Follows(d.stateDir) == "" &&
		!statedir.Unfinished(d.stateDir).Leaves {
		return d.leaveStandalone(ctx, pid, standalone)
	}
	if standalone != "" { // clusterd is down, so the socket is that of the package's keepalived
		d.c.Socket = api.DefaultSocket
	}
	if d.self.Witness {
		return console.Usagef("%s is a witness, which runs no configuration; to remove it: clusterctl member remove %s",
			d.self.Name, shellescape.Quote(d.self.Name))
	}
	if err := refuseClone(ctx, d.stateDir, pid != 0 && standalone == ""); err != nil {
		return err
	}
	back, err := d.handBack(ctx)
	if err != nil {
		return err
	}
	lasting := context.WithoutCancel(ctx)
	if err := d.removeMember(ctx); err != nil && !d.force {
		return errors.Join(api.Errorf(api.AsError(err).Code, "this host has returned to keepalived, but is still a "+
			"member that votes: %v", api.AsError(err).Message).WithHint("repeat the command when the cluster has "+
			"quorum. If the other members are gone for good, add --force"), takeovercmd.StartClusterd(lasting))
	} else if err != nil {
		console.Say(d.c.Err, "clusterctl: warning: %s is still in the member list (%v).\n  When the others are back, run "+
			"on one of them: clusterctl member remove %[3]s\n  If only one is left, it has no quorum. Then stop "+
			"keepalived here, which moves the VIPs, until this has succeeded there: clusterctl recover --lost %[3]s\n",
			d.self.Name, api.AsError(err).Message, shellescape.Quote(d.self.Name))
	}
	if err := errors.Join(d.archiveState(), takeovercmd.StartClusterd(lasting)); err != nil {
		return err
	}
	return d.c.Print(map[string]any{"result": "left", "name": d.self.Name, "file": back.Path}, func(w io.Writer) {
		console.Say(w, "%s\n%s has left the cluster; its former state is in %s\n", back.Summary(), d.self.Name,
			filepath.Join(d.stateDir, leftDir))
	})
}

// leaveStandalone hands a daemon that runs under the name keepalived over to the real one.
func (d *departure) leaveStandalone(ctx context.Context, pid int, file string) error {
	if file == "" || takeovercmd.PackageInstalled() {
		return d.c.Print(map[string]any{"result": "unchanged"}, func(w io.Writer) {
			console.Say(w, "unchanged  this host is no cluster member\n")
			if pid == 0 {
				console.Say(w, "if clusterd has another state directory than %s, start it and repeat the command\n", d.stateDir)
			}
			if takeovercmd.PackageInstalled() {
				console.Say(w, "to return to keepalived, install its package, and remove quorate-keepalived\n")
			}
		})
	}
	back, err := takeovercmd.PlanStandalone(d.c, pid, d.force)
	if err == nil {
		err = back.Run(ctx)
	}
	if err != nil {
		return err
	}
	return d.c.Print(map[string]any{"result": "left", "file": back.Path}, func(w io.Writer) {
		console.Say(w, "%s\n", back.Summary())
	})
}

// handBack does the first two steps.
func (d *departure) handBack(ctx context.Context) (*takeovercmd.HandBack, error) {
	path, err := reloadcmd.HostFile(d.stateDir, d.file, "leave")
	if err != nil {
		return nil, err
	}
	if statedir.Unfinished(d.stateDir).Leaves {
		return takeovercmd.Resume(ctx, d.c, d.stateDir, path)
	}
	running, err := (&generations.Dir{Path: filepath.Join(d.stateDir, "generations")}).Running()
	if running.Files == nil {
		return nil, api.Errorf(api.CodeNotFound, "nothing was changed: %s has no configuration to hand over (%v)",
			d.self.Name, err).WithHint("to remove it from the cluster: clusterctl member remove %s",
			shellescape.Quote(d.self.Name))
	}
	back, err := takeovercmd.PlanMember(d.c, running, d.self.Name, d.stateDir, path, d.force)
	if err != nil {
		return nil, err
	}
	asking, cl, done := d.c.Client(ctx, cli.DefaultTimeout)
	defer done()
	if st, err := health.Of(asking, cl); err == nil { // a clusterd that is down serves nothing that could be lost
		if err := d.checkOverrides(st); err != nil && !d.force {
			return nil, err
		}
		if st.Quorum {
			// Quorum may just have been lost. The last step tries again.
			if err := d.announce(asking, cl); err != nil && !d.force && api.AsError(err).Code != api.CodeNoQuorum {
				return nil, api.AsError(err).WithHint("nothing was changed: the other directors need a peer line for " +
					"this host. Fix the error, and try again")
			}
		}
	}
	if err = back.Run(ctx); err != nil && !statedir.Unfinished(d.stateDir).Leaves {
		d.retract(context.WithoutCancel(ctx), cl)
	}
	return back, err
}

// retract undoes announce. If it fails, the peer line stays, which costs only fast takeover.
func (d *departure) retract(ctx context.Context, cl *api.Client) {
	if !d.announced {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, briefly)
	defer cancel()
	_, _ = reloadcmd.Push(ctx, d.c, cl, reloadcmd.Change{Message: d.self.Name + " stays a member",
		ForLeave: true,
		Make: func(now reloadcmd.Cluster) (cluster.Generation, error) {
			next, _ := now.Merged(config.FileEdit{From: peerBlock(ownPeers(now, d.self.Name))})
			return next, nil
		}})
}

// checkOverrides refuses to leave while the host's behaviour depends on more than its configuration.
func (d *departure) checkOverrides(st *health.Status) error {
	for _, n := range st.Nodes {
		if n.Name == d.self.Name && n.Drained != nil {
			return api.Errorf(api.CodeConflict, "nothing was changed: %s is drained, but keepalived would take its "+
				"VIPs", n.Name).WithHint("add --force, or first run: clusterctl undrain %s", shellescape.Quote(n.Name))
		}
	}
	for _, p := range st.Problems {
		if p.Code == "lvs.override" {
			return api.Errorf(api.CodeConflict, "nothing was changed: keepalived would lack a real server override: %s",
				p.Text).WithHint("add --force, or write it into the configuration and end it with clusterctl rs ready")
		}
	}
	return nil
}

// announce names this host as a peer, if other directors remain.
func (d *departure) announce(ctx context.Context, cl *api.Client) error {
	_, err := reloadcmd.Push(ctx, d.c, cl, reloadcmd.Change{Message: d.self.Name + " returns to keepalived",
		ForLeave: true,
		Make: func(now reloadcmd.Cluster) (cluster.Generation, error) {
			if len(now.Directors) < 2 || len(ownPeers(now, d.self.Name)) > 0 {
				return cluster.Generation{}, nil
			}
			d.announced = true
			next, found := now.Merged(config.FileEdit{To: peerBlock(d.sources(now))})
			if found.HasErrors() {
				return next, api.Errorf(api.CodeInvalid, "the configuration allows no peer line: %s", found.Errors())
			}
			return next, nil
		}})
	return err
}

// sources returns the addresses from which this host sends adverts.
func (d *departure) sources(now reloadcmd.Cluster) (list []netip.Addr) {
	for _, n := range now.Status.Nodes {
		if n.Name != d.self.Name {
			continue
		}
		for _, i := range n.Instances {
			list = append(list, i.Source)
		}
		if len(n.Instances) == 0 { // it only votes by now
			list = addressesOf(n)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(list), func(a netip.Addr) bool { return !a.IsValid() })
}

// removeMember is the last step. clusterd is stopped before and after it.
func (d *departure) removeMember(ctx context.Context) error {
	program, err := sibling.Find("", sibling.Clusterd)
	if err != nil {
		return err
	}
	voter := exec.Command(program, "--dont-fork", "--state-dir", d.stateDir, "--run-dir", filepath.Dir(d.c.Socket))
	voter.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := voter.Start(); err != nil {
		return err
	}
	defer func() { _, _ = voter.Process.Signal(syscall.SIGTERM), voter.Wait() }()
	limit := cli.DefaultTimeout
	if d.force {
		limit = briefly
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.c.Timeout, limit))
	defer cancel()
	cl := api.NewClient(d.c.Socket)
	defer cl.Close()
	console.Say(d.c.Err, "removing this member, which needs cluster quorum\n")
	var st *health.Status
	err = cli.Await(ctx, cl, func(now *health.Status) string {
		if st = now; st.Quorum || st.Removed {
			return ""
		}
		return "the cluster has no quorum"
	})
	if err != nil || st.Removed || len(st.Nodes) == 1 {
		return err
	}
	if err := d.announce(ctx, cl); err != nil { // it had no quorum before
		return err
	}
	_, err = cl.RemoveMember(ctx, d.self.Name)
	return err
}

// archiveState empties the state directory, so that the host can join again. It keeps the files in leftDir, because
// those of the last member are the only copy of the history.
func (d *departure) archiveState() error {
	left := filepath.Join(d.stateDir, leftDir)
	entries, err := os.ReadDir(d.stateDir)
	if err == nil {
		err = errors.Join(os.RemoveAll(left), os.Mkdir(left, 0o700))
	}
	// While any copy of the identity is left, the record of the conversion must keep clusterd from running VRRP.
	order := func(e os.DirEntry) int {
		return slices.Index([]string{"node.json", "node.json" + statedir.SpareSuffix, statedir.ConversionName}, e.Name())
	}
	slices.SortStableFunc(entries, func(a, b os.DirEntry) int { return order(a) - order(b) })
	for _, e := range entries {
		from := filepath.Join(d.stateDir, e.Name())
		if err == nil && from != left && from != statedir.PolicyPath(d.stateDir) {
			err = os.Rename(from, filepath.Join(left, e.Name()))
		}
	}
	if err != nil {
		return fmt.Errorf("this host has returned to keepalived, but its state directory cannot be emptied: %w", err)
	}
	return nil
}
