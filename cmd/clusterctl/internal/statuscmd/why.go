package statuscmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/live"
	"quorate/api/why"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/node"
)

func Why(c *cli.Session) *cobra.Command {
	var since console.Since
	var before time.Duration
	cmd := &cobra.Command{
		Use:   "why [INSTANCE|GROUP|VIP|SERVICE|SERVER]",
		Short: "explain the last failover or service failure",
		Args:  console.OneArgAtMost("instance, group, VIP, service or real server"),
		Long: `Find the last move of a VIP in the journals of all directors, and trace it back
to its root cause. Without an argument, explain the most recent move of any VIP.

For a service (such as 192.0.2.80:443, or the name of its group), explain the
last loss of service quorum or, if there was none, the last real server failure.
For a VIP that is announced by BGP, explain each director's route.

Related events on one director share a number, which the log shows as cause=N.
The list of events is cut to fit 24 lines, unless you set --before.`,
		ValidArgsFunction: c.CompleteArg(cli.InstanceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			s, es, err := live.Why(ctx, cl, strings.Join(args, ""), since.Time(time.Now()), before)
			if err != nil {
				if es != nil {
					warnMissingJournals(c, es)
				}
				return err
			}
			return c.Print(s, func(w io.Writer) {
				waiting := openWaits(es, s.Transition.Instance)
				if cmd.Flags().Changed("before") {
					showWaits(w, waiting)
					showAll(w, s, len(s.Before)+len(s.Same))
				} else {
					showStory(w, s, waiting...)
				}
			})
		},
	}
	console.SinceVar(cmd.Flags(), &since, "since", 30*24*time.Hour,
		"how far back to search: a duration or a UTC time")
	console.DurationVar(cmd.Flags(), &before, "before", 10*time.Second,
		"how much history to show before the failover or failure")
	return cmd
}

// showStory leaves out as many events as it takes to keep the answer on the screen.
func showStory(w io.Writer, s *why.Story, waiting ...node.Entry) {
	fit(w, screenLines-1, len(s.Before)+len(s.Same), func(w io.Writer, n int) {
		showWaits(w, waiting)
		showAll(w, s, n)
	})
}

// openWaits returns the entry of each director that still holds back its preemption of an instance.
func openWaits(es *api.Events, instance string) (open []node.Entry) {
	for _, e := range es.Entries {
		waits, changesState := e.Event == node.EventVRRPWaits, e.From != "" && e.Event.Subject() == "vrrp"
		if e.Instance != instance || !waits && !changesState {
			continue
		}
		open = slices.DeleteFunc(open, func(o node.Entry) bool { return o.Node == e.Node })
		if waits && e.To == "" {
			open = append(open, e)
		}
	}
	return open
}

func showWaits(w io.Writer, waiting []node.Entry) {
	for _, e := range waiting {
		console.Hanging(w, "", console.Clean(fmt.Sprintf("%s has not preempted since %s: %s", e.Node,
			e.Time.UTC().Format("15:04:05"), e.Detail)))
		console.Say(w, "\n")
	}
}

// showAll prints a story with at most so many rows of events.
func showAll(w io.Writer, s *why.Story, rows int) {
	switch {
	case s.Route == nil:
		showTransition(w, s, rows)
	case s.OnlyRoutes():
		showRouteStory(w, s)
	default:
		showTransition(w, s, rows)
		console.Say(w, "\n")
		showRouteStory(w, s)
	}
}

