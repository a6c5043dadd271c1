package proc

import (
	"context"
	"time"
)

// WatchOthers looks for other VRRP programs once a second until ctx ends.
//
// Deprecated: Use [WatchOthersOn], which does not poll.
func WatchOthers(ctx context.Context, seen Others, post func(any)) {
	WatchOthersOn(ctx, time.Tick(time.Second), seen, post)
}
