package proc

import (
	"context"
	"time"
)

// WatchOthers looks for other VRRP programs once a second until ctx ends.
//
// Deprecated: Use [WatchOthersOn], which does not poll.
func WatchOthers(ctx context.Context, seen Others, post func(any)) {
	look := make(chan struct{})
	go func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			select {
			case <-ctx.Done():
			case look <- struct{}{}:
			}
		}
	}()
	WatchOthersOn(ctx, look, seen, post)
}
