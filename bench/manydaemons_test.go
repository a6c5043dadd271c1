package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// routerScript runs one daemon in a new network namespace, with the command line of OpenStack Neutron. The
// fence works only while lo is up.
const routerScript = `ip link set lo up && ip link add eth0 up type veth peer name peer && ip link set peer up &&
ip address add 10.0.0.1/24 dev eth0 && exec "$0" -n -G -P -f "$1" -p "$2" -r "$2-vrrp"`

// BenchmarkManyDaemons compares 50 idle daemons of one MASTER instance each with 50 keepaliveds.
func BenchmarkManyDaemons(b *testing.B) {
	const count, window = 50, 20 * time.Second
	testenv.Need(b, "keepalived", "unshare", "ip")
	dir := b.TempDir()
	conf, link := filepath.Join(dir, "keepalived.conf"), filepath.Join(dir, "keepalived")
	peer, _ := testenv.Find("keepalived")
	if err := os.Symlink(filepath.Join(os.Getenv(binEnv), "clusterd"), link); err != nil {
		b.Fatal(err)
	}
	if err := os.WriteFile(conf, []byte("vrrp_instance VR_1 {\n interface eth0\n virtual_router_id 1\n advert_int 2\n"+
		" virtual_ipaddress {\n  10.0.0.100/24\n }\n}\n"), 0o644); err != nil {
		b.Fatal(err)
	}
	var parents, pids [2][]int
	for k, program := range []string{link, peer} {
		for n := range count {
			cmd := exec.Command("unshare", "--net", "sh", "-c", routerScript, program, conf,
				filepath.Join(dir, fmt.Sprint(k, "-", n, ".pid")))
			if err := cmd.Start(); err != nil {
				b.Fatal(err)
			}
			context.AfterFunc(b.Context(), func() { _ = cmd.Process.Signal(syscall.SIGTERM) })
			b.Cleanup(func() { _ = cmd.Wait() })
			parents[k] = append(parents[k], cmd.Process.Pid)
		}
	}
	time.Sleep(25 * time.Second) // the election, its second announcement, and the cleanup after the start
	for k := range parents {
		for _, pid := range parents[k] {
			if local, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/fib_trie", pid)); !strings.Contains(string(local), "10.0.0.100") {
				b.Fatalf("process %d does not hold the VIP", pid)
			}
			pids[k] = append(pids[k], descendants(pid)...)
		}
	}
	used := func() (sum [2]time.Duration) {
		for k := range pids {
			for _, pid := range pids[k] {
				sum[k] += clockOf(b, pid)
			}
		}
		return sum
	}
	cpu := row{what: "50 idle daemons: CPU", unit: "%", most: 8.5}
	memory := row{what: "50 idle daemons: memory", unit: "MB", most: 4.5}
	before := used()
	time.Sleep(window)
	for k, after := range used() {
		cpu.got[k] = []float64{100 * float64(after-before[k]) / float64(window)}
		memory.got[k] = []float64{memoryOf(pids[k])}
	}
	judge(b, []row{cpu, memory})
}
