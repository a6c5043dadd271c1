package identity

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
)

const (
	rollCall  = time.Minute            // between two questions who belongs to the cluster
	othersToo = 500 * time.Millisecond // for their answers, from the first one on
)

// Client asks the directors, one after the other until one answers.
func (c *Context) Client() (*api.Client, error) {
	cert, err := c.Certificate()
	if err != nil {
		return nil, err
	}
	d := &directors{context: c}
	for _, m := range c.Members {
		w := &way{member: m}
		w.key.Store(&m.Key)
		cfg := ClientTLS(cert, m.Key, ProtoHTTP, func() error {
			return fmt.Errorf("the host at %s %w %s", m.Address, errWrongKey, m.Name)
		})
		w.Transport = &http.Transport{DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			limit, _ := ctx.Value(patience{}).(time.Duration)
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", m.Address)
			if err != nil {
				return nil, &unreachable{m, err}
			}
			if k, ok := PeerKey(conn.(*tls.Conn).ConnectionState()); ok {
				w.key.Store(&k)
			}
			return conn, nil
		}}
		d.ways = append(d.ways, w)
	}
	return api.NewRemoteClient("cluster "+c.Cluster.Name, d), nil
}

// errWrongKey marks a host that answered with a key that the context file does not list.
var errWrongKey = errors.New(api.WrongKey)

// patience is how long a connection may take to be made.
type patience struct{}

type unreachable struct {
	member cluster.Member
	err    error
}

func (u *unreachable) Error() string {
	return fmt.Sprintf("%s at %s: %v", u.member.Name, u.member.Address, u.err)
}

// directors sends a request to the first director that answers it.
type directors struct {
	context *Context
	ways    []*way
	last    atomic.Int32 // who has answered before

	mu    sync.Mutex
	asked time.Time // who belongs to the cluster
}

// way leads to a director of the file.
type way struct {
	*http.Transport
	member cluster.Member
	key    atomic.Pointer[cluster.Key] // that it has shown, which may be newer than the file's
	out    atomic.Bool                 // the others do not name it
}

// among says whether a list of members has this director, with the key that it holds.
func (w *way) among(ms []cluster.Member) bool {
	return slices.ContainsFunc(ms, func(m cluster.Member) bool { return m.ID == w.member.ID && m.Key == *w.key.Load() })
}

// members asks a director who belongs to the cluster; nil: it has not answered, or its version does
// not tell.
func (w *way) members(ctx context.Context) []cluster.Member {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://director/api/v1/me", nil)
	if err != nil {
		return nil
	}
	res, err := w.RoundTrip(req)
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

// callRoll asks all directors who belongs to the cluster. The file may name one that was removed
// since, perhaps because somebody has taken it over. That one would say what he likes, and take
// what is pushed: it gets nothing when more of the others leave it out than name it.
func (d *directors) callRoll(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.asked) < rollCall {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, patience{}, time.Second))
	defer cancel()
	type answer struct {
		by      int
		members []cluster.Member
	}
	answers := make(chan answer, len(d.ways))
	for i, w := range d.ways {
		go func() { answers <- answer{i, w.members(ctx)} }()
	}
	said := map[int][]cluster.Member{}
	limit := time.After(time.Second + othersToo)
	for n := 0; n < len(d.ways) && !d.agree(said); n++ {
		select {
		case a := <-answers:
			if len(a.members) == 0 {
				continue
			}
			if len(said) == 0 {
				limit = time.After(othersToo)
			}
			said[a.by] = a.members
		case <-limit:
			n = len(d.ways)
		}
	}
	return d.judge(said)
}

// agree says whether more than half of the directors have answered, and name each other.
func (d *directors) agree(said map[int][]cluster.Member) bool {
	for i := range said {
		for _, ms := range said {
			if !d.ways[i].among(ms) {
				return false
			}
		}
	}
	return 2*len(said) > len(d.ways)
}

