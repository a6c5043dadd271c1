package lookout

import (
	"context"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"quorate/node"
	"quorate/node/host/hosttest"
)

// plugHost moves a link into a new namespace with an address, and returns a function that stops its ARP replies.
func plugHost(t *testing.T, link netlink.Link, cidr string) (ignoreARP func()) {
	t.Helper()
	here, err := netns.Get()
	hosttest.Must(t, err)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	there, err := netns.New()
	hosttest.Must(t, err)
	sysctl, err := os.OpenFile("/proc/sys/net/ipv4/conf/all/arp_ignore", os.O_WRONLY, 0)
	hosttest.Must(t, err)
	hosttest.Must(t, netns.Set(here))
	t.Cleanup(func() { _, _, _ = here.Close(), there.Close(), sysctl.Close() })

	hosttest.Must(t, netlink.LinkSetNsFd(link, int(there)))
	h, err := netlink.NewHandleAt(there)
	hosttest.Must(t, err)
	defer h.Close()
	a, err := netlink.ParseAddr(cidr)
	hosttest.Must(t, err)
	hosttest.Must(t, h.AddrAdd(link, a))
	hosttest.Must(t, h.LinkSetUp(link))
	// Its own ARP requests would refresh the entry under test.
	hosttest.Must(t, h.NeighAdd(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT,
		IP: []byte{10, 9, 0, 1}, HardwareAddr: []byte{2, 0, 0, 0, 0, 1}}))
	return func() {
		_, err := sysctl.WriteString("8")
		hosttest.Must(t, err)
	}
}

// An owner that answers pings stays resolved although its ARP replies are lost.
func TestRepliesConfirmOwner(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	ignoreARP := plugHost(t, v1, "10.9.0.2/24")
	for name, ms := range map[string]string{"base_reachable_time_ms": "200", "retrans_time_ms": "100"} {
		hosttest.Must(t, os.WriteFile("/proc/sys/net/ipv4/neigh/v0/"+name, []byte(ms), 0))
	}
	resolved := func() bool {
		list, err := netlink.NeighList(v0.Attrs().Index, netlink.FAMILY_V4)
		hosttest.Must(t, err)
		return len(list) == 1 && list[0].State&(netlink.NUD_INCOMPLETE|netlink.NUD_FAILED) == 0
	}
	var log hosttest.LogBuffer
	d := New(log.Logger())
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { d.Run(ctx, func(any) {}) })
	d.Watch(node.WatchOwners{List: []node.WatchedOwner{{Interface: "v0", Host: netip.MustParseAddr("10.9.0.2"),
		Patience: 300 * time.Millisecond}}})
	hosttest.Eventually(t, 10*time.Second, resolved, log.String)
	ignoreARP()
	time.Sleep(7 * time.Second) // the kernel verifies an unconfirmed entry after 5 s
	if !resolved() {
		t.Error("the kernel has dropped the owner's MAC address")
	}
}
