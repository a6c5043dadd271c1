package examine

import (
	"context"
	"time"

	"quorate/node/doctor"
	"quorate/node/host/internal/echo"
)

const (
	pingLimit = 400 * time.Millisecond
	pings     = 3   // of each size: one may get lost
	many      = 100 // in a row, to see how many do
	pingEvery = 4 * time.Millisecond
)

// sizes are those of common networks: with PPPoE, tunnels, VXLAN, WireGuard; the least is IPv6's.
var sizes = []int{8950, 8900, 1500, 1492, 1480, 1476, 1450, 1420, 1400, 1350, 1300, 1280}

// try finds how large packets may be on the way to another director.
func try(ctx context.Context, p *doctor.Path) {
	answers := func(size, count int) int { // an error means that the size is too large for the interface or the route
		replies, _ := echo.Send(ctx, p.Addr, echo.Series{Count: count, Size: size, Every: pingEvery,
			Timeout: pingLimit + time.Duration(count)*pingEvery})
		return replies
	}
	ping := func(size int) bool {
		for range pings {
			if answers(size, 1) > 0 {
				return true
			}
		}
		return false
	}
	if p.Answers = ping(100); !p.Answers {
		return
	}
	n, err := echo.Send(ctx, p.Addr, echo.Series{Count: many, Size: 100, Every: pingEvery,
		Timeout: pingLimit + many*pingEvery})
	if err == nil && ctx.Err() == nil { // a starved process has not sent all pings in time
		p.Lost = 100 * (many - n) / many
	}
	// On a starved host any reply can be late. The MTU is at fault only if small packets pass between the large ones.
	for range pings {
		if p.Whole = answers(min(p.MTU, 65000), 1) > 0 || answers(100, 2) == 0; p.Whole {
			return
		}
	}
	for _, size := range sizes {
		if size < p.MTU && ctx.Err() == nil && ping(size) {
			p.Fits = size
			return
		}
	}
}
