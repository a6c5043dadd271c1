package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/lint"
	"quorate/config"
	"quorate/internal/console"
	"quorate/node"
	"quorate/node/host/conffile"
)

// readBundle reads a configuration with everything it includes, as each of nodes reads it.
func (c *cli) readBundle(path string, nodes []string) (main string, files config.Files,
	read map[string]*config.Config, ds config.Diagnostics, err error) {
	rec := &config.Recorder{Source: conffile.Source{}, Files: config.Files{}}
	main = path
	if path == "-" {
		b, err := conffile.ReadAll(c.In, 0)
		if err != nil {
			return "", nil, nil, nil, console.Usagef("cannot read the configuration: standard input: %v", err)
		}
		main = lint.Stdin
		rec.Source = lint.Overlay{Files: config.Files{main: string(b)}, Source: conffile.Source{}}
	}
	if _, err := rec.ReadFile(main); err != nil {
		return "", nil, nil, nil, console.Usagef("cannot read the configuration: %v", err)
	}
	if len(nodes) == 0 {
		_, ds = config.Parse(main, rec, config.Options{ConfigID: lint.ShortHost()})
		ds.RejectNew()
		return main, rec.Files.Decoded(), nil, ds, nil
	}
	if read = outlines(main, rec, nodes); read == nil {
		read, ds = config.Render(main, rec, nodes)
	}
	ds.RejectNew()
	return main, rec.Files.Decoded(), read, ds, nil
}

// largeBundle is from where on the services of a file are left for the director to judge. It has
// read them before, and is at an end with those that did not change much sooner.
const largeBundle = 256 << 10

// outlines is what nodes make of a large file apart from services; nil: it is small, or wrong.
func outlines(main string, rec *config.Recorder, nodes []string) map[string]*config.Config {
	read := map[string]*config.Config{}
	for _, n := range nodes {
		cfg, ds := config.Parse(main, rec, config.Options{ConfigID: n, Outline: true})
		if read[n] = cfg; ds.HasErrors() {
			return nil
		}
	}
	size := 0
	for _, text := range rec.Files {
		size += len(text)
	}
	if size < largeBundle {
		return nil
	}
	return read
}

// invalid reports findings that make a file unusable: carets in a table, an object otherwise; exit
// code 4.
func (c *cli) invalid(ds config.Diagnostics, src config.Source, hint string) error {
	e := &api.Error{Code: api.CodeInvalid, Diagnostics: ds, Hint: hint,
		Message: api.Findings(ds)}
	if c.Output == "table" {
		showDiagnostics(c.Err, ds, src)
	}
	return e
}

// pushFlags are those that push and rollback share.
type pushFlags struct {
	req   api.PushRequest
	ifRev int64
	plan  bool
	yes   bool
	watch time.Duration
}

func (c *cli) addPushFlags(cmd *cobra.Command, p *pushFlags) {
	f := cmd.Flags()
	f.StringVarP(&p.req.Message, "message", "m", "", "reason for the change, shown in the history")
	f.Int64Var(&p.ifRev, "if-rev", -1,
		"push only if generation `N` is active (0: none exists yet), otherwise exit with status 7. The "+
			"push overwrites any changes that others made in generation N")
	f.BoolVar(&p.req.Strict, "strict", false, "treat warnings as errors")
	f.BoolVar(&p.req.DryRun, "dry-run", false, "validate on every director without changing anything")
	f.BoolVar(&p.plan, "plan", false,
		"preview how the file, services and VIP owners would change, and simulate failures. Exit with "+
			"status 1 if the new configuration handles a failure worse than the active one")
	f.BoolVar(&p.req.ForceVRID, "force-vrid", false,
		"use a virtual_router_id even if a foreign VRRP router uses it")
	f.BoolVar(&p.req.Force, "force", false,
		"push even if more than half of the services or real servers would be removed, or an owner's disk is "+
			"full")
	f.DurationVar(&p.watch, "watch", -1,
		"how long to watch the directors for regressions; 0 disables automatic rollback (default: until the "+
			"changes have taken effect)")
	f.StringVar(&p.req.Canary, "canary", "",
		"run the configuration on director `NAME` alone first, for 10 s or the time given by --watch")
	f.DurationVar(&p.req.Confirm, "confirm", 0,
		"roll back unless \"clusterctl confirm\" is run within this time")
	f.BoolVar(&p.yes, "yes", false, "do not ask for confirmation, even if a VIP is removed")
	f.StringVar(&p.req.ID, "id", "", "`ID` of an earlier push to retry; the same ID is never pushed twice")
	// -1 means "not given", which the help should not print as a default.
	f.Lookup("if-rev").DefValue, f.Lookup("watch").DefValue = "0", "0"
	c.completeFlag(cmd, "if-rev", generationNumbers)
	c.completeFlag(cmd, "canary", memberNames)
}

