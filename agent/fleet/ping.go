package fleet

import (
	"context"
	"net/netip"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

// echoAfter is how long the member has to answer as it should.
const echoAfter = 300 * time.Millisecond

// ping pings an address unless ctx ends before, and gives what came of it when ctx ends at the
// latest. A host whose adverts are heard and that answers neither TCP nor a ping may get nothing at
// all, also of what clients send.
func (f *Members) ping(ctx context.Context, a netip.Addr) <-chan health.Echo {
	out := make(chan health.Echo, 1)
	go func() {
		select {
		case <-ctx.Done():
			out <- 0
			return
		case <-time.After(echoAfter):
		}
		switch answered, err := f.Ping(ctx, a); {
		case err != nil:
			out <- 0
		case answered:
			out <- health.EchoAnswered
		default:
			out <- health.EchoSilent
		}
	}()
	return out
}

// Echo is ping for a member.
func (f *Members) Echo(ctx context.Context, m cluster.Member) <-chan health.Echo {
	return f.ping(ctx, api.HostOf(m))
}
