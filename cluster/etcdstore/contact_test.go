package etcdstore

import (
	"errors"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

// Each log of a director retries after a random pause of its own. When one has reached etcd again, the other
// must not refuse requests.
func TestOutageEndsForAllLogs(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 4)
	var logs []*testLog
	for _, m := range l.members {
		logs = append(logs, m.second())
	}
	l.put(logs[0], "/before")
	l.etcd.Kill(0)
	time.Sleep(longestPause) // the pauses grow meanwhile
	for _, m := range l.members {
		poll.Eventually(t, "requests are refused", poll.True(func() bool {
			return errors.Is(m.store.refusal(), cluster.ErrNoQuorum)
		}))
	}
	l.etcd.Restart(0)
	for k, m := range l.members {
		l.put(logs[k], "/after")
		if err := m.store.Barrier(ctxT(t)); err != nil {
			t.Errorf("%s: %v", m.self.Name, err)
		}
	}
}
