package membercmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/base/durable"
	"quorate/internal/program/console"
	"quorate/internal/program/control"
	"quorate/node/host/conffile"
	"quorate/node/host/generations"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// conversion turns a running standalone director into the first member of a cluster.
//
// The running configuration is saved as the member's local configuration. clusterd then replaces its
// workers as in an upgrade, so the new ones adopt the VIPs and services. Last, an ordinary push makes
// that configuration generation 1.
type conversion struct {
	c        *cli.Session
	pid      int
	stateDir string
	journals string // the directory with the standalone director's events
	done     bool   // an earlier command has finished it
	local    generations.LocalConfig
}

const convertedNote = "clusterd now runs as a cluster member and ignores -f: change the configuration " +
	"with clusterctl push"

// planConversion completes f from the running director, and checks that a member can run its
// configuration. It changes nothing.
func planConversion(c *cli.Session, cmd *cobra.Command, f *clusterFlags) (*conversion, error) {
	v, runDir := &conversion{c: c}, filepath.Dir(c.Socket)
	v.pid, v.local.Path, v.stateDir = control.ReadLock(runDir)
	converted := v.pid != 0 && v.local.Path == "" && statedir.Converted(v.stateDir) != ""
	if v.local.Path == "" && !converted {
		return nil, api.Errorf(api.CodeUsage, "--convert: found no standalone clusterd that uses the "+
			"run directory %s", runDir).
			WithHint("run the command as root; if clusterd uses a different --run-dir, add --socket " +
				"RUN-DIR/ctl.sock")
	}
	if abs, _ := filepath.Abs(f.opts.StateDir); cmd.Flags().Changed("state-dir") && abs != v.stateDir {
		return nil, console.Usagef("--state-dir %s: the running clusterd uses %s", f.opts.StateDir, v.stateDir)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), cli.DefaultTimeout)
	defer cancel()
	cl := api.NewClient(c.Socket)
	defer cl.Close()
	own, err := cl.Node(ctx)
	if err != nil {
		return nil, api.AsError(err).WithHint("if clusterd is older than clusterctl, first run clusterd --upgrade")
	}
	if f.opts.StateDir = v.stateDir; !cmd.Flags().Changed("name") {
		f.opts.Name = own.Name
	}
	if converted { // only the push may be missing
		v.done = own.Generation.Saved > 0
		return v, nil
	}
	if m, err := statedir.Member(v.stateDir); err == nil && m.Name != f.opts.Name {
		return nil, api.Errorf(api.CodeConflict, "an earlier run of this command set this director's name "+
			"to %s, not %s", m.Name, f.opts.Name).
			WithHint("to keep the earlier name, add --name %s. To use the new name (only if the cluster "+
				"was never used), empty the directory %s and try again. You do not need "+
				"to stop clusterd", shellescape.Quote(m.Name), v.stateDir)
	}
	port, err := (&net.ListenConfig{}).Listen(ctx, "tcp", identity.WithPort(f.opts.Address))
	if err != nil {
		return nil, api.Errorf(api.CodeUsage, "nothing was changed: cannot use --address %s: %v", f.opts.Address, err).
			WithHint("give one of this host's own addresses, with a free port")
	}
	_ = port.Close()
	main, files, err := conffile.Running(runDir, v.pid, v.local.Path)
	if err != nil {
		return nil, err
	}
	v.journals = filepath.Join(runDir, control.JournalDir)
	v.local.Content = cluster.Generation{Number: 1, Author: "clusterctl init", Time: time.Now().UTC(), Main: main,
		Files: files, Message: "converted from a standalone director"}
	if err := v.local.Content.Seal(); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "nothing was changed: %v", err)
	}
	return v, v.check(own.Name, f)
}

// check rejects a configuration that would behave differently on a member.
func (v *conversion) check(oldName string, f *clusterFlags) error {
	g := v.local.Content
	files := config.Files(g.Files)
	cfg, found := config.Parse(g.Main, files, config.Options{ConfigID: f.opts.Name})
	if found.RejectNew(); found.HasErrors() {
		return input.Invalid(v.c, found, files, "nothing was changed; fix the file, reload clusterd and try again")
	}
	old, _ := config.Parse(g.Main, files, config.Options{ConfigID: oldName})
	if changes := diff.Of(old, cfg); len(changes) > 0 {
		return api.Errorf(api.CodeUsage, "nothing was changed: naming this director %s instead of %s "+
			"would change its settings (%s)",
			f.opts.Name, oldName, changes[0]).WithHint("an @NAME line applies only to the director with " +
			"that name. Edit the file so that the old and new names get the same settings. Then " +
			"reload clusterd and try again")
	}
	if _, err := os.Stat(statedir.PolicyPath(v.stateDir)); errors.Is(err, fs.ErrNotExist) && f.unrestricted {
		return nil
	}
	return checkPolicy(v.c, cfg, files, v.stateDir, f.opts.Name, "clusterd still runs standalone")
}

