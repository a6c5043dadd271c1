package probe

import (
	"context"
	"fmt"
	"strings"

	"quorate/checker"
	"quorate/config"
)

var _ = register("REDIS_CHECK", redis)

// redis says PING, and AUTH before it when there is a password. A server that listens but serves
// nobody answers with an error: it loads its data (LOADING), is a replica without its master
// (MASTERDOWN), or has no place for one more client.
func redis(ctx context.Context, _ Host, c *config.Check) checker.Result {
	t, hangUp, err := converse(ctx, c)
	if err != nil {
		return failure(ctx, c, "", err)
	}
	defer hangUp()
	ask := func(want string, command ...string) (r checker.Result) {
		// As lengths and bytes, so that a password may have blanks and quotation marks.
		text := fmt.Sprintf("*%d", len(command))
		for _, w := range command {
			text += fmt.Sprintf("\r\n$%d\r\n%s", len(w), w)
		}
		err := t.PrintfLine("%s", text)
		line := ""
		if err == nil {
			line, err = t.ReadLine()
			line = c.Conceal(line)
		}
		said, isError := strings.CutPrefix(line, "-")
		switch {
		case err != nil:
			return failed("%s: %s", command[0], words(ctx, err, c))
		case isError:
			return failed("%s: %q", command[0], said)
		case line != "+"+want:
			return failed("%s: the reply is not valid Redis protocol: %q", command[0], line)
		}
		return good(command[0] + ": " + want)
	}
	if c.Password.V != "" {
		if r := ask("OK", "AUTH", c.Password.V); !r.OK {
			return r
		}
	}
	return ask("PONG", "PING")
}
