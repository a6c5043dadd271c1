package ipvs

import (
	"errors"
	"fmt"
)

// ErrNoScheduler: the kernel has no module for the scheduler of a service, or for its persistence
// engine.
var ErrNoScheduler = errors.New("the kernel has no such scheduler")

// Modules are those of the kernel that the service needs besides ip_vs.
func (s Service) Modules() string {
	if s.Engine == "" {
		return "ip_vs_" + s.Scheduler
	}
	return "ip_vs_" + s.Scheduler + " ip_vs_pe_" + s.Engine
}

// Refused are the operations of one Apply that the kernel did not take. All others were carried
// out, except for those on the destinations of a service that could not be added.
type Refused []*OpError

// Error says what was refused first, and how many more were.
func (r Refused) Error() string {
	if len(r) == 1 {
		return r[0].Error()
	}
	return fmt.Sprintf("%v (the kernel also rejected %d more)", r[0], len(r)-1)
}

// Unwrap returns each OpError.
func (r Refused) Unwrap() []error {
	out := make([]error, len(r))
	for k, e := range r {
		out[k] = e
	}
	return out
}

// Each carries out ops in order, for a Backend: do(k) carries out ops[k]. One that is refused does
// not keep back those that do not depend on it. An error that is broken says nothing of the
// operation: it ends Each with an *OpError.
func Each(ops []Op, do func(k int) error, broken func(error) bool) error {
	var refused Refused
	missing := map[Key]bool{} // services that could not be added
	for k, op := range ops {
		if op.Kind >= AddDestination && missing[op.Service.Key] {
			continue
		}
		switch err := do(k); {
		case err == nil:
		case broken(err):
			return &OpError{Op: op, Err: err}
		default:
			refused = append(refused, &OpError{Op: op, Err: err})
			if op.Kind == AddService {
				missing[op.Service.Key] = true
			}
		}
	}
	if refused == nil {
		return nil
	}
	return refused
}

// Todo is what helps against the refusal.
func (e *OpError) Todo() string {
	switch d := e.Op.Destination; {
	case errors.Is(e.Err, ErrNoScheduler):
		return fmt.Sprintf(`run "modprobe -a %s", or choose another lb_algo`, e.Op.Service.Modules())
	case d.Weight < 0 || d.Weight > MaxWeight:
		return fmt.Sprintf("set a weight from 0 to %d for real_server %s", MaxWeight, d.Addr)
	}
	return "clusterd retries automatically; the kernel log may have details: dmesg | grep IPVS"
}
