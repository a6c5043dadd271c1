package probe

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"quorate/config"
)

// expiresAfterRead is a context that expires right after it has been found alive a number of times.
type expiresAfterRead struct {
	context.Context
	reads int
}

func (c *expiresAfterRead) Err() error {
	err := c.Context.Err()
	if c.reads--; c.reads == 0 {
		<-c.Done()
	}
	return err
}

// A built-in check's timeout equals its connect_timeout by default, so both expire at almost the same time.
func TestTimeoutsExpireTogether(t *testing.T) {
	var c config.Check
	c.ConnectTimeout.V = time.Second
	for reads := 1; reads <= 4; reads++ {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := WithTimeout(t.Context(), &c, time.Second)
			defer cancel()
			if got := words(&expiresAfterRead{ctx, reads}, os.ErrDeadlineExceeded, &c); got != "no answer within 1s" {
				t.Errorf("expiry after read %d: got %q", reads, got)
			}
		})
	}
}

// lateTimer is a context whose timer runs a millisecond after its deadline.
type lateTimer struct{ context.Context }

func (c lateTimer) Deadline() (time.Time, bool) {
	at, ok := c.Context.Deadline()
	return at.Add(-time.Millisecond), ok
}

func TestSocketExpiresBeforeContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c config.Check
		c.ConnectTimeout.V = time.Second
		inner, cancel := WithTimeout(t.Context(), &c, 3*time.Second)
		defer cancel()
		ctx := lateTimer{inner}
		if got := words(ctx, os.ErrDeadlineExceeded, &c); got != "no answer within 1s" {
			t.Errorf("before the deadline: got %q", got)
		}
		at, _ := ctx.Deadline()
		time.Sleep(time.Until(at))
		if got := words(ctx, os.ErrDeadlineExceeded, &c); got != "no answer within 3s" {
			t.Errorf("at the deadline: got %q", got)
		}
	})
}
