package connsync

import (
	"bufio"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorate/api"
)

// Status is this director's sync state. While the kernel does not report or take connections, the counts come
// from /proc, because the checker worker may be what has stopped.
func (s *Service) Status() api.Flows {
	f := s.Sharing.Status()
	loading := f.Joined && !f.Serves && f.Conns > 0 && f.Injected == 0
	unsent := f.Stalled || f.Paused != ""
	if f.Audit == nil || !unsent && !loading {
		return f
	}
	surplus := s.surplus.get(func() int { return s.Sharing.Established() + f.Audit.Excluded.Conns })
	if unsent {
		f.AtRisk = max(0, surplus)
	} else if -surplus > f.Audit.Missing {
		f.Audit.Missing, f.Audit.Lacking = -surplus, nil
	}
	return f
}

// surplus is by how many the kernel's active connections exceed those that it should have.
type surplus struct {
	mu    sync.Mutex
	value int
	until time.Time
}

// get returns a recent value, or 0 if the kernel does not say. Counting takes long with large tables.
func (s *surplus) get(expected func() int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if began := time.Now(); began.After(s.until) {
		s.value = 0
		if table, err := os.Open("/proc/net/ip_vs"); err == nil {
			if active, servers := activeConns(table); servers > 0 { // or else IPVS runs in another namespace
				s.value = active - expected()
			}
			_ = table.Close()
		}
		s.until = began.Add(max(time.Second, 20*time.Since(began)))
	}
	return s.value
}

// activeConns adds up the ActiveConn column of /proc/net/ip_vs.
func activeConns(procIPVS io.Reader) (sum, servers int) {
	// If another namespace has services too, the kernel skips some between two reads. So these are few and large.
	for lines := bufio.NewScanner(bufio.NewReaderSize(procIPVS, 1<<16)); lines.Scan(); {
		if f := strings.Fields(lines.Text()); len(f) == 6 && f[0] == "->" { // server, method, weight, active, inactive
			if n, err := strconv.Atoi(f[4]); err == nil {
				sum, servers = sum+n, servers+1
			}
		}
	}
	return sum, servers
}

// atRisk describes the connections that a stalled or paused owner has not synced.
func atRisk(f api.Flows) string {
	if f.AtRisk == 0 {
		return "the newest connections"
	}
	return "at least " + api.Plural(f.AtRisk, "connection")
}
