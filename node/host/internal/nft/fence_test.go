package nft

import (
	"bytes"
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"

	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node/host/hosttest"
)

// fenceSet lists a set of the fence as the kernel has it.
func fenceSet(t *testing.T, family nftables.TableFamily, set string) (list []string) {
	t.Helper()
	c, err := nftables.New()
	hosttest.Must(t, err)
	found, err := c.GetSetElements(&nftables.Set{Table: &nftables.Table{Name: FenceTable, Family: family}, Name: set})
	hosttest.Must(t, err)
	for _, e := range found {
		a, _ := netip.AddrFromSlice(e.Key)
		list = append(list, a.String())
	}
	slices.Sort(list)
	return list
}

// TestFence: what packets say arrives in the sets of both tables, whatever the number of addresses,
// and stays there when the tables are made again.
func TestFence(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	f, err := OpenFence()
	hosttest.Must(t, err)
	defer f.Close()
	var many []netip.Addr
	for k := range 17 {
		many = append(many, netip.AddrFrom4([4]byte{10, 9, 0, byte(100 + k)}))
	}
	many = append(many, netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2"))
	if err := f.Keep(many, time.Minute); !errors.Is(err, ErrNoFence) {
		t.Errorf("without tables: %v", err)
	}
	expect := func(set string, n4, n6 int) {
		t.Helper()
		if oldkernel.Simulated() != "" {
			time.Sleep(3 * expireSoon) // removal is by expiry, and the kernel's clock ticks coarsely
		}
		arp, inet := fenceSet(t, nftables.TableFamilyARP, set+"4"), fenceSet(t, nftables.TableFamilyINet, set+"4")
		six := fenceSet(t, nftables.TableFamilyINet, set+"6")
		if len(arp) != n4 || !slices.Equal(arp, inet) || len(six) != n6 {
			t.Errorf("%s: arp %v, inet %v, %v; want %d and %d", set, arp, inet, six, n4, n6)
		}
	}
	hosttest.Must(t, f.Apply(FenceSpec{Lifetimes: []time.Duration{time.Minute}}))
	hosttest.Must(t, f.Keep(many, time.Minute))
	expect("alive", 17, 2)
	expect("fenced", 17, 2)
	hosttest.Must(t, f.Apply(FenceSpec{Lifetimes: []time.Duration{time.Hour, 2 * time.Minute}}))
	expect("alive", 17, 2)
	if err := f.Keep(many, time.Minute); !errors.Is(err, ErrNoFence) {
		t.Errorf("with a lifetime that is over: %v", err)
	}
	// nft 1.0 marks every set that a rule changes as dynamic, and unpatched 4.18 refuses lookups in those.
	loads := oldkernel.Simulated() != oldkernel.Linux418
	out, err := exec.Command("sh", "-c", "nft list ruleset | unshare -n nft -f -").CombinedOutput()
	if loads && err != nil {
		t.Errorf("the saved tables do not load: %v\n%s", err, out)
	}
	hosttest.Must(t, f.Silence(many[1:]))
	expect("alive", 1, 0)
	expect("fenced", 17, 2)
	hosttest.Must(t, f.Free(many[2:]))
	expect("fenced", 2, 0)
	hosttest.Must(t, f.Keep(many, time.Hour))
	expect("alive", 17, 2)
	expect("fenced", 17, 2)
	hosttest.Must(t, RemoveFence())
	if err := f.Free(many); !errors.Is(err, ErrNoFence) {
		t.Errorf("after all: %v", err)
	}
	hosttest.Must(t, RemoveFence())
}

// TestFenceGainsLeases: leases can be turned on later, and a restarted worker keeps their deadlines.
func TestFenceGainsLeases(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	vips := []netip.Addr{netip.MustParseAddr("10.9.0.100")}
	first, err := OpenFence()
	hosttest.Must(t, err)
	defer first.Close()
	spec := FenceSpec{VIPs: vips, Heartbeat: time.Second}
	hosttest.Must(t, first.Apply(spec))
	spec.Lifetimes = []time.Duration{time.Minute}
	hosttest.Must(t, first.Apply(spec))
	hosttest.Must(t, first.Keep(vips, time.Minute))

	second, err := OpenFence()
	hosttest.Must(t, err)
	defer second.Close()
	hosttest.Must(t, second.Apply(spec))
	if got := Alive(); !slices.Equal(got, vips) {
		t.Errorf("alive after a restart: %v, want %v", got, vips)
	}
	if got, want := second.style == timeoutSets, oldkernel.Simulated() != ""; got != want {
		t.Errorf("uses the fallback: %v, want %v", got, want)
	}
}

func TestFenceOnOldKernels(t *testing.T) {
	t.Parallel()
	for _, k := range []oldkernel.Kernel{oldkernel.Linux418, oldkernel.Backported} {
		k.Run(t, "TestFence")
		k.Run(t, "TestFenceGainsLeases")
	}
}

// TestFenceWithoutNFTables: such a kernel answers a whole transaction with one error. The calls must
// return, because the worker waits for them when it stops.
func TestFenceWithoutNFTables(t *testing.T) {
	if oldkernel.Simulated() == "" {
		oldkernel.NoNFTables.Run(t, t.Name())
		return
	}
	if !hosttest.InNetns(t) {
		return
	}
	f, err := OpenFence()
	hosttest.Must(t, err)
	defer f.Close()
	for name, call := range map[string]func() error{
		"Apply":        func() error { return f.Apply(FenceSpec{}) },
		"RemoveFence":  RemoveFence,
		"replaceTable": func() error { return replaceTable(TableStyle{Name: FirewallTable}, nil) },
	} {
		done := make(chan error, 1)
		go func() { done <- call() }()
		select {
		case err := <-done:
			if err == nil {
				t.Errorf("%s succeeded", name)
			}
		case <-time.After(10 * time.Second):
			t.Errorf("%s hangs", name)
		}
	}
}

// TestFenceChangesHooks: the hooks come and go in place, and a new worker keeps the heartbeat of tables without any.
func TestFenceChangesHooks(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	v4, v6 := netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("2001:db8::1")
	for k, c := range []struct {
		spec  FenceSpec
		hooks int
	}{
		{FenceSpec{VIPs: []netip.Addr{v4}}, 3},
		{FenceSpec{VIPs: []netip.Addr{v4}, NeighboursOnly: true}, 0},
		{FenceSpec{VIPs: []netip.Addr{v4, v6}, NeighboursOnly: true}, 2},
		{FenceSpec{NeighboursOnly: true}, 0},
		{FenceSpec{VIPs: []netip.Addr{v4}, NeighboursOnly: true, Lifetimes: []time.Duration{time.Minute}}, 3},
	} {
		f, err := OpenFence()
		hosttest.Must(t, err)
		c.spec.Heartbeat = time.Hour
		hosttest.Must(t, f.Apply(c.spec))
		if beats := fenceSet(t, nftables.TableFamilyARP, "running"); k > 0 && len(beats) == 0 {
			t.Errorf("%+v: the heartbeat is lost", c.spec)
		}
		hosttest.Must(t, errors.Join(f.Heartbeat(true), f.Verify()))
		out, err := exec.Command("nft", "list", "table", "inet", FenceTable).CombinedOutput()
		if err != nil || bytes.Count(out, []byte(" hook ")) != c.hooks {
			t.Errorf("%+v: %v, want %d hooks in\n%s", c.spec, err, c.hooks, out)
		}
		f.Close()
	}
}
