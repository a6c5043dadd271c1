package probe

import (
	"context"
	"errors"
	"fmt"
	"net/textproto"
	"strings"

	"quorate/checker"
	"quorate/config"
)

var _ = register("REDIS_CHECK", redis)

// redis sends PING, after AUTH if there is a password. A server that listens but serves nobody answers with an
// error: it is loading its data, has no room for another client, or is a replica without its master and with
// replica-serve-stale-data off. With Check.Primary, the server must also be a master.
func redis(ctx context.Context, _ Host, c *config.Check) checker.Result {
	t, hangUp, err := converse(ctx, c)
	if err != nil {
		return failure(ctx, c, "", err)
	}
	defer hangUp()
	s := redisConn{t, c}
	fail := func(command string, err error) checker.Result {
		return failure(ctx, c, command+": ", err)
	}
	if c.Password.V != "" {
		if err := s.expect("+OK", "AUTH", c.Password.V); err != nil {
			return fail("AUTH", err)
		}
	}
	if err := s.expect("+PONG", "PING"); err != nil {
		return fail("PING", err)
	}
	if !c.Primary {
		return good("PING: PONG")
	}
	switch role, err := s.role(); {
	case err != nil:
		return fail("ROLE", err)
	case role == "slave" || role == "replica":
		return failed("ROLE: the server is a replica")
	case role != "master":
		return failed("ROLE: %q, expected master", c.Conceal(role))
	}
	return good("ROLE: master")
}

// redisError is an error reply.
type redisError string

func (e redisError) Error() string { return fmt.Sprintf("%q", string(e)) }

// redisConn speaks as much of RESP2 as the check needs.
type redisConn struct {
	*textproto.Conn
	check *config.Check
}

// ask sends a command, and returns the first line of the reply.
func (s redisConn) ask(command ...string) (string, error) {
	// As lengths and bytes, so that a password may have blanks and quotation marks.
	text := fmt.Sprintf("*%d", len(command))
	for _, w := range command {
		text += fmt.Sprintf("\r\n$%d\r\n%s", len(w), w)
	}
	if err := s.PrintfLine("%s", text); err != nil {
		return "", err
	}
	line, err := s.ReadLine()
	if said, isError := strings.CutPrefix(line, "-"); isError && err == nil {
		return "", redisError(s.check.Conceal(said))
	}
	return line, err
}

func (s redisConn) expect(want string, command ...string) error {
	line, err := s.ask(command...)
	if err == nil && line != want {
		return s.invalid(line)
	}
	return err
}

func (s redisConn) invalid(line string) error {
	return fmt.Errorf("the reply is not valid Redis protocol: %q", s.check.Conceal(line))
}

// role returns the first element of the reply to ROLE. Redis counts that command as dangerous, so it is often
// denied or renamed. HELLO names the role too, and no ACL can deny it, but it needs Redis 6.
func (s redisConn) role() (string, error) {
	line, err := s.ask("ROLE")
	if _, refused := errors.AsType[redisError](err); refused {
		if role, helloErr := s.helloRole(); helloErr == nil {
			return role, nil
		}
	}
	if err != nil {
		return "", err
	}
	if !strings.HasPrefix(line, "*") {
		return "", s.invalid(line)
	}
	return s.readWord()
}

// helloRole returns the value after "role" in the reply to HELLO. converse limits how much is read.
func (s redisConn) helloRole() (string, error) {
	line, err := s.ask("HELLO", "2")
	for err == nil && line != "role" {
		line, err = s.ReadLine()
	}
	if err != nil {
		return "", err
	}
	return s.readWord()
}

// readWord reads a bulk string without line breaks.
func (s redisConn) readWord() (string, error) {
	size, err := s.ReadLine()
	if err != nil {
		return "", err
	}
	if !strings.HasPrefix(size, "$") {
		return "", s.invalid(size)
	}
	return s.ReadLine()
}
