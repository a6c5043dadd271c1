package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/base/pulse"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

func identityOf(t *testing.T, m *member) *identity.Identity {
	t.Helper()
	id, err := identity.LoadIdentity(m.dir)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// Each director gets another key, whoever leads, and the cluster goes on. Whoever has copied the
// old one gets nothing any more, nor does a key that he signs with it.
func TestRekey(t *testing.T) {
	t.Parallel()
	t.Run("raft", func(t *testing.T) { t.Parallel(); testRekey(t, realCluster(t, 3)) })
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		e := etcdtest.Start(t, etcdtest.Config{Members: 1, Prefix: "/quorate/"})
		testRekey(t, storedCluster(t, 3, onEtcd(e)))
	})
}

// keepUnconfirmed treats m's store as just opened for as long as it lists the key of was. m then
// accepts that key until it next confirms the member list, up to a second after the key was replaced.
func keepUnconfirmed(t *testing.T, m *member, was cluster.Member) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for pulse.Sleep(ctx, 10*time.Millisecond) {
			if now, _ := m.server.self.Trust.Member(was.ID); now.Key != was.Key {
				return
			}
			m.server.self.Trust.Reopen()
		}
	})
	return func() { cancel(); wg.Wait() }
}

func testRekey(t *testing.T, ms []*member) {
	tok, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range ms {
		settled(t, ms...) // the previous round may have caused an election
		old := intruder{identityOf(t, m)}
		elsewhere := *old.id
		elsewhere.Dir = t.TempDir()
		forged, err := elsewhere.Rekey()
		if err != nil {
			t.Fatal(err)
		}
		on := ms[(i+1)%3]
		poll.Eventually(t, "the old key is good on "+on.name,
			func() error { return second(old.client(on).Node(t.Context())) })
		open := old.idle(t, on)
		stop := keepUnconfirmed(t, on, old.id.Self())
		res, err := on.RekeyMember(t.Context(), m.name)
		stop()
		if err != nil || !res.Known || len(res.Behind) > 0 || res.Key == old.id.Self().Key {
			t.Fatalf("%s: %+v, %v", m.name, res, err)
		}
		for _, to := range ms {
			if to == m {
				continue
			}
			for what, thief := range map[string]intruder{"old": old, "forged": {forged}} {
				if e := api.AsError(second(thief.client(to).Node(t.Context()))); e == nil ||
					e.Code != api.CodeDenied {
					t.Errorf("%s key of %s on %s: %v", what, m.name, to.name, e)
				}
			}
		}
		if err := closedSoon(open); err != nil {
			t.Errorf("a connection with the old key of %s: %v", m.name, err)
		}
	}
	if _, err := enroll.Join(t.Context(), joinOptions(t, nil, tok.Token, "d9")); api.AsError(err) == nil {
		t.Error("a token that names the old keys is good still")
	}
	poll.Eventually(t, "push", func() error { _, _, err := ms[1].push(t, request("a", "10.0.0.100")); return err })
	runs(t, ms, 1)
	for i, m := range ms {
		m.stop()
		ms[i] = startMember(t, nil, m.dir, nil)
	}
	poll.Eventually(t, "push after a restart", func() error {
		_, _, err := ms[2].push(t, request("b", "10.0.0.101"))
		return err
	})
	runs(t, ms, 2)
}

// A director that dies after its new key is on the disk, and before anybody else knows it, comes
// back. So does one that was off while all others got other keys.
func TestRekeyMissed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 3)
	ms[1].stop()
	if _, err := identityOf(t, ms[1]).Rekey(); err != nil {
		t.Fatal(err)
	}
	ms[2].stop()
	ms[1] = startMember(t, nil, ms[1].dir, nil) // d1 alone cannot learn of the key from others
	poll.Eventually(t, "d1 has the new key of d2", func() error {
		now, err := ms[0].Node(t.Context())
		if err != nil || !slices.Contains(now.Store.Members, identityOf(t, ms[1]).Self()) {
			return fmt.Errorf("%+v %w", now, err)
		}
		return nil
	})
	for _, m := range ms[:2] {
		for range 2 {
			settled(t, ms[:2]...)
			if res, err := ms[0].RekeyMember(t.Context(), m.name); err != nil || !res.Known ||
				!slices.Equal(res.Behind, []string{"d3"}) {
				t.Fatalf("%s: %+v, %v", m.name, res, err)
			}
		}
	}
	ms[2] = startMember(t, nil, ms[2].dir, nil)
	voters(t, ms[2], 3)
	poll.Eventually(t, "push from d3", func() error {
		_, _, err := ms[2].push(t, request("a", "10.0.0.100"))
		return err
	})
	runs(t, ms, 1)

	ms[0].stop()
	ms[1].stop()
	losesQuorum(t, ms[2])
	before := identityOf(t, ms[2]).Self().Key
	if _, err := ms[2].RekeyMember(t.Context(), "d3"); api.AsError(err) == nil ||
		api.AsError(err).Code != api.CodeNoQuorum || identityOf(t, ms[2]).Self().Key != before {
		t.Errorf("without a quorum: %v", err)
	}
	if _, err := ms[2].RekeyMember(t.Context(), "d1"); err == nil ||
		!strings.Contains(err.Error(), "must be running to generate its new key") {
		t.Errorf("of a director that is off: %v", err)
	}
}

// The key from before is deleted a minute after it was replaced.
func TestFormerKeyIsDeleted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir() + "/d1"
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t), StateDir: dir,
		Now: time.Now()}); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	d1 := startMember(t, nil, dir, func(c *Config, _ *member) {
		c.Now = func() time.Time { return start.Add(60 * time.Since(start)) }
	})
	if res, err := d1.RekeyMember(t.Context(), "d1"); err != nil || !res.Known {
		t.Fatalf("%+v, %v", res, err)
	}
	poll.Eventually(t, "it is gone", func() error {
		if id := identityOf(t, d1); len(id.Former) > 0 {
			return fmt.Errorf("%d keys from before", len(id.Former))
		}
		return nil
	})
}
