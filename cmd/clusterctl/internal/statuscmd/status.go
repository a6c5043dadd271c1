package statuscmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
)

// checkTimeout is well below the ten seconds after which monitoring systems give up. A running director
// responds within two seconds, even if others do not.
const checkTimeout = 5 * time.Second

func Status(c *cli.Session) *cobra.Command {
	var check, watch bool
	cmd := &cobra.Command{
		Use: "status", Short: "show VIP owners, problems and suggested fixes",
		Args: console.NoArgs,
		Long: `Query every director and show the owner of each VIP, any problems, and how to
fix them. This works without cluster quorum.

With --check, print only the overall state and exit like a monitoring plugin:
0 HEALTHY, 1 DEGRADED, 2 CRITICAL, 3 unknown.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return watchStatus(cmd.Context(), c)
			}
			if check {
				return checkStatus(cmd.Context(), c)
			}
			ctx, cl, done := c.Client(cmd.Context(), 10*time.Second)
			defer done()
			st, err := health.Of(ctx, cl)
			if err != nil {
				return err
			}
			return c.Print(st, func(w io.Writer) {
				showStatus(w, st, view{relative: c.TTY, color: c.UseColor(), width: c.OutWidth})
			})
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "print one line and set the exit code, for monitoring")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh on every change, until interrupted")
	return cmd
}

// checkStatus behaves like a monitoring plugin.
func checkStatus(ctx context.Context, c *cli.Session) error {
	ctx, cl, done := c.Client(ctx, checkTimeout)
	defer done()
	st, err := health.Of(ctx, cl)
	line, code := "", 3
	if err != nil {
		e := api.AsError(err)
		st = &health.Status{APIVersion: "v1", Verdict: "UNKNOWN",
			Problems: []health.Problem{{Verdict: "UNKNOWN", Text: e.Message, Todo: e.Hint}}}
		line = "UNKNOWN " + console.Clean(err.Error())
	} else {
		line = verdictLine(st, inFull)
		code = slices.Index([]health.Verdict{health.Healthy, health.Degraded, health.Critical}, st.Verdict)
	}
	err = c.Print(st, func(w io.Writer) { console.Say(console.Verbatim(w), "%s\n", line) })
	return cmp.Or[error](err, console.ExitCode(code))
}

// watchStatus prints the status whenever it changes. On a terminal, it replaces the previous one.
func watchStatus(ctx context.Context, c *cli.Session) error {
	ctx, cl, done := c.ClientFor(ctx, cmp.Or(c.Timeout, cli.Forever))
	defer done()
	last, home := "", ""
	if c.TTY && c.Output == "table" {
		home = "\x1b[H\x1b[2J" // clears the screen
	}
	for {
		var text bytes.Buffer
		st, err := health.Of(ctx, cl)
		switch {
		case ctx.Err() != nil:
			return cli.Interrupted(ctx)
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
			if _, err := io.WriteString(console.Verbatim(c.Out), home+last+"\n"); err != nil {
				return err
			}
		}
		pulse.Sleep(ctx, time.Second)
	}
}
