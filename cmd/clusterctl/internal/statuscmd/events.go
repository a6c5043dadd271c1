package statuscmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/node"
)

func Events(c *cli.Session) *cobra.Command {
	var since console.Since
	var director string
	var watch bool
	cmd := &cobra.Command{Use: "events [NAME]", Short: "list recent events from all directors",
		Args: console.OneArgAtMost("NAME; quote a name that contains a space"),
		Long: `List the events recorded by all directors, in time order.

NAME limits the list to a VIP, a vrrp_instance, a service (named as in status or
services) or a real server address. With NAME, the list goes back 30 days by
default.`,
		Example: `  # List the events of the last ten minutes
  clusterctl events --since 10m
  # Follow new events, and print only the warnings
  clusterctl events -w -o jsonl | jq 'select(.warn)'`,
		ValidArgsFunction: c.CompleteArg(cli.InstanceNames), RunE: func(cmd *cobra.Command, args []string) error {
			names := slices.Concat(args, instancesOf(cmd.Context(), c, strings.Join(args, "")))
			wanted := func(e node.Entry) bool {
				return (director == "" || e.Node == director) && (len(args) == 0 || slices.ContainsFunc(names, e.About))
			}
			if watch {
				from := time.Now()
				if cmd.Flags().Changed("since") {
					from = since.Time(from)
				}
				return watchEvents(cmd.Context(), c, from, wanted)
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			if len(args) > 0 && !cmd.Flags().Changed("since") {
				_ = since.Set("30d")
			}
			all, err := cl.Events(ctx, since.Time(time.Now()))
			if err != nil {
				return err
			}
			warnMissingJournals(c, all)
			es := slices.DeleteFunc(all.Entries, func(e node.Entry) bool { return !wanted(e) })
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
		"how far back to show events: a duration such as 10m, or a UTC time. Without this flag, -w shows "+
			"only new events")
	cmd.Flags().StringVar(&director, "node", "", "only events from director `NAME`")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false,
		"follow new events until interrupted, or until --timeout expires")
	c.CompleteFlag(cmd, "node", cli.MemberNames)
	return cmd
}

// instancesOf returns the instances that have a VIP, because their events do not name it.
func instancesOf(ctx context.Context, c *cli.Session, vip string) (names []string) {
	want, ok := health.VIPAddr(vip)
	if !ok {
		return nil
	}
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	if st, err := health.Of(ctx, cl); err == nil { // otherwise reading the events fails too
		for _, l := range st.VIPs {
			if a, _ := health.VIPAddr(l.VIP); a == want {
				names = append(names, l.Instance)
			}
		}
	}
	return names
}

// watchEvents prints events as they occur, and reconnects when clusterd restarts.
func watchEvents(ctx context.Context, c *cli.Session, since time.Time, wanted func(node.Entry) bool) error {
	ctx, cl, done := c.ClientFor(ctx, cmp.Or(c.Timeout, cli.Forever))
	defer done()
	for {
		err := cl.Watch(ctx, since, func(n api.News) error {
			switch {
			case n.Silent != "":
				console.Say(c.Err, "! %s; its events are missing\n",
					console.Clean(api.NoAnswer(n.Node, n.Silent)))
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
		case ctx.Err() != nil:
			return cli.Interrupted(ctx)
		case api.AsError(err).Code != api.CodeUnreachable:
			return err
		}
		console.Say(c.Err, "! %s; trying again\n", console.Clean(err.Error()))
		pulse.Sleep(ctx, time.Second)
	}
}

// warnMissingJournals names the directors whose journals could not be read.
func warnMissingJournals(c *cli.Session, es *api.Events) {
	for _, text := range es.Unseen() {
		console.Say(c.Err, "! %s\n", console.Clean(text))
	}
}

// entryText describes an event in one line.
func entryText(e node.Entry) string {
	if e.From != "" && e.Event.Subject() != "route" {
		return e.From + " -> " + e.To + ", " + e.Reason + cli.Suffix(e.Detail)
	}
	return e.WithTodo()
}

func Audit(c *cli.Session) *cobra.Command {
	var since console.Since
	cmd := &cobra.Command{Use: "audit", Short: "list who changed what, from where, and with what result",
		Args: console.NoArgs,
		Long: `List the change requests that the directors received, including those they
rejected. Each director keeps the last 1000.

WHO is the authenticated caller, identified by the client's TLS key or by
the local user who connected to the control socket.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			all, err := cl.Audit(ctx, since.Time(time.Now()))
			if err != nil {
				return err
			}
			warnMissingJournals(c, all)
			type line struct {
				Time   time.Time `json:"time"`
				Node   string    `json:"node"`
				Who    string    `json:"who"`
				From   string    `json:"from"`
				What   string    `json:"what"`
				Result string    `json:"result"`
				Failed bool      `json:"failed,omitempty"`
			}
			lines := []line{}
			for _, e := range all.Entries {
				lines = append(lines, line{e.Time, e.Node, e.Instance, e.Trigger, e.To, e.Detail, e.Warn})
			}
			return c.Print(lines, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "TIME(UTC)\tNODE\tWHO\tFROM\tWHAT\tRESULT\n")
				for _, l := range lines {
					console.Say(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", l.Time.UTC().Format(time.DateTime), l.Node,
						console.Clean(l.Who), console.Clean(l.From), console.Clean(l.What), console.Clean(l.Result))
				}
				_ = tw.Flush()
			})
		}}
	console.SinceVar(cmd.Flags(), &since, "since", 30*24*time.Hour,
		"how far back to show requests: a duration or a UTC time")
	return cmd
}
