package reloadcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/hostconf"
	"quorate/internal/rules/problem"
	"quorate/node/host/stopscan"
)

// Cluster is the state on which a Change builds.
type Cluster struct {
	Status    *health.Status
	Directors []string
	Active    cluster.Generation // its Number is 0 before the first push
}

// Change is a push that is derived from the active generation.
type Change struct {
	Message string
	Force   bool
	// File is the host's configuration, if the change comes from it. Diagnostics then refer to its lines.
	File hostconf.File
	// Make returns the next generation's content, which has no files if there is nothing to push. It is called
	// again whenever another push is committed first.
	Make func(Cluster) (cluster.Generation, error)
	// ForLeave says that this host returns to keepalived, under which its scripts work as before.
	ForLeave bool
}

// Push pushes a change, and returns the generation that is active then. As after keepalived's reload, nothing is
// rolled back.
func Push(ctx context.Context, c *cli.Session, cl *api.Client, ch Change) (int64, error) {
	var overtaken error
	var base int64
	for {
		now, err := readCluster(ctx, cl)
		if err != nil {
			return 0, err
		}
		switch {
		case isProvisional(now.Status):
			overtaken, base = api.Errorf(api.CodeConflict, "generation %d is still provisional", now.Active.Number).
				WithHint("wait for that push to end, or run clusterctl confirm or clusterctl rollback. Then try again"), 0
		case overtaken != nil && base == now.Active.Number: // it was no race
			return 0, overtaken
		default:
			base = now.Active.Number
			n, err := pushOnce(ctx, c, cl, ch, now)
			if err == nil || api.AsError(err).Code != api.CodeConflict {
				return n, err
			}
			overtaken = err
		}
		if !pulse.Sleep(ctx, 100*time.Millisecond+mathrand.N(200*time.Millisecond)) {
			return 0, cmp.Or(cli.Interrupted(ctx), overtaken)
		}
	}
}

func pushOnce(ctx context.Context, c *cli.Session, cl *api.Client, ch Change, now Cluster) (int64, error) {
	next, err := ch.Make(now)
	if err != nil || next.Files == nil {
		return now.Active.Number, err
	}
	done, err := cl.Push(ctx, api.PushRequest{ID: rand.Text(), Author: cli.Author(), Main: next.Main, Files: next.Files,
		Path: hostconf.SourcePath, Message: ch.Message, IfRev: &now.Active.Number, ForceVRID: true, Force: ch.Force,
		Watch: new(time.Duration(0))}, func(e api.PushEvent) {
		staysHere := e.Node == now.Status.From && !ch.ForLeave
		if e.Step == "ask" && staysHere { // a failover that keepalived made would no longer happen
			show(c, ch.File, slices.DeleteFunc(e.Diagnostics, func(d config.Diagnostic) bool {
				return d.Code != stopscan.Code
			}), config.Files(next.Files))
		}
		if e.Step == "render" && !ch.ForLeave { // a check of this host's file alone cannot find these
			show(c, ch.File, slices.DeleteFunc(e.Diagnostics, func(d config.Diagnostic) bool {
				return d.Code != "nodes-differ"
			}), config.Files(next.Files))
		}
	})
	if err != nil {
		show(c, ch.File, api.AsError(err).Diagnostics, config.Files(next.Files))
	}
	return done.Generation, err
}

// show prints diagnostics about a merged configuration, with the lines of the host's file.
func show(c *cli.Session, f hostconf.File, found config.Diagnostics, merged config.Files) {
	found, files := f.Locate(found, merged)
	input.ShowDiagnostics(c.Err, found, files)
}

func isProvisional(st *health.Status) bool {
	return slices.ContainsFunc(st.Problems, func(p health.Problem) bool { return p.Code == problem.Provisional })
}

func readCluster(ctx context.Context, cl *api.Client) (now Cluster, err error) {
	if now.Status, err = health.Of(ctx, cl); err != nil {
		return now, err
	}
	now.Directors = directorsOf(now.Status)
	active, err := cl.Generation(ctx, 0)
	if err != nil && api.AsError(err).Code != api.CodeNotFound {
		return now, err
	}
	now.Active = active.Generation
	return now, nil
}

func directorsOf(st *health.Status) (names []string) {
	for _, n := range st.Nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	return names
}

// Merged returns the active generation with edits, and without a change to the edits that wait. It has no files if
// the edits change nothing, or if they conflict with it.
func (now Cluster) Merged(edits ...config.FileEdit) (cluster.Generation, config.Diagnostics) {
	text, found := config.MergeEdits(hostconf.Main, now.Directors, now.Active.Main, now.Active.Files, edits...)
	if text == "" {
		return cluster.Generation{}, found
	}
	return cluster.Generation{Main: hostconf.Main, Files: hostconf.WithWaiting(config.Files{hostconf.Main: text}, nil,
		hostconf.Waiting(now.Active, now.Directors))}, found
}
