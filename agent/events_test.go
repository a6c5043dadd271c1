package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"quorate/api"
	"quorate/internal/harness/poll"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Any director tells what all of them remember, in the order in which it happened although a clock
// is wrong, and who is missing. A restart forgets nothing.
func TestEventsOfAll(t *testing.T) {
	st, ms := testCluster(t, 3)
	const wrong = 10 * time.Minute
	dir := ms[1].dir
	ms[1].stop()
	ms[1] = startMember(t, st, dir, func(c *Config, _ *member) {
		c.Now = func() time.Time { return time.Now().Add(wrong) }
	})
	start := time.Now()
	for k, m := range ms {
		at := start.Add(time.Duration(k) * 100 * time.Millisecond)
		if k == 1 {
			at = at.Add(wrong)
		}
		m.vrrp.out <- supervisor.Message{Kind: supervisor.KindEntry,
			Entry: &node.Entry{Time: at, Instance: "VI_1",
				Event: "vrrp.backup", From: "INIT", To: "BACKUP", Cause: uint64(k + 1)}}
	}
	from := func(m *member, want string) {
		t.Helper()
		poll.Eventually(t, "events", func() error {
			es, err := m.Events(t.Context(), start.Add(-time.Minute))
			if err != nil {
				return err
			}
			got := ""
			for _, e := range es.Entries {
				if e.Instance != "" {
					got += fmt.Sprintf("%s:%d@%v ", e.Node, e.Cause, e.Time.Sub(start).Round(time.Second))
				}
			}
			for name := range es.Silent {
				got += "silent " + name
			}
			if got != want {
				return errors.New(got)
			}
			return nil
		})
	}
	from(ms[0], "d1:1@0s d2:2@0s d3:3@0s ")
	dir = ms[0].dir
	ms[0].stop()
	ms[2].stop()
	ms[0] = startMember(t, st, dir, nil)
	from(ms[0], "d1:1@0s d2:2@0s silent d3")
}

// Who watches one director hears what happens on all, by that one's clock, and who is silent.
func TestWatch(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 2)
	const wrong = 10 * time.Minute
	dir := ms[1].dir
	ms[1].stop()
	ms[1] = startMember(t, st, dir, func(c *Config, _ *member) {
		c.Now = func() time.Time { return time.Now().Add(wrong) }
	})
	happens := func(m *member, cause uint64, at time.Time) {
		m.vrrp.out <- supervisor.Message{Kind: supervisor.KindEntry, Entry: &node.Entry{Time: at,
			Instance: "VI_1", Event: "vrrp.backup", From: "INIT", To: "BACKUP", Cause: cause}}
	}
	began := time.Now()
	happens(ms[0], 1, began)
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	seen := map[uint64]int{}
	over := errors.New("all is told")
	err := ms[0].Watch(ctx, began.Add(-time.Minute), func(n api.News) error {
		switch {
		case n.Node == "d2" && n.Silent != "":
			return over
		case n.Entry == nil || n.Entry.Instance == "":
			return nil
		}
		if d := n.Entry.Time.Sub(began); d < -time.Minute || d > time.Since(began)+time.Minute {
			t.Errorf("%s tells of %v by its own clock", n.Node, d)
		}
		switch seen[n.Entry.Cause]++; n.Entry.Cause {
		case 1:
			time.AfterFunc(time.Second, func() { happens(ms[1], 2, time.Now().Add(wrong)) }) // not in the backlog
		case 2:
			ms[1].stop()
		}
		return nil
	})
	if !errors.Is(err, over) || seen[1] != 1 || seen[2] != 1 {
		t.Errorf("%v, told %v", err, seen)
	}
}

func TestEventsNameSilentWitnesses(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	st.set(func() {
		for id, m := range st.members {
			m.Witness = m.Name == "d3"
			st.members[id] = m
		}
	})
	ms[1].stop()
	ms[2].stop()
	poll.Eventually(t, "events", func() error {
		es, err := ms[0].Events(t.Context(), time.Now())
		if err != nil {
			return err
		}
		if len(es.Silent) != 2 || !slices.Equal(es.SilentWitnesses, []string{"d3"}) {
			return fmt.Errorf("silent: %v, witnesses: %v", es.Silent, es.SilentWitnesses)
		}
		return nil
	})
}
