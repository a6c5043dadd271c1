package takeovercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
	"quorate/node/host/beside"
	"quorate/node/host/proc"
	"quorate/node/host/statedir"
)

const (
	defaultTimeout = 15 * time.Second
	compareEvery   = 300 * time.Millisecond
	reloadTime     = 2 * time.Second // for which keepalived may still show its previous settings after SIGHUP
)

// TakeOver returns the command.
func TakeOver(c *cli.Session) *cobra.Command {
	var pid int
	cmd := &cobra.Command{Use: "take-over", Short: "replace the keepalived that runs on this host",
		Args: console.NoArgs,
		Long: `Replace the keepalived that runs beside clusterd on this host. No VIP moves, and
no notify script runs. Run the command as root on each director, in any order,
once clusterd has the configuration.

The command refuses at once if the two daemons run different settings that other
routers see or that can move a VIP. It waits until clusterd has every instance
in keepalived's state, and every service with the same real servers in use. It
then kills keepalived and disables keepalived.service. If the two still differ
after --timeout (15s by default), it says how, and keepalived keeps running.
Without a keepalived, the command does nothing.

A keepalived in a container or under another supervisor would be started again,
so the command refuses it. Turn that restart off, then name it with --pid.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := run(cmd.Context(), c, pid)
			if err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) {
				if res.PID == 0 {
					console.Say(w, "nothing to do: no other keepalived runs on this host\n")
				} else {
					console.Say(w, "clusterd has taken over from keepalived (pid %d)\n", res.PID)
				}
			})
		}}
	cmd.Flags().IntVar(&pid, "pid", 0, "the `pid` of keepalived's parent process, if several run on this host")
	return cmd
}

type result struct {
	Result string `json:"result"` // taken-over or unchanged
	PID    int    `json:"pid,omitempty"`
}

// Run does what the command does, and prints nothing.
func Run(ctx context.Context, c *cli.Session) error {
	_, err := run(ctx, c, 0)
	return err
}

// Running returns the keepalived in this network namespace, unless that is the daemon of --socket. Its PID is 0
// if there is none. Several are an error.
func Running(c *cli.Session) (proc.Keepalived, error) { return find(c, 0) }

func find(c *cli.Session, pid int) (proc.Keepalived, error) {
	own, _, _ := control.ReadLock(filepath.Dir(c.Socket))
	all := proc.Keepaliveds(own)
	if pid != 0 {
		all = slices.DeleteFunc(all, func(k proc.Keepalived) bool { return k.PID != pid })
		if len(all) == 0 && alive(pid) {
			return proc.Keepalived{}, console.Usagef("--pid %d is not the parent process of another keepalived "+
				"in this network namespace", pid)
		}
	}
	switch len(all) {
	case 0:
		return proc.Keepalived{}, nil
	case 1:
		return all[0], nil
	}
	var names []string
	for _, k := range all {
		names = append(names, fmt.Sprintf("pid %d with %s", k.PID, k.File))
	}
	return proc.Keepalived{}, api.Errorf(api.CodeUsage, "several keepaliveds run on this host: %s",
		strings.Join(names, ", ")).WithHint("choose one: clusterctl take-over --pid PID")
}

// handover is one run of the command.
type handover struct {
	keepalived proc.Keepalived
	parent     *os.Process // a pidfd, so no later signal reaches a process that has reused the PID
	client     *api.Client
	runDir     string // clusterd's
	returns    bool   // keepalived is to replace clusterd
	insisted   bool   // the user has named the process
	others     []int  // the other keepaliveds on this host

	secretsAgree bool // found by the last comparison, which took an advert interval
}

func newHandover(c *cli.Session, k proc.Keepalived) (h *handover, err error) {
	h = &handover{keepalived: k, client: api.NewClient(c.Socket), runDir: filepath.Dir(c.Socket)}
	for _, other := range proc.Keepaliveds(0) {
		h.others = append(h.others, other.PID)
	}
	h.parent, err = os.FindProcess(k.PID)
	return h, err
}

// agreementLimit is how long two daemons may take to reach the same state, unless the user has set a timeout.
func agreementLimit(timeout time.Duration, cfg *config.Config) time.Duration {
	limit := defaultTimeout
	for _, i := range cfg.Instances {
		limit = max(limit, cfg.Global.StartupDelay.V+i.PreemptDelay.V+6*i.AdvertInt.V)
	}
	return cmp.Or(timeout, limit)
}

// refuseUnseen fails if clusterd sees another VRRP daemon that this command cannot find.
func refuseUnseen(ctx context.Context, c *cli.Session) error {
	ctx, cl, done := c.ClientFor(ctx, 3*time.Second) // a daemon that has just ended is still reported
	defer done()
	for {
		own, err := cl.Node(ctx)
		if err != nil || !seesOtherDaemon(own) {
			return nil //nolint:nilerr // without clusterd nothing is known
		}
		if !pulse.Sleep(ctx, 100*time.Millisecond) {
			return api.Errorf(api.CodeConflict, "another program runs VRRP on this host, but it is no keepalived "+
				"that this command can see").WithHint("clusterctl status names it. If it is in a container, run " +
				"take-over on the host")
		}
	}
}

func run(ctx context.Context, c *cli.Session, pid int) (result, error) {
	if c.Context != "" {
		return result{}, console.Usagef("take-over acts on this host, so it cannot be used with --context")
	}
	if os.Geteuid() != 0 {
		return result{}, api.Errorf(api.CodeDenied, "take-over must signal keepalived").WithHint("run it as root")
	}
	k, err := find(c, pid)
	switch {
	case err == nil && k.PID == 0 && pid == 0:
		err = refuseUnseen(ctx, c)
	case err == nil && pid == 0:
		err = refuseSupervised(ctx, k)
	}
	if err != nil || k.PID == 0 {
		return result{Result: "unchanged"}, err
	}
	h, err := newHandover(c, k)
	if err != nil {
		return result{}, err
	}
	defer h.client.Close()
	h.insisted = pid != 0
	theirs := beside.Config(k, config.Options{ShareChecks: true})
	if err := refuseDropped(k, theirs); err != nil {
		h.withdraw()
		return result{}, err
	}
	limit := agreementLimit(c.Timeout, theirs)
	own, err := h.awaitAgreement(ctx, theirs, limit)
	if err != nil {
		h.withdraw()
		return result{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, max(limit, defaultTimeout))
	defer cancel()
	if note, ours := noteOf(k.PID); ours && own.Standalone == "" {
		err = h.makePlaceholder(ctx, note)
	} else if err = h.checkWithoutKeepalived(own); err == nil {
		err = h.replace(ctx, theirs)
	}
	if err == nil {
		h.awaitNoticed(ctx)
		if _, file, stateDir := control.ReadLock(h.runDir); file == "" && stateDir != "" {
			statedir.EndConversion(stateDir)
		}
	}
	return result{"taken-over", k.PID}, err
}

// checkWithoutKeepalived refuses to end the last keepalived of a host if one of clusterd's checks depends on it.
func (h *handover) checkWithoutKeepalived(own *api.NodeStatus) error {
	_, standsIn := noteOf(h.clusterd())
	packageFollows := os.Getenv("QUORATE_PACKAGE_FOLLOWS") != "" // set while quorate-keepalived is installed on a member
	if standsIn || packageFollows || len(proc.Keepaliveds(h.keepalived.PID)) > 0 {
		return nil
	}
	cfg, err := h.ownConfig(own)
	if err != nil {
		return err
	}
	return refuseDependentChecks(h.keepalived, cfg, proc.Args(h.clusterd()), "Then repeat the command")
}

// awaitAgreement waits until clusterd does all that keepalived does, and returns clusterd's status.
func (h *handover) awaitAgreement(ctx context.Context, theirs *config.Config, limit time.Duration) (*api.NodeStatus,
	error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var why error
	for {
		own, err := h.compare(ctx, theirs)
		if err == nil {
			return own, nil
		}
		if why == nil || ctx.Err() == nil { // the deadline is no explanation
			why = err
		}
		if isLasting(why) || !pulse.Sleep(ctx, compareEvery) {
			return nil, cmp.Or[error](cli.Interrupted(ctx),
				api.Errorf(api.CodeConflict, "keepalived (pid %d) keeps running: %v", h.keepalived.PID, why).
					WithHint("%s", h.remedy(why)))
		}
	}
}

func (h *handover) remedy(why error) string {
	k := h.keepalived
	_, ownFile, _ := control.ReadLock(h.runDir)
	switch {
	case !errors.As(why, new(*mismatch)):
		return "clusterd must run the same configuration as keepalived (" + k.File + "). Check clusterctl status, " +
			"then repeat the command"
	case ownFile == k.File:
		return editedFileHint(k)
	}
	change, instead := "with clusterctl edit", ". If only the cluster's settings count, end keepalived instead, "+
		"which can interrupt its VIPs: "+yieldCommand(k)
	if ownFile != "" {
		change, instead = "in "+ownFile+", and reload clusterd", ""
	}
	return "give clusterd keepalived's settings " + change + ". Or change " + k.File + " and reload " +
		"keepalived, on all routers if they must agree on the setting. Then repeat the command" + instead
}

// awaitNoticed waits until clusterd has seen keepalived end. Until then, it would leave its VIPs when it stops,
// and would not program keepalived's services.
func (h *handover) awaitNoticed(ctx context.Context) {
	if len(proc.Keepaliveds(h.clusterd())) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // another VRRP program may remain
	defer cancel()
	for {
		own, err := h.client.Node(ctx)
		if err != nil || !seesOtherDaemon(own) && !h.leavesServices(ctx) || !pulse.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// clusterd returns the PID of clusterd's supervisor, or 0.
func (h *handover) clusterd() int {
	pid, _, _ := control.ReadLock(h.runDir)
	return pid
}

// noteOf returns the note of a clusterd that runs under the name keepalived.
func noteOf(pid int) (dropin.Note, bool) {
	for _, n := range dropin.List(dropin.RunRoot) {
		if n.PID == pid {
			return n, true
		}
	}
	return dropin.Note{}, false
}
