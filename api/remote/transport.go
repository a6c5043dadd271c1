package remote

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

const (
	pollInterval = time.Minute            // between two polls of the member list
	pollGrace    = 500 * time.Millisecond // for further replies after the first
)

// Client returns a client that tries the directors in turn until one answers. It rewrites the
// context file when the member list changes.
func (c *Context) Client() (*api.Client, error) {
	cert, err := c.Certificate()
	if err != nil {
		return nil, err
	}
	t := &transport{context: c}
	for _, m := range c.Members {
		e := &endpoint{member: m}
		e.key.Store(&m.Key)
		cfg := memberkey.ClientTLS(cert, m.Key, memberkey.ProtoHTTP, func() error {
			return fmt.Errorf("the host at %s %w %s", m.Address, errWrongKey, m.Name)
		})
		e.Transport = &http.Transport{DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			limit, _ := ctx.Value(dialTimeout{}).(time.Duration)
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", m.Address)
			if err != nil {
				return nil, &unreachable{m, err}
			}
			if k, ok := memberkey.PeerKey(conn.(*tls.Conn).ConnectionState()); ok {
				e.key.Store(&k)
			}
			return conn, nil
		}}
		t.endpoints = append(t.endpoints, e)
	}
	return api.NewRemoteClient("cluster "+c.Cluster.Name, t), nil
}

// errWrongKey marks a host that answered with a key that the context file does not list.
var errWrongKey = errors.New(api.WrongKey)

// dialTimeout is the context key of the time limit for connecting.
type dialTimeout struct{}

type unreachable struct {
	member cluster.Member
	err    error
}

func (u *unreachable) Error() string {
	return fmt.Sprintf("%s at %s: %v", u.member.Name, u.member.Address, u.err)
}

// transport sends a request to the first director that answers it.
type transport struct {
	context   *Context
	endpoints []*endpoint
	last      atomic.Int32 // index of the endpoint that answered last

	mu     sync.Mutex
	polled time.Time // when the member list was last polled
}

// endpoint is the connection pool for one director of the context file.
type endpoint struct {
	*http.Transport
	member  cluster.Member
	key     atomic.Pointer[cluster.Key] // as presented, which may be newer than the file's
	removed atomic.Bool                 // according to the other directors
}

// listedIn reports whether ms contains this director with the key that it presented.
func (e *endpoint) listedIn(ms []cluster.Member) bool {
	return slices.ContainsFunc(ms, func(m cluster.Member) bool { return m.ID == e.member.ID && m.Key == *e.key.Load() })
}

// members returns the director's member list, or nil if it does not answer or is too old to have one.
func (e *endpoint) members(ctx context.Context) []cluster.Member {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://director/api/v1/me", nil)
	if err != nil {
		return nil
	}
	res, err := e.RoundTrip(req)
	if err != nil {
		return nil
	}
	defer func() { _ = res.Body.Close() }()
	var me api.Me
	b, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err != nil || res.StatusCode != http.StatusOK || json.Unmarshal(b, &me) != nil {
		return nil
	}
	return me.Members
}

// pollMembers asks all directors for the member list. The file may list a director that was removed
// since, perhaps because it was compromised. Such a director could forge responses and read pushed
// files, so it gets no requests if more of the others omit it than list it.
func (t *transport) pollMembers(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.polled) < pollInterval {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, dialTimeout{}, time.Second))
	defer cancel()
	type answer struct {
		by      int
		members []cluster.Member
	}
	answers := make(chan answer, len(t.endpoints))
	for i, e := range t.endpoints {
		go func() { answers <- answer{i, e.members(ctx)} }()
	}
	lists := map[int][]cluster.Member{}
	limit := time.After(time.Second + pollGrace)
	for n := 0; n < len(t.endpoints) && !t.agree(lists); n++ {
		select {
		case a := <-answers:
			if len(a.members) == 0 {
				continue
			}
			if len(lists) == 0 {
				limit = time.After(pollGrace)
			}
			lists[a.by] = a.members
		case <-limit:
			n = len(t.endpoints)
		}
	}
	return t.excludeRemoved(lists)
}

// agree reports whether a majority of the directors have answered and list each other.
func (t *transport) agree(lists map[int][]cluster.Member) bool {
	for i := range lists {
		for _, ms := range lists {
			if !t.endpoints[i].listedIn(ms) {
				return false
			}
		}
	}
	return 2*len(lists) > len(t.endpoints)
}

