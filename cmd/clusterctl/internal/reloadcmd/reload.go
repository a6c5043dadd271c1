package reloadcmd

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
	"quorate/node/host/conffile"
	"quorate/node/host/proc"
	"quorate/node/host/statedir"
)

// result is the outcome of a reload.
type result struct {
	Result     string   `json:"result"` // active, unchanged, waiting, local, written or signalled
	Generation int64    `json:"generation,omitempty"`
	WaitsFor   []string `json:"waits_for,omitempty"`
	// Differs says that the file is still not what runs, because of changes that were pushed.
	Differs bool `json:"differs,omitempty"`

	text   string
	noEdit bool
}

// options choose which side wins where a member's file and the cluster differ. Without them, only edits count.
type options struct{ force, fromCluster bool }

// Reload returns the command.
func Reload(c *cli.Session) *cobra.Command {
	var o options
	cmd := &cobra.Command{Use: "reload [FILE]", Short: "apply the edits of this host's keepalived.conf",
		Args: console.OneArgAtMost("FILE"),
		Long: `Apply what was edited in this host's keepalived.conf since its last reload. With
the package quorate-keepalived, "systemctl reload keepalived" runs this command.

On a cluster member, the edit changes this director's part of the cluster's
configuration, and is not rolled back. An edit that is valid only once all
directors have it, such as a new password, waits for their reloads. Without
cluster quorum, the edit becomes a local change. The exit code is 7 if a new
priority or a later edit has to wait too, or if a push has changed the same
setting.

A push, edit or rollback does not change the file. A reload lists such
differences, and exits with 7 if the file has no new edit. To end them, use
--force or --from-cluster.

Outside a cluster, the command signals the daemon. The exit code is 4 if the
daemon refuses the file.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.Context != "" {
				return console.Usagef("reload acts on this host, so it cannot be used with --context")
			}
			if o.force && o.fromCluster {
				return console.Usagef("--force keeps the file and --from-cluster replaces it; give only one of them")
			}
			res, err := reload(cmd.Context(), c, strings.Join(args, ""), o)
			if err != nil {
				return err
			}
			return c.Print(res, func(w io.Writer) { console.Say(w, "%-10s %s\n", res.Result, res.text) })
		}}
	cmd.Flags().BoolVar(&o.force, "force", false, "apply an edit that push would accept only with --force. If there "+
		"is no new edit, or if it conflicts, apply the whole file and undo what was pushed for this director")
	cmd.Flags().BoolVar(&o.fromCluster, "from-cluster", false, "on a member, replace the file with what this "+
		"director runs, and keep the previous file as FILE"+backupSuffix)
	return cmd
}

func reload(ctx context.Context, c *cli.Session, path string, o options) (result, error) {
	pid, standalone, stateDir := control.ReadLock(filepath.Dir(c.Socket))
	if main, _ := strconv.Atoi(os.Getenv("MAINPID")); main > 0 { // systemd names the daemon of the unit
		pid, standalone = main, cmp.Or(standalone, dropin.ConfigFile)
	}
	stateDir = cmp.Or(stateDir, statedir.Default)
	socket, placeholder := c.Socket, dropin.Placeholder(dropin.RunRoot, stateDir)
	switch {
	case pid != 0 && pid == placeholder.PID:
		socket = api.DefaultSocket
	case standalone != "" && o.fromCluster:
		return result{}, console.Usagef("--from-cluster: this host's daemon is not a cluster member")
	case standalone != "":
		return signalDaemon(c, pid)
	}
	if _, err := statedir.Member(stateDir); err != nil {
		return result{}, api.Errorf(api.CodeUnreachable, "nothing was reloaded: found neither a cluster member nor a "+
			"running daemon").WithHint("run the command as root; if keepalived is stopped, start it")
	}
	path, err := HostFile(stateDir, path, "reload")
	if err != nil {
		return result{}, err
	}
	m := &member{c: c, client: api.NewClient(socket), stateDir: stateDir, options: o}
	defer m.client.Close()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, 2*cli.DefaultTimeout))
	defer cancel()
	return m.reload(ctx, path)
}

// HostFile returns the path of a member's keepalived.conf: the argument of a command, or the file of the running
// keepalived, or the default. The record's path only keeps the default from being taken for it.
func HostFile(stateDir, argument, command string) (string, error) {
	if path := cmp.Or(argument, dropin.Placeholder(dropin.RunRoot, stateDir).File); path != "" {
		return filepath.Abs(path)
	}
	if r, _ := hostconf.Read(stateDir); r != nil && r.Path != dropin.ConfigFile {
		return "", console.Usagef("this host's keepalived did not use the default file; name it: clusterctl %v %s", command,
			shellescape.Quote(console.Clean(r.Path)))
	}
	return dropin.ConfigFile, nil
}

// signalDaemon reloads a daemon outside a cluster. A signal has no result, so the file is also read here.
func signalDaemon(c *cli.Session, pid int) (result, error) {
	if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
		return result{}, api.Errorf(api.CodeDenied, "cannot signal process %d: %v", pid, err)
	}
	res := result{Result: "signalled", text: "process " + strconv.Itoa(pid) + " reads its configuration again"}
	k, _ := proc.KeepalivedOf(pid)
	parse, path := config.Parse, k.File
	if filepath.Base(proc.Args(pid)[0]) == dropin.Name {
		parse = config.ParseAsKeepalived
	}
	const kept = "the previous configuration keeps running; correct the file and reload again"
	if text, err := (conffile.Source{}).ReadFile(path); err == nil && strings.TrimSpace(string(text)) == "" {
		return res, api.Errorf(api.CodeInvalid, "%s is empty", path).WithHint(kept)
	}
	if _, found := parse(path, conffile.Source{}, config.Options{ConfigID: k.ConfigID, ShareChecks: true}); found.HasErrors() {
		return res, input.Invalid(c, found, conffile.Source{}, kept)
	}
	return res, nil
}
