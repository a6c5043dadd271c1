package rtnetlink

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/internal/neigh"
	"quorate/node/host/internal/nft"
)

// Fence controls the timed fence in the nftables tables that silence this host for its VIPs.
type Fence struct{ timedFence }

// timedFence is the public part of nft.Fence.
type timedFence interface {
	Keep(list []netip.Addr, lifetime time.Duration) error
	Silence(list []netip.Addr) error
	Free(list []netip.Addr) error
	Close()
}

// ForeignTableError reports an nftables table that holds another program's rules.
type ForeignTableError = nft.ForeignTableError

// Names of nftables tables.
const (
	FenceTable    = nft.FenceTable
	FirewallTable = nft.FirewallTable
)

// IP protocol numbers and an ICMPv6 type.
const (
	ProtocolAH             = 51
	ProtocolICMPv6         = neigh.ProtocolICMPv6
	NeighbourAdvertisement = neigh.NeighbourAdvertisement
)

// ErrNoFence means that the fence rules are missing from nftables.
var ErrNoFence = nft.ErrNoFence

// OpenFence opens the sockets that control the fence.
func OpenFence() (*Fence, error) {
	f, err := nft.OpenFence()
	if err != nil {
		return nil, err
	}
	return &Fence{f}, nil
}

// LayFence installs the tables with a timed fence only.
func LayFence(lifetimes []time.Duration) error {
	f, err := nft.OpenFence()
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Apply(nft.FenceSpec{Lifetimes: lifetimes})
}

// RemoveFence deletes the fence tables.
func RemoveFence() error { return nft.RemoveFence() }

// LiftOldFence disables the fence of release c5548a8c, and reports whether there was one.
func LiftOldFence() (bool, error) { return nft.LiftOldFence() }

// Alive lists the addresses whose lifetime in the timed fence has not ended.
func Alive() []netip.Addr { return nft.Alive() }

// TableStyleOf returns the configured style of the no_accept table.
func TableStyleOf(g config.Global) nft.TableStyle { return nft.TableStyleOf(g) }

// CheckTable returns a ForeignTableError if the named table belongs to another program.
func CheckTable(name string) error { return nft.CheckTable(name) }

// PacesOf returns the announcement rates for Installer.Pace.
func PacesOf(c *config.Config) (paces map[string]*neigh.Pace, others neigh.Pace) {
	return neigh.PacesOf(c)
}

// GratuitousARP builds a gratuitous ARP frame.
func GratuitousARP(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	return neigh.GratuitousARP(mac, vip)
}

// NeighbourFrame builds an unsolicited neighbour advertisement.
func NeighbourFrame(mac net.HardwareAddr, vip netip.Addr, router bool) ([]byte, error) {
	return neigh.NeighbourFrame(mac, vip, router)
}

// RequestAt builds an ARP request to one host, or a broadcast if to is zero.
func RequestAt(to [6]byte, mac net.HardwareAddr, from, vip netip.Addr) ([]byte, error) {
	return neigh.RequestAt(to, mac, from, vip)
}

// SolicitationAt builds a neighbour solicitation to one host, or a multicast if to is zero.
func SolicitationAt(to [6]byte, mac net.HardwareAddr, from, vip netip.Addr) ([]byte, error) {
	return neigh.SolicitationAt(to, mac, from, vip)
}

// MulticastMAC returns the MAC address of a multicast group.
func MulticastMAC(a netip.Addr) [6]byte { return neigh.MulticastMAC(a) }

// Passed is what an interface was before addresses went that no reading saw: it had those in was,
// in now and those that are gone. ok is false if there are none of the last.
//
// Deprecated: the interface may never have been in that state. Set node.Link.Deleted instead.
func Passed(was, now node.Link, gone []netip.Prefix) (between node.Link, ok bool) {
	had := map[netip.Prefix]bool{}
	for _, p := range slices.Concat(was.Addrs, was.Addrs6, now.Addrs, now.Addrs6) {
		had[p] = true
	}
	between = now
	between.Addrs, between.Addrs6 = slices.Clone(now.Addrs), slices.Clone(now.Addrs6)
	for _, p := range gone {
		if had[p] {
			continue
		}
		had[p], ok = true, true
		if p.Addr().Is4() {
			between.Addrs = append(between.Addrs, p)
		} else {
			between.Addrs6 = append(between.Addrs6, p)
		}
	}
	return between, ok
}