func (c *cli) pushCmd() *cobra.Command {
	var p pushFlags
	cmd := &cobra.Command{
		Use: "push FILE", Short: "deploy a keepalived.conf to all directors", Args: console.OneArg("FILE"),
		Long: `Read FILE and its includes, validate it on every director, and commit it as the
next generation. Use - for standard input. A file with errors changes nothing.

Directors that own no VIP apply the generation first, and the owners last. All
directors roll back automatically if the push causes one of these problems:

  - a VIP has no owner, or two owners
  - a real server or a quorum is lost
  - an instance enters FAULT
  - a worker fails

After a rollback, push prints the reason and exits with 8.

A push never silently overwrites another user's changes. It exits with 7 if
another push wins at the same moment, or if FILE lacks changes that were pushed
since FILE was fetched (clusterctl get) or last pushed. Merge those changes, or
discard them with --if-rev.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.pushFile(cmd.Context(), &p, args[0])
		},
	}
	c.addPushFlags(cmd, &p)
	return cmd
}

// pushFile pushes a file with everything it includes; - is standard input.
func (c *cli) pushFile(ctx context.Context, p *pushFlags, path string) error {
	ctx, cl, done := c.clientFor(ctx, c.pushTime(p))
	defer done()
	st, err := health.Of(ctx, cl)
	if err != nil {
		return err
	}
	if st.Quorum { // without, the push is refused anyway
		if p.req.Base, err = activeNumber(ctx, cl); err != nil {
			return err
		}
	}
	if path != "-" {
		if p.req.Path, err = filepath.Abs(path); err != nil {
			return err
		}
	}
	main, files, read, ds, err := c.readBundle(path, st.Names())
	if err != nil {
		return err
	}
	// The director refuses that one too. It knows the addresses that are to be added.
	mixed := slices.ContainsFunc(ds, config.Diagnostic.MixesUnicast)
	if !mixed && (ds.HasErrors() || p.req.Strict && ds.Count(config.Warning) > 0) {
		return c.invalid(ds, files, "nothing was changed")
	}
	if c.Output == "table" { // the directors get the converted files, and cannot report this
		showDiagnostics(c.Out, slices.DeleteFunc(ds, func(d config.Diagnostic) bool {
			return d.Code != config.CodeEncoding
		}), nil)
	}
	p.req.Main, p.req.Files = main, files
	if err := c.mayGo(st, read, p); err != nil {
		return err
	}
	return c.push(ctx, cl, p)
}

// mayGo names the addresses that clients use now and the new file does not have, and asks on a
// terminal: one that is mistyped or forgotten is no error in a file.
func (c *cli) mayGo(st *health.Status, read map[string]*config.Config, p *pushFlags) error {
	stays := map[netip.Addr]bool{}
	for _, cfg := range read {
		for _, a := range node.Floating(cfg) {
			stays[a] = true
		}
	}
	var gone []string
	for _, v := range st.VIPs {
		if a, ok := health.VIPAddr(v.VIP); ok && !stays[a] && len(v.Owners) > 0 && c.Output == "table" {
			console.Say(c.Out, "removed    %s of %s: no director will answer for it\n", a,
				console.Name(v.Instance))
			gone = append(gone, a.String())
		}
	}
	if len(gone) == 0 || p.yes || p.req.DryRun || p.plan || !c.TTY {
		return nil
	}
	return c.ask("clients will no longer reach " + strings.Join(gone, " ") + ". Continue?")
}

// activeNumber is the generation that runs now, 0 if there is none.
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

// twice is within which time a second rollback may be meant for the first.
const twice = 10 * time.Minute

func (c *cli) rollbackCmd() *cobra.Command {
	var p pushFlags
	var to int64
	cmd := &cobra.Command{
		Use: "rollback", Short: "roll back to an earlier generation",
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.clientFor(cmd.Context(), c.pushTime(&p))
			defer done()
			active, err := cl.Generation(ctx, 0)
			if err != nil {
				return err
			}
			n := to
			if n == 0 {
				list, err := cl.Generations(ctx)
				if err != nil {
					return err
				}
				if i := slices.IndexFunc(list, func(g api.GenerationInfo) bool {
					return g.Previous
				}); i >= 0 {
					n = list[i].Number
				}
			}
			if n < 1 {
				return console.Usagef("there is no generation before %d to roll back to",
					active.Number)
			}
			g, err := cl.Generation(ctx, n)
			if err != nil {
				return err
			}
			if c.Output == "table" {
				console.Say(c.Out, "rollback   to generation %d  %s, by %s%s\n", n,
					g.Time.UTC().Format(time.RFC3339),
					console.Clean(g.Author), dash(g.Message))
			}
			if age := time.Since(active.Time); to == 0 && active.Again > 0 && age < twice && c.TTY && !p.yes && !p.plan &&
				!p.req.DryRun {
				if err := c.ask(fmt.Sprintf("generation %d, created %v ago, is already a rollback. "+
					"Roll back further?", active.Number,
					age.Round(time.Second))); err != nil {
					return err
				}
			}
			if p.ifRev < 0 {
				p.ifRev = active.Number // what was looked at is what is replaced
			}
			p.req.Main, p.req.Files, p.req.Again = g.Main, g.Files, n
			p.req.Message = cmp.Or(p.req.Message, fmt.Sprintf("rollback to generation %d", n))
			return c.push(ctx, cl, &p)
		},
	}
	c.addPushFlags(cmd, &p)
	cmd.Flags().Int64Var(&to, "to", 0,
		"generation `N` to restore (default: the previous one; repeat the command to go further back)")
	c.completeFlag(cmd, "to", generationNumbers)
	return cmd
}

// waitFor is how long a push waits for the directors.
func (c *cli) waitFor() time.Duration { return cmp.Or(c.Timeout, defaultTimeout) }

// pushTime is more than a push takes that waits for others, gives the generation to a canary and
// the rest, and goes back.
func (c *cli) pushTime(p *pushFlags) time.Duration {
	return 5*(c.waitFor()+max(p.watch, 0)) + 3*defaultTimeout
}

func (c *cli) confirmCmd() *cobra.Command {
	return &cobra.Command{
		Use: "confirm [GENERATION]", Short: "keep a generation that was pushed with --confirm",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n int64
			if len(args) > 0 {
				var err error
				if n, err = strconv.ParseInt(args[0], 10, 64); err != nil || n < 1 {
					return console.Usagef("invalid generation %q: must be a number, 1 or higher", args[0])
				}
			}
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			r, err := cl.Confirm(ctx, n)
			if err != nil {
				return err
			}
			return c.Print(r, func(w io.Writer) { console.Say(w, "generation %d is confirmed\n", r.Generation) })
		},
	}
}

// push sends a bundle and shows how it goes.
func (c *cli) push(ctx context.Context, cl *api.Client, p *pushFlags) error {
	req := p.req
	if p.ifRev >= 0 {
		req.IfRev = &p.ifRev
	}
	req.DryRun = req.DryRun || p.plan
	if p.watch >= 0 {
		req.Watch = &p.watch
	}
	req.ID, req.Author, req.Wait = cmp.Or(req.ID, rand.Text()), author(), c.waitFor()
	began := time.Now()
	events := []api.PushEvent{}
	shown := map[string]bool{}
	last, err := cl.Push(ctx, req, func(e api.PushEvent) {
		events = append(events, e)
		switch c.Output {
		case "table":
			e.Diagnostics = slices.DeleteFunc(slices.Clone(e.Diagnostics), func(d config.Diagnostic) bool {
				key := fmt.Sprint(d.Pos, d.Code, d.Message) // several directors say the same
				was := shown[key]
				shown[key] = true
				return was
			})
			c.showStep(e, config.Files(req.Files), req.Again > 0)
		case "jsonl":
			_ = json.NewEncoder(c.Out).Encode(e)
		}
	})
	if errors.Is(err, context.Canceled) {
		c.leftAlone(ctx, cl, req.ID)
	}
	if err != nil {
		if e := api.AsError(err); len(e.Diagnostics) > 0 && c.Output == "table" {
			showDiagnostics(c.Err, e.Diagnostics, config.Files(req.Files))
		}
		return err
	}
	if p.plan {
		return c.plan(ctx, cl, req, events)
	}
	switch c.Output {
	case "jsonl":
		return json.NewEncoder(c.Out).Encode(last)
	case "json":
		return c.Print(map[string]any{"id": req.ID, "result": last.Result, "generation": last.Generation,
			"base": last.Base, "steps": events}, nil)
	}
	switch last.Result {
	case "unchanged":
		console.Say(c.Out, "unchanged  generation %d has the same content\n", last.Generation)
	case "checked":
		console.Say(c.Out, "checked    nothing was changed (--dry-run); generation %d is active\n", last.Base)
	default:
		console.Say(c.Out, "active     generation %d runs on %s  %.1f s\n", last.Generation,
			api.Plural(running(events), "director"),
			time.Since(began).Seconds())
		if last.Detail != "" {
			console.Say(c.Out, "confirm    %s\n", console.Clean(last.Detail))
		}
	}
	return nil
}

// leftAlone says what becomes of a push whose command was interrupted: what was committed goes on.
func (c *cli) leftAlone(ctx context.Context, cl *api.Client, id string) {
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
		console.Say(c.Err, "generation %d was committed and its rollout continues; to follow it: "+
			"clusterctl status; to roll back: clusterctl rollback\n",
			list[i].Number)
	default:
		console.Say(c.Err, "generation %d was committed, but is no longer active; see clusterctl history\n",
			list[i].Number)
	}
}

// interruptedWait is enough for a commit that was under way, and leaves time for an answer before
// the program ends (see realMain).
const interruptedWait = 300 * time.Millisecond

// running counts the directors that run what was pushed, by the last word of each: one that is
// silent for a moment says it again.
func running(events []api.PushEvent) (n int) {
	says := map[string]bool{}
	for _, e := range events {
		if e.Step == "apply" {
			says[e.Node] = e.OK
		}
	}
	for _, ok := range says {
		if ok {
			n++
		}
	}
	return n
}

// showStep prints one line of a push. A file that ran before was warned of then, and who goes back to
// it is in a hurry.
func (c *cli) showStep(e api.PushEvent, src config.Source, ran bool) {
	ds := config.Diagnostics(e.Diagnostics)
	switch e.Step {
	case "render":
		console.Say(c.Out, "render     for %s   %s\n", strings.Join(e.Nodes, " "), api.Findings(ds))
		if !ran {
			showDiagnostics(c.Out, ds, src)
		}
	case "ask", "apply":
		word := "ok"
		if e.Detail != "" {
			word = e.Detail
		}
		console.Say(c.Out, "%-10s %s  %s\n", e.Step, e.Node, console.Clean(word))
		if e.OK {
			showDiagnostics(c.Out, ds, src)
		}
	case "commit", "return":
		console.Say(c.Out, "%-10s generation %d%s\n", e.Step, e.Generation, dash(e.Detail))
	case "watch":
		who := strings.Join(e.Nodes, " ")
		console.Say(c.Out, "watch      %s  %s\n", cmp.Or(who, "all"), console.Clean(e.Detail))
	default:
		console.Say(c.Out, "%-10s %s\n", console.Clean(e.Step), console.Clean(e.Detail))
	}
}

func dash(s string) string {
	if s == "" {
		return ""
	}
	return "  " + console.Clean(s)
}
