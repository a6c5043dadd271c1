package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/internal/program/console"
	"quorate/internal/program/dropin"
	"quorate/node/host/proc"
	"quorate/node/host/statedir"
)

// memberCommands act on this host's cluster member, also before it runs.
var memberCommands = []string{"init", "join", "snapshot", "take-over"}

// addDaemonFlag adds --daemon, and selects the socket before each command.
func (c *Session) addDaemonFlag(root *cobra.Command) {
	name := root.PersistentFlags().String("daemon", "", "address one of the daemons that run as keepalived: its "+
		"`ID`, PID, PID file or configuration file, as listed by \"clusterctl daemons\"")
	next := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		top := cmd
		for top.HasParent() && top.Parent() != root {
			top = top.Parent()
		}
		if err := c.selectDaemon(*name, slices.Contains(memberCommands, top.Name())); err != nil {
			return err
		}
		return next(cmd, args)
	}
}

// selectDaemon sets Socket to that of the named daemon. Without a name, and unless clusterd runs, it is the
// default keepalived or the only one.
func (c *Session) selectDaemon(name string, member bool) error {
	if _, err := os.Stat(c.Socket); name == "" && (err == nil || member || c.Socket != api.DefaultSocket) {
		return nil
	}
	list := dropin.List(dropin.RunRoot)
	if name != "" {
		path, _ := filepath.Abs(name)
		list = slices.DeleteFunc(list, func(n dropin.Note) bool {
			return name != n.ID && name != strconv.Itoa(n.PID) && path != n.PIDFile && path != n.File
		})
	}
	switch {
	case len(list) == 1, name == "" && len(list) > 1 && list[0].ID == dropin.DefaultID:
		c.Socket = filepath.Join(list[0].RunDir, filepath.Base(api.DefaultSocket))
	case name != "":
		return console.Usagef("--daemon %s: %d running daemons match; to list them: clusterctl daemons", name, len(list))
	default:
		c.noDaemon = whyNoDaemon(len(list))
	}
	return nil
}

// whyNoDaemon explains the lack of a socket on a host that uses the name keepalived and is no cluster member.
func whyNoDaemon(running int) error {
	if !missing(filepath.Join(statedir.Default, "node.json")) {
		return nil
	}
	if running > 0 {
		return api.Errorf(api.CodeUsage, "%d daemons run as keepalived on this host", running).
			WithHint("choose one with --daemon; to list them: clusterctl daemons")
	}
	if real := proc.Keepaliveds(0); len(real) > 0 {
		return api.Errorf(api.CodeUnreachable, "the keepalived on this host (pid %d) is not quorate's, and has no "+
			"status to show", real[0].PID).WithHint("to replace it, see docs/from-keepalived.md")
	}
	if missing(dropin.RunRoot) {
		return nil
	}
	return api.Errorf(api.CodeUnreachable, "keepalived is not running on this host: an operator or a check script "+
		"has stopped it, or it has failed").
		WithHint("for its log: journalctl -u keepalived; to start it: systemctl start keepalived")
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
