package agent

import (
	"context"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/pulse"
	"quorate/node"
)

// behindEvery is how often this director looks whether it could take over the connections of the
// others. It tells when it could not twice in a row.
const behindEvery = 5 * time.Second

// watchFlows tells until ctx ends when connections of the others would break here.
func (s *Server) watchFlows(ctx context.Context) {
	var last api.Flows
	behind, could := false, false // could: it has been otherwise
	rows := 0                     // of the kernel's table; 0: not known yet
	for pulse.Sleep(ctx, pulse.Next(behindEvery)) {
		now := s.flowStatus()
		was := behind
		behind = isBehind(last, now)
		could = could || now.Off == "" && !behind
		// While members of an older version are upgraded there is nobody to share with.
		c := node.Condition{Kind: node.EventFlowsBehind, Remark: !could}
		if behind && was {
			c.Text = "some synced connections are missing from this director's IPVS table; those " +
				"connections would break if this director took over"
			c.Todo = "clusterctl show sync"
		}
		s.self.SetCondition(c, "connection sync")
		if rows == 0 && now.Conns > 0 {
			head, _ := os.ReadFile("/proc/net/ip_vs")
			rows = connRows(string(head))
		}
		if c := crowd(rows, now.Conns); c.Text != "" { // for good: it takes a boot to change that
			s.self.SetCondition(c, "IPVS")
			rows = math.MaxInt
		}
		last = now
	}
}

// connRows reads how many rows the kernel's table of connections has; 0: it does not say.
func connRows(procIPVS string) int {
	_, size, _ := strings.Cut(procIPVS, "(size=")
	size, _, _ = strings.Cut(size, ")")
	rows, _ := strconv.Atoi(size)
	return rows
}

// crowd remarks that the kernel looks for each packet's connection among too many.
func crowd(rows, conns int) (c node.Condition) {
	if rows > 0 && conns/rows >= 16 {
		c = node.Condition{Kind: node.EventFlowsCrowded, Remark: true,
			Text: fmt.Sprintf("IPVS has %d hash buckets for %d connections: each packet lookup searches "+
				"about %d entries",
				rows, conns, conns/rows),
			Todo: "add the line \"options ip_vs conn_tab_bits=18\" to /etc/modprobe.d/ip_vs.conf; the " +
				"setting takes effect after a reboot"}
	}
	return c
}

// isBehind says whether a kernel does not have what was known at the last look.
func isBehind(last, now api.Flows) bool {
	return now.Off == "" && (!now.Joined || !now.Caught || now.Injected < last.Rev)
}
