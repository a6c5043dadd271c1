package checkworker

import (
	"maps"
	"reflect"

	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// surveyed is the machine's Fitness, once the kernel has the table changes that preceded it.
type surveyed struct{ fitness.Report }

// fitnessReport joins the machine's findings about real servers with those about the host.
type fitnessReport struct {
	servers surveyed
	sent    *node.Fitness // nil if the cluster worker lacks the current one
}

// tellFitness sends the report if it has changed. Housekeeping repeats it after a full queue.
func (w *worker) tellFitness() {
	if !w.cfg.Clustered() {
		return
	}
	now := node.Fitness{Report: fitness.Report{Instances: maps.Clone(w.fitness.servers.Instances)}}
	w.path.machine.AddFacts(&now.Report)
	if w.fitness.sent != nil && reflect.DeepEqual(*w.fitness.sent, now) {
		return
	}
	w.fitness.sent = nil
	if w.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindFitness, Worker: w.cfg.Name, Fitness: &now}) == nil {
		w.fitness.sent = &now
	}
}
