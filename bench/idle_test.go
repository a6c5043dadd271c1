package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorate/cluster/etcdstore/etcdtest"
)

// settleTime is for how long a cluster worker stays busier after its start and first push.
const settleTime = time.Minute

// BenchmarkIdle is what the cluster workers of three directors take while nothing happens, beside
// the members of an etcd that nobody asks anything. The workers do more than that: each also
// follows the other two workers, the disk and the other directors.
func BenchmarkIdle(b *testing.B) {
	m := newMembers(b, 3)
	text := pushedFile(1, 1)
	m.push(text[:strings.Index(text, "virtual_server")])
	e := etcdtest.Start(b, etcdtest.Config{Version: etcdtest.Current, Members: storeMembers, Sync: true})
	time.Sleep(settleTime)

	cpu := row{what: "cluster worker idle: CPU per second", unit: "ms", most: 0.25}
	memory := row{what: "cluster worker idle: memory", unit: "MB", most: 1.1}
	const seconds = 20
	var pids [2][]int
	var before [2][]time.Duration
	for i, name := range m.names {
		for k, pid := range []int{m.worker(name), e.PID(i)} {
			pids[k], before[k] = append(pids[k], pid), append(before[k], clockOf(b, pid))
		}
	}
	time.Sleep(seconds * time.Second)
	for k := range pids {
		for i, pid := range pids[k] {
			cpu.got[k] = append(cpu.got[k], ms(clockOf(b, pid)-before[k][i])/seconds)
			memory.got[k] = append(memory.got[k], memoryOf([]int{pid}))
		}
	}
	judge(b, []row{cpu, memory})
}

// BenchmarkIdleDirector is the CPU time of all processes of each of three directors while nothing
// happens. There is no peer: keepalived has no cluster to maintain.
func BenchmarkIdleDirector(b *testing.B) {
	lvs := pushedFile(1, 1)
	for _, tt := range []struct {
		name, conf string
		fast       bool
	}{
		{"plain", lvs[:strings.Index(lvs, "virtual_server")], false},
		{"LVS", lvs, true},
	} {
		b.Run(tt.name, func(b *testing.B) {
			m := newMembers(b, 3)
			m.push(tt.conf)
			time.Sleep(settleTime)
			if status := m.ctl(m.names[0], "status"); strings.Contains(status, "\nfast ") != tt.fast {
				b.Fatalf("want fast takeover to be %t:\n%s", tt.fast, status)
			}
			m.holds(m.names[0], time.Second)
			rows := make([]row, len(m.names))
			for k, role := range []string{"owner", "first backup", "second backup"} {
				rows[k] = row{what: fmt.Sprintf("idle director of three, %s VIP: CPU as %s", tt.name, role),
					unit: "%"}
			}
			for range *rounds {
				for k, percent := range m.cpu(10*time.Second, m.names...) {
					rows[k].got[0] = append(rows[k].got[0], percent)
				}
			}
			judge(b, rows)
		})
	}
}
