package membercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/internal/reloadcmd"
	"quorate/cmd/clusterctl/internal/takeovercmd"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
	"quorate/node"
	"quorate/node/host/proc"
	"quorate/node/host/statedir"
	"quorate/vrrp"
)

// adoption moves the configuration of a running keepalived into the cluster, and then replaces that keepalived.
// It may be the real one, or clusterd under that name. Until the last step it keeps serving, so a failure costs
// nothing and the command can be repeated.
type adoption struct {
	c          *cli.Session
	name       string          // of this director
	keepalived proc.Keepalived // its PID is 0 if an earlier command has finished
	file       hostconf.File
	routers    []netip.Addr // the other routers that keepalived knows of

	record statedir.Conversion
}

const keepalivedRuns = "keepalived keeps running"

// note says how to change the configuration from now on.
func (a *adoption) note() string {
	reload := "clusterctl reload"
	if a.record.WillFollow {
		reload = "systemctl reload keepalived"
	} else if a.file.Path != dropin.ConfigFile {
		reload += " " + a.file.Path
	}
	return fmt.Sprintf("clusterd has taken over from keepalived. To change this host's settings, edit %s and run %s; "+
		"to change those of all directors: clusterctl edit", a.file.Path, reload)
}

// planAdoption changes only the script policy. It returns nil if no keepalived runs on this host and none can have
// been replaced.
func planAdoption(ctx context.Context, c *cli.Session, name string, unrestricted bool) (*adoption, error) {
	k, err := takeovercmd.Running(c)
	if k.PID != 0 && c.Socket == api.DefaultSocket && api.StateDirInUse(c.Socket) == "" {
		_ = takeovercmd.EnableClusterd(ctx) // the remedy below shows the cause of a failure
	}
	stateDir := api.StateDirInUse(c.Socket)
	switch {
	case err != nil:
		return nil, err
	case k.PID == 0 && stateDir != "" && statedir.Converted(stateDir) == "" && isMember(stateDir):
		return &adoption{c: c, name: name}, nil
	case k.PID == 0:
		return nil, nil
	case stateDir == "":
		return nil, api.Errorf(api.CodeUsage, "nothing was changed: clusterd must be running to take over from "+
			"keepalived (pid %d)", k.PID).WithHint("systemctl enable --now clusterd")
	}
	a := &adoption{c: c, name: name, keepalived: k}
	a.record.WillFollow = slices.ContainsFunc(dropin.List(dropin.RunRoot), func(n dropin.Note) bool { return n.PID == k.PID })
	root := takeovercmd.ContainerRoot(k)
	a.file, err = reloadcmd.Load(c, k, root, k.File, k.ConfigID, keepalivedRuns+". Correct "+k.File+" and reload "+
		"keepalived, or merge the files with clusterctl import and push the result. Then repeat this command")
	if err == nil {
		a.routers, err = takeovercmd.Verify(ctx, k)
	}
	if err != nil || unrestricted {
		return a, err
	}
	if err := writePolicy(stateDir); err != nil {
		return a, err
	}
	return a, reloadcmd.AllowScripts(c, a.file, root, stateDir, name, keepalivedRuns)
}

func isMember(stateDir string) bool {
	_, err := statedir.Member(stateDir)
	return err == nil
}

// planJoinAdoption is planAdoption for join. It returns nil without --convert.
func planJoinAdoption(ctx context.Context, c *cli.Session, o enroll.JoinOptions, convert bool) (*adoption, error) {
	switch {
	case !convert:
		return nil, nil
	case o.Witness:
		return nil, console.Usagef("--convert cannot be combined with --witness, which runs no configuration")
	}
	a, err := planAdoption(ctx, c, o.Name, false)
	if a == nil && err == nil {
		return nil, console.Usagef("--convert: no keepalived runs on this host; to join anyway, omit --convert")
	}
	if a != nil {
		a.record.Joins = true
	}
	return a, err
}

// resume finishes the work after an earlier init or join has made this host a member.
func (a *adoption) resume(ctx context.Context, id *identity.Identity) error {
	if a.keepalived.PID == 0 {
		return showUnchanged(a.c, id)
	}
	if err := a.run(ctx); err != nil {
		return err
	}
	return a.c.Print(map[string]any{"result": "converted", "cluster": id.Cluster, "name": id.Name,
		"address": id.Address, "state_dir": id.Dir}, func(w io.Writer) {
		console.Say(w, "%s\nto get a join token for another director: clusterctl member add\n", a.note())
	})
}