func showTransition(w io.Writer, s *why.Story, rows int) {
	t := s.Transition
	at := t.Time.UTC().Format("2006-01-02 15:04:05.000 UTC")
	if s.LastOwner != "" {
		now := cmp.Or(s.Now, t.Instance+" was last owned by "+s.LastOwner+", which does not answer")
		console.Say(w, "%s\nbecause     %s\n", console.Clean(now), console.Clean(s.Because))
		showEvidence(w, s, rows)
		return
	}
	if s.Now != "" {
		console.Say(w, "%s\nThe last recorded change:\n", console.Clean(s.Now))
	}
	switch {
	case t.Event.Subject() != "vrrp":
		what := map[node.EventKind]string{node.EventQuorumLost: "lost service quorum",
			node.EventCheckDown: "lost a real server", node.EventPathProbe: "failed the probes"}[t.Event]
		until := "and has not recovered"
		if s.Ended != nil {
			until = "and recovered after " + api.Ago(s.Ended.Time.Sub(t.Time))
		}
		console.Say(w, "%s %s on %s at %s, %s\nbecause     %s\n", console.Name(t.Instance), what, t.Node, at,
			until, console.Clean(s.Because))
		showEvidence(w, s, rows)
		return
	case t.To == "MASTER" && s.From == t.Node:
		console.Say(w, "%s became MASTER again on %s at %s\n", console.Name(t.Instance), t.Node, at)
	case t.To == "MASTER" && s.From != "":
		console.Say(w, "%s moved from %s to %s at %s\n", console.Name(t.Instance), s.From, t.Node, at)
	case s.DuringStall():
		console.Say(w, "%s moved to %s while %s was stalled, and moved back at %s (%s considered itself "+
			"MASTER the whole time)\n", console.Name(t.Instance), t.Node, s.Stayed, at, s.Stayed)
	case s.Stayed != "":
		console.Say(w, "%s stayed with %s; %s was also MASTER until %s\n", console.Name(t.Instance),
			s.Stayed, t.Node, at)
	case why.GaveWay(t):
		console.Say(w, "%s was released by %s at %s, when adverts from another owner arrived\n",
			console.Name(t.Instance), t.Node, at)
	case t.From == "MASTER" && s.Silent > 0:
		console.Say(w, "%s was released by %s at %s; the current owner is unknown because %s not answer\n",
			console.Name(t.Instance), t.Node, at, map[bool]string{true: "another director does",
				false: fmt.Sprintf("%d directors do", s.Silent)}[s.Silent == 1])
	case t.From == "MASTER" && s.Standalone:
		console.Say(w, "%s was released by %s at %s; a standalone director does not record who took over\n",
			console.Name(t.Instance), t.Node, at)
	case t.From == "MASTER":
		console.Say(w, "%s lost its owner (%s) at %s, and no director has taken over\n", console.Name(t.Instance),
			t.Node, at)
	default:
		console.Say(w, "%s became %s on %s at %s\n", console.Name(t.Instance), t.To, t.Node, at)
	}
	console.Say(w, "because     %s\n", console.Clean(s.Because))
	console.Say(w, "transition  %s: %s -> %s, %s%s\n", t.Node, t.From, t.To, t.Reason,
		cli.Suffix(console.Clean(t.Detail)))
	if s.Called != "" {
		console.Say(w, "name        the instance was named %s at the time\n", console.Name(s.Called))
	}
	if u := s.Undone; u != nil {
		console.Say(w, "earlier     moved from %s to %s at %s (%s)\n", u.From, u.Transition.Node,
			u.Transition.Time.UTC().Format("15:04:05.000"), console.Clean(u.Because))
	}
	showEvidence(w, s, rows)
}

func showEvidence(w io.Writer, s *why.Story, rows int) {
	for _, part := range []struct {
		title string
		list  []string
		by    string
	}{{"ruled out", s.RuledOut, ", "}, {"not checked", s.Unseen, "\n"}} {
		if len(part.list) > 0 {
			title := part.title
			for line := range strings.SplitSeq(console.Clean(strings.Join(part.list, part.by)), "\n") {
				console.Hanging(w, fmt.Sprintf("%-12s", title), line)
				title = ""
			}
		}
	}
	if t := s.Transition; t.Trigger != "" {
		console.Say(w, "trigger     %s (cause ID %d)\n", console.Clean(t.Trigger), t.Cause)
	}
	before, same := fold(s.Before), fold(s.Same)
	omitted := max(0, len(before)+len(same)-rows)
	same = same[:min(len(same), max(rows-len(before), (rows+1)/2))]
	before = before[max(0, len(before)-(rows-len(same))):]
	showEvents(w, "preceding events", before)
	showEvents(w, "events with the same cause", same)
	if omitted > 0 {
		console.Say(w, "and %d more; to list all: clusterctl why %s --before 10s\n", omitted,
			shellescape.Quote(console.Clean(s.Transition.Instance)))
	}
}

// repeated is the last of several entries that say the same.
type repeated struct {
	node.Entry
	times int
}

func fold(list []node.Entry) (out []repeated) {
	for _, e := range list {
		times := 1
		if at := slices.IndexFunc(out, func(o repeated) bool {
			return o.Node == e.Node && o.Event == e.Event && o.Instance == e.Instance && entryText(o.Entry) == entryText(e)
		}); at >= 0 {
			times += out[at].times
			out = slices.Delete(out, at, at+1)
		}
		out = append(out, repeated{e, times})
	}
	return out
}

func showEvents(w io.Writer, title string, list []repeated) {
	if len(list) == 0 {
		return
	}
	console.Say(w, "\n%s:\n", title)
	tw := console.Table(w)
	for _, e := range list {
		text := entryText(e.Entry)
		if e.times > 1 {
			text += fmt.Sprintf(" (%d times)", e.times)
		}
		console.Say(tw, "  %s\t%s\t%d\t%s\t%s\t%s\n", e.Time.UTC().Format("15:04:05.000"), e.Node,
			e.Cause, console.Name(e.Instance), e.Event, console.Clean(text))
	}
	_ = tw.Flush()
}
