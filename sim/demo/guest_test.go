package demo

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"quorate/internal/harness/poll"
)

// A pace is how many hundredths of each second a guest runs and waits. All but ownCPU are from real guests.
type pace struct{ ran, waited time.Duration }

var (
	ownCPU   = pace{95, 30}
	halfCPU  = pace{46, 67}
	tenthCPU = pace{11, 135}
	resting  = pace{10, 17} // on a busy machine
)

// paced returns a meter for a guest that has one pace from..to, and a CPU of its own otherwise.
func paced(p pace, from, to time.Duration) func() cpuUse {
	began := time.Now()
	return func() cpuUse {
		all := time.Since(began)
		part := max(0, min(all, to)-from)
		rest := all - part
		return cpuUse{all, (part*p.ran + rest*ownCPU.ran) / 100, (part*p.waited + rest*ownCPU.waited) / 100}
	}
}

// A guest is stopped soon after it becomes slow, but never after it has a result.
func TestSupervise(t *testing.T) {
	const s, never = time.Second, time.Hour
	failure := &ExitError{1}
	for name, c := range map[string]struct {
		pace      pace
		from, to  time.Duration
		result    error         // found after 30 s; the guest then takes 10 s to halt
		stoppedBy time.Duration // 0: not stopped
	}{
		"busy":                   {ownCPU, 0, never, nil, 0},
		"busy and failing":       {ownCPU, 0, never, failure, 0},
		"hung":                   {pace{}, 10 * s, never, failure, 0},
		"resting":                {resting, 0, never, nil, 0},
		"slow for a second":      {tenthCPU, 10 * s, 11 * s, nil, 0},
		"slow from the start":    {tenthCPU, 0, never, nil, 4 * s},
		"half a CPU":             {halfCPU, 0, never, nil, 4 * s},
		"slow in the middle":     {tenthCPU, 20 * s, never, nil, 23 * s},
		"slow after its failure": {tenthCPU, 30 * s, never, failure, 0},
		"slow after its success": {tenthCPU, 30 * s, never, nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			lock := outcomeLockIn(t.TempDir())
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := supervise(t.Context(), func(ctx context.Context) error {
					if err := poll.Sleep(ctx, 30*s); err != nil {
						return err
					}
					if !lock.takeForGuest() {
						t.Error("the guest may not report, but was not stopped")
					}
					if err := poll.Sleep(ctx, 10*s); err != nil {
						return err
					}
					return c.result
				}, paced(c.pace, c.from, c.to), func(*slowGuestError) bool { return lock.takeForHost() })
				_, stopped := errors.AsType[*slowGuestError](err)
				switch took := time.Since(began); {
				case c.stoppedBy == 0 && !errors.Is(err, c.result):
					t.Errorf("got %v, want the guest's result %v", err, c.result)
				case c.stoppedBy > 0 && (!stopped || took > c.stoppedBy):
					t.Errorf("got %v after %v, want a slow guest within %v", err, took, c.stoppedBy)
				case stopped && lock.takeForGuest():
					t.Error("a stopped guest may still report")
				}
			})
		})
	}
}

// Ctrl-C ends the demo even if a slow guest is being stopped.
func TestInterruptBeatsFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		err := supervise(ctx, func(ctx context.Context) error {
			<-ctx.Done()
			interrupt()
			return ctx.Err()
		}, paced(tenthCPU, 0, time.Hour), func(*slowGuestError) bool { return true })
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the interruption", err)
		}
	})
}

// A guest that is stopped early has written only some of its files.
func TestGuestFilesAreKept(t *testing.T) {
	keep := t.TempDir()
	if err := errors.Join(os.WriteFile(filepath.Join(keep, "d2.log"), []byte("guest"), 0o600),
		setAsideGuestFiles(keep)); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(keep, "uml-d2.log")); string(text) != "guest" {
		t.Errorf("got %q, %v", text, err)
	}
}