// run follows init or join.
func (a *adoption) run(ctx context.Context) error {
	if a.keepalived.PID == 0 {
		return nil
	}
	stateDir := api.StateDirInUse(a.c.Socket)
	if err := statedir.BeginConversion(stateDir, a.record); err != nil {
		return fmt.Errorf(keepalivedRuns+": %w", err)
	}
	pushing, cancel := context.WithTimeout(ctx, 3*cmp.Or(a.c.Timeout, cli.DefaultTimeout))
	defer cancel()
	cl := api.NewClient(a.c.Socket)
	defer cl.Close()
	var ready *health.Status
	if err := cli.Await(pushing, cl, func(st *health.Status) string { ready = st; return a.notReady(st) }); err != nil {
		return err
	}
	if err := a.refuseSharedFailure(ready); err != nil {
		return err
	}
	_, err := reloadcmd.Push(pushing, a.c, cl, reloadcmd.Change{Message: "keepalived's configuration of " + a.name,
		Make: a.merge})
	if err == nil {
		err = a.recordFile(pushing, stateDir)
	}
	if err != nil {
		return api.AsError(err).WithHint("this host is a member now, and keepalived keeps running. Fix the error, " +
			"and repeat this command")
	}
	return takeovercmd.Run(ctx, a.c)
}

func (a *adoption) notReady(st *health.Status) string {
	if !st.Quorum && len(st.Nodes) > 1 {
		return "the cluster has no quorum: start the other members, then repeat this command"
	}
	if !st.Quorum || slices.ContainsFunc(st.Nodes, func(n health.NodeLine) bool {
		return n.Name == a.name && (n.Role == "learner" || st.Generation == 0 && n.State != "ready")
	}) {
		return "clusterd is not running as a cluster member yet"
	}
	outside := nonMembers(st, a.routers)
	for _, n := range st.Nodes {
		if len(outside) > 0 && n.Name != a.name && hasUnknownAddresses(n) {
			return fmt.Sprintf("cannot tell whether the router %s is the member %s, which has not reported its addresses: "+
				"start clusterd there, then repeat this command", outside[0], n.Name)
		}
	}
	return ""
}

// refuseSharedFailure fails if a script fails on every converted director. It may need keepalived in a way that no search
// has found, and would then fail here too.
func (a *adoption) refuseSharedFailure(st *health.Status) (err error) {
	cfg, _ := config.Parse(hostconf.Main, config.Files{hostconf.Main: a.file.Text}, config.Options{NoServices: true})
	isScript := func(name string) bool {
		return slices.ContainsFunc(cfg.Scripts, func(s *config.Script) bool { return s.Name == name })
	}
	scriptFails := func(i node.InstanceStatus) bool {
		return i.State == vrrp.Fault.String() && i.Standby == "" && slices.ContainsFunc(i.Failing, isScript)
	}
	for _, n := range st.Nodes {
		if n.Name == a.name || n.Witness {
			continue
		}
		at := slices.IndexFunc(n.Instances, scriptFails)
		if at < 0 {
			return nil
		}
		err = api.Errorf(api.CodeConflict, "%s: %s is in FAULT on %s (%s)", keepalivedRuns, n.Instances[at].Name, n.Name,
			n.Instances[at].Detail).WithHint("start the service there if it is down. If the check looks for keepalived, " +
			`correct it on every host and reload. If it passes on one host only, add "primary". Then repeat this command`)
	}
	return err
}

// merge makes keepalived's file this director's part of the configuration, and names the routers that have yet to
// join as peers.
func (a *adoption) merge(now reloadcmd.Cluster) (cluster.Generation, error) {
	first := now.Active.Number == 0
	if first {
		now.Active = cluster.Generation{Main: hostconf.Main, Files: config.Files{hostconf.Main: a.file.Text}}
	}
	edits := peerEdits(now, a.name, a.routers)
	if !reloadcmd.SameMeaning(now.Active, a.name, a.file) {
		edits = slices.Insert(edits, 0, config.FileEdit{Director: a.name, To: a.file.Text, Replace: true})
	}
	next, found := now.Merged(edits...)
	switch {
	case found.HasErrors():
		return next, input.Invalid(a.c, found, config.Files(next.Files), "")
	case first && next.Files == nil:
		return now.Active, nil
	}
	return next, nil
}

// recordFile lets later reloads tell what was edited.
func (a *adoption) recordFile(ctx context.Context, stateDir string) error {
	if takeovercmd.ContainerRoot(a.keepalived) != "" {
		return nil
	}
	unlock, err := reloadcmd.Lock(ctx, stateDir)
	if err != nil {
		return err
	}
	defer unlock()
	r := hostconf.Record{Path: a.file.Path, ConfigID: a.file.ConfigID, Applied: a.file.Text, Stamp: a.file.Stamp}
	return r.Write(stateDir)
}
