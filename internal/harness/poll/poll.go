package poll

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Limit ends a wait for something that should always happen. It detects a hang, and is far too long to
// assert a speed.
const Limit = 2 * time.Minute

// Until calls check until it returns nil, the limit has passed or ctx ends. The last call starts after
// the limit, so a pause of this process does not cause a timeout by itself.
func Until(ctx context.Context, limit time.Duration, what string, check func() error) error {
	for start := time.Now(); ; {
		began := time.Now()
		err := check()
		if err == nil {
			return nil
		}
		if began.Sub(start) >= limit {
			return fmt.Errorf("timed out after %v waiting for %q: %w", limit, what, err)
		}
		if err := Sleep(ctx, pause(time.Since(start), time.Since(began))); err != nil {
			return err
		}
	}
}

// pause grows from 5 to 25 ms with the wait. An expensive check competes for the CPU with the work that it
// waits for, so its share starts at a half and falls to a tenth.
func pause(waited, cost time.Duration) time.Duration {
	return max(5*time.Millisecond, min(waited/20, 25*time.Millisecond),
		cost+min(8*cost, waited/4, 500*time.Millisecond))
}

// Failer is the part of testing.TB that this package uses.
type Failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Eventually ends the test unless check returns nil within Limit.
func Eventually(t Failer, what string, check func() error) {
	t.Helper()
	if err := Until(context.Background(), Limit, what, check); err != nil {
		t.Fatalf("%v", err)
	}
}

// Returns ends the test unless f returns within Limit. To show that f does not wait for something, make that
// take an hour, instead of timing f.
func Returns(t Failer, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(Limit):
		t.Fatalf("%s has not returned after %v", what, Limit)
	}
}

// True makes a check of a condition.
func True(ok func() bool) func() error {
	return func() error {
		if !ok() {
			return errors.New("the condition is still false")
		}
		return nil
	}
}

// Empty makes a check of a function that describes what is still wrong, or returns "".
func Empty(wrong func() string) func() error {
	return func() error {
		if text := wrong(); text != "" {
			return errors.New(text)
		}
		return nil
	}
}

// Sleep pauses for d. It returns the error of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
