package overview

import (
	"strings"

	"quorate/api/health"
)

// Todo is a thing that is not as it should be, and what to do about it.
type Todo struct {
	health.Problem
	Consequences []string // the texts of the problems that it explains
	Command      *Command // what a screen can do itself; nil: it can only show Problem.Todo
}

// Command is what a button does.
type Command struct {
	Verb  string // of clusterctl: confirm, rollback, undrain, rs ready, failover --undo, why
	Arg   string
	Label string
}

// Changes says whether it does more than to look.
func (c Command) Changes() bool { return c.Verb != "why" }

// buttons are the labels of the remedies that the dashboard and top can run, by subcommand.
var buttons = map[string]string{"confirm": "Confirm", "rollback": "Roll back", "undrain": "Undrain",
	"rs ready": "Return to service", "failover --undo": "Clear override", "why": "Explain"}

// newTodo offers the first remedy as a button, if any director can run it.
func newTodo(p health.Problem) Todo {
	if len(p.Remedies) == 0 || p.Remedies[0].On != "" || len(p.Remedies[0].Command) < 2 {
		return Todo{Problem: p}
	}
	words, arg := p.Remedies[0].Command[1:], ""
	if n := len(words) - 1; n > 0 {
		words, arg = words[:n], words[n]
	}
	c := &Command{Verb: strings.Join(words, " "), Arg: arg}
	if c.Label = buttons[c.Verb]; c.Label == "" {
		return Todo{Problem: p}
	} else if c.Verb == "undrain" {
		c.Label += " " + arg
	}
	return Todo{Problem: p, Command: c}
}
