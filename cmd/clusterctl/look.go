package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/console"
	"quorate/internal/pulse"
)

// checkTimeout is well below the ten seconds after which monitoring systems give up. A director
// that lives answers within two, whoever else does not.
const checkTimeout = 5 * time.Second

func (c *cli) statusCmd() *cobra.Command {
	var check, watch bool
	cmd := &cobra.Command{
		Use: "status", Short: "show VIP owners, problems and suggested fixes",
		Args: console.NoArgs,
		Long: `Query every director and show the owner of each VIP, any problems, and how to
fix them. This works without cluster quorum.

With --check, print only the overall state and exit like a monitoring plugin: 0
HEALTHY, 1 DEGRADED, 2 CRITICAL, 3 unknown.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return c.watchStatus(cmd.Context())
			}
			ctx, cl, done := c.client(cmd.Context(), map[bool]time.Duration{false: 10 * time.Second,
				true: checkTimeout}[check])
			defer done()
			st, err := health.Of(ctx, cl)
			if check {
				line, code := "", 3
				if err != nil {
					e := api.AsError(err)
					st = &health.Status{APIVersion: "v1", Verdict: "UNKNOWN",
						Problems: []health.Problem{{Verdict: "UNKNOWN", Text: e.Message, Todo: e.Hint}}}
					line = "UNKNOWN " + console.Clean(err.Error())
				} else {
					line, code = verdictLine(st),
						slices.Index([]health.Verdict{health.Healthy, health.Degraded, health.Critical}, st.Verdict)
				}
				if err := c.Print(st, func(w io.Writer) { console.Say(console.Verbatim(w), "%s\n", line) }); err != nil {
					return err
				}
				return console.ExitCode(code)
			}
			if err != nil {
				return err
			}
			return c.Print(st, func(w io.Writer) {
				showStatus(w, st, view{relative: c.TTY, color: c.UseColor()})
			})
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "print one line and set the exit code, for monitoring")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh on every change, until interrupted")
	return cmd
}

// watchStatus shows the status again when it has changed: on a terminal in the place of the last
// one.
func (c *cli) watchStatus(ctx context.Context) error {
	ctx, cl, done := c.clientFor(ctx, cmp.Or(c.Timeout, forever))
	defer done()
	last := ""
	for {
		var text bytes.Buffer
		st, err := health.Of(ctx, cl)
		switch {
		case ctx.Err() == context.DeadlineExceeded:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			console.Say(&text, "UNKNOWN %s\n", console.Clean(err.Error()))
		case c.Output == "table":
			showStatus(&text, st, view{relative: c.TTY, color: c.UseColor()})
		default:
			st.Time = time.Time{}
			_ = json.NewEncoder(&text).Encode(st)
		}
		if text.String() != last {
			last = text.String()
			if c.TTY && c.Output == "table" {
				last = "\x1b[H\x1b[2J" + last // to the first line of an empty screen
			}
			if _, err := io.WriteString(console.Verbatim(c.Out), last+"\n"); err != nil {
				return err
			}
			last = text.String()
		}
		pulse.Sleep(ctx, time.Second)
	}
}

func (c *cli) historyCmd() *cobra.Command {
	var keep cluster.Keep
	cmd := &cobra.Command{
		Use: "history", Short: "list pushed generations, newest first", Args: console.NoArgs,
		Long: `List the generations that were pushed, newest first.

Generations are retained by count and by age. --keep and --keep-days set these
limits for the whole cluster. Each push deletes up to 20 generations that are
outside both limits.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			if f := cmd.Flags(); f.Changed("keep") || f.Changed("keep-days") {
				return c.setKeep(ctx, cl, func(k *cluster.Keep) {
					if f.Changed("keep") {
						k.Generations = keep.Generations
					}
					if f.Changed("keep-days") {
						k.Days = keep.Days
					}
				})
			}
			gens, err := cl.Generations(ctx)
			if err != nil {
				return err
			}
			own, err := cl.Node(ctx)
			if err != nil {
				return err
			}
			return c.Print(gens, func(w io.Writer) { showHistory(w, gens, own) })
		}}
	cmd.Flags().IntVar(&keep.Generations, "keep", 0,
		fmt.Sprintf("from now on, retain the last `N` generations (%d to %d, initially %d)",
			cluster.MinGenerations, cluster.MaxGenerations, cluster.DefaultKeep().Generations))
	cmd.Flags().IntVar(&keep.Days, "keep-days", 0,
		fmt.Sprintf("from now on, also retain generations up to `N` days old (initially %d)",
			cluster.DefaultKeep().Days))
	return cmd
}

