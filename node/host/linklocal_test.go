package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/node/host/hosttest"
	"quorate/node/host/rtnetlink"
)

const linkLocalConf = `vrrp_instance VI_6 {
    interface eth0
    virtual_router_id 61
    priority 200
    advert_int 0.1
    virtual_ipaddress {
        fe80::100
        2001:db8::100/64
    }
}
`

// A bareLink is a director whose interface gets no link-local address from the kernel.
type bareLink struct {
	t    *testing.T
	eth0 netlink.Link
	log  *hosttest.LogBuffer
}

// startOnBareLink returns once the instance is in FAULT.
func startOnBareLink(t *testing.T) bareLink {
	t.Helper()
	hosttest.Must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "far"}))
	hosttest.Must(t, os.WriteFile("/proc/sys/net/ipv6/conf/eth0/addr_gen_mode", []byte("1"), 0))
	eth0, err := netlink.LinkByName("eth0")
	hosttest.Must(t, err)
	far, err := netlink.LinkByName("far")
	hosttest.Must(t, err)
	hosttest.Must(t, netlink.LinkSetUp(eth0))
	hosttest.Must(t, netlink.LinkSetUp(far))
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	hosttest.Must(t, os.WriteFile(path, []byte(linkLocalConf), 0o600))
	d := bareLink{t, eth0, runDirectorReload(t, path, nil)}
	d.waitForFault(1)
	return d
}

func (d bareLink) faults() int { return strings.Count(d.log.String(), "(VI_6) Entering FAULT STATE") }

// waitForFault waits until the instance has entered FAULT exactly n times, and has released its VIP.
func (d bareLink) waitForFault(n int) {
	d.t.Helper()
	hosttest.Eventually(d.t, 10*time.Second, func() bool {
		return d.faults() >= n && !hosttest.HasAddress(d.t, d.eth0, "2001:db8::100")
	}, d.log.String)
	if got := d.faults(); got != n {
		d.t.Fatalf("entered FAULT %d times, want %d:\n%s", got, n, d.log)
	}
}

func (d bareLink) waitForVIPs() {
	d.t.Helper()
	hosttest.Eventually(d.t, 15*time.Second, func() bool {
		return hosttest.HasAddress(d.t, d.eth0, "2001:db8::100") && hosttest.HasAddress(d.t, d.eth0, "fe80::100")
	}, d.log.String)
}

// addSource adds a link-local address, and returns the function that deletes it.
func (d bareLink) addSource(flags int) (remove func()) {
	d.t.Helper()
	own, err := netlink.ParseAddr("fe80::5/64")
	hosttest.Must(d.t, err)
	own.Flags = flags
	hosttest.Must(d.t, netlink.AddrAdd(d.eth0, own))
	return func() { hosttest.Must(d.t, netlink.AddrDel(d.eth0, own)) }
}

// A link-local address that comes late, goes, and comes again: FAULT while there is none that can
// be used (keepalived 2.2.7 does the same).
func TestLinkLocalComesLater(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	d := startOnBareLink(t)
	for k, flags := range []int{0, unix.IFA_F_NODAD} { // the first one is tentative for a while
		remove := d.addSource(flags)
		d.waitForVIPs()
		remove()
		d.waitForFault(2 + k)
	}
}

// The kernel reports the deletion of an address that was never usable. That must not end the FAULT
// for a moment, which would run notify scripts.
func TestDeletedSourceDoesNotEndFault(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	d := startOnBareLink(t)
	hosttest.Must(t, os.WriteFile("/proc/sys/net/ipv6/conf/eth0/dad_transmits", []byte("100"), 0))
	for range 10 {
		d.addSource(0)()
		time.Sleep(5 * rtnetlink.LinkPause)
	}
	remove := d.addSource(unix.IFA_F_NODAD)
	d.waitForVIPs()
	remove()
	d.waitForFault(2)
}
