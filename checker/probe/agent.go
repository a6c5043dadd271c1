package probe

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
)

var _ = register("AGENT_CHECK", agent)

// Bounds of what an agent says.
const (
	maxAnswer  = 1024
	maxPercent = 1000
)

// agent asks a program on the real server how it is, and how much it can take. The answer is a line
// of words, as HAProxy documents it for agent-check. An agent that does not answer says nothing:
// whether the server lives is for other checks.
func agent(ctx context.Context, _ Host, c *config.Check) checker.Result {
	line, err := answer(ctx, c)
	if err != nil {
		r := failed("cannot query the agent: %s", words(ctx, err, c))
		r.Silent = ctx.Err() == nil
		return r
	}
	return advice(line)
}

func answer(ctx context.Context, c *config.Check) (string, error) {
	conn, err := dial(ctx, c)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	_ = conn.SetDeadline(time.Now().Add(c.ConnectTimeout.V))
	var line []byte
	for r := bufio.NewReader(io.LimitReader(conn, maxAnswer)); ; {
		switch b, err := r.ReadByte(); {
		case err == nil && b != '\n' && b != '\r' && b != 0:
			line = append(line, b)
		case err == nil, errors.Is(err, io.EOF) && len(line) > 0:
			return string(line), nil
		case errors.Is(err, io.EOF):
			return "", errors.New("connection closed without a reply")
		default:
			return "", err
		}
	}
}

// advice reads the words of an agent. Each answer counts by itself: what it does not say is as the
// file has it.
func advice(line string) checker.Result {
	r := good(fmt.Sprintf("the agent replied %q", strings.TrimSpace(line)))
	said := false
	text, _, _ := strings.Cut(line, "#") // a description
	for _, w := range strings.FieldsFunc(strings.ToLower(text),
		func(r rune) bool { return r == ' ' || r == '\t' || r == ',' }) {
		percent, isPercent := strings.CutSuffix(w, "%")
		switch {
		case isPercent:
			n, err := strconv.Atoi(percent)
			if err != nil || n < 0 || n > maxPercent {
				return silent("%q is not a percentage from 0%% to %d%%", w, maxPercent)
			}
			if r.Weight.N != 0 || !r.Weight.Scales { // drain holds
				r.Weight = checker.Weight{Scales: true, N: n}
			}
		case w == "drain":
			r.Weight = checker.Weight{Scales: true}
		case w == "maint", w == "down", w == "fail", w == "stopped":
			r.OK = false
		case w == "up", w == "ready":
		case strings.HasPrefix(w, "maxconn:"): // is for who counts connections
			continue
		default:
			return silent(
				"%q is not a valid agent reply; expected a percentage such as 75%% or one of \"ready\", "+
					"\"drain\", \"maint\", \"up\", \"down\", \"fail\", \"stopped\"", w)
		}
		said = true
	}
	if !said {
		return silent("the agent's reply has no state or weight: %q", line)
	}
	return r
}

func silent(format string, args ...any) checker.Result {
	r := failed("%s", fmt.Sprintf(format, args...))
	r.Silent = true
	return r
}
