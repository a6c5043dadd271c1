package rtnetlink

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/base/pulse"
	"quorate/node"
	"quorate/node/host/internal/keptaddr"
)

// How often the addresses are read without a notification, and without a subscription to them.
const (
	addressLook  = 10 * time.Second
	addressRetry = time.Second
)

// IsLocal says whether packets to an address end on this host.
func IsLocal(a netip.Addr) bool {
	routes, err := netlink.RouteGet(a.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// FollowAddresses tells which of some addresses this host has, at once and on every change, until
// ctx ends.
func FollowAddresses(ctx context.Context, list []netip.Addr, tell func(node.Present),
	trouble func(key string, err error)) {
	wanted := make(map[netip.Addr]bool, len(list))
	for _, a := range list {
		wanted[a] = true
	}
	var last []netip.Addr
	told := false
	look := func() {
		nets, err := Networks()
		trouble("addresses of this host", err)
		if err != nil {
			return
		}
		var here []netip.Addr
		for _, ps := range nets {
			for _, p := range ps {
				if wanted[p.Addr()] {
					here = append(here, p.Addr())
				}
			}
		}
		slices.SortFunc(here, netip.Addr.Compare)
		if here = slices.Compact(here); !told || !slices.Equal(here, last) {
			last, told = here, true
			tell(node.Present{Addrs: here})
		}
	}
	follow(ctx, func(changed chan netlink.AddrUpdate, done chan struct{}) error {
		err := netlink.AddrSubscribeWithOptions(changed, done,
			netlink.AddrSubscribeOptions{ErrorCallback: func(error) {}})
		trouble("address change notifications", err)
		return err
	}, look)
}

// follow looks at once, on every notification of a kind, and now and then without one.
func follow[T any](ctx context.Context, subscribe func(changed chan T, done chan struct{}) error, look func()) {
	for ctx.Err() == nil {
		done, changed := make(chan struct{}), make(chan T, 64)
		if err := subscribe(changed, done); err != nil {
			look()
			pulse.Sleep(ctx, addressRetry)
			continue
		}
		for open := true; open && ctx.Err() == nil; {
			look() // subscribed first: no change falls between
			select {
			case <-ctx.Done():
			case <-time.After(pulse.Next(addressLook)):
			case _, open = <-changed: // closed when the kernel has dropped notifications
				for open && len(changed) > 0 {
					_, open = <-changed
				}
			}
		}
		close(done)
		go drain(changed)
	}
}

// Networks are the interfaces of this host, each with the networks of its addresses. It leaves out the VIPs
// that are only kept for their old connections.
func Networks() (map[string][]netip.Prefix, error) {
	ifs, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	out := make(map[string][]netip.Prefix, len(ifs))
	for _, i := range ifs {
		out[i.Name] = nil
		list, err := i.Addrs()
		if err != nil {
			continue // it is gone again
		}
		for _, a := range list {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				out[i.Name] = append(out[i.Name], p)
			}
		}
		if i.Flags&net.FlagLoopback != 0 {
			out[i.Name] = keptaddr.Without(out[i.Name])
		}
	}
	return out, nil
}
