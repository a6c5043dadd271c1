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
	for _, f := range w.path.blocks {
		if instance, known := w.path.instances[f.VIP]; known || !f.VIP.IsValid() {
			now.Update(instance, func(all *fitness.Facts) { all.Host.Add(f.Check) })
		}
	}
	for _, t := range w.path.unserved {
		if instance, known := w.path.instances[t.Addr()]; known {
			now.Update(instance, func(all *fitness.Facts) { all.Ports.Add(t.String()) })
		}
	}
	w.gateways.addTo(&now.Report, &w.path)
	if w.fitness.sent != nil && reflect.DeepEqual(*w.fitness.sent, now) {
		return
	}
	w.fitness.sent = nil
	if w.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindFitness, Worker: w.cfg.Name, Fitness: &now}) == nil {
		w.fitness.sent = &now
	}
}
