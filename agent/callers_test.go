package agent

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/internal/harness/poll"
	"quorate/internal/program/memberkey"
)

// A removed member that is started again, or whoever has its key, shows in the log and in status,
// by name also after a restart.
func TestRemovedMemberCalls(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 2)
	d2, err := identity.LoadIdentity(ms[1].dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ms[0].RemoveMember(t.Context(), "d2"); err != nil {
		t.Fatal(err)
	}
	ms[1].stop()
	poll.Eventually(t, "the list is saved", func() error {
		if r, err := identity.LoadRoster(ms[0].dir); err != nil || len(r.Removed) != 1 {
			return fmt.Errorf("%+v %w", r, err)
		}
		return nil
	})
	ms[0].stop()
	var text syncText
	d1 := startMember(t, st, ms[0].dir, func(c *Config, _ *member) {
		c.Logger = slog.New(slog.NewTextHandler(&text, nil))
	})
	for range 25 {
		if _, err := (intruder{d2}).client(d1).Node(t.Context()); api.AsError(err) == nil ||
			api.AsError(err).Code != api.CodeDenied {
			t.Fatalf("got %v", err)
		}
	}
	const told = "d2 was removed from the cluster but keeps connecting"
	if n := strings.Count(text.String(), told); n != 1 || !strings.Contains(text.String(), "from=127.") {
		t.Errorf("%d lines:\n%s", n, text.String())
	}
	s, err := health.Of(t.Context(), d1.Client)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range s.Problems {
		if strings.Contains(p.Text, told+"; this director rejects the requests (from 127.") &&
			strings.HasPrefix(p.Todo, "stop clusterd on the removed host") {
			return
		}
	}
	t.Errorf("status says %+v", s.Problems)
}

// The first request with a key that no member has is in the log, whatever it asks for.
func TestStrangeRequest(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 1)
	dir := ms[0].dir
	ms[0].stop()
	var text syncText
	d1 := startMember(t, st, dir, func(c *Config, _ *member) {
		c.Logger = slog.New(slog.NewTextHandler(&text, nil))
	})
	key, err := memberkey.New()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := memberkey.Certificate(key, "x")
	if err != nil {
		t.Fatal(err)
	}
	id := &identity.Identity{ID: 7, Name: "x", Key: key, Cert: cert}
	if _, err := (intruder{id}).client(d1).Generations(t.Context()); api.AsError(err) == nil ||
		api.AsError(err).Code != api.CodeDenied {
		t.Fatalf("got %v", err)
	}
	if s := text.String(); strings.Count(s, "key is unknown") != 1 ||
		!strings.Contains(s, "GET /api/v1/generations") || !strings.Contains(s, "from=127.") {
		t.Errorf("the log says\n%s", s)
	}
}
