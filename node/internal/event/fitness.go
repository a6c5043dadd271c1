package event

import "quorate/internal/rules/fitness"

// Fitness is an action of the balancer, and then an input of the elector: the faults that keep this director from
// serving its instances. It replaces the previous one. The driver passes it on after the preceding table changes,
// and may add what it knows of the host and of connection sync.
type Fitness struct{ fitness.Report }

func (Fitness) event()  {}
func (Fitness) action() {}

// Unrunnable tells the elector which scripts of the configuration this host cannot run. Only the Scripts of its facts
// are set. It replaces the previous one.
type Unrunnable struct{ fitness.Report }

func (Unrunnable) event() {}
