package pushcmd

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/api/health"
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
	reload := "clusterctl reload"
	if p.req.Path != "" && filepath.Clean(p.req.Path) != dropin.ConfigFile {
		reload += " " + shellescape.Quote(p.req.Path)
	}
	return api.Errorf(api.CodeConflict, "this file has the settings of one host, but generation %d has lines for @%s, "+
		"which the push would remove", active.Number, strings.Join(slices.Compact(had), " and @")).
		WithHint("nothing was changed. To apply your edit to this host: %s. To edit the configuration of all "+
			"directors: clusterctl edit. To give all of them this file: add --force", reload)
}
