package workers

import (
	"context"
	"slices"
	"time"

	"quorate/internal/base/pulse"
	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// ExamineTimeout limits ExamineHost. After it, the last result of the background checks counts.
const ExamineTimeout = 2 * time.Second

// ExamineHost has the checker worker run its host checks now, and waits until the instances' fitness has the result.
func (s *Set) ExamineHost(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, ExamineTimeout)
	defer cancel()
	var verdicts []fitness.Verdict
	if !s.Has(Checker) || s.Ask(ctx, Checker, supervisor.Question{Tests: []fitness.Test{{}}}, &verdicts) != nil {
		return
	}
	impaired := func(in node.InstanceStatus) bool {
		return in.Fitness != nil && fitness.HasFinding(in.Fitness)
	}
	for !slices.Contains(verdicts, fitness.Untested) {
		instances, _ := s.Instances(VRRP)
		agrees := slices.ContainsFunc(instances, impaired) == slices.Contains(verdicts, fitness.Unfit)
		if agrees || len(instances) == 0 || !pulse.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}
