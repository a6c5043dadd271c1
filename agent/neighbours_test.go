package agent

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"quorate/agent/internal/local"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// The vrrp worker finds on the disk from where the other members send adverts, and what they run,
// also those whose VRRP runs on another network than the cluster, and who has left is forgotten.
func TestNeighbours(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	source := netip.MustParseAddr("192.0.2.7")
	report := func() {
		for _, p := range supervisor.SplitStatus(supervisor.Message{Worker: "vrrp", PID: 42, Generation: 7},
			[]node.InstanceStatus{{Name: "VI_1", Source: source}, {Name: "VI_2"}}, nil, nil) {
			ms[1].vrrp.out <- p
		}
	}
	known := func(want ...node.Neighbour) error {
		list, err := (&generations.Dir{Path: local.GenerationsDir(ms[0].dir)}).Neighbours()
		told := false
		ms[0].vrrp.set(func() { told = ms[0].vrrp.state[" "].Kind == supervisor.KindMembers })
		if !told || err != nil || !slices.EqualFunc(list, want, func(a, b node.Neighbour) bool {
			return a.Name == b.Name && a.Host == b.Host && a.Generation == b.Generation &&
				len(b.Sources) == min(len(a.Sources), 1) && // then come all others of the host
				slices.Equal(a.Sources[:len(b.Sources)], b.Sources)
		}) {
			return fmt.Errorf("%+v, %v, told %t", list, err, told)
		}
		return nil
	}
	at := func(m *member) netip.Addr { return netip.MustParseAddrPort(m.addr).Addr() }
	d2 := node.Neighbour{Name: "d2", Host: at(ms[1]), Sources: []netip.Addr{source}, Generation: 7}
	poll.Eventually(t, "d1 knows the others", func() error {
		report()
		return known(d2, node.Neighbour{Name: "d3", Host: at(ms[2])})
	})
	ms[1].stop()
	st.set(func() {
		st.members = slices.DeleteFunc(st.members, func(m cluster.Member) bool {
			if m.Name == "d3" {
				st.removed = append(st.removed, m.ID)
			}
			return m.Name == "d3"
		})
	})
	poll.Eventually(t, "d3 is a stranger, and d2 is known although it is away", func() error { return known(d2) })
}
