package bench

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkRealServer times rs add and rs remove on three directors, from the start of the command to
// its exit. The edits are spread over the file. Between them the workers return their spare memory, as
// they would between occasional changes.
func BenchmarkRealServer(b *testing.B) {
	for _, addresses := range []int{10, 100} {
		b.Run(fmt.Sprint(100*addresses), func(b *testing.B) {
			m := newMembers(b, 3)
			m.push(pushedFile(addresses, 100))
			const quiet = 4 * time.Second
			time.Sleep(2 * quiet)
			checks := m.busy(func() { time.Sleep(quiet) })
			var rows []row
			for _, verb := range []string{"add", "remove"} {
				wall := row{what: fmt.Sprintf("rs %s in %d services", verb, 100*addresses), unit: "ms"}
				cpu := row{what: wall.what + ": CPU time, without checks", unit: "ms"}
				for k := range *rounds {
					service := fmt.Sprintf("10.9.0.%d:%d", 100+k*37%addresses, 1000+k%100)
					var took time.Duration
					sum := m.busy(func() {
						start := time.Now()
						m.ctl(m.names[0], "rs", verb, service, fmt.Sprintf("127.1.0.%d", 101+k%100))
						took = time.Since(start)
					})
					wall.got[0] = append(wall.got[0], ms(took))
					cpu.got[0] = append(cpu.got[0], ms(sum)-ms(checks)*took.Seconds()/quiet.Seconds())
					time.Sleep(quiet)
				}
				rows = append(rows, wall, cpu)
			}
			judge(b, rows)
		})
	}
}
