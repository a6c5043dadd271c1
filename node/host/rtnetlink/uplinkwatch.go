package rtnetlink

import (
	"context"
	"net"
	"net/netip"
	"reflect"

	"github.com/vishvananda/netlink"

	"quorate/node"
)

// FollowUplinks tells through which interfaces this host reaches some addresses, at once and on
// every change, until ctx ends.
func FollowUplinks(ctx context.Context, to []netip.Addr, tell func(node.Uplinks),
	trouble func(key string, err error)) {
	way := map[netip.Addr]int{} // the index of the interface
	var last []node.Uplink
	look := func() {
		// Before the links: with its interface down an address has no route, or one that leads
		// nowhere.
		now := map[netip.Addr]int{}
		for _, a := range to {
			if r, err := netlink.RouteGet(a.AsSlice()); err == nil && len(r) > 0 {
				now[a] = r[0].LinkIndex
			}
		}
		links, err := netlink.LinkList()
		trouble("interfaces of this host", err)
		if err != nil {
			return
		}
		up := make(map[int]bool, len(links))
		for _, l := range links {
			up[l.Attrs().Index] = works(l.Attrs())
		}
		through := map[int][]netip.Addr{}
		for _, a := range to {
			if works, exists := up[way[a]]; now[a] != 0 && (works || !exists) {
				way[a] = now[a]
			}
			through[way[a]] = append(through[way[a]], a)
		}
		var list []node.Uplink
		for _, l := range links {
			a := l.Attrs()
			if len(through[a.Index]) > 0 && a.Flags&net.FlagLoopback == 0 {
				list = append(list, node.Uplink{Interface: a.Name, Up: up[a.Index], To: through[a.Index]})
			}
		}
		if !reflect.DeepEqual(list, last) {
			last = list
			tell(node.Uplinks{List: list})
		}
	}
	follow(ctx, func(changed chan netlink.LinkUpdate, done chan struct{}) error {
		err := netlink.LinkSubscribeWithOptions(changed, done,
			netlink.LinkSubscribeOptions{ErrorCallback: func(error) {}})
		trouble("interface change notifications", err)
		return err
	}, look)
}
