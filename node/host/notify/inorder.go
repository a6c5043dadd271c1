package notify

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"time"
)

// orphanPoll is the interval of looking for the end of a script that is not a child of this worker.
const orphanPoll = 50 * time.Millisecond

// SetInOrder sets notify_in_order. Turning it off also releases the scripts that are waiting.
func (s *Scripts) SetInOrder(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inOrder = on
}

// awaitTurn waits, under notify_in_order, until the subject has no running script. It returns false if
// shutdown ended the wait. Once one script was skipped, so are all later ones.
func (s *Scripts) awaitTurn(key string, q *queue) bool {
	for {
		s.mu.Lock()
		inOrder, orphans, skipped := s.inOrder, s.orphans[key], q.skipped
		overdue := s.closed && time.Since(s.closedAt) >= s.pacing.order
		running := slices.DeleteFunc(slices.Clone(q.running), (*notifyRun).Exited)
		s.mu.Unlock()
		switch {
		case skipped:
			return false
		case !inOrder || len(running) == 0 && !slices.ContainsFunc(orphans, func(p process) bool { return !p.ended() }):
			return true
		case overdue:
			s.mu.Lock()
			q.skipped = true
			s.mu.Unlock()
		case len(running) > 0:
			running[0].await(time.Now().Add(orphanPoll))
		default:
			time.Sleep(orphanPoll)
		}
	}
}

// process identifies a process even if its PID is reused.
type process struct {
	PID     int    `json:"pid"`
	Started string `json:"started"` // in clock ticks since boot; "" if the process had already ended
}

func identify(pid int) process {
	const state, startTime = 0, 19 // among the fields after the command name, see proc_pid_stat(5)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= startTime || string(fields[state]) == "Z" {
		return process{PID: pid}
	}
	return process{pid, string(fields[startTime])}
}

func (p process) ended() bool { return p.Started == "" || identify(p.PID) != p }