func (c *cli) setKeep(ctx context.Context, cl *api.Client, change func(*cluster.Keep)) error {
	k, err := cl.Keep(ctx)
	if err != nil {
		return err
	}
	change(&k)
	if err := cl.SetKeep(ctx, k); err != nil {
		return err
	}
	return c.Print(k, func(w io.Writer) {
		console.Say(w, "now retaining the last %d generations, and all from the last %d days\n",
			k.Generations, k.Days)
	})
}

// showHistory prints the generations that the director own has.
func showHistory(w io.Writer, gens []api.GenerationInfo, own *api.NodeStatus) {
	tw := console.Table(w)
	console.Say(tw, "GENERATION\tTIME\tAUTHOR\tHASH\tMESSAGE\n")
	for _, g := range gens {
		mark, at := "", "-"
		switch {
		case g.Active:
			mark = " active"
		case g.TakenBack:
			mark = " rolled back"
		}
		if !g.Time.IsZero() {
			at = g.Time.UTC().Format(time.RFC3339)
		}
		console.Say(tw, "%d%s\t%s\t%s\t%.10s\t%s\n", g.Number, mark, at, cmp.Or(console.Clean(g.Author), "-"),
			cmp.Or(g.Hash, "-"), console.Clean(g.Message))
	}
	_ = tw.Flush()
	if own.StoreError != "" || !own.Store.HasQuorum {
		console.Say(w, "! no cluster quorum: this is the list on %s; other members may have newer "+
			"generations\n", own.Name)
	}
	for _, g := range gens {
		if g.Note != "" {
			console.Say(w, "! generation %d: %s\n", g.Number, g.Note)
		}
	}
}

func (c *cli) getCmd() *cobra.Command {
	var n int64
	var node string
	var secrets bool
	cmd := &cobra.Command{
		Use: "get", Short: "print the active configuration, or another generation", Args: console.NoArgs,
		Long: `Print a pushed configuration as one file, with its includes inlined. An added
comment records the generation, so that push can detect conflicting changes in
an edited copy.

Passwords and keys are masked, and push rejects a masked file. Root and users
with the admin role can print them with --show-secrets.
To get a copy for editing, run:

  clusterctl get --show-secrets > FILE`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			g, err := cl.Generation(ctx, n)
			if err != nil {
				return err
			}
			if g.Note != "" {
				console.Say(c.Err, "! generation %d: %s\n", g.Number, g.Note)
			}
			if node != "" {
				if err := identity.CheckName(node); err != nil {
					return console.Usagef("--node: %v", err)
				}
				cfg, ds := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: node})
				if ds.HasErrors() {
					return c.invalid(ds, config.Files(g.Files), "")
				}
				if !secrets {
					cfg.Mask()
				}
				return c.JSON(written(reflect.ValueOf(cfg)))
			}
			if !secrets {
				g.Files = config.MaskSecrets(g.Files)
			}
			g.Files[g.Main] = api.WithOrigin(g.Generation)
			return c.Print(g, func(w io.Writer) {
				if text, ok := config.Inline(g.Main, config.Files(g.Files)); ok {
					_, _ = io.WriteString(w, text)
					return
				}
				console.Say(c.Err,
					"! some includes differ per director, so the files are printed one after another; "+
						"split the output into separate files before you push it\n")
				names := slices.DeleteFunc(slices.Sorted(maps.Keys(g.Files)),
					func(f string) bool { return f == g.Main })
				for _, name := range append([]string{g.Main}, names...) {
					console.Say(w, "# ---- %s\n", name)
					_, _ = io.WriteString(w, g.Files[name])
				}
			})
		},
	}
	cmd.Flags().Int64Var(&n, "gen", 0, "print generation `N` (default: the active one)")
	cmd.Flags().StringVar(&node, "node", "",
		"print the settings of director `NAME` as JSON, without defaults")
	c.completeFlag(cmd, "gen", generationNumbers)
	c.completeFlag(cmd, "node", memberNames)
	cmd.Flags().BoolVar(&secrets, "show-secrets", false, "print passwords and keys")
	return cmd
}
