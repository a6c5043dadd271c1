package rtnetlink

import (
	"net"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// linkTable holds interfaces in the order of their index, from 1.
type linkTable []netlink.Link

func (t linkTable) LinkList() ([]netlink.Link, error) { return t, nil }

func (t linkTable) LinkByIndex(index int) (netlink.Link, error) {
	if index > len(t) {
		return nil, unix.ENODEV
	}
	return t[index-1], nil
}

func TestMastersOf(t *testing.T) {
	rows := []struct {
		name, kind string
		master     int
		mac        byte
		want       []string
		vrf        int
	}{
		{name: "blue", kind: "vrf"},
		{name: "br0", kind: "bridge", master: 1, vrf: 1},
		{name: "bond0", kind: "bond", master: 2, want: []string{"br0"}},
		{name: "eth0", kind: "veth", master: 3, want: []string{"bond0", "br0"}},
		{name: "ovs-system", kind: "openvswitch", mac: 1},
		{name: "br-ex", kind: "openvswitch", mac: 2},
		{name: "br-int", kind: "openvswitch", mac: 3},
		{name: "eth1", kind: "veth", master: 5, mac: 2, want: []string{"br-ex"}},
		{name: "orphan", kind: "veth", master: 99},
	}
	var table linkTable
	for k, r := range rows {
		table = append(table, &netlink.GenericLink{LinkType: r.kind, LinkAttrs: netlink.LinkAttrs{Name: r.name,
			Index: k + 1, MasterIndex: r.master, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, r.mac}}})
	}
	for k, r := range rows {
		if names, vrf, err := mastersOf(table, table[k]); err != nil || vrf != r.vrf || !slices.Equal(names, r.want) {
			t.Errorf("%s: masters %v, VRF %d, error %v; want %v, VRF %d", r.name, names, vrf, err, r.want, r.vrf)
		}
	}
}