// excludeRemoved marks the directors that the others do not list, and updates the file.
func (t *transport) excludeRemoved(lists map[int][]cluster.Member) error {
	if len(lists) == 0 {
		return nil // the request itself will report the error
	}
	first := -1
	for k := range t.endpoints {
		i := (k + int(t.last.Load())) % len(t.endpoints)
		votes := 0
		for by, ms := range lists {
			switch {
			case by == i:
			case t.endpoints[i].listedIn(ms):
				votes++
			default:
				votes--
			}
		}
		t.endpoints[i].removed.Store(votes < 0)
		if votes >= 0 && lists[i] != nil && first < 0 {
			first = i
		}
	}
	if first < 0 {
		var names []string
		for i := range lists {
			names = append(names, t.endpoints[i].member.Name)
		}
		slices.Sort(names)
		return api.Errorf(api.CodeConflict, "%s disagree: each says that the other is not a cluster member",
			strings.Join(names, " and ")).
			WithHint("one of them was removed and may be compromised. Log in to every cluster host and "+
				"compare the output of clusterctl member list to find out which. Then delete the removed "+
				"director's entry from the context file %s",
				t.context.path)
	}
	t.last.Store(int32(first))
	t.polled = time.Now()
	t.context.update(lists[first])
	return nil
}

// update saves the current member list in the file.
func (c *Context) update(members []cluster.Member) {
	if c.path == "" || slices.Equal(members, c.Members) {
		return
	}
	saved, err := LoadContext(c.path) // the file may have a new key by now
	if err != nil || slices.Equal(members, saved.Members) {
		return
	}
	saved.Members = members
	_ = saved.Save(c.path) // the old file works as long as one of its directors does
}

// RoundTrip implements http.RoundTripper. A director that is unreachable or rejects the key has not
// executed the request, so the next one is tried. A director rejects a valid key if it was removed
// or cannot read its store.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := t.pollMembers(req.Context()); err != nil {
		return nil, err
	}
	var errs []error
	var refused *http.Response
	for _, limit := range []time.Duration{time.Second, 5 * time.Second} {
		errs = nil
		for k := range t.endpoints {
			k = (k + int(t.last.Load())) % len(t.endpoints)
			if t.endpoints[k].removed.Load() {
				continue
			}
			r := req.Clone(context.WithValue(req.Context(), dialTimeout{}, limit))
			if req.GetBody != nil {
				r.Body, _ = req.GetBody()
			}
			res, err := t.endpoints[k].RoundTrip(r)
			var none *unreachable
			switch {
			case errors.As(err, &none) && req.Context().Err() == nil:
				errs = append(errs, err)
			case err != nil:
				return nil, err
			case rejectsKey(res):
				if refused != nil {
					_ = refused.Body.Close()
				}
				refused = res
			default:
				if refused != nil {
					_ = refused.Body.Close()
				}
				t.last.Store(int32(k))
				return res, nil
			}
		}
		if refused != nil {
			return refused, nil
		}
	}
	return nil, t.noneReached(errs)
}

// noneReached returns the error for a request that no director took. errs has one error per director.
func (t *transport) noneReached(errs []error) error {
	if !slices.ContainsFunc(errs, func(err error) bool {
		var u *unreachable
		return errors.As(err, &u) && errors.Is(u.err, errWrongKey)
	}) {
		return errors.Join(errs...)
	}
	return api.Errorf(api.CodeUnreachable, "cannot reach any director of cluster %s: %v",
		t.context.Cluster.Name, errors.Join(errs...)).
		WithHint("your context file is probably out of date, for example because a director was replaced "+
			"or the cluster was restored. To get a new file, ask an admin to run on a director: "+
			"clusterctl user remove %[1]s; clusterctl user add %[1]s --role ROLE. If the cluster has not "+
			"changed, check whether another host has taken a director's address",
			shellescape.Quote(t.context.User))
}

// rejectsKey reports whether the director does not know the user's key. The body stays readable.
func rejectsKey(res *http.Response) bool {
	if res.StatusCode != http.StatusForbidden {
		return false
	}
	b, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	_ = res.Body.Close()
	res.Body = io.NopCloser(bytes.NewReader(b))
	return bytes.Contains(b, []byte(api.NotMember))
}

// CloseIdleConnections is for http.Client.
func (t *transport) CloseIdleConnections() {
	for _, e := range t.endpoints {
		e.CloseIdleConnections()
	}
}
