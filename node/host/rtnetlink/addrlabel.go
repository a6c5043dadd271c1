package rtnetlink

import (
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// ShunSource makes the kernel prefer any other IPv6 address as the source of a connection, or undoes that. The
// address gets a label that no destination has (RFC 6724 5, rule 6). A failure leaves
// the choice as it was.
func ShunSource(a netip.Addr, shuns bool) {
	const attrAddress, attrLabel, label = 1, 2, 0x71756f72 // see linux/if_addrlabel.h
	if !a.Is6() {
		return
	}
	kind, flags := netlink.HeaderType(unix.RTM_DELADDRLABEL), netlink.Acknowledge
	if shuns {
		kind = unix.RTM_NEWADDRLABEL
	}
	attrs := netlink.NewAttributeEncoder()
	attrs.Bytes(attrAddress, a.AsSlice())
	attrs.Uint32(attrLabel, label)
	request, _ := message(kind, flags, [12]byte{0: unix.AF_INET6, 2: 128}, attrs) // ifaddrlblmsg
	if c, err := netlink.Dial(unix.NETLINK_ROUTE, nil); err == nil {
		_, _ = c.Execute(request)
		_ = c.Close()
	}
}
