package takeovercmd

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
	"quorate/node/host/generations"
	"quorate/node/host/proc"
	"quorate/node/host/statedir"
)

// AttachService starts keepalived.service for a director that has just joined, so that stopping the service releases
// its VIPs. Installing the package quorate-keepalived on a member has the same effect. The result says what the user
// has to know or do, and may be empty.
func AttachService(ctx context.Context, c *cli.Session, stateDir string) (string, error) {
	if c.Socket != api.DefaultSocket || stateDir != statedir.Default {
		return "", nil
	}
	if k, _ := Running(c); k.PID != 0 { // status reports several
		return fmt.Sprintf("keepalived (pid %d) still runs %s. To replace it: clusterctl take-over", k.PID, k.File), nil
	}
	if !PackageInstalled() || !hasSystemd() {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, cli.DefaultTimeout)+defaultTimeout)
	defer cancel()
	configured, err := awaitConfiguration(ctx, c, stateDir)
	if err == nil && configured {
		err = systemctl(ctx, "enable", "--now", unit)
	}
	switch {
	case err != nil:
		return "", api.AsError(err).WithHint("this host is a member now, but stopping keepalived does not release " +
			"its VIPs yet. Fix the error, then run: systemctl enable --now keepalived")
	case !configured:
		return "after the first push, run: systemctl enable --now keepalived", nil
	}
	text := "keepalived.service is enabled and running. This host owns VIPs only while that service runs"
	if record, _ := hostconf.Read(stateDir); record == nil {
		path := cmp.Or(dropin.Placeholder(dropin.RunRoot, stateDir).File, dropin.ConfigFile)
		text += ".\nTo write the cluster's configuration to " + path + ": " +
			hostconf.ReloadCommand(path, "--from-cluster")
	}
	return text, nil
}

// awaitConfiguration starts clusterd, and waits until it has saved the cluster's configuration. Before that,
// keepalived.service would run the host's own file. configured is false if the cluster has none.
func awaitConfiguration(ctx context.Context, c *cli.Session, stateDir string) (configured bool, err error) {
	if err := EnableClusterd(ctx); err != nil {
		return false, err
	}
	cl := api.NewClient(c.Socket)
	defer cl.Close()
	saved := &generations.Dir{Path: filepath.Join(stateDir, "generations")}
	err = cli.Await(ctx, cl, func(st *health.Status) string {
		numbers, _ := saved.List()
		if configured = len(numbers) > 0; configured || isUnconfigured(st) {
			return ""
		}
		return "clusterd has not received the cluster's configuration"
	})
	return configured, err
}

// isUnconfigured reports whether nothing has been pushed. A new member has quorum before it has the store's
// contents, so another director has to confirm that.
func isUnconfigured(st *health.Status) bool {
	hasOne := func(n health.NodeLine) bool { return n.Saved > 0 }
	confirms := func(n health.NodeLine) bool { return n.Name != st.From && !n.Witness && n.State != "unreachable" }
	return st.Quorum && st.Generation == 0 && !slices.ContainsFunc(st.Nodes, hasOne) &&
		slices.ContainsFunc(st.Nodes, confirms)
}

// yieldCommand returns the command with which a keepalived leaves the VIPs to this host's member, whatever it runs.
func yieldCommand(k proc.Keepalived) string {
	_, ours := noteOf(k.PID)
	switch {
	case unitOf(k.PID) != unit:
		return fmt.Sprint("kill ", k.PID)
	case ours:
		return "systemctl restart keepalived" // on a member, the service starts no second daemon
	}
	return "systemctl disable --now keepalived"
}
