package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/internal/console"
	"quorate/internal/pulse"
	nodes "quorate/node"
)

func (c *cli) eventsCmd() *cobra.Command {
	var since console.Since
	var node string
	var watch bool
	cmd := &cobra.Command{Use: "events [NAME]", Short: "list recent events from all directors",
		Args: console.OneArgAtMost("NAME; quote a name that contains a space"),
		Long: `List the events recorded by all directors, in time order.

NAME limits the list to a vrrp_instance, a service (named as in status or
services) or a real server address. With NAME, the list goes back 30 days by
default.`,
		Example:           "  clusterctl events --since 10m\n  clusterctl events -w -o jsonl | jq 'select(.warn)'",
		ValidArgsFunction: c.completeOne(instanceNames), RunE: func(cmd *cobra.Command, args []string) error {
			wanted := func(e nodes.Entry) bool {
				return (node == "" || e.Node == node) && (len(args) == 0 || e.About(args[0]))
			}
			if watch {
				from := time.Now()
				if cmd.Flags().Changed("since") {
					from = since.Time(from)
				}
				return c.watchEvents(cmd.Context(), from, wanted)
			}
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			if len(args) > 0 && !cmd.Flags().Changed("since") {
				_ = since.Set("30d")
			}
			all, err := cl.Events(ctx, since.Time(time.Now()))
			if err != nil {
				return err
			}
			c.sayMissing(all)
			es := slices.DeleteFunc(all.Entries, func(e nodes.Entry) bool { return !wanted(e) })
			if c.Output == "jsonl" {
				for _, e := range es {
					_ = json.NewEncoder(c.Out).Encode(e)
				}
				return nil
			}
			return c.Print(es, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "TIME(UTC)\tNODE\tCAUSE\tINSTANCE\tEVENT\tDETAIL\n")
				layout := "15:04:05.000"
				if len(es) > 0 && es[0].Time.UTC().YearDay() != time.Now().UTC().YearDay() {
					layout = "2006-01-02 " + layout
				}
				for _, e := range es {
					console.Say(tw, "%s\t%s\t%d\t%s\t%s\t%s\n", e.Time.UTC().Format(layout), e.Node, e.Cause,
						console.Name(e.Instance), e.Event, console.Clean(entryText(e)))
				}
				_ = tw.Flush()
			})
		}}
	console.SinceVar(cmd.Flags(), &since, "since", time.Hour,
		"show events since this long ago, or since a UTC time; without --since, -w shows only new events")
	cmd.Flags().StringVar(&node, "node", "", "only events from director `NAME`")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false,
		"follow new events until interrupted, or until --timeout expires")
	c.completeFlag(cmd, "node", memberNames)
	return cmd
}

// forever is longer than anybody looks.
const forever = 365 * 24 * time.Hour

// watchEvents prints events as they come, also beyond a restart of clusterd.
func (c *cli) watchEvents(ctx context.Context, since time.Time, wanted func(nodes.Entry) bool) error {
	ctx, cl, done := c.clientFor(ctx, cmp.Or(c.Timeout, forever))
	defer done()
	for {
		err := cl.Watch(ctx, since, func(n api.News) error {
			switch {
			case n.Silent != "":
				console.Say(c.Err, "! %s does not answer, so its events are missing: %s\n", n.Node,
					console.Clean(n.Silent))
			case n.Entry == nil:
				console.Say(c.Err, "- %s answers again\n", n.Node)
			default:
				if since = n.Entry.Time.Add(1); !wanted(*n.Entry) {
					break
				}
				if c.Output != "table" {
					return json.NewEncoder(c.Out).Encode(n.Entry)
				}
				_, err := fmt.Fprintf(c.Out, "%s  %-4s  %-10s  %-14s  %s\n",
					n.Entry.Time.UTC().Format("15:04:05.000"),
					n.Entry.Node, cmp.Or(console.Name(n.Entry.Instance), "-"), n.Entry.Event,
					console.Clean(entryText(*n.Entry)))
				return err
			}
			return nil
		})
		switch {
		case ctx.Err() == context.DeadlineExceeded:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case api.AsError(err).Code != api.CodeUnreachable:
			return err
		}
		console.Say(c.Err, "! %s; trying again\n", console.Clean(err.Error()))
		pulse.Sleep(ctx, time.Second)
	}
}
