package connsync

import (
	"bufio"
	"io"
	"os"
	"strconv"
	"strings"

	"quorate/api"
)

// status is this director's sync state. If its kernel has stopped reporting, it estimates the connections at
// risk from /proc, because the checker worker may be what has stopped.
func (s *Service) status() api.Flows {
	f := s.Sharing.Status()
	if !f.Stalled {
		return f
	}
	if table, err := os.Open("/proc/net/ip_vs"); err == nil {
		f.AtRisk = max(0, activeConns(table)-s.Sharing.Established())
		_ = table.Close()
	}
	return f
}

// activeConns adds up the ActiveConn column of /proc/net/ip_vs.
func activeConns(procIPVS io.Reader) (sum int) {
	// If another namespace has services too, the kernel skips some between two reads. So these are few and large.
	for lines := bufio.NewScanner(bufio.NewReaderSize(procIPVS, 1<<16)); lines.Scan(); {
		if f := strings.Fields(lines.Text()); len(f) == 6 && f[0] == "->" { // server, method, weight, active, inactive
			n, _ := strconv.Atoi(f[4]) // 0 for the heading
			sum += n
		}
	}
	return sum
}

// atRisk describes the connections that a stalled owner has not synced.
func atRisk(f api.Flows) string {
	if f.AtRisk == 0 {
		return "the newest connections"
	}
	return "at least " + api.Plural(f.AtRisk, "connection")
}
