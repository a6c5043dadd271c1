package event

import "quorate/internal/rules/fitness"

// Fitness is an action of the balancer, and then an input of the elector: the faults that keep this director from
// serving its instances. It replaces the previous one. The driver passes it on after the preceding table changes,
// and may add what it knows of the host and of connection sync.
type Fitness struct{ fitness.Report }

func (Fitness) event()  {}
func (Fitness) action() {}
