package pushcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/node"
)

// pusher runs a push. It holds the flags of all commands that push.
type pusher struct {
	c     *cli.Session
	req   api.PushRequest
	ifRev int64
	plan  bool
	yes   bool
	local bool
	watch time.Duration
	name  string // of the configuration, if the pushed file is only a temporary copy
}

func (p *pusher) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&p.req.Message, "message", "m", "", "reason for the change, shown in the history")
	f.Int64Var(&p.ifRev, "if-rev", -1,
		"push only if generation `N` is active (0 for the first push), otherwise exit with status 7. This "+
			"flag replaces the usual check that your file does not undo other users' changes")
	f.BoolVar(&p.req.Strict, "strict", false, "treat warnings as errors")
	f.BoolVar(&p.req.DryRun, "dry-run", false, "validate on every director without changing anything")
	f.BoolVar(&p.plan, "plan", false,
		"preview how the file, services and VIP owners would change, and simulate failures. Exit with "+
			"status 1 if the new configuration handles a failure worse than the active one")
	f.BoolVar(&p.req.ForceVRID, "force-vrid", false,
		"use a virtual_router_id even if a foreign VRRP router uses it")
	f.BoolVar(&p.req.Force, "force", false,
		"push even if the file removes most services or real servers, all BGP sessions could reset at "+
			"once, a VIP owner's disk is full, or one host's file would replace a merged configuration. With "+
			"--local, also allow VRRP changes that could cause split brain")
	f.DurationVar(&p.watch, "watch", -1,
		"how long to watch the directors for new problems (default: until the changes have taken effect). "+
			"Use 0 to disable automatic rollback")
	f.StringVar(&p.req.Canary, "canary", "",
		"first run the configuration only on director `NAME`, for 10 s or the time given by --watch")
	f.DurationVar(&p.req.Confirm, "confirm", 0, "roll back unless \"clusterctl confirm\" is run within this time")
	f.BoolVarP(&p.yes, "yes", "y", false,
		"do not ask for confirmation, even if a VIP is removed; without a terminal, the command never asks")
	f.StringVar(&p.req.ID, "id", "", "retry an interrupted push without applying it twice; use the `ID` "+
		"from its error message")
	// -1 means "not given", which the help should not print as a default.
	f.Lookup("if-rev").DefValue, f.Lookup("watch").DefValue = "0", "0"
	p.c.CompleteFlag(cmd, "if-rev", cli.GenerationNumbers)
	p.c.CompleteFlag(cmd, "canary", cli.MemberNames)
}

// interactive reports whether a risky push needs confirmation on the terminal.
func (p *pusher) interactive() bool { return p.c.TTY && !p.yes && !p.plan && !p.req.DryRun }

// stepTimeout is how long a push waits for the directors.
func (p *pusher) stepTimeout() time.Duration { return cmp.Or(p.c.Timeout, cli.DefaultTimeout) }

// totalTimeout covers the longest push: one that waits for other pushes, runs on a canary and then on all
// directors, and is rolled back.
func (p *pusher) totalTimeout() time.Duration {
	return 5*(p.stepTimeout()+max(p.watch, 0)) + 3*cli.DefaultTimeout
}

