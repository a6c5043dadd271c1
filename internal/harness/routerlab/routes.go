package routerlab

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// NextHops returns the sorted next hops of a VIP's host route in the main table. It reads the network
// namespace of the calling thread: call it inside netns.Host.Do.
func NextHops(vip netip.Addr) ([]netip.Addr, error) { return nextHops(&netlink.Handle{}, vip) }

func nextHops(h *netlink.Handle, vip netip.Addr) (hops []netip.Addr, err error) {
	routes, err := h.RouteList(nil, netlink.FAMILY_ALL)
	for errors.Is(err, netlink.ErrDumpInterrupted) {
		routes, err = h.RouteList(nil, netlink.FAMILY_ALL)
	}
	for _, r := range routes {
		if !leadsTo(r, vip) {
			continue
		}
		for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{Gw: r.Gw}) {
			if addr, ok := netip.AddrFromSlice(hop.Gw); ok {
				hops = append(hops, addr.Unmap())
			}
		}
	}
	slices.SortFunc(hops, netip.Addr.Compare)
	return slices.Compact(hops), err
}

func leadsTo(r netlink.Route, vip netip.Addr) bool {
	return r.Table == unix.RT_TABLE_MAIN && r.Dst.String() == netip.PrefixFrom(vip, vip.BitLen()).String()
}

// Change is one notification from the kernel about a VIP's route.
type Change struct {
	At       time.Time
	NextHops []netip.Addr // read after the notification
	Deleted  bool         // the route or one of its IPv6 next hops was deleted, however briefly
}

// Watcher records the changes of a VIP's route. Its methods may be called from any thread.
type Watcher struct {
	vip    netip.Addr
	handle *netlink.Handle
	stop   chan struct{}

	mu      sync.Mutex
	hops    []netip.Addr
	changes []Change
	err     error
}

// Watch starts a Watcher in the network namespace of the calling thread.
func Watch(vip netip.Addr) (*Watcher, error) {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	w := &Watcher{vip: vip, handle: handle, stop: make(chan struct{})}
	updates := make(chan netlink.RouteUpdate, 1024)
	if err := netlink.RouteSubscribe(updates, w.stop); err != nil {
		handle.Close()
		return nil, err
	}
	w.hops, w.err = nextHops(handle, vip)
	go w.record(updates)
	return w, nil
}

func (w *Watcher) record(updates <-chan netlink.RouteUpdate) {
	defer w.handle.Close()
	for u := range updates {
		if at := time.Now(); leadsTo(u.Route, w.vip) {
			hops, err := nextHops(w.handle, w.vip)
			w.mu.Lock()
			w.hops, w.err = hops, errors.Join(w.err, err)
			w.changes = append(w.changes, Change{at, hops, u.Type == unix.RTM_DELROUTE})
			w.mu.Unlock()
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = errors.New("the subscription to route changes has ended")
}

// NextHops returns the current next hops, sorted.
func (w *Watcher) NextHops() []netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hops
}

// Changes returns all changes so far, oldest first.
func (w *Watcher) Changes() []Change {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.changes)
}

// Await waits until the VIP has exactly the given next hops.
func (w *Watcher) Await(limit time.Duration, want ...netip.Addr) error {
	want = slices.SortedFunc(slices.Values(want), netip.Addr.Compare)
	for end := time.Now().Add(limit); ; time.Sleep(2 * time.Millisecond) {
		w.mu.Lock()
		hops, err := w.hops, w.err
		w.mu.Unlock()
		if err != nil || slices.Equal(hops, want) {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("after %v, the next hops of %v are %v, want %v", limit, w.vip, hops, want)
		}
	}
}

// Close stops the Watcher.
func (w *Watcher) Close() { close(w.stop) }
