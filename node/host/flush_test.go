package host

import (
	"strings"
	"testing"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
)

// TestFlush: which of the two keywords deletes a foreign service, for each way in which a worker comes to start.
// A configured service is never deleted at the start, because its connections would break.
func TestFlush(t *testing.T) {
	const (
		service = "virtual_server 10.0.0.100 80 {\nprotocol TCP\nlb_algo rr\nlb_kind DR\nreal_server 10.0.0.1 80 {\n}\n}\n"
		found   = "-A -t 10.0.0.9:9 -s rr\n-A -t 10.0.0.100:80 -s rr\n-a -t 10.0.0.100:80 -r 10.0.0.2:80 -g -w 1\n"
	)
	for _, inherits := range []string{"", "all", "reload"} {
		for _, line := range []string{"", "lvs_flush", "lvs_flush_on_stop", "lvs_flush_onstop", "lvs_flush_on_stop VS"} {
			t.Setenv("QUORATE_INHERITS", inherits)
			before, err := ipvs.Parse(found)
			hosttest.Must(t, err)
			table := &workertest.Table{Memory: ipvstest.New(before)}
			table.Memory.Fail = func(op ipvs.Op) error {
				if op.Kind == ipvs.AddService {
					t.Errorf("%q: the configured service was deleted", line)
				}
				return nil
			}
			p, stop := runTestChecker(t, table, "global_defs {\n"+line+"\n}\n"+service)
			hosttest.Eventually(t, time.Minute, func() bool { return strings.Contains(table.Text(), "80 10.0.0.1/1\n") },
				func() string { return table.Text() + p.log.String() })
			flushed := line == "lvs_flush" && inherits == ""
			if strings.Contains(table.Text(), "10.0.0.9") == flushed {
				t.Errorf("%q, inheriting %q: after the start, the table is\n%s", line, inherits, table.Text())
			}
			stop()
			flushed = flushed || strings.HasSuffix(line, "stop")
			if (table.Text() == "") != flushed {
				t.Errorf("%q, inheriting %q: after the stop, the table is\n%s", line, inherits, table.Text())
			}
		}
	}
}
