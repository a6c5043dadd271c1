package api

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/cluster"
	"quorate/internal/program/control"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// DefaultSocket is where clusterd listens for clusterctl on the same host.
const DefaultSocket = "/run/quorate/ctl.sock"

// Client calls the API of one member. Its methods return an *Error for everything an API can
// answer.
type Client struct {
	base string
	http *http.Client
	what string // for texts
	// member is who is called, of whose answers nothing is believed without need; empty: the
	// clusterd of this host.
	member string
	// socket is the path of the control socket; empty: another member is called.
	socket string
}

// NewClient talks to the clusterd whose control socket is at path.
func NewClient(path string) *Client {
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}
	return &Client{base: "http://clusterd", http: &http.Client{Transport: tr}, what: "clusterd at " + path,
		socket: path}
}

// NewMemberClient talks to another member. rt leads to it and nobody else.
func NewMemberClient(m cluster.Member, rt http.RoundTripper) *Client {
	return &Client{base: "https://" + m.Address, http: &http.Client{Transport: answers{rt, m.Name}},
		what: m.Name + " at " + m.Address, member: m.Name}
}

// NewRemoteClient talks to a cluster from elsewhere. rt leads to a director that holds its key.
func NewRemoteClient(what string, rt http.RoundTripper) *Client {
	return &Client{base: "https://director", http: &http.Client{Transport: rt}, what: what}
}

// Close ends idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// do sends a request and returns the answer if it is a good one; the caller closes its body.
func (c *Client) do(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var rd io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		rd = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, rd)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	res, err := c.http.Do(req)
	if err != nil {
		return nil, c.explain(err)
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		var a control.Standalone
		if res.StatusCode == http.StatusMisdirectedRequest && c.socket != "" &&
			json.NewDecoder(io.LimitReader(res.Body, MaxBody)).Decode(&a) == nil {
			return nil, errAlone(a)
		}
		return nil, c.ofMember(ReadError(res))
	}
	return res, nil
}

// ofMember names the member that reported a lack of quorum, because the caller may have one. The code
// covers more than a missing leader (etcd, a refused removal), so the message and the hint are kept.
func (c *Client) ofMember(err error) error {
	if e := AsError(err); c.member != "" && e.Code == CodeNoQuorum {
		e.Message = c.member + " reports: " + e.Message
		e.Hint = cmp.Or(e.Hint,
			"the other members may still have cluster quorum; run clusterctl status, then try again")
		return e
	}
	return err
}

// explain says in an operator's words why a call did not get through.
func (c *Client) explain(err error) error {
	var e *Error
	var ue *url.Error
	if errors.As(err, &e) {
		return e
	}
	if errors.As(err, &ue) {
		err = ue.Err
	}
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		host := cmp.Or(c.member, "the director")
		if c.socket != "" {
			host = "this host"
		}
		return Errorf(CodeTimeout, "%s has not answered in time", c.what).Because(problem.TimedOut).
			WithHint("clusterd may be hung: on %s, run clusterctl doctor. If it is only slow, try again with "+
				"a larger --timeout", host)
	case strings.HasPrefix(c.base, "https:") && c.member == "":
		return Errorf(CodeUnreachable, "cannot reach any director of %s: %v", c.what, err).
			WithHint("check that this host can reach the directors' cluster port (TCP); if the cluster was " +
				"restored at other addresses, ask an admin for a new context file")
	case strings.HasPrefix(c.base, "https:"): // another member, not the socket of this host
		return Errorf(CodeUnreachable, "%s does not answer: %v", c.what, err).Because(dialFailure(err)).
			WithHint("check that clusterd is running on that member, and that the cluster port (TCP) " +
				"is open between the members")
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ECONNREFUSED):
		if pid, file, _ := control.ReadLock(filepath.Dir(c.socket)); file != "" {
			return errAlone(control.Standalone{PID: pid, File: file})
		}
		return Errorf(CodeUnreachable, "%s does not answer: %v", c.what, err).
			WithHint("check that clusterd is running on this host: systemctl status clusterd. On a new " +
				"host, first run clusterctl init or clusterctl join. For a different socket path, use " +
				"--socket or QUORATE_SOCKET")
	case errors.Is(err, fs.ErrPermission):
		return Errorf(CodeUnreachable, "%s: %v", c.what,
			err).WithHint("run as root or as a member of the group that owns the socket")
	}
	return Errorf(CodeUnreachable, "%s: %v", c.what, err)
}

