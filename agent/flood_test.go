package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/api"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// flood keeps n connections to an address open until the context ends, each begun by begin, and
// replaces at once what the other side closes, with a pause between two.
func flood(ctx context.Context, addr string, n int, pause time.Duration, begin func(net.Conn)) {
	slots := make(chan struct{}, n)
	var wg sync.WaitGroup
	defer wg.Wait()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case slots <- struct{}{}:
		}
		wg.Go(func() {
			defer func() { <-slots }()
			c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr)
			if err != nil {
				return
			}
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			defer func() { _ = c.Close() }()
			begin(c)
			_, _ = io.Copy(io.Discard, c)
		})
		time.Sleep(pause)
	}
}

// Outsiders hold silent connections and half-sent requests open on every director, from the address
// that the members have. The cluster restarts its leader, elects another, commits, and lets a host
// with a token join meanwhile.
func TestFlood(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 3)
	tok, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for _, m := range ms {
		cfg := keyless(t, m)
		wg.Go(func() { flood(ctx, m.addr, 2*inbound.MaxFromAddress, 5*time.Millisecond, func(net.Conn) {}) })
		wg.Go(func() {
			flood(ctx, m.addr, inbound.MaxFromAddress/2, 40*time.Millisecond, func(c net.Conn) {
				_, _ = io.WriteString(tls.Client(c, cfg),
					"POST /api/v1/join HTTP/1.1\r\nHost: d1\r\nX-Half: ")
			})
		})
	}
	time.Sleep(time.Second) // enough to fill every bound
	through, tries := 0, 30
	d1, err := identity.LoadIdentity(ms[0].dir)
	if err != nil {
		t.Fatal(err)
	}
	for range tries {
		if _, err := (intruder{d1}).client(ms[1]).Node(t.Context()); err == nil {
			through++
		}
		time.Sleep(30 * time.Millisecond)
	}
	if through < tries*2/3 {
		t.Errorf("%d of %d requests of a member got through", through, tries)
	}
	var leader *member
	poll.Eventually(t, "a leader", func() error {
		for _, m := range ms {
			if st, err := m.Node(t.Context()); err == nil && st.Store.Leader == st.Store.Self.ID &&
				st.Store.HasQuorum {
				leader = m
				return nil
			}
		}
		return errors.New("none")
	})
	leader.stop()
	back := startMember(t, nil, leader.dir, nil)
	voters(t, back, 3)
	poll.Eventually(t, "a push", func() error {
		_, _, err := back.push(t, request("a", "10.0.0.100"))
		return err
	})
	o := enroll.JoinOptions{Token: tok.Token, Name: "d4", Address: freeAddress(t),
		StateDir: filepath.Join(t.TempDir(), "d4"),
		Now:      time.Now, Timeout: 20 * time.Second}
	if _, err := enroll.Join(t.Context(), o); err != nil {
		t.Errorf("join during the flood: %v", err)
	}
}

// counted is an endless body that knows how much of it was taken.
type counted struct{ n atomic.Int64 }

func (c *counted) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 'x'
	}
	c.n.Add(int64(len(b)))
	return len(b), nil
}

// Of a stranger's request nothing is read that a join does not need.
func TestBigJoin(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 1)
	body := &counted{}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: keyless(t, ms[0])}}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+ms[0].addr+"/api/v1/join",
		io.MultiReader(strings.NewReader(`{"name":"`), io.LimitReader(body, 256<<20)))
	if err != nil {
		t.Fatal(err)
	}
	res, err := client.Do(req)
	if err == nil {
		defer res.Body.Close()
		if e := api.AsError(api.ReadError(res)); e.Code != api.CodeUsage ||
			!strings.Contains(e.Message, "larger than 2048 bytes") {
			t.Errorf("got %v", e)
		}
	}
	if n := body.n.Load(); n > 32<<20 { // what the buffers of two sockets take
		t.Errorf("%d bytes were taken", n)
	}
}

// What a member sends is held in memory for so many requests at once and no more; others are not
// held up by it.
func TestBodiesOfAMember(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 3)
	var held []net.Conn
	check := func(by *member) error {
		id, err := identity.LoadIdentity(by.dir)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = intruder{id}.client(ms[0]).Check(ctx,
			api.CheckRequest{Main: "k.conf", Files: conf("10.0.0.100")})
		return err
	}
	d2, err := identity.LoadIdentity(ms[1].dir)
	if err != nil {
		t.Fatal(err)
	}
	for range inbound.MaxBodies {
		c := intruder{d2}.dial(t, ms[0], identity.ProtoHTTP)
		if _, err := io.WriteString(c,
			"POST /api/v1/check HTTP/1.1\r\nHost: d1\r\nContent-Length: 16000000\r\n\r\n{"); err != nil {
			t.Fatal(err)
		}
		held = append(held, c)
	}
	poll.Eventually(t, "d2 has to wait", func() error {
		if err := check(ms[1]); api.AsError(err) == nil || api.AsError(err).Code != api.CodeTimeout {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	poll.Eventually(t, "d3 is heard", func() error { return check(ms[2]) })
	for _, c := range held {
		_ = c.Close()
	}
	poll.Eventually(t, "d2 is heard again", func() error { return check(ms[1]) })
}