// writePolicy gives a host that is no member yet the default policy. That affects nothing so far, and may have to be
// extended.
func writePolicy(stateDir string) error {
	if isMember(stateDir) {
		return nil
	}
	if _, err := statedir.WritePolicy(stateDir, false); err != nil {
		return fmt.Errorf("cannot write the script policy: %w", err)
	}
	return nil
}

// checkPolicy rejects a configuration that this host's script policy forbids.
func checkPolicy(c *cli.Session, cfg *config.Config, files config.Files, stateDir, name, meanwhile string) error {
	if err := writePolicy(stateDir); err != nil {
		return err
	}
	if found := judge.Forbidden(judge.ErrandsOf(cfg), statedir.Policy(stateDir), name); found.HasErrors() {
		return input.Invalid(c, found, files, meanwhile+". Add the lines shown above to the script policy "+
			statedir.PolicyPath(stateDir)+", and try again")
	}
	return nil
}

// resume finishes the conversion after an earlier init has created the cluster.
func (v *conversion) resume(ctx context.Context, id *identity.Identity) error {
	if v.done {
		return showUnchanged(v.c, id)
	}
	if err := v.run(ctx); err != nil {
		return err
	}
	return v.c.Print(map[string]any{"result": "converted", "cluster": id.Cluster, "name": id.Name,
		"address": id.Address, "state_dir": v.stateDir}, func(w io.Writer) { console.Say(w, "%s\n", convertedNote) })
}

// run converts the director, once its state directory has been initialised.
func (v *conversion) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*cmp.Or(v.c.Timeout, cli.DefaultTimeout))
	defer cancel()
	if v.local.Path != "" {
		v.copyJournals()
		err := (&generations.Dir{Path: filepath.Join(v.stateDir, "generations")}).SaveLocalConfig(&v.local)
		if err == nil {
			err = durable.ReplaceFile(filepath.Join(v.stateDir, statedir.ConvertedName), []byte(v.local.Path))
		}
		if err == nil {
			err = syscall.Kill(v.pid, supervisor.SignalUpgrade)
		}
		if err != nil {
			return fmt.Errorf("the conversion failed (%w), so clusterd still runs standalone; fix the "+
				"cause and repeat the command", err)
		}
	}
	cl := api.NewClient(v.c.Socket)
	defer cl.Close()
	pushed := false
	err := cli.Await(ctx, cl, func(st *health.Status) string {
		if pushed = st.Generation > 0; st.Standalone != "" || !st.Quorum || !pushed && st.Nodes[0].State != "ready" {
			return "clusterd is not running as a cluster member yet"
		}
		return ""
	})
	if err != nil || pushed {
		return err
	}
	_, err = cl.Push(ctx, api.PushRequest{ID: rand.Text(), Author: cli.Author(), Adopt: true, ForceVRID: true}, nil)
	if e := api.AsError(err); e != nil {
		input.ShowDiagnostics(v.c.Err, e.Diagnostics, config.Files(v.local.Content.Files))
		return e.WithHint("this director is now a member, but its configuration has not been pushed to " +
			"the cluster. Fix the error, then run clusterctl local adopt to push it. To edit the file " +
			"first, run clusterctl edit --local")
	}
	return nil
}

// copyJournals keeps the event history. A failure is not worth stopping the conversion.
func (v *conversion) copyJournals() {
	time.Sleep(1200 * time.Millisecond) // the worker saves once a second, and may have just started
	paths, _ := filepath.Glob(filepath.Join(v.journals, "*.journal"))
	for _, path := range paths {
		to := filepath.Join(v.stateDir, filepath.Base(path))
		if _, err := os.Lstat(to); err == nil {
			continue
		}
		if b, err := statedir.ReadFile(v.journals, filepath.Base(path)); err == nil {
			_ = durable.ReplaceFile(to, b)
		}
	}
}
