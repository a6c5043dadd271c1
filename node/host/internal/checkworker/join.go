package checkworker

import (
	"os"
	"slices"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/host/beside"
	"quorate/node/host/proc"
)

// lookAtKeepalived returns what a keepalived does with the services of a configuration. report is false if
// there is nothing to tell the machine.
func (w *worker) lookAtKeepalived(c *config.Config) (ev node.KeepalivedBalances, report bool) {
	report, w.joined = w.joined != "", ""
	if len(c.VirtualServers) == 0 {
		return ev, report
	}
	others, maintained := beside.Balancers(c)
	if others == "" && !dropin.HasPredecessor() {
		return ev, report
	}
	b, err := w.cfg.OpenIPVS(w.cfg.Log)
	if err == nil {
		ev.Table, err = b.Table()
		_ = b.Close()
	}
	if err != nil {
		w.cfg.Log.Warn("cannot read keepalived's IPVS table; real servers start as after a boot", "error", err)
		return node.KeepalivedBalances{}, report
	}
	if ev.Maintained = maintained; len(maintained) > 0 {
		w.joined = others
	}
	return ev, true
}

// otherRunDirs returns the run directories of the other quorate daemons in this network namespace.
func otherRunDirs() (dirs []string) {
	if dir := dropin.PredecessorRunDir(); dir != "" {
		dirs = append(dirs, dir)
	}
	notes := dropin.List(dropin.RunRoot)
	if len(notes) == 0 {
		return dirs
	}
	for _, k := range proc.Keepaliveds(os.Getppid()) {
		if at := slices.IndexFunc(notes, func(n dropin.Note) bool { return n.PID == k.PID }); at >= 0 {
			dirs = append(dirs, notes[at].RunDir)
		}
	}
	return dirs
}

// watchKeepalived tells the machine when a keepalived that has its services ends.
func (w *worker) watchKeepalived() {
	if w.joined != "" && proc.FindBalancers() != w.joined {
		ev, _ := w.lookAtKeepalived(w.loop.Current())
		if w.joined == "" {
			ev.Table = nil // it would be outdated by the next configuration
		}
		w.loop.Step(ev)
	}
}

// syncSuspended passes it to step when the keepalived that this member follows is stopped or started.
func (w *worker) syncSuspended(step func(node.Event)) {
	if w.cfg.Suspended == nil {
		return
	}
	if why := w.cfg.Suspended(); why != w.suspended {
		w.suspended = why
		step(node.Suspended{Why: why})
		step(node.RoutingEvent{Event: announce.Suspend{On: why != ""}})
	}
}