func Push(c *cli.Session) *cobra.Command {
	p := pusher{c: c}
	cmd := &cobra.Command{
		Use: "push FILE", Short: "deploy a keepalived.conf to all directors", Args: console.OneArg("FILE"),
		SuggestFor: []string{"apply"},
		Long: `Read FILE and its includes, validate it on every director, and commit it as the
next generation. Use - for standard input. A file with errors changes nothing.
A mask from clusterctl get stands for the stored value that its tag names. It
must keep its keyword, its program and the host that receives it.

Directors that own no VIP apply the generation first, and the owners last. All
directors roll back automatically if the push causes a problem such as these:

  - a VIP has no owner, or two owners
  - a real server goes down, or a service loses its service quorum
  - an instance enters FAULT
  - a worker fails
  - a BGP session or route is lost

After a rollback, push prints the reason and exits with 8.

A push never silently overwrites another user's changes. It exits with 7 if
a concurrent push is committed first, or if FILE is out of date. FILE is out of
date if it lacks changes that others made after you last fetched it (clusterctl
get) or pushed it. Merge those changes, or discard them with --if-rev.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.pushFile(cmd.Context(), args[0])
		},
	}
	p.addFlags(cmd)
	p.addLocalFlag(cmd)
	return cmd
}

// pushFile pushes a file and its includes. The path - is standard input.
func (p *pusher) pushFile(ctx context.Context, path string) error {
	ctx, cl, done := p.c.ClientFor(ctx, p.totalTimeout())
	defer done()
	st, err := health.Of(ctx, cl)
	if err != nil {
		return err
	}
	if st.Quorum && !p.local { // otherwise the push is refused anyway
		if p.req.Base, err = activeNumber(ctx, cl); err != nil {
			return err
		}
	}
	if path != "-" {
		if p.req.Path, err = filepath.Abs(path); err != nil {
			return err
		}
	}
	main, files, read, ds, err := readBundle(p.c, path, st.Names())
	if err != nil {
		return err
	}
	// Leave this error to the director, which can name the addresses that must be added.
	mixed := slices.ContainsFunc(ds, config.Diagnostic.MixesUnicast)
	// Only the director can validate a file whose masks it must first replace.
	p.req.Masked = config.HasMasks(files)
	if !mixed && !p.req.Masked && (ds.HasErrors() || p.req.Strict && ds.Count(config.Warning) > 0) {
		return input.Invalid(p.c, ds, files, "nothing was changed")
	}
	if p.c.Output == "table" { // the directors get the converted files, and cannot report this
		input.ShowDiagnostics(p.c.Out, slices.DeleteFunc(ds, func(d config.Diagnostic) bool {
			return d.Code != config.CodeEncoding
		}), nil)
	}
	p.req.Main, p.req.Files = main, files
	if p.name != "" && len(files) == 1 { // an include is found relative to the file's real name
		p.req.Main, p.req.Files = p.name, config.Files{p.name: files[main]}
	}
	if err := p.refuseHostFile(ctx, cl, st); err != nil {
		return err
	}
	isOtherError := func(d config.Diagnostic) bool { return d.Severity == config.Error && d.Code != config.CodeMasked }
	if mayLackVIPs := p.req.Masked && slices.ContainsFunc(ds, isOtherError); !mayLackVIPs {
		if err := p.confirmRemovedVIPs(st, read); err != nil {
			return err
		}
	}
	if p.local {
		return p.pushLocal(ctx, cl, read)
	}
	return p.push(ctx, cl)
}

// confirmRemovedVIPs lists the VIPs in use that the new file lacks, and asks on a terminal. Validation
// cannot detect a mistyped or forgotten VIP.
func (p *pusher) confirmRemovedVIPs(st *health.Status, read map[string]*config.Config) error {
	stays := map[netip.Addr]bool{}
	for _, cfg := range read {
		for _, a := range append(node.Floating(cfg), cfg.Cluster.ActiveVIPs()...) {
			stays[a] = true
		}
	}
	var gone []string
	for _, v := range st.VIPs {
		if a, ok := health.VIPAddr(v.VIP); ok && !stays[a] && len(v.Owners) > 0 && p.c.Output == "table" {
			console.Say(p.c.Out, "removed    %s from instance %s: no director will answer for this VIP\n", a,
				console.Name(v.Instance))
			gone = append(gone, a.String())
		}
	}
	for _, l := range st.Routes {
		if l.Instance == "" && !stays[l.VIP] && l.Routed() && p.c.Output == "table" {
			console.Say(p.c.Out, "removed    %v: no director will announce this VIP\n", l.VIP)
			gone = append(gone, l.VIP.String())
		}
	}
	if len(gone) == 0 || !p.interactive() {
		return nil
	}
	return p.c.Ask("clients will no longer reach " + strings.Join(gone, ", ") + ". Continue?")
}

// activeNumber returns the number of the active generation, or 0 if there is none.
func activeNumber(ctx context.Context, cl *api.Client) (*int64, error) {
	list, err := cl.Generations(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range list {
		if g.Active {
			return &g.Number, nil
		}
	}
	return new(int64), nil
}

// push sends the request and prints its progress.
func (p *pusher) push(ctx context.Context, cl *api.Client) error {
	req := p.req
	if p.ifRev >= 0 {
		req.IfRev = &p.ifRev
	}
	req.DryRun = req.DryRun || p.plan
	if p.watch >= 0 {
		req.Watch = &p.watch
	}
	req.ID, req.Author, req.Wait = cmp.Or(req.ID, rand.Text()), cli.Author(), p.stepTimeout()
	began := time.Now()
	events := []api.PushEvent{}
	shown := map[string]bool{}
	last, err := cl.Push(ctx, req, func(e api.PushEvent) {
		events = append(events, e)
		switch p.c.Output {
		case "table":
			e.Diagnostics = slices.DeleteFunc(slices.Clone(e.Diagnostics), func(d config.Diagnostic) bool {
				key := fmt.Sprint(d.Pos, d.Code, d.Message) // several directors report the same finding
				was := shown[key]
				shown[key] = true
				return was
			})
			showStep(p.c, e, config.Files(req.Files), req.Again > 0)
		case "jsonl":
			_ = json.NewEncoder(p.c.Out).Encode(e)
		}
	})
	if errors.Is(err, context.Canceled) {
		reportInterrupted(ctx, p.c, cl, req.ID, events)
	}
	if err != nil {
		if e := api.AsError(err); len(e.Diagnostics) > 0 && p.c.Output == "table" {
			input.ShowDiagnostics(p.c.Err, e.Diagnostics, config.Files(req.Files))
		}
		return err
	}
	if p.plan {
		return showPlan(ctx, p.c, cl, req, events)
	}
	switch p.c.Output {
	case "jsonl":
		return json.NewEncoder(p.c.Out).Encode(last)
	case "json":
		return p.c.Print(map[string]any{"id": req.ID, "result": last.Result, "generation": last.Generation,
			"base": last.Base, "steps": events}, nil)
	}
	switch last.Result {
	case "unchanged":
		console.Say(p.c.Out, "unchanged  generation %d has the same content\n", last.Generation)
	case "checked":
		console.Say(p.c.Out, "checked    nothing was changed (--dry-run); generation %d is active\n", last.Base)
	default:
		console.Say(p.c.Out, "active     generation %d runs on %s  %.1f s\n", last.Generation,
			api.Plural(countApplied(events), "director"), time.Since(began).Seconds())
		if last.Detail != "" {
			console.Say(p.c.Out, "confirm    %s\n", console.Clean(last.Detail))
		}
	}
	return nil
}

// reportInterrupted prints the state of an interrupted push. A committed push continues without
// clusterctl.
func reportInterrupted(ctx context.Context, c *cli.Session, cl *api.Client, id string, events []api.PushEvent) {
	const continues = "generation %d was committed and its rollout continues. Follow it with clusterctl " +
		"status, or undo it with clusterctl rollback\n"
	step := func(name string) int {
		return slices.IndexFunc(events, func(e api.PushEvent) bool { return e.Step == name })
	}
	// During the watch the outcome is known, and a busy director might not answer in time.
	if i := step("commit"); i >= 0 && step("watch") > i && step("return") < 0 {
		console.Say(c.Err, continues, events[i].Generation)
		return
	}
	time.Sleep(interruptedWait)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*interruptedWait)
	defer cancel()
	list, err := cl.Generations(ctx)
	i := slices.IndexFunc(list, func(g api.GenerationInfo) bool { return g.ID == id })
	switch {
	case err != nil:
		console.Say(c.Err, "the push may have been committed; if it was, the rollout continues. To find "+
			"out: clusterctl history\n")
	case i < 0:
		console.Say(c.Err, "nothing was committed\n")
	case list[i].Active:
		console.Say(c.Err, continues, list[i].Number)
	default:
		console.Say(c.Err, "generation %d was committed, but is no longer active; see clusterctl history\n",
			list[i].Number)
	}
}

// interruptedWait lets a commit in progress finish, and leaves time for a response within the second that
// main grants an interrupted command.
const interruptedWait = 300 * time.Millisecond

// countApplied counts the directors that run the pushed generation. A director that was briefly
// unreachable reports again, so only its last event counts.
func countApplied(events []api.PushEvent) int {
	applied := map[string]bool{}
	for _, e := range events {
		if e.Step == "apply" {
			applied[e.Node] = e.OK
		}
	}
	maps.DeleteFunc(applied, func(_ string, ok bool) bool { return !ok })
	return len(applied)
}

// stepLabels has the labels of the steps whose names in the API would not explain themselves.
var stepLabels = map[string]string{
	"ask": "validate", "worse": "problem", "return": "rollback", "later": "note", "trial": "note",
}

// showStep prints one step of a push. A rollback omits the file's warnings: they were shown when it was
// first pushed, and the operator is in a hurry.
func showStep(c *cli.Session, e api.PushEvent, src config.Source, rollback bool) {
	ds, _ := input.SplitOwnKeywords(e.Diagnostics)
	label := cmp.Or(stepLabels[e.Step], console.Clean(e.Step))
	switch e.Step {
	case "render":
		console.Say(c.Out, "render     for %s   %s\n", strings.Join(e.Nodes, " "), api.Findings(ds))
		if !rollback {
			input.ShowDiagnostics(c.Out, ds, src)
		}
	case "ask", "apply":
		console.Say(c.Out, "%-10s %s  %s\n", label, e.Node, console.Clean(cmp.Or(e.Detail, "ok")))
		if e.OK {
			input.ShowDiagnostics(c.Out, ds, src)
		}
	case "commit", "return":
		console.Say(c.Out, "%-10s generation %d%s\n", label, e.Generation, cli.Suffix(e.Detail))
	case "watch":
		who := strings.Join(e.Nodes, " ")
		console.Say(c.Out, "watch      %s  %s\n", cmp.Or(who, "all directors"), console.Clean(e.Detail))
	default:
		console.Say(c.Out, "%-10s %s\n", label, console.Clean(e.Detail))
	}
}
