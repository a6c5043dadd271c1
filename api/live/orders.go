package live

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/finishing"
	"quorate/node"
)

// action is something that an operator does. It is asked for first, with what would come of it.
type action struct {
	title string
	said  string // when it is done
	// what says what it would do; nil: nothing is worth a word
	what func(context.Context, *api.Client, Order) ([]string, error)
	do   func(context.Context, *api.Client, Order) ([]string, error)
}

// Order is an action with what it is about. The Verb is one of clusterctl: drain, undrain,
// failover, failover --undo, rs drain, rs maint, rs ready, confirm or rollback.
type Order struct {
	Verb, Arg, Of, Why string
}

// Line is the same for a terminal.
func (o Order) Line() string {
	words := []string{"clusterctl", o.Verb}
	add := func(flag, word string) {
		if word != "" {
			words = append(words, strings.TrimLeft(flag+" "+shellescape.Quote(word), " "))
		}
	}
	add("", o.Of)
	add(map[bool]string{true: "--to"}[o.Verb == "rollback"], o.Arg)
	add("-m", o.Why)
	return strings.Join(words, " ")
}

// Known says whether there is such a Verb.
func (o Order) Known() bool {
	_, ok := actions()[o.Verb]
	return ok
}

// Title asks whether it shall be done.
func (o Order) Title() string { return about(actions()[o.Verb].title, o.Arg) }

// Said is what to say when it is done.
func (o Order) Said() string { return about(actions()[o.Verb].said, o.Arg) }

// Reasoned says whether others are shown the Why. What ends an order leaves none behind that has one.
func (o Order) Reasoned() bool {
	return !slices.Contains([]string{"confirm", "rollback", "undrain", "failover --undo"}, o.Verb)
}

// about puts what an order is about into a sentence that may have no room for it.
func about(text, arg string) string {
	if !strings.Contains(text, "%s") {
		return text
	}
	if arg == "" {
		return strings.ReplaceAll(text, " generation %s", " the previous generation")
	}
	return fmt.Sprintf(text, arg)
}

// Foresee says what would come of it.
func (o Order) Foresee(ctx context.Context, c *api.Client) ([]string, error) {
	if what := actions()[o.Verb].what; what != nil {
		return what(ctx, c, o)
	}
	return nil, nil
}

// Limit is how long an order may take: a push that all go back from takes longest.
const Limit = 3 * time.Minute

// Do carries it out.
func (o Order) Do(ctx context.Context, c *api.Client) ([]string, error) {
	return actions()[o.Verb].do(ctx, c, o)
}

func actions() map[string]action {
	return map[string]action{
		"drain":    {"Drain %s?", "%s is drained. Undrain it when the work is done.", foresee, move},
		"undrain":  {"Undrain %s?", "%s is no longer drained.", foresee, move},
		"failover": {"Move %s to the next director?", "%s is moving.", foresee, move},
		"failover --undo": {"Clear the override for %s?", "%s follows the configured priorities again.",
			foresee, move},
		"rs drain": {"Drain %s?", "%s gets no new connections. Existing connections continue.", missed,
			server},
		"rs maint": {"Take %s out of service?", "%s is out of service.", missed, server},
		"rs ready": {"Put %s back into service?", "%s gets connections again once its health checks pass.",
			nil, server},
		"confirm": {"Confirm the provisional generation?", "The generation is confirmed.", nil, confirm},
		"rollback": {"Roll back to generation %s?",
			"Rolled back to the configuration of generation %s.", nil, rollback},
	}
}

// moving is the request for an order about virtual addresses.
func moving(o Order, try bool) api.MoveRequest {
	r := api.MoveRequest{Why: o.Why, DryRun: try, Undo: o.Verb == "undrain" || o.Verb == "failover --undo"}
	if strings.HasPrefix(o.Verb, "failover") {
		r.Instance = o.Arg
	} else {
		r.Node = o.Arg
	}
	return r
}

func foresee(ctx context.Context, c *api.Client, o Order) ([]string, error) {
	a, err := c.Move(ctx, moving(o, true))
	if err != nil {
		return nil, err
	}
	lines := moves(o, a)
	if len(lines) == 0 {
		lines = []string{"No VIP will move."}
	}
	return lines, nil
}

func move(ctx context.Context, c *api.Client, o Order) ([]string, error) {
	a, err := c.Move(ctx, moving(o, false))
	return append(moves(o, a), a.Late...), err
}

