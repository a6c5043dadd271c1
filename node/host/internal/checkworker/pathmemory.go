package checkworker

import (
	"slices"

	"quorate/internal/rules/pathcheck"
	"quorate/node/host/clock"
	"quorate/node/host/internal/checkpoint"
)

// recoverPath loads the previous worker's pathcheck.Memory.
func (w *worker) recoverPath() {
	var err error
	if w.pathMemory, err = checkpoint.RecoverPath(w.cfg.RunDir); err != nil {
		w.cfg.Log.Warn("cannot load the routes and services that worked before the checker worker restarted", "error", err)
	}
	w.path.tracker.Recall(clock.Instant(), w.pathMemory.Services)
	for k, m := range w.pathMemory.Gateways {
		w.gateways.families[k].Recall(m)
	}
	if w.pathMemory.Findings {
		w.path.reportFrom = clock.Instant()
	}
}

// rememberPath saves what has worked so far.
func (w *worker) rememberPath() {
	m := pathcheck.Memory{Services: w.path.tracker.Memory(), Findings: len(w.path.findings) > 0}
	for k := range w.gateways.families {
		m.Gateways[k] = w.gateways.families[k].Memory()
	}
	w.savePath(m)
}

// forgetPath is how "path_checks off" accepts a deliberate change.
func (w *worker) forgetPath() {
	if len(w.pathMemory.Services) > 0 {
		w.path.tracker.Forget()
	}
	w.stopGateways()
	w.savePath(pathcheck.Memory{})
}

func (w *worker) savePath(m pathcheck.Memory) {
	old := &w.pathMemory
	if m.Gateways == old.Gateways && m.Findings == old.Findings && slices.Equal(m.Services, old.Services) {
		return
	}
	if w.pathMemory = m; w.cfg.RunDir != "" {
		w.report.SetError("checkpoint of the data-path checks", checkpoint.SavePath(w.cfg.RunDir, m))
	}
}
