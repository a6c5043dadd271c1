package ipvs_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
)

func pool(scheduler string, servers []byte) ipvs.Table {
	e := ipvs.Entry{Service: ipvs.Service{Key: ipvs.Key{FWMark: 1}, Scheduler: scheduler}}
	for _, n := range servers {
		e.Destinations = append(e.Destinations,
			ipvs.Destination{Addr: netip.AddrFrom4([4]byte{10, 0, 0, n}), Weight: int(n), Forward: ipvs.Direct})
	}
	return ipvs.Table{e}
}

// TestReorder: from any order, the moves lead to the wanted one and change nothing else.
func TestReorder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		servers := rapid.SliceOfNDistinct(rapid.ByteRange(1, 20), 1, 8, rapid.ID).Draw(t, "servers")
		want, before := pool("sh", servers), pool("sh", rapid.Permutation(servers).Draw(t, "added"))
		m := ipvstest.New(before)
		m.Strict = true
		keys := []ipvs.Key{want[0].Service.Key}
		have, _ := m.Entries(keys)
		if err := m.Apply(ipvs.Reorder(want, have)); err != nil {
			t.Fatal(err)
		}
		have, _ = m.Entries(keys)
		if again := ipvs.Reorder(want, have); len(again) > 0 {
			t.Fatalf("a second round moves %v", again)
		}
		if slices.Reverse(have[0].Destinations); !slices.Equal(have[0].Destinations, want[0].Destinations) {
			t.Fatalf("got %v, want %v", have[0].Destinations, want[0].Destinations)
		}
	})
}

func TestReorderMovesLittle(t *testing.T) {
	for _, c := range []struct {
		name, scheduler string
		want, added     []byte
		moved           []byte
	}{
		{"only those behind the one that returned", "mh", []byte{1, 2, 3, 4}, []byte{1, 3, 4, 2}, []byte{3, 4}},
		{"none if the last one returned", "dh", []byte{1, 2, 3}, []byte{1, 2, 3}, nil},
		{"none that is missing or not wanted", "sh", []byte{1, 2, 3}, []byte{9, 1, 8, 3}, nil},
		{"none for other schedulers", "wrr", []byte{1, 2}, []byte{2, 1}, nil},
	} {
		have := pool(c.scheduler, c.added)
		slices.Reverse(have[0].Destinations)
		var moved []byte
		for _, op := range ipvs.Reorder(pool(c.scheduler, c.want), have) {
			moved = append(moved, op.Destination.Addr.As4()[3])
		}
		if !slices.Equal(moved, c.moved) {
			t.Errorf("%s: moved %v, want %v", c.name, moved, c.moved)
		}
	}
}

func TestSteps(t *testing.T) {
	d := pool("mh", []byte{1})[0].Destinations[0]
	d.Weight, d.ReservedWeight = 0, 7
	got := fmt.Sprint(ipvs.Op{Kind: ipvs.MoveDestination, Service: ipvs.Service{Key: ipvs.Key{FWMark: 1}},
		Destination: d}.Steps(nil))
	const want = "[ipvsadm -d -f 1 -r 10.0.0.1:0 ipvsadm -a -f 1 -r 10.0.0.1:0 -g -w 7 ipvsadm -e -f 1 -r 10.0.0.1:0 -g -w 0]"
	if got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// mhShares counts the slots that the kernel gives to each of these weights, all above 0.
func mhShares(list []ipvs.Destination) []int {
	divisor, largest := 0, 0
	for _, d := range list {
		for b := d.Weight; b != 0; {
			divisor, b = b, divisor%b
		}
		largest = max(largest, d.Weight)
	}
	for largest/divisor >= 64 {
		divisor *= 2
	}
	slots := make([]int, len(list))
	for i, free := 0, 4093; free > 0; i = (i + 1) % len(list) {
		take := min(free, max(1, list[i].Weight/divisor))
		slots[i], free = slots[i]+take, free-take
	}
	return slots
}

// TestBalanceMH: every server gets slots, and up to 255 servers of the same weight get shares that
// differ by a quarter at most. Small pools keep their weights.
func TestBalanceMH(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.IntRange(1, 300), rapid.IntRange(1, 4093)).Draw(t, "servers")
		configured := rapid.SampledFrom([]int{1, 3, 10, 97, 100, 1000, ipvs.MaxWeight}).Draw(t, "weight")
		list := make([]ipvs.Destination, n)
		for i := range list {
			list[i] = ipvs.Destination{Weight: configured, ReservedWeight: configured}
		}
		for range rapid.IntRange(0, 5).Draw(t, "changed") {
			list[rapid.IntRange(0, n-1).Draw(t, "server")].Weight = rapid.IntRange(1, min(2*configured, ipvs.MaxWeight)).Draw(t, "to")
		}
		before := slices.Clone(list)
		ipvs.BalanceMH(list)
		if n <= 16 && !slices.Equal(list, before) {
			t.Fatalf("a small pool changed from %v to %v", before, list)
		}
		first := map[int]int{} // the share of the first server of each weight, which is the largest
		for i, share := range mhShares(list) {
			w := list[i].Weight
			if _, seen := first[w]; !seen {
				first[w] = share
			}
			if w < 1 || w > ipvs.MaxWeight || share == 0 || n <= 255 && 4*first[w] > 5*share {
				t.Fatalf("server %d of weight %d gets %d slots, another one %d", i, w, share, first[w])
			}
		}
	})
}

func TestBalanceMHKeepsConfiguredWeights(t *testing.T) {
	list := slices.Repeat([]ipvs.Destination{{Weight: 100, ReservedWeight: 100}}, 200)
	list[0].Weight, list[1].Weight, list[2].Weight, list[3].Weight = 99, 37, 1, 0
	want := slices.Clone(list)
	want[0].Weight, want[1].Weight, want[2].Weight = 100, 40, 20
	if ipvs.BalanceMH(list); !slices.Equal(list, want) {
		t.Errorf("got %v", list[:5])
	}
}
