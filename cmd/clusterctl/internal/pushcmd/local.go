package pushcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/base/textdiff"
	"quorate/internal/program/console"
	"quorate/internal/rules/sharedfault"
)

// addLocalFlag adds --local, and rejects the flags of a cluster-wide rollout in combination with it.
func (p *pusher) addLocalFlag(cmd *cobra.Command) {
	p.c.LocalFlag(cmd, &p.local, "if-rev", "plan", "watch", "canary", "confirm", "id")
}

// pushLocal runs the files on this director only. read has them as each director reads them.
func (p *pusher) pushLocal(ctx context.Context, cl *api.Client, read map[string]*config.Config) error {
	q, src := p.req, config.Files(p.req.Files)
	res, err := cl.PushLocal(ctx, api.LocalPushRequest{Author: cli.Author(), Message: q.Message, Main: q.Main,
		Files: q.Files, Masked: q.Masked, Path: q.Path, Strict: q.Strict, DryRun: q.DryRun, ForceVRID: q.ForceVRID,
		Force: q.Force})
	if err != nil {
		if p.c.Output == "table" {
			input.ShowDiagnostics(p.c.Err, api.AsError(err).Diagnostics, src)
		}
		return err
	}
	res.Diagnostics = append(res.Diagnostics, sharedfault.Notes(read)...)
	if p.c.Output == "jsonl" {
		return json.NewEncoder(p.c.Out).Encode(res)
	}
	return p.c.Print(res, func(w io.Writer) {
		input.ShowDiagnostics(w, res.Diagnostics, src)
		if res.Config != nil {
			console.Say(w, "compared   this file with the cluster's configuration\n")
			for _, change := range res.Config.Changes {
				console.Say(w, "effect     %s\n", console.Clean(change))
			}
			if res.Config.More > 0 {
				console.Say(w, "effect     and %d more\n", res.Config.More)
			}
		}
		switch {
		case q.DryRun:
			console.Say(w, "checked    nothing was changed (--dry-run)\n")
		case res.Config == nil:
			console.Say(w, "active     %s runs the cluster's configuration, which matches this file\n", res.Node)
		default:
			console.Say(w, "active     %s runs this file, with no automatic rollback\n%s\n", res.Node, cli.LocalNote)
		}
	})
}

// Local returns the commands that manage a director's local changes.
func Local(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{
		Use: "local", Short: "show, adopt or discard the changes made with --local",
		Long: `The commands push, edit, drain, undrain and rs drain|maint|ready|weight accept
--local. They then change only the director on which you run them, and need no
cluster quorum. A local change survives restarts, and lasts until you adopt or
discard it on that director.

To adopt or discard only one kind of change, name it: config, rs or drain.`,
		Example: `  # Disable a real server on this director only
  clusterctl rs maint 192.0.2.81 --local
  # List this director's local changes
  clusterctl local show
  # Apply those changes to all directors
  clusterctl local adopt`,
	}
	cmd.AddCommand(localShow(c), localAdopt(c), localDiscard(c))
	for _, sub := range cmd.Commands() {
		sub.PreRunE = func(_ *cobra.Command, args []string) error {
			return cmp.Or(c.RequireSocket(), partOf(args).Check())
		}
	}
	return cmd
}

func partOf(args []string) api.LocalPart { return api.LocalPart(strings.Join(args, "")) }

func showLocal(w io.Writer, verb string, l api.Local) {
	if l.Empty() {
		console.Say(w, "no local changes on %s; clusterctl status lists those of other directors\n", l.Node)
	}
	for _, line := range l.Lines() {
		console.Say(w, "%-10s %s\n", verb, console.Clean(line))
	}
}

func localShow(c *cli.Session) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "show how this director differs from the cluster", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			var out struct {
				api.Local
				Diff string `json:"diff,omitempty"`
			}
			var err error
			if out.Local, err = cl.Local(ctx); err == nil && out.Config != nil {
				out.Diff, err = localDiff(ctx, cl)
			}
			if err != nil {
				return err
			}
			return c.Print(out, func(w io.Writer) {
				if showLocal(w, "local", out.Local); out.Diff != "" {
					console.Say(console.Verbatim(w), "\n%s", console.Clean(out.Diff))
				}
			})
		},
	}
}

func localDiff(ctx context.Context, cl *api.Client) (string, error) {
	local, err := cl.LocalFiles(ctx)
	if err != nil {
		return "", err
	}
	active, err := cl.Generation(ctx, 0)
	if err != nil && api.AsError(err).Code != api.CodeNotFound {
		return "", err
	}
	return textdiff.Unified(fmt.Sprintf("generation %d", active.Number), "local",
		maskedText(active.Main, active.Files), maskedText(local.Main, local.Files)), nil
}

func localAdopt(c *cli.Session) *cobra.Command {
	p := pusher{c: c}
	cmd := &cobra.Command{
		Use: "adopt [config|rs|drain]", Short: "apply this director's local changes to all directors",
		Args: console.OneArgAtMost("kind of change"),
		Long: `Push the local configuration as the next generation, and make the local
overrides cluster-wide. This needs cluster quorum. If a step fails, the
remaining changes stay local.

The exit code is 7 if the cluster's configuration has changed since you made the
local change.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.ClientFor(cmd.Context(), p.totalTimeout())
			defer done()
			l, err := cl.Local(ctx)
			if l = l.Only(partOf(args)); err == nil && l.Config != nil {
				if p.req.Adopt = true; c.Output != "table" { // print only one JSON document
					p.c = c.Fork(console.Streams{Out: io.Discard, Err: c.Err})
					p.c.Output, p.c.Timeout = c.Output, c.Timeout
				}
				err = p.push(ctx, cl)
			}
			if err == nil {
				_, err = cl.AdoptLocal(ctx, partOf(args))
			}
			if err != nil {
				return err
			}
			return c.Print(l, func(w io.Writer) { showLocal(w, "adopted", l) })
		},
	}
	all := &cobra.Command{}
	p.addFlags(all)
	for _, name := range []string{"message", "if-rev", "force", "force-vrid", "watch"} {
		cmd.Flags().AddFlag(all.Flags().Lookup(name))
	}
	cli.AcceptYes(cmd)
	return cmd
}

func localDiscard(c *cli.Session) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "discard [config|rs|drain]", Short: "delete this director's local changes",
		Args: console.OneArgAtMost("kind of change"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			l, err := cl.Local(ctx)
			done()
			if l = l.Only(partOf(args)); err == nil && !l.Empty() && !yes {
				err = c.Confirm("these local changes will be lost: "+strings.Join(l.Lines(), "; "), "Continue?",
					"add --yes")
			}
			if err != nil {
				return err
			}
			ctx, cl, done = c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			if l, err = cl.DiscardLocal(ctx, partOf(args)); err != nil {
				return err
			}
			return c.Print(l, func(w io.Writer) { showLocal(w, "discarded", l) })
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}
