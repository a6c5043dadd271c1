package health

import (
	"net/netip"
	"slices"
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/node"
)

// TestElsewhere: of a member that is cut off on the network of the cluster, the one that asks pings
// what both have elsewhere.
func TestElsewhere(t *testing.T) {
	backup := func(name, vip, owner string) node.InstanceStatus {
		return node.InstanceStatus{Name: name, State: "BACKUP", VIPs: []string{vip},
			Master: netip.MustParseAddr(owner)}
	}
	asking := Report{Member: cluster.Member{Name: "d1", Address: "10.0.0.1:8377"}, Status: &api.NodeStatus{
		Workers: []api.WorkerStatus{{Worker: "vrrp", Alive: true}},
		Instances: []node.InstanceStatus{backup("VI_1", "10.0.0.100", "10.0.0.2"),
			backup("VI_6", "10.9.0.100/24 dev eth1", "10.9.0.2"), backup("VI_7", "10.9.0.101", "10.9.0.3")}}}
	silent := Report{Member: cluster.Member{Name: "d2", Address: "10.0.0.2:8377"}, Echo: EchoSilent,
		Sources: []netip.Addr{netip.MustParseAddr("10.9.0.2")}}
	reports := []Report{asking, silent}
	if got := silent.Elsewhere(asking, reports); !slices.Equal(got,
		[]netip.Addr{netip.MustParseAddr("10.9.0.100")}) {
		t.Errorf("%v are pinged", got)
	}
	silent.Echo = EchoAnswered
	if got := silent.Elsewhere(asking, reports); got != nil {
		t.Errorf("%v are pinged of a host that answers", got)
	}
}
