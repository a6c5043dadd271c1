package overview

import (
	"regexp"
	"strings"

	"quorate/api/health"
)

// Todo is a thing that is not as it should be, and what to do about it.
type Todo struct {
	health.Problem
	Command *Command // what a screen can do itself; nil: it can only show Problem.Todo
}

// Command is what a button does.
type Command struct {
	Verb  string // of clusterctl: confirm, rollback, undrain, rs ready, failover --undo, why
	Arg   string
	Label string
}

// Changes says whether it does more than to look.
func (c Command) Changes() bool { return c.Verb != "why" }

// offered finds a command in what a Problem says is to do. Names that need quotes are left to
// people.
var offered = regexp.MustCompile(`clusterctl (confirm|rollback|undrain|rs ready|failover --undo|why)(?: ([\w.:%/\[\]-]+))?(?:;|$)`)

func newTodo(p health.Problem) Todo {
	t := Todo{Problem: p}
	if strings.HasPrefix(p.Todo, "on ") || strings.Contains(p.Todo, " says: ") { // for another host, or its word only
		return t
	}
	m := offered.FindStringSubmatch(p.Todo)
	if m == nil || (m[2] == "") != (m[1] == "confirm" || m[1] == "rollback") {
		return t
	}
	t.Command = &Command{Verb: m[1], Arg: m[2], Label: map[string]string{"confirm": "Confirm",
		"rollback": "Roll back",
		"undrain":  "Undrain " + m[2], "rs ready": "Return to service", "failover --undo": "Clear override",
		"why": "Explain"}[m[1]]}
	return t
}