// judge leaves out whom the others do not name, and brings the file up to date.
func (d *directors) judge(said map[int][]cluster.Member) error {
	if len(said) == 0 {
		return nil // a request will say why
	}
	first := -1
	for k := range d.ways {
		i := (k + int(d.last.Load())) % len(d.ways)
		named := 0
		for by, ms := range said {
			switch {
			case by == i:
			case d.ways[i].among(ms):
				named++
			default:
				named--
			}
		}
		d.ways[i].out.Store(named < 0)
		if named >= 0 && said[i] != nil && first < 0 {
			first = i
		}
	}
	if first < 0 {
		var names []string
		for i := range said {
			names = append(names, d.ways[i].member.Name)
		}
		slices.Sort(names)
		return api.Errorf(api.CodeConflict, "%s each report that the other is not a cluster member",
			strings.Join(names, " and ")).
			WithHint("a removed director may be compromised: run clusterctl member list on each of these "+
				"hosts to find out which was removed, then delete that director from %s",
				d.context.path)
	}
	d.last.Store(int32(first))
	d.asked = time.Now()
	d.context.update(said[first])
	return nil
}

// update puts the directors that there are now into the file.
func (c *Context) update(now []cluster.Member) {
	if c.path == "" || slices.Equal(now, c.Members) {
		return
	}
	saved, err := LoadContext(c.path) // it may have got another key
	if err != nil || slices.Equal(now, saved.Members) {
		return
	}
	saved.Members = now
	_ = saved.Save(c.path) // the old one does, while one of its directors lives
}

// RoundTrip implements http.RoundTripper. A director that cannot be reached, or takes the user for
// a stranger, has done nothing: the next one is asked. That may be one that was removed, or cannot
// read its store.
func (d *directors) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := d.callRoll(req.Context()); err != nil {
		return nil, err
	}
	var errs []error
	var refused *http.Response
	for _, limit := range []time.Duration{time.Second, 5 * time.Second} {
		errs = nil
		for k := range d.ways {
			k = (k + int(d.last.Load())) % len(d.ways)
			if d.ways[k].out.Load() {
				continue
			}
			r := req.Clone(context.WithValue(req.Context(), patience{}, limit))
			if req.GetBody != nil {
				r.Body, _ = req.GetBody()
			}
			res, err := d.ways[k].RoundTrip(r)
			var none *unreachable
			switch {
			case errors.As(err, &none) && req.Context().Err() == nil:
				errs = append(errs, err)
			case err != nil:
				return nil, err
			case isStranger(res):
				if refused != nil {
					_ = refused.Body.Close()
				}
				refused = res
			default:
				if refused != nil {
					_ = refused.Body.Close()
				}
				d.last.Store(int32(k))
				return res, nil
			}
		}
		if refused != nil {
			return refused, nil
		}
	}
	return nil, d.noneReached(errs)
}

// noneReached returns the error for a request that no director took. errs has one error per director.
func (d *directors) noneReached(errs []error) error {
	if !slices.ContainsFunc(errs, func(err error) bool {
		var u *unreachable
		return errors.As(err, &u) && errors.Is(u.err, errWrongKey)
	}) {
		return errors.Join(errs...)
	}
	return api.Errorf(api.CodeUnreachable, "cannot reach any director of cluster %s: %v",
		d.context.Cluster.Name, errors.Join(errs...)).
		WithHint("the cluster may have been restored from a backup, or the director or its key replaced. If so, "+
			"an admin issues a new context file on a director: clusterctl user remove %[1]s; clusterctl user "+
			"add %[1]s --role ROLE. If not, another host has taken the director's address",
			shellescape.Quote(d.context.User))
}

// isStranger says whether a director does not know the key, and leaves the answer readable.
func isStranger(res *http.Response) bool {
	if res.StatusCode != http.StatusForbidden {
		return false
	}
	b, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	_ = res.Body.Close()
	res.Body = io.NopCloser(bytes.NewReader(b))
	return bytes.Contains(b, []byte(api.NotMember))
}

// CloseIdleConnections is for http.Client.
func (d *directors) CloseIdleConnections() {
	for _, w := range d.ways {
		w.CloseIdleConnections()
	}
}
