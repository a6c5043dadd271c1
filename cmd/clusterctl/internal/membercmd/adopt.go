package membercmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/cmd/clusterctl/internal/takeovercmd"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/console"
	"quorate/internal/dropin"
	"quorate/node/host/conffile"
	"quorate/node/host/statedir"
)

// adoption moves the configuration of a running keepalived into the cluster, and then replaces that keepalived.
// It may be the real one, or clusterd under that name. Until the last step it keeps serving, so a failure costs
// nothing and the command can be repeated.
type adoption struct {
	c    *cli.Session
	name string // of this director
	file string // keepalived's; empty if an earlier command has finished

	record statedir.Conversion
}

const adoptedMain = "keepalived.conf"

const adoptedNote = "clusterd has taken over from keepalived: change the configuration with clusterctl push"

// planAdoption changes nothing. It returns nil if no keepalived runs on this host and none can have been replaced.
func planAdoption(c *cli.Session, name string, unrestricted bool) (*adoption, error) {
	k, err := takeovercmd.Running(c)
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
	a := &adoption{c: c, name: name, file: k.File}
	a.record.WillFollow = slices.ContainsFunc(dropin.List(dropin.RunRoot), func(n dropin.Note) bool { return n.PID == k.PID })
	text, err := a.merge(api.Generation{}, nil)
	if err != nil || unrestricted {
		return a, err
	}
	files := config.Files{adoptedMain: text}
	cfg, _ := config.Parse(adoptedMain, files, config.Options{ConfigID: name})
	return a, checkPolicy(c, cfg, files, stateDir, name, "keepalived keeps running")
}

func isMember(stateDir string) bool {
	_, err := statedir.Member(stateDir)
	return err == nil
}

// planJoinAdoption is planAdoption for join. It returns nil without --convert.
func planJoinAdoption(c *cli.Session, o enroll.JoinOptions, convert bool) (*adoption, error) {
	switch {
	case !convert:
		return nil, nil
	case o.Witness:
		return nil, console.Usagef("--convert cannot be combined with --witness, which runs no configuration")
	}
	a, err := planAdoption(c, o.Name, false)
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
	if a.file == "" {
		return showUnchanged(a.c, id)
	}
	if err := a.run(ctx); err != nil {
		return err
	}
	return a.c.Print(map[string]any{"result": "converted", "cluster": id.Cluster, "name": id.Name,
		"address": id.Address, "state_dir": id.Dir}, func(w io.Writer) {
		console.Say(w, "%s\nto get a join token for another director: clusterctl member add\n", adoptedNote)
	})
}

// merge returns one file that has the active generation for the other directors, and keepalived's file for this one.
func (a *adoption) merge(active api.Generation, others []string) (string, error) {
	mains := map[string]string{a.name: a.file}
	for _, name := range others {
		mains[name] = active.Main
	}
	text, found := config.Merge(adoptedMain, append(others, a.name), mains, func(name string) config.Source {
		if name == a.name {
			return conffile.Source{}
		}
		return config.Files(active.Files)
	})
	if text == "" || found.HasErrors() {
		return "", input.Invalid(a.c, found, config.Files{adoptedMain: text}, "keepalived keeps running. Correct "+
			a.file+" and reload keepalived, or merge the files with clusterctl import and push the result. Then "+
			"repeat this command")
	}
	return text, nil
}

// run follows init or join.
func (a *adoption) run(ctx context.Context) error {
	if a.file == "" {
		return nil
	}
	if err := statedir.BeginConversion(api.StateDirInUse(a.c.Socket), a.record); err != nil {
		return fmt.Errorf("keepalived keeps running: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 3*cmp.Or(a.c.Timeout, cli.DefaultTimeout))
	defer cancel()
	cl := api.NewClient(a.c.Socket)
	defer cl.Close()
	var st *health.Status
	if err := cli.Await(ctx, cl, func(now *health.Status) string {
		if st = now; !st.Quorum && len(st.Nodes) > 1 {
			return "the cluster has no quorum: start the other members, then repeat this command"
		}
		if !st.Quorum || slices.ContainsFunc(st.Nodes, func(n health.NodeLine) bool {
			return n.Name == a.name && (n.Role == "learner" || st.Generation == 0 && n.State != "ready")
		}) {
			return "clusterd is not running as a cluster member yet"
		}
		return ""
	}); err != nil {
		return err
	}
	if err := a.push(ctx, cl, st); err != nil {
		return err
	}
	return takeovercmd.Run(ctx, a.c)
}

// push makes the cluster run keepalived's configuration on this director, unless it does already.
func (a *adoption) push(ctx context.Context, cl *api.Client, st *health.Status) (err error) {
	var active api.Generation
	var others []string
	if st.Generation > 0 {
		if active, err = cl.Generation(ctx, st.Generation); err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if n.Name != a.name && !n.Witness {
				others = append(others, n.Name)
			}
		}
	}
	alone, err := a.merge(api.Generation{}, nil)
	if err != nil {
		return err
	}
	own := config.Options{ConfigID: a.name}
	wanted, _ := config.Parse(adoptedMain, config.Files{adoptedMain: alone}, own)
	if has, found := config.Parse(active.Main, config.Files(active.Files), own); !found.HasErrors() {
		if has.Cluster = wanted.Cluster; len(diff.Of(has, wanted)) == 0 {
			return nil
		}
	}
	text, err := a.merge(active, others)
	if err != nil {
		return err
	}
	files := config.Files{adoptedMain: text}
	// Nothing is watched, because the takeover compares the result with keepalived.
	_, err = cl.Push(ctx, api.PushRequest{ID: rand.Text(), Author: cli.Author(), Main: adoptedMain, Files: files,
		Message: "keepalived's configuration of " + a.name, IfRev: &st.Generation, ForceVRID: true,
		Watch: new(time.Duration(0))}, nil)
	if e := api.AsError(err); e != nil {
		input.ShowDiagnostics(a.c.Err, e.Diagnostics, files)
		return e.WithHint("this host is a member now, and keepalived keeps running. Fix the error, and repeat " +
			"this command")
	}
	return nil
}
