package pushcmd

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
	"quorate/node/host/statedir"
)

// refuseHostFile refuses a file without per-director lines on a member that came from keepalived, if the cluster's
// configuration has such lines. It is probably this host's own, and would give every director this host's priority.
func (p *pusher) refuseHostFile(ctx context.Context, cl *api.Client, st *health.Status) error {
	insists, affectsOthers := p.req.Force || p.ifRev >= 0, !p.local && len(st.Nodes) > 1
	if insists || !affectsOthers || p.c.Context != "" {
		return nil
	}
	stateDir := api.StateDirInUse(p.c.Socket)
	if stateDir == "" { // only root can tell
		stateDir = statedir.Default
	}
	record, _ := hostconf.Read(stateDir)
	if record == nil && dropin.Follows(stateDir) == "" {
		return nil
	}
	named := func(main string, files config.Files) []string {
		_, _, names := config.LintTree(main, files, config.Options{ConfigID: st.From, Outline: true})
		return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(st.Names(), name) })
	}
	active, err := cl.Generation(ctx, 0)
	if err != nil {
		return nil //nolint:nilerr // there is no configuration yet, or the push reports the error
	}
	had := named(active.Main, active.Files)
	if len(had) == 0 || len(named(p.req.Main, p.req.Files)) > 0 {
		return nil
	}
	slices.Sort(had)
	return api.Errorf(api.CodeConflict, "this file has the settings of one host, but generation %d has lines for @%s, "+
		"which the push would remove", active.Number, strings.Join(slices.Compact(had), " and @")).
		WithHint("nothing was changed. %s. To edit the configuration of all directors: clusterctl edit. To give all "+
			"of them this file: add --force", adviseReload(cmp.Or(p.req.Path, dropin.ConfigFile), record,
			active.Generation, st.From))
}

// adviseReload says how a host's file comes into force on that host alone. record may be nil.
func adviseReload(path string, record *hostconf.Record, active cluster.Generation, director string) string {
	if record != nil && record.Staged == "" {
		if f, _ := hostconf.Load("", path, record.ConfigID); f.Text == record.Applied {
			if len(hostconf.Differences(active, director, f.Text)) == 0 {
				return "This host runs the file already"
			}
			return "To apply the file to this host: " + hostconf.ReloadCommand(path, "--force")
		}
	}
	return "To apply your edit to this host: " + hostconf.ReloadCommand(path)
}