func dialFailure(err error) problem.Failure {
	switch {
	case errors.Is(err, unix.ECONNREFUSED):
		return problem.NotListening
	case errors.Is(err, unix.EHOSTUNREACH):
		return problem.NoHost
	case errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EADDRNOTAVAIL):
		return problem.NoRouteHere
	case errors.Is(err, ErrNotUpgraded):
		return problem.NotUpgraded
	}
	return ""
}

// StateDirInUse is the state directory of the clusterd that has its control socket at that path, or
// will have it once its host is a member. It is empty if none runs, and for one that runs without a
// cluster.
func StateDirInUse(socket string) string {
	_, file, stateDir := control.ReadLock(filepath.Dir(socket))
	if file != "" {
		return ""
	}
	return stateDir
}

// Call sends body, if there is one, and reads the answer into to, if that is not nil.
func (c *Client) Call(ctx context.Context, method, path string, body, to any) error {
	res, err := c.do(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if err := json.NewDecoder(io.LimitReader(res.Body, maxAnswer)).Decode(to); err != nil {
		if ctx.Err() != nil {
			return c.explain(ctx.Err())
		}
		return fmt.Errorf("cannot read the response from %s for %s: %w", c.what, path, err)
	}
	if c.member != "" {
		attribute(to, c.member)
	}
	return nil
}

// maxAnswer bounds an answer: the status of a hundred directors with a thousand services each.
const maxAnswer = 256 << 20

// call is Call with a typed response.
func call[T any](ctx context.Context, c *Client, method, path string, body any) (T, error) {
	var v T
	err := c.Call(ctx, method, path, body, &v)
	return v, err
}

func get[T any](ctx context.Context, c *Client, path string) (T, error) {
	return call[T](ctx, c, http.MethodGet, path, nil)
}

// Node is the member's own view of itself.
func (c *Client) Node(ctx context.Context) (*NodeStatus, error) {
	v := &NodeStatus{} // also if it answers null
	if err := c.Call(ctx, http.MethodGet, nodePath, nil, v); err != nil {
		return nil, err
	}
	return v, nil
}

// Generations lists what was pushed, newest first.
func (c *Client) Generations(ctx context.Context) ([]GenerationInfo, error) {
	return get[[]GenerationInfo](ctx, c, "/api/v1/generations")
}

// Keep is how much of the history stays.
func (c *Client) Keep(ctx context.Context) (cluster.Keep, error) {
	return get[cluster.Keep](ctx, c, historyPath)
}

// SetKeep changes that.
func (c *Client) SetKeep(ctx context.Context, k cluster.Keep) error {
	return c.Call(ctx, http.MethodPost, historyPath, k, &k)
}

const historyPath = "/api/v1/history"

// Generation is one with its files; 0 asks for the active one.
func (c *Client) Generation(ctx context.Context, n int64) (Generation, error) {
	word := fmt.Sprint(n)
	if n == 0 {
		word = "active"
	}
	return get[Generation](ctx, c, "/api/v1/generations/"+word)
}

// Tokens lists the join tokens.
func (c *Client) Tokens(ctx context.Context) ([]TokenRecord, error) {
	return get[[]TokenRecord](ctx, c, "/api/v1/tokens")
}

// CreateToken makes a join token.
func (c *Client) CreateToken(ctx context.Context, r TokenRequest) (CreatedToken, error) {
	return call[CreatedToken](ctx, c, http.MethodPost, "/api/v1/tokens", r)
}

// RevokeToken removes the token whose hash begins with prefix and returns its whole hash.
func (c *Client) RevokeToken(ctx context.Context, prefix string) (string, error) {
	t, err := call[map[string]string](ctx, c, http.MethodDelete, "/api/v1/tokens/"+url.PathEscape(prefix), nil)
	return t["revoked"], err
}

// RemoveMember takes a member out of the cluster.
func (c *Client) RemoveMember(ctx context.Context, name string) (cluster.Member, error) {
	return call[cluster.Member](ctx, c, http.MethodDelete, "/api/v1/members/"+url.PathEscape(name), nil)
}

// SetAddress has a member reached at another address, now or once its host has that.
func (c *Client) SetAddress(ctx context.Context, name, address string) (AddressResult, error) {
	return call[AddressResult](ctx, c, http.MethodPost, "/api/v1/members/"+url.PathEscape(name)+"/address",
		AddressRequest{address})
}

// RekeyMember has a director replace its key.
func (c *Client) RekeyMember(ctx context.Context, name string) (RekeyResult, error) {
	return call[RekeyResult](ctx, c, http.MethodPost, "/api/v1/members/"+url.PathEscape(name)+"/key", nil)
}

// Snapshot is everything that the cluster's store holds, as package agent/backup reads it. The
// caller closes it.
func (c *Client) Snapshot(ctx context.Context) (io.ReadCloser, error) {
	res, err := c.do(ctx, http.MethodGet, "/api/v1/snapshot", nil)
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}

// Order says something of a real server to all directors, and returns which it is about, as
// "SERVICE > SERVER".
func (c *Client) Order(ctx context.Context, o node.ServerOrder) (covered []string, err error) {
	return call[[]string](ctx, c, http.MethodPost, "/api/v1/orders", o)
}

// Recover makes the director that is asked the only member of its cluster; lost names all others.
// Unless sure it only says what it knows of them.
func (c *Client) Recover(ctx context.Context, lost []string, sure bool) (*RecoverResult, error) {
	v := &RecoverResult{}
	err := c.Call(ctx, http.MethodPost, "/api/v1/recover", RecoverRequest{Lost: lost, Sure: sure}, v)
	return v, err
}

// sendable refuses files that JSON would silently change, such as those that are not UTF-8, and
// packs large ones.
func sendable(main string, files map[string]string) (packed []byte, err error) {
	g := cluster.Generation{Number: 1, Main: main, Files: files}
	if err := g.Seal(); err != nil {
		return nil, Errorf(CodeInvalid, "%s", strings.TrimPrefix(err.Error(), "generation 1: "))
	}
	packed = Bundle(g)
	return packed, checkSize(&g, packed)
}

// Check asks for the member's opinion of a configuration.
func (c *Client) Check(ctx context.Context, r CheckRequest) (*CheckResult, error) {
	if r.Packed == nil {
		if _, err := sendable(r.Main, r.Files); err != nil {
			return nil, err
		}
	}
	v := &CheckResult{}
	err := c.Call(ctx, http.MethodPost, "/api/v1/check", r, v)
	return v, err
}

// Push sends a configuration, waits for the rollout and returns its last event. It passes the earlier
// events to progress, unless that is nil. A push that fails after it began returns an *Error.
func (c *Client) Push(ctx context.Context, r PushRequest, progress func(PushEvent)) (PushEvent, error) {
	if r.Again > 0 || r.Adopt {
		r.Main, r.Files = "", nil
	} else {
		var err error
		if r.Packed, err = sendable(r.Main, r.Files); err != nil {
			return PushEvent{}, err
		}
		if r.Packed != nil {
			r.Files = nil
		}
	}
	res, err := c.do(ctx, http.MethodPost, "/api/v1/push", r)
	if err != nil {
		return PushEvent{}, err
	}
	defer res.Body.Close()
	sc := bufio.NewScanner(res.Body)
	sc.Buffer(make([]byte, 64<<10), MaxBody)
	for sc.Scan() {
		var e PushEvent
		if err := json.Unmarshal(sc.Bytes(), &e); err != nil {
			return e, fmt.Errorf("cannot read the push response from %s: %w", c.what, err)
		}
		switch e.Step {
		case "done":
			return e, nil
		case "failed":
			return e, e.Error
		}
		if progress != nil {
			progress(e)
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return PushEvent{}, ctx.Err()
	}
	return PushEvent{}, Errorf(CodeUnreachable, "lost the connection to %s during the push (%v)", c.what,
		cmp.Or(ctx.Err(), sc.Err(), io.ErrUnexpectedEOF)).
		WithHint("the push may have been committed; to resume the same attempt, repeat the command with "+
			"--id %s", r.ID)
}

// Confirm has a generation stay that waits for it; 0: whichever does.
func (c *Client) Confirm(ctx context.Context, generation int64) (ConfirmRequest, error) {
	return call[ConfirmRequest](ctx, c, http.MethodPost, "/api/v1/confirm", ConfirmRequest{Generation: generation})
}

// MaxBody bounds what is read of a request or an answer: a configuration of a thousand services is
// about a megabyte.
const MaxBody = 16 << 20

// ReadError reads the Error that an answer other than 200 carries.
func ReadError(res *http.Response) error {
	b, err := io.ReadAll(io.LimitReader(res.Body, MaxBody))
	if err != nil {
		return err
	}
	e := &Error{}
	if json.Unmarshal(b, e) != nil || e.Message == "" {
		return Errorf(CodeInternal, "%s returned HTTP %s: %.200q", res.Request.URL.Host, res.Status, b)
	}
	return e
}
