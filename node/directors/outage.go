package directors

import (
	"slices"

	"quorate/internal/rules/problem"
	"quorate/vrrp"
)

// Undoing a push that ends an outage brings the outage back, which is worse than a loss of redundancy.

// endsOutage reports whether a VIP that was in FAULT on every director can have an owner now.
func endsOutage(was, is []Health) bool {
	faulted := map[string]bool{}
	for _, h := range was {
		for _, in := range h.Instances {
			for _, v := range in.VIPs {
				everywhere, seen := faulted[bare(v)]
				faulted[bare(v)] = (everywhere || !seen) && in.State == vrrp.Fault.String()
			}
		}
	}
	for _, h := range is {
		for _, in := range h.Instances {
			eligible := in.State == vrrp.Backup.String() || in.State == vrrp.Master.String()
			for _, v := range in.VIPs {
				if eligible && faulted[bare(v)] {
					return true
				}
			}
		}
	}
	return false
}

// costsOnlyRedundancy reports whether a regression is a warning about one director's worker or instance.
// If it leaves a VIP without an owner, that counts separately.
func (r Regression) costsOnlyRedundancy() bool {
	return slices.Contains([]problem.Code{problem.Fault, problem.WorkerStalled, problem.WorkerHung, problem.CrashLoop}, r.Key.Code)
}
