package rtnetlink

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"quorate/node"
	"quorate/node/host/hosttest"
)

// A step that fails after the interface is up stays an error, also for the next worker, until it works.
func TestHalfMadeVMAC(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	parent, _ := hosttest.Cable(t)
	hosttest.Must(t, netlink.LinkSetMTU(parent, 1000)) // too small for IPv6
	want := []node.VMAC{{Name: "vrrp.51", Parent: parent.Attrs().Name, MAC: [6]byte{0, 0, 0x5e, 0, 2, 51},
		IPv6: true, Addr: netip.MustParsePrefix("fe80::51/64")}}
	attempt := func(v *vmacs) (err error) {
		v.Make(want, func(r VMACResult) { err = r.Err })
		return err
	}
	var first, next vmacs
	hosttest.Must(t, first.Keep(nil))
	for k, v := range []*vmacs{&first, &first, &next} {
		if attempt(v) == nil {
			t.Fatalf("attempt %d reports success, but the interface has no address", k+1)
		}
	}
	hosttest.Must(t, first.Keep(nil))
	if _, err := netlink.LinkByName("vrrp.51"); err == nil {
		t.Fatal("the half-made interface was left behind")
	}
	_ = attempt(&next)
	l, err := netlink.LinkByName("vrrp.51")
	hosttest.Must(t, err)
	hosttest.Must(t, netlink.LinkSetMTU(parent, 1500))
	hosttest.Must(t, netlink.LinkSetMTU(l, 1500))
	if err := attempt(&next); err != nil || !hosttest.HasAddress(t, l, "fe80::51") {
		t.Errorf("the interface was not completed: %v", err)
	}
}
