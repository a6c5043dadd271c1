package examine

import (
	"context"
	"net"
	"net/netip"
	"time"

	probing "github.com/prometheus-community/pro-bing"

	"quorate/node/doctor"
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
	// pro-bing repeats a send for ever if a prohibit route refuses it. Connecting looks up the route, and sends nothing.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.Addr, 9)))
	if err != nil {
		return
	}
	_ = conn.Close()
	headers := 28 // of IPv4 and ICMP
	if p.Addr.Is6() {
		headers = 48
	}
	answers := func(size, count int) int {
		e := probing.New(p.Addr.String())
		e.Count, e.Interval, e.RecordRtts, e.Timeout = count, pingEvery, false, pingLimit+time.Duration(count)*pingEvery
		e.Size = size - headers
		e.SetLogger(probing.NoopLogger{})
		e.SetPrivileged(true)
		e.SetDoNotFragment(true)
		if e.RunWithContext(ctx) != nil { // too large for this interface, or for what is known of the way
			return 0
		}
		return e.Statistics().PacketsRecv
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
	if n := answers(100, many); ctx.Err() == nil {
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
