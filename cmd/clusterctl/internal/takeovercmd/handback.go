package takeovercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/google/nftables"

	"quorate/api"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
	"quorate/node/host/conffile"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// HandBack is the reverse of a takeover: keepalived starts beside clusterd, which stops once both are in the same
// state. Until then, a failure leaves clusterd serving.
type HandBack struct {
	keepalivedFile
	c        *cli.Session
	force    bool
	clusterd int    // its supervisor; 0 if it is down
	stateDir string // empty unless it is a member
	pidFile  string // of the daemon that runs under the name keepalived, or that the member follows
	stopped  bool   // the package's keepalived is stopped, and stays so
}

// PackageInstalled reports whether the program keepalived is clusterd, or will be at the service's next start.
func PackageInstalled() bool {
	target, _ := filepath.EvalSymlinks(keepalivedProgram())
	_, err := os.Stat(packageDropIn)
	return filepath.Base(target) == "clusterd" || err == nil
}

func keepalivedProgram() string {
	for _, name := range []string{dropin.Name, "/usr/sbin/" + dropin.Name, "/usr/local/sbin/" + dropin.Name} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// PlanMember prepares the hand-back of a member that runs g. It changes nothing.
func PlanMember(c *cli.Session, g cluster.Generation, name, stateDir, path string, force bool) (*HandBack, error) {
	b := &HandBack{c: c, force: force, stateDir: stateDir, pidFile: dropin.Follows(stateDir)}
	if keepalivedProgram() == "" && b.pidFile == "" {
		return nil, api.Errorf(api.CodeNotFound, "nothing was changed: keepalived is not installed").
			WithHint("install the package keepalived or quorate-keepalived, and try again")
	}
	b.clusterd, _, _ = control.ReadLock(filepath.Dir(c.Socket))
	b.stopped = b.pidFile != "" && dropin.Running(b.pidFile) == 0
	id := lint.ShortHost()
	if r, _ := hostconf.Read(stateDir); r != nil {
		id = r.ConfigID
	}
	var err error
	b.keepalivedFile, err = planFile(c, g.Main, config.Files(g.Files), name, path, id, force)
	if err == nil && b.text != "" {
		err = b.refuseForbidden(c, g.Main, config.Files(g.Files), name, stateDir)
		if err != nil && b.clusterd == 0 {
			err = b.withoutEditing(err)
		}
	}
	return b, err
}

// withoutEditing handles a refused configuration while clusterd is down, so that nobody can edit it.
func (b *HandBack) withoutEditing(refusal error) error {
	if b.force && b.own != nil {
		console.Say(b.c.Err, "clusterctl: warning: because of --force, keepalived runs %s as it is, without the "+
			"cluster's changes\n", b.Path)
		b.keepalivedFile = *b.own
		return nil
	}
	e := api.AsError(refusal)
	e.Hint += ". That needs clusterd, which is down. To go without it, make " + b.Path + " a file that keepalived can " +
		"run, and add --force: keepalived then gets that file as it is"
	return e
}

// PlanStandalone prepares the hand-back of a daemon that runs under the name keepalived. It changes nothing.
func PlanStandalone(c *cli.Session, pid int, force bool) (*HandBack, error) {
	note, asKeepalived := noteOf(pid)
	k, found := proc.KeepalivedOf(pid)
	if !asKeepalived || !found || keepalivedProgram() == "" {
		return nil, console.Usagef("nothing was changed: leave needs a cluster member, or a daemon that runs under the " +
			"name keepalived and a real keepalived to replace it")
	}
	// What runs, not what the file may have been edited into.
	main, files, err := conffile.Running(note.RunDir, pid, note.File)
	if err != nil {
		return nil, err
	}
	text, _ := config.Merge(note.File, []string{k.ConfigID}, map[string]string{k.ConfigID: main},
		func(string) config.Source { return files })
	b := &HandBack{c: c, force: force, clusterd: pid, pidFile: note.PIDFile}
	b.keepalivedFile, err = planFile(c, note.File, config.Files{note.File: text}, k.ConfigID, note.File, k.ConfigID, force)
	if err == nil && len(b.unclear) > 0 && !force { // root wrote these lines, and may insist
		err = input.Invalid(c, b.unclear, config.Files{note.File: text}, "nothing was changed, because keepalived could "+
			"read these lines differently. Change them and reload, or add --force")
	}
	return b, err
}

// Summary says what Run has done.
func (b *HandBack) Summary() (text string) {
	if b.text != "" {
		text = "wrote this host's configuration to " + b.Path
		if b.written {
			text += "; the previous file, with its comments and any edit that was not in force, is " + b.Path + backupSuffix
		}
		text += "\n"
		for _, d := range b.dropped {
			text += "the new file lacks " + d.Keyword + ", which had no effect in quorate\n"
		}
		if len(b.included) > 0 {
			text += "the new file has no includes, so keepalived no longer reads " + strings.Join(b.included, ", ") + "\n"
		}
	}
	for path := range b.scripts {
		text += "wrote " + path + " in place of a built-in check\n"
	}
	if b.stopped {
		return text + "keepalived was stopped, and stays so; to start it: systemctl start keepalived"
	}
	return text + "keepalived runs with " + b.Path
}

// Run hands the VIPs and services over, and stops clusterd.
func (b *HandBack) Run(ctx context.Context) error {
	err := b.write()
	switch {
	case err != nil:
	case b.stateDir != "" && (b.pidFile != "" || PackageInstalled()):
		err = b.startPackage(ctx)
	default:
		err = b.startKeepalived(ctx)
	}
	if err != nil {
		b.restore()
		if stopped := cli.Interrupted(ctx); stopped != nil {
			return stopped
		}
		return api.Errorf(api.CodeConflict, "keepalived has not taken over, and clusterd is left as it was: %v", err).
			WithHint("fix the cause, and try again; for keepalived's log: journalctl -u keepalived")
	}
	return b.stopClusterd(ctx)
}

// Resume finishes a Run that was interrupted after the member's departure had been recorded.
func Resume(ctx context.Context, c *cli.Session, stateDir, path string) (*HandBack, error) {
	b := &HandBack{keepalivedFile: keepalivedFile{Path: path}, c: c, stateDir: stateDir}
	b.clusterd, _, _ = control.ReadLock(filepath.Dir(c.Socket))
	b.stopped = len(proc.Keepaliveds(0)) == 0
	return b, b.stopClusterd(ctx)
}

func (b *HandBack) recordDeparture() error {
	if b.stateDir == "" {
		return nil
	}
	return statedir.BeginConversion(b.stateDir, statedir.Conversion{Leaves: true})
}

// startPackage turns the package's keepalived, which is only a switch on a member, into a daemon again.
func (b *HandBack) startPackage(ctx context.Context) (err error) {
	if err := b.recordDeparture(); err != nil || b.stopped {
		return err
	}
	defer func() {
		if err == nil {
			return
		}
		statedir.EndConversion(b.stateDir)
		for _, k := range proc.Keepaliveds(0) { // as after --convert, it gives up nothing
			if note, ours := noteOf(k.PID); ours && note.File == b.Path && dropin.Follow(b.stateDir, note.PIDFile) == nil {
				_ = syscall.Kill(k.PID, supervisor.SignalUpgrade)
			}
		}
	}()
	if pid := dropin.Running(b.pidFile); pid != 0 {
		err = syscall.Kill(pid, supervisor.SignalUpgrade)
	} else {
		err = systemctl(ctx, "enable", "--now", unit)
	}
	if err == nil {
		_, err = b.awaitKeepalived(ctx)
	}
	return err
}

// startKeepalived starts the real keepalived, unless the user has.
func (b *HandBack) startKeepalived(ctx context.Context) (err error) {
	if err := b.test(keepalivedProgram()); err != nil && !b.force {
		return err
	}
	if err := b.checkServers(ctx); err != nil && !b.force {
		return err
	}
	if running := proc.Keepaliveds(b.clusterd); len(running) > 0 {
		if err = syscall.Kill(running[0].PID, syscall.SIGHUP); err == nil {
			_, err = b.awaitKeepalived(ctx)
		}
		if err != nil {
			return err
		}
		return b.enable(ctx)
	}
	if !hasSystemd() && b.cfg.Global.LVSFlush.V && b.clusterd != 0 && !b.force {
		return errors.New("this host has no systemd, so keepalived would obey lvs_flush at its start, and empty the " +
			"IPVS table. Delete that line, or add --force")
	}
	if !hasSystemd() {
		b.written = false // the user needs the file
		return fmt.Errorf("this host has no systemd: start keepalived with %s, then repeat the command", b.Path)
	}
	if b.clusterd == 0 {
		deleteFence()
	} else if err := b.mask(); err != nil {
		console.Say(b.c.Err, "clusterctl: warning: keepalived will run its notify scripts when it starts: %v\n", err)
	}
	defer b.unmask()
	restorePIDs := b.releasePIDFiles()
	var h *handover
	// A package's removal leaves quorate in the service, and has made the restart spare it. The units that depend on
	// the service keep running.
	if err = systemctl(ctx, "--job-mode=ignore-dependencies", "restart", unit); err == nil {
		h, err = b.awaitKeepalived(ctx)
	}
	if err == nil {
		b.unmask()
		err = h.parent.Signal(syscall.SIGHUP)
	}
	if err == nil { // the reload must not change the state
		_, err = b.awaitKeepalived(ctx)
	}
	if err != nil {
		undo := context.WithoutCancel(ctx)
		if h != nil && b.clusterd != 0 { // its clean stop would remove the VIPs
			_ = h.kill(undo)
			removeFirewall(undo, b.cfg)
		}
		_ = systemctl(undo, "--job-mode=ignore-dependencies", "stop", unit)
		restorePIDs()
		return err
	}
	return b.enable(ctx)
}

// checkServers refuses a start of the real keepalived that would cost requests.
func (b *HandBack) checkServers(ctx context.Context) error {
	client := api.NewClient(b.c.Socket)
	defer client.Close()
	own, _ := ownServices(ctx, client) // a clusterd that is down knows of no failure
	if server := revived(b.cfg, own); server != "" {
		return fmt.Errorf("real server %s is down, and a starting keepalived sends clients to it until its own check "+
			"fails. Repair or delete that server, or move the VIP to another host, or add --force", server)
	}
	return nil
}

// enable makes keepalived start at boot in place of a member, and records the departure.
func (b *HandBack) enable(ctx context.Context) error {
	if b.stateDir == "" {
		return nil
	}
	if hasSystemd() {
		if err := systemctl(ctx, "enable", unit); err != nil {
			return err
		}
	}
	return b.recordDeparture()
}

// releasePIDFiles deletes the PID files of a daemon that runs under the name keepalived. The real one would not start
// beside them.
func (b *HandBack) releasePIDFiles() (restore func()) {
	if b.stateDir != "" {
		return func() {}
	}
	for _, path := range []string{b.pidFile, dropin.PIDPath("vrrp", "", ""), dropin.PIDPath("checkers", "", "")} {
		_ = os.Remove(path)
	}
	return func() { _ = os.WriteFile(b.pidFile, []byte(strconv.Itoa(b.clusterd)+"\n"), 0o644) }
}

// awaitKeepalived waits until a keepalived does all that clusterd does. That must last for more than an advert
// interval, because clusterd leaves a VIP in place only once it has seen keepalived's advert for it.
func (b *HandBack) awaitKeepalived(ctx context.Context) (h *handover, err error) {
	var steady time.Duration
	for _, i := range b.cfg.Instances {
		steady = max(steady, i.AdvertInt.V*5/4)
	}
	ctx, cancel := context.WithTimeout(ctx, agreementLimit(b.c.Timeout, b.cfg)+steady)
	defer cancel()
	why, differed := errors.New("it has not started"), time.Now()
	curable := differed
	for {
		all := slices.DeleteFunc(proc.Keepaliveds(b.clusterd), func(k proc.Keepalived) bool { return k.File != b.Path })
		err = why
		if len(all) > 0 {
			if h, err = newHandover(b.c, all[0]); err != nil || b.clusterd == 0 {
				return h, err
			}
			h.returns = true
			_, err = h.compare(ctx, b.cfg)
			h.client.Close()
		}
		if err == nil && time.Since(differed) > steady+compareEvery {
			return h, nil
		} else if err != nil && ctx.Err() == nil { // the deadline is no explanation
			why, differed = err, time.Now()
		}
		if !isLasting(err) {
			curable = time.Now()
		}
		if time.Since(curable) > reloadTime || !pulse.Sleep(ctx, compareEvery) {
			return h, cmp.Or(cli.Interrupted(ctx), why)
		}
	}
}

// stopClusterd stops clusterd, which leaves what keepalived maintains.
func (b *HandBack) stopClusterd(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	if b.clusterd == 0 {
		deleteFence()
		return nil
	}
	if !b.stopped {
		_ = os.WriteFile(filepath.Join(filepath.Dir(b.c.Socket), dropin.HandedBackName), nil, 0o644)
	}
	if unitOf(b.clusterd) == clusterdUnit {
		return systemctl(ctx, "stop", clusterdUnit)
	}
	if err := syscall.Kill(b.clusterd, syscall.SIGTERM); err != nil {
		return err
	}
	for began := time.Now(); alive(b.clusterd); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > defaultTimeout {
			return fmt.Errorf("keepalived has taken over, but clusterd (pid %d) does not stop", b.clusterd)
		}
	}
	if os.Remove(switchDropIn) == nil {
		return systemctl(ctx, "daemon-reload")
	}
	return nil
}

// deleteFence deletes the tables of a dead clusterd, which would silence keepalived's VIPs.
func deleteFence() {
	deleteTables("quorate-fence", nftables.TableFamilyARP, nftables.TableFamilyINet)
	deleteTables("quorate", nftables.TableFamilyINet)
	rtnetlink.RemoveKept()
}
