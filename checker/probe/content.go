package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
)

// judge compares a response with what the check expects.
func judge(ctx context.Context, c *config.Check, u *config.URL, resp *response) checker.Result {
	if !wantedCode(u, resp.status) {
		return failed("%sstatus %d, expected %s", place(u), resp.status, codes(u))
	}
	var problem string
	var cause error // of a body that was not read to its end
	if u.Digest.V != "" || u.Regex.V != "" {
		problem, cause = judgeContent(ctx, c, u, resp)
	} else {
		err := resp.readBody(maxText)
		if err != nil && !broken(c, err) { // the end of a malformed body is that of the connection
			err = resp.drain()
		}
		if broken(c, err) {
			problem, cause = interrupted(ctx, c, resp, err), err
		}
	}
	if problem != "" {
		return checker.Result{Detail: place(u) + problem, Unanswered: unanswered(cause)}
	}
	var digits [3]byte
	return good("GET " + u.ShownPath() + ": status " + string(strconv.AppendInt(digits[:0], int64(resp.status), 10)))
}

// broken reports whether an error in the body fails a check, whatever was received before it. As in keepalived, the
// body may be malformed or short, but the server must not hang. A reset fails the check only without TLS.
func broken(c *config.Check, err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && (netErr.Timeout() || c.Kind != "SSL_GET")
}

func interrupted(ctx context.Context, c *config.Check, resp *response, err error) string {
	if limit := limitError(""); errors.As(err, &limit) {
		return limit.Error()
	}
	return fmt.Sprintf("reading the response body failed after %d bytes: %s", resp.decoded.size, words(ctx, err, c))
}

// judgeContent returns why the body fails the check's digest or regex, or "" if it passes. It is enough that one of
// the two readings of the body passes, but a forbidden pattern in keepalived's reading always fails. cause is the
// error that interrupted the body, if that is the problem.
func judgeContent(ctx context.Context, c *config.Check, u *config.URL, resp *response) (problem string, cause error) {
	m := matcher{url: u, limit: regexLimitOf(ctx)}
	err := resp.readBody(math.MaxInt64)
	limit := limitError("")
	cut := errors.As(err, &limit)
	rawPasses := func() bool { return resp.raw.found() && m.passes(resp.raw.searched()) }
	decodedPasses := func() bool {
		return m.passes(&resp.decoded) && (!u.NoMatch || !resp.raw.found() || m.passesRegex(resp.raw.searched()))
	}
	switch {
	case broken(c, err):
	case (err == nil || cut) && (decodedPasses() || rawPasses()):
		return "", nil
	case !cut && !broken(c, resp.drain()) && rawPasses():
		return "", nil
	case err == nil:
		return cmp.Or(m.gaveUp, m.problem), nil
	}
	return interrupted(ctx, c, resp, err), err
}

// matcher tests bodies against the digest and the regex of a url. It does not search the same text twice.
type matcher struct {
	url     *config.URL
	limit   time.Duration // of one search
	problem string        // of the last body
	gaveUp  string        // the problem of a search that did not finish

	searched     bool
	text         []byte
	regexProblem string
}

func (m *matcher) passes(b *body) bool {
	if want := m.url.Digest.V; want != "" && !strings.EqualFold(b.digest(), want) {
		m.problem = fmt.Sprintf("digest %s, expected %s", b.digest(), want)
		return false
	}
	return m.passesRegex(b)
}

func (m *matcher) passesRegex(b *body) bool {
	if m.url.Regex.V != "" && (!m.searched || !bytes.Equal(m.text, b.text)) {
		m.searched, m.text, m.regexProblem = true, b.text, m.search(b)
	}
	m.problem = m.regexProblem
	return m.problem == ""
}

// search returns why a body fails the regex, or "" if it passes.
func (m *matcher) search(b *body) string {
	u := m.url
	found, err := match(u, string(b.text), m.limit)
	switch {
	case err != nil:
		m.gaveUp = fmt.Sprintf("regex %q: %v; simplify the pattern", u.Regex.V, err)
		return m.gaveUp
	case found != u.NoMatch:
		return ""
	case found && strings.HasSuffix(u.Regex.V, "$"):
		return fmt.Sprintf("the page matches the forbidden regex %q (regex_no_match). Unlike keepalived, "+
			"quorate also finds a match at the end of the page", u.Regex.V)
	case found:
		return fmt.Sprintf("the page matches the forbidden regex %q", u.Regex.V)
	case b.size > maxText:
		return fmt.Sprintf(`the first %d MiB of the page does not match regex %q; the rest is not `+
			`searched, so set "path" to a smaller page`,
			maxText>>20, u.Regex.V)
	case strings.HasPrefix(u.Regex.V, "^"):
		// keepalived restarts its search at every read, where ^ matches again.
		lines := *u
		lines.Options = append(slices.Clip(u.Options), "multiline")
		if found, _ := match(&lines, string(b.text), m.limit); found {
			return fmt.Sprintf("regex %q does not match at the start of the page, but matches a later "+
				"line; add regex_options multiline", u.Regex.V)
		}
	}
	return fmt.Sprintf("the page does not match regex %q", u.Regex.V)
}

// Digest fetches the first url of an HTTP_GET or SSL_GET, whatever its status, and returns the value for a digest
// line. That is the value of keepalived's genhash if genhash can read the response.
func Digest(ctx context.Context, c *config.Check) (digest string, status int, err error) {
	err = get(ctx, c, c.HTTP.URLs[0], true, func(resp *response) error {
		status = resp.status
		err := resp.readBody(math.MaxInt64)
		if err == nil {
			digest = resp.decoded.digest()
		}
		if raw := resp.raw; raw != nil && !broken(c, err) {
			limit := limitError("")
			if raw.found() && raw.size >= raw.hashed {
				digest = raw.digest()
			} else if end := resp.drain(); raw.found() && !broken(c, end) && !errors.As(end, &limit) {
				digest = raw.digest()
			}
		}
		if digest != "" {
			return nil
		}
		return err
	})
	if err != nil {
		err = errors.New(words(ctx, err, c))
	}
	return digest, status, err
}
