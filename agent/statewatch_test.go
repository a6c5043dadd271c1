package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/agent/internal/monitor"
	"quorate/api/health"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// frozen is a watchdog that gives no sign while it is true.
type frozen struct{ atomic.Bool }

func (f *frozen) Silent() bool { return f.Load() }

// A director says at once what only it can know of its own processes and its disk, and that it is
// over.
func TestOwnTroubles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Measure(t, time.Second, func() error { return ownTroubles(t) })
}

func ownTroubles(t *testing.T) (late error) {
	st, ms := testCluster(t, 1)
	ms[0].stop()
	path, watchdog := filepath.Join(ms[0].dir, "transitions.journal"), &frozen{}
	if err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700), os.WriteFile(filepath.Join(path, "x"), nil,
		0o600)); err != nil {
		t.Fatal(err)
	}
	watchdog.Store(true)
	d1 := startMember(t, st, ms[0].dir, func(c *Config, _ *member) { c.Watchdog = watchdog })
	e := node.Entry{Instance: "VI_1", Event: node.EventVRRPMaster, From: "BACKUP", To: "MASTER"}
	d1.vrrp.out <- supervisor.Message{Kind: supervisor.KindEntry, Entry: &e}
	says := func(want ...string) func() error {
		return func() error {
			s, err := health.Of(t.Context(), d1.Client)
			if err != nil {
				return err
			}
			var all strings.Builder
			for _, p := range s.Problems {
				all.WriteString(p.Text + " -> " + p.Todo + "\n")
			}
			for _, w := range want {
				w, not := strings.CutPrefix(w, "no ")
				if strings.Contains(all.String(), w) == not {
					return errors.New(all.String())
				}
			}
			return nil
		}
	}
	began := time.Now()
	poll.Eventually(t, "both are told", says("d1: the clusterd supervisor (PID ", "is stopped or hung",
		"-> on d1: kill -CONT ", "d1: the event journal is kept in memory only: "))
	if took := time.Since(began); took > monitor.DiskInterval {
		late = fmt.Errorf("reported after %v", took)
	}
	watchdog.Store(false)
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "both are over", says("no the supervisor", "no the event journal"))
	return late
}
