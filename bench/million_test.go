package bench

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"quorate/internal/base/conntab"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/ipvs/kernel"
)

// BenchmarkMillionConnections measures a forwarded packet while the kernel has a million connections, with the hash
// table that each daemon's package gives it. Under scripts/qemu-test it counts instructions. Otherwise it measures CPU
// time in User Mode Linux, which includes the cache misses.
func BenchmarkMillionConnections(b *testing.B) {
	r := row{what: "one forwarded packet with a million connections", unit: instructions, most: 0.99}
	if !countsInstructions() {
		if r.unit, r.most = "ns", 0.7; !onIPVS(b) {
			return
		}
	}
	const kernelDefault = 12
	for who, bits := range []int{conntab.PackagedBits, kernelDefault} {
		reloadIPVS(b, bits)
		f := newPairOf(b, who, balancedFile)
		r.got[who] = []float64{f.amongAMillion()}
		f.close()
	}
	judge(b, []row{r})
}

// reloadIPVS waits until the namespaces that use the module have gone.
func reloadIPVS(b *testing.B, bits int) {
	b.Helper()
	load := "modprobe ip_vs conn_tab_bits=%d"
	if countsInstructions() {
		load = "insmod /modules/ip_vs.ko conn_tab_bits=%d && insmod /modules/ip_vs_rr.ko"
	}
	script := "for m in $(cut -d' ' -f1 /proc/modules | grep ^ip_vs); do rmmod $m; done; " + fmt.Sprintf(load, bits)
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		if err == nil && conntab.MaxBuckets(os.DirFS("/")) == 1<<bits {
			return
		}
		if time.Now().After(end) {
			b.Fatalf("cannot load ip_vs with conn_tab_bits=%d: %v\n%s", bits, err, out)
		}
	}
}

// amongAMillion returns the time for a packet. The client's connections are spread evenly among the others, and its
// packets visit them in turn.
//
// The others belong to a host without a daemon, so that nothing syncs them. All hosts share one hash table.
func (f *balancing) amongAMillion() float64 {
	const others, steps, perStep = 1_000_000, 100, 50
	inject, first := f.injector(), f.opened
	for step := range steps {
		var entries []byte
		for n := step * others / steps; n < (step+1)*others/steps; n++ {
			client := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 20, byte(n >> 8), byte(n)}), uint16(1024+n>>16))
			e, err := connsync.Conn{Protocol: 6, State: 1, Timeout: 3600, Client: client,
				Virtual: netip.AddrPortFrom(vipAddr, 80), Server: netip.AddrPortFrom(vipAddr.Next(), 80)}.Entry()
			f.try(err)
			entries = connsync.AppendEntry(entries, e)
		}
		inject(entries, others/steps)
		for range perStep {
			f.open()
		}
	}
	time.Sleep(3 * time.Second)
	if got := f.has("d1"); got < steps*perStep {
		f.Fatalf("%s: the owner has %d connections", f.name, got)
	}
	return f.cost(6*steps*perStep, func(k int) { f.segments(first+k%(steps*perStep), 0x10) })
}

// injector adds a host whose kernel takes connections.
func (f *balancing) injector() func(entries []byte, count int) {
	h, err := f.lab.AddHost("others", "10.9.0.30/24")
	f.try(err)
	var table ipvs.Backend
	var sync *kernel.Sync
	f.try(h.Do(func() (err error) {
		if table, err = kernel.OpenNetlink(); err != nil {
			return err
		}
		f.tables["others"] = table
		sync, err = kernel.OpenSync()
		return err
	}))
	_, backup := ipvs.LocalDaemons()
	_, err = table.RunDaemons([]ipvs.SyncDaemon{backup}, ipvs.SyncDaemon.IsLocal)
	f.try(err)
	f.closers = append(f.closers, sync)
	return func(entries []byte, count int) { f.try(sync.Inject(f.Context(), entries, count)) }
}
