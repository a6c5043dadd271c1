package agent

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// What a vrrp worker asks is answered by those of the other directors, each under its own name,
// and by the one alone that it is for. A dead director holds up nobody.
func TestWitnesses(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 4)
	for i, m := range ms {
		m.vrrp.set(func() {
			m.vrrp.testify = func(list []node.PeerQuery) (out []node.PeerReply) {
				for _, q := range list {
					out = append(out, node.PeerReply{ID: q.ID, From: "somebody", Hears: true,
						Age: time.Duration(i) * time.Second})
				}
				return out
			}
		})
	}
	ms[3].stop()
	owner := netip.MustParseAddr("192.0.2.1")
	asked := uint64(0)
	answers := func(of string, want ...node.PeerReply) {
		t.Helper()
		poll.Eventually(t, "answers", func() error {
			asked++
			ms[0].vrrp.set(func() { ms[0].vrrp.testimony = nil })
			ms[0].vrrp.out <- supervisor.Message{Kind: supervisor.KindWitness, Worker: "vrrp",
				Witness: []node.PeerQuery{{ID: asked, Instance: "VI_1", Owner: owner, Of: of}}}
			time.Sleep(100 * time.Millisecond)
			var got []node.PeerReply
			ms[0].vrrp.set(func() { got = slices.Clone(ms[0].vrrp.testimony) })
			slices.SortFunc(got, func(a, b node.PeerReply) int { return int(a.Age - b.Age) })
			for i := range want {
				want[i].ID, want[i].Hears = asked, true
			}
			if !reflect.DeepEqual(got, want) {
				return fmt.Errorf("%+v, want %+v", got, want)
			}
			return nil
		})
	}
	answers("", node.PeerReply{From: "d2", Age: time.Second},
		node.PeerReply{From: "d3", Age: 2 * time.Second})
	answers("d3", node.PeerReply{From: "d3", Age: 2 * time.Second})
}
