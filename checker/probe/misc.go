package probe

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"quorate/checker"
	"quorate/config"
)

var _ = register("MISC_CHECK", misc)

// misc runs a program: exit code 0 is good; with misc_dynamic one from 2 on is good too, and sets
// the weight to 2 less. A program that cannot be started says nothing of the server.
func misc(ctx context.Context, h Host, c *config.Check) checker.Result {
	m := c.Misc
	name := "program"
	if len(m.Command.Argv) > 0 {
		name = filepath.Base(m.Command.Name())
	}
	exit, err := h.Run(ctx, m.Command, m.Timeout.V)
	var missing NotStarted
	switch {
	case errors.As(err, &missing): // keepalived 2.2.7, measured: the server stays in service without the check
		r := good("cannot be started: " + err.Error())
		r.Skipped, r.Refusal = true, missing.Policy
		return r
	case err != nil:
		return failed("%s: %v", name, err)
	case exit == 0:
		return good(name + " exited with status 0")
	case m.Dynamic && exit >= 2:
		r := good(fmt.Sprintf("%s exited with status %d, so misc_dynamic sets weight %d "+
			"(status minus 2)", name, exit, exit-2))
		r.Weight = checker.Weight{Sets: true, N: exit - 2}
		return r
	}
	return failed("%s exited with status %d", name, exit)
}
