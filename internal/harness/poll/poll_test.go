package poll

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutReportsTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err := Until(t.Context(), time.Minute, "d1 answers", func() error { return io.EOF })
		if !errors.Is(err, io.EOF) || time.Since(began).Truncate(time.Second) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestStalledCheckIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		if err := Until(t.Context(), time.Second, "the second call", True(func() bool {
			time.Sleep(time.Minute)
			calls++
			return calls == 2
		})); err != nil {
			t.Error(err)
		}
	})
}

func TestExpensiveCheckLeavesTheCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		const cost = 50 * time.Millisecond
		var used time.Duration
		err := Until(ctx, Limit, "never", func() error {
			time.Sleep(cost)
			used += cost
			return io.EOF
		})
		if !errors.Is(err, context.DeadlineExceeded) || used > 7*time.Second {
			t.Errorf("the checks used %v of a minute: %v", used, err)
		}
	})
}