// moves describes the moves of an order, followed by the warnings that clusterctl gives for them.
func moves(o Order, a api.MoveAnswer) (out []string) {
	const shown = 10
	for _, m := range a.Moves[:min(len(a.Moves), shown)] {
		vips := strings.Join(m.VIPs[:min(len(m.VIPs), 3)], ", ")
		if n := len(m.VIPs) - 3; n > 0 {
			vips += fmt.Sprintf(" and %d more", n)
		}
		out = append(out, fmt.Sprintf("%s: %s → %s (%s)", m.Instance, m.From, m.To, vips))
	}
	if n := len(a.Moves) - shown; n > 0 {
		out = append(out, fmt.Sprintf("and %d more", n))
	}
	for _, s := range a.Stays[:min(len(a.Stays), shown)] {
		out = append(out, "warning: "+s.String())
	}
	for _, v := range a.Routes[:min(len(a.Routes), shown)] {
		if o.Verb == "undrain" {
			out = append(out, fmt.Sprintf("%v: %s announces its route again", v.VIP, o.Arg))
		} else {
			out = append(out, fmt.Sprintf("%v: %s → %s", v.VIP, o.Arg, cmp.Or(strings.Join(v.Others, ", "), "none")))
		}
	}
	warnings := 0
	for _, m := range a.Moves {
		if m.LosesLocal && !slices.Contains(out, m.LocalWarning()) {
			out = append(out, m.LocalWarning())
		}
		if m.LosesRoute {
			out = append(out, m.RouteWarning())
		}
		if m.Lowered == "" {
			continue
		}
		if warnings++; warnings > shown {
			out = append(out, "warning: other instances, not listed here, also have failing trackers")
			break
		}
		line := fmt.Sprintf("warning: %s has a failing tracker on %s: %s", m.Instance, m.To, m.Lowered)
		if o.Verb == "failover" {
			line += ". The failover overrides this, but a failed script, process or service still yields to a healthy director"
		}
		out = append(out, line)
	}
	for _, n := range a.SourceNAT[:min(len(a.SourceNAT), shown)] {
		out = append(out, "warning: "+n.String())
	}
	breaks := finishing.Warnings(a.Breaks)
	for _, line := range breaks[:min(len(breaks), shown)] {
		out = append(out, "warning: "+line)
	}
	if a.Unreached != "" {
		out = append(out, a.Unreached)
	}
	return out
}

func ordering(o Order) node.ServerOrder {
	return node.ServerOrder{Server: o.Arg, Service: o.Of, Why: o.Why, Mode: strings.TrimPrefix(o.Verb, "rs ")}
}

func server(ctx context.Context, c *api.Client, o Order) ([]string, error) {
	return c.Order(ctx, ordering(o))
}

// missed says which services would have too few servers without this one.
func missed(ctx context.Context, c *api.Client, o Order) ([]string, error) {
	all, err := c.Services(ctx, api.ServicesRequest{ServiceQuery: node.ServiceQuery{Match: o.Arg}})
	if err != nil {
		return nil, err
	}
	return api.LoseQuorum(all.Services, ordering(o)), nil
}

func confirm(ctx context.Context, c *api.Client, o Order) ([]string, error) {
	n, _ := strconv.ParseInt(o.Arg, 10, 64) // without a number whichever waits
	_, err := c.Confirm(ctx, n)
	return nil, err
}

// rollback pushes the files of a generation again, instead of the one that the visitor has seen.
func rollback(ctx context.Context, c *api.Client, o Order) ([]string, error) {
	list, err := c.Generations(ctx)
	if err != nil {
		return nil, err
	}
	var active int64
	to, _ := strconv.ParseInt(o.Arg, 10, 64)
	for _, g := range list {
		if g.Active {
			active = g.Number
		}
		if to == 0 && g.Previous {
			to = g.Number
		}
	}
	if to == 0 {
		return nil, api.Errorf(api.CodeUsage, "there is no generation before %d to roll back to", active)
	}
	g, err := c.Generation(ctx, to)
	if err != nil {
		return nil, err
	}
	var lines []string
	_, err = c.Push(ctx, api.PushRequest{ID: rand.Text(), Again: to, IfRev: &active,
		Message: g.RollbackMessage()}, func(e api.PushEvent) {
		lines = append(lines, Step(e))
	})
	return lines, err
}

// Step is a line of a push, in a sentence.
func Step(e api.PushEvent) string {
	with := func(text string) string {
		if e.Detail != "" {
			text = strings.TrimSuffix(text, ".") + ": " + e.Detail
		}
		return text
	}
	switch {
	case e.Step == "render":
		return with("Parsed for " + strings.Join(e.Nodes, ", ") + ".")
	case e.Step == "ask" && e.OK && e.Detail == "":
		return e.Node + " can run the configuration."
	case e.Step == "commit":
		return with(fmt.Sprintf("Generation %d is committed.", e.Generation))
	case e.Step == "watch":
		return "Watching for regressions (" + e.Detail + ") …"
	case e.Step == "wait":
		return "Waiting " + e.Detail + " …"
	case e.Step == "worse":
		return with("Regression")
	case e.Step == "found":
		return with("New problem")
	case e.Step == "return":
		return with(fmt.Sprintf("Rolling back the push (generation %d restores the previous "+
			"configuration)", e.Generation))
	case e.Step == "done" && e.Result == "checked":
		return with("All directors can run the configuration. Nothing was changed.")
	case e.Step == "done" && e.Result == "unchanged":
		return with(fmt.Sprintf("Generation %d already has the same files.", e.Generation))
	case e.Step == "done":
		return with(fmt.Sprintf("Generation %d is active.", e.Generation))
	case e.Node != "" && e.Detail != "":
		return e.Node + ": " + e.Detail
	}
	return with(strings.TrimSpace(e.Step + " " + e.Node))
}
