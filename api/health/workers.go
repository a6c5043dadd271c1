package health

import (
	"fmt"
	"slices"
	"time"

	"quorate/api"
	"quorate/internal/rules/problem"
)

// lateWarning is when the lateness of a worker becomes a problem: an advert that comes so late is
// three intervals of a fast group.
const lateWarning = time.Second

// checkWorker reports the worst problem of a worker.
func (s *Status) checkWorker(n *NodeLine, w api.WorkerStatus, reports []Report) {
	log := "on " + n.Name + ": journalctl -u clusterd"
	note := func(code Code, text, todo string, reasons ...problem.Reason) *Problem {
		return s.impair(n, code, "the "+w.Worker+" worker "+text, todo).as(w.Worker).of(n.Name, reasons...)
	}
	deaths := log + " | grep -B20 'worker died'; if the worker was killed by signal 9, check for an OOM " +
		"kill: journalctl -k | grep -i 'out of memory'"
	switch {
	case w.Crashes() && (w.Alive || !w.Seen.IsZero()): // it may be waiting for its next start
		note(problem.CrashLoop, fmt.Sprintf("keeps crashing: it was restarted repeatedly in the last %v", api.StartsSpan),
			deaths, problem.Crashing)
	case w.Gone: // a successor starts at once, and normally reports within a second
		note(problem.CrashLoop, "died, and has not come up again since "+w.Seen.UTC().Format("15:04:05 UTC"),
			deaths, problem.Crashing, problem.WorkerDied)
	case !w.Alive && w.Seen.IsZero():
		note(problem.WorkerHung, "has not reported yet", log)
	case !w.Alive:
		note(problem.WorkerHung, "is hung: no report since "+w.Seen.UTC().Format("15:04:05 UTC"),
			"the worker is normally restarted within 10 s. If it is not, run this on "+n.Name+": "+
				"systemctl restart clusterd", problem.Stalled, problem.WorkerDied).
			fix(n.Name, "systemctl", "restart", "clusterd")
	case w.Error != "" && s.Standalone != "":
		if !slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.Code == problem.NotApplied }) {
			s.impair(n, problem.NotApplied, "the last reload failed, so the previous configuration still runs: "+w.Error,
				"fix the file and reload clusterd")
		}
	case w.Worker == "vrrp" && w.Late > lateWarning:
		note(problem.WorkerStalled, fmt.Sprintf("stalled for %s or more in the last minute; such a stall can trigger "+
			"a failover", w.Late.Truncate(time.Second)),
			"on "+n.Name+": check for high load (top, iotop) or a paused virtual machine", problem.Stalled)
	case w.Error != "":
		p := note(problem.NotApplied, fmt.Sprintf("cannot run generation %d: %s", w.Failed, w.Error),
			"fix the cause (clusterd retries automatically), or push another file")
		if v := versionThatRuns(w, n.Version, reports); v != "" {
			p.Todo = fmt.Sprintf("%s runs quorate %s, but version %s accepts this configuration. Install %[3]s on %[1]s",
				n.Name, n.Version, v)
		} else if w.Failed > 1 {
			p.fix("", "clusterctl", "rollback").Todo += ", or roll back: clusterctl rollback"
		}
	}
}

// versionThatRuns is another version than a director's whose worker runs what this one cannot.
func versionThatRuns(w api.WorkerStatus, version string, reports []Report) string {
	for _, r := range reports {
		if r.Status != nil && r.Status.Version != version && slices.ContainsFunc(r.Status.Workers,
			func(o api.WorkerStatus) bool { return o.Worker == w.Worker && o.Error == "" && o.Applied >= w.Failed }) {
			return r.Status.Version
		}
	}
	return ""
}
