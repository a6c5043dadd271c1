package agent

import (
	"context"
	"slices"
	"testing"
	"time"

	"quorate/agent/journal"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// backlog is a worker with queued journal entries.
type backlog struct {
	left int
	late bool // the entries become readable only when the server stops
}

func (*backlog) Send(supervisor.Message) error { return nil }

func (b *backlog) Recv(ctx context.Context) (supervisor.Message, error) {
	if b.late || b.left == 0 {
		<-ctx.Done()
		b.late = false
		return supervisor.Message{}, ctx.Err()
	}
	b.left--
	e := node.Entry{Time: time.Now(), Instance: "VI_1", Event: node.EventVRRPMaster}
	return supervisor.Message{Kind: supervisor.KindEntry, Entry: &e}, nil
}

// The journal file gets the entries that are still queued when the server stops, and those that were
// queued before it started.
func TestJournalHasQueuedEntries(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 1)
	ms[0].stop()
	const n = 50
	for round, late := range []bool{true, false, false, false} {
		startMember(t, st, ms[0].dir, func(c *Config, _ *member) { c.VRRP = &backlog{n, late} }).stop()
		j := journal.New("d1", time.Now)
		if err := j.Open(ms[0].dir); err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(j.List(time.Time{}), func(e node.Entry) bool { return e.Instance != "VI_1" })
		if want := (round + 1) * n; len(got) != want {
			t.Fatalf("after start %d: %d of %d entries", round+1, len(got), want)
		}
	}
}
