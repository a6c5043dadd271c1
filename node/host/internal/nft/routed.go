package nft

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Recent kernels refuse rules that write to a header in a user namespace, such as that of an unprivileged
// container or of the demo. There the table of an IPv4 VIP has the family ip, and the kernel routes each
// packet to the former owner's own address. It differs from the netdev table in two ways:
//
//   - The packets pass this host's output chains, untracked.
//   - They lack the mark stranded.PassedTTL. Instead, nothing that comes from a finishing director is passed
//     on, and each hop lowers the TTL.

// refusesWrites is asked once, because a process stays in its user namespace.
var refusesWrites = sync.OnceValue(func() bool {
	return errors.Is(probeForward(nftables.TableFamilyNetdev), unix.EPERM)
})

// Routes reports whether this host passes a VIP's packets on by routing.
func Routes(vip netip.Addr) bool { return vip.Is4() && refusesWrites() }

// forwardFamily returns the family of the table that passes a VIP's packets on.
func forwardFamily(vip netip.Addr) nftables.TableFamily {
	if Routes(vip) {
		return nftables.TableFamilyIPv4
	}
	return nftables.TableFamilyNetdev
}

// CheckForward returns why Forward would fail for one VIP, although ProbeForward has succeeded.
func CheckForward(vip netip.Addr) error {
	if vip.Is6() && refusesWrites() {
		return errors.New("this kernel does not let nftables change packets in a user namespace")
	}
	return nil
}

func (d *drainTable) isRouted() bool { return d.t.Family == nftables.TableFamilyIPv4 }

// routeOn is passOn for a table of the family ip. It drops the packets for a director that has not been heard
// yet, so that its clients retransmit.
func (d *drainTable) routeOn(passages []*nftables.Set, index int) {
	for _, p := range d.To {
		d.rule(fromEthernet(), equals(etherSource, p.MAC[:]...), accept())
	}
	var toAll terms
	for k, p := range d.To {
		var send terms
		switch {
		case p.Addr.Is4():
			send = terms{&expr.Immediate{Register: 1, Data: p.Addr.AsSlice()},
				&expr.Immediate{Register: 2, Data: number(uint32(index))},
				&expr.Dup{RegAddr: 1, RegDev: 2, IsRegDevSet: true}}
		case !p.Unheard:
			d.err = errors.Join(d.err, fmt.Errorf("the former owner has no IPv4 address of its own on %s", d.VIP.Link))
		}
		d.rule(fromEthernet(), equals(ipProtocol, unix.IPPROTO_TCP), d.has(passages[k]), send, drop())
		toAll = append(toAll, send...)
	}
	d.rule(fromEthernet(), d.tooBig, toAll, accept())
}
