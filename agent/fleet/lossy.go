package fleet

import (
	"cmp"
	"time"
)

// While a member's link loses packets, a report may need several retransmissions. Otherwise each member would call
// another one unreachable at random, and the cause would be out of sight.
const lossyBudget, lossyDialBudget, lossyFor = 5 * time.Second, 10 * time.Second, time.Minute

// NoteLoss says that the link of a member, which may be this one, loses packets.
func (f *Members) NoteLoss(id uint64) { f.lossAt.Store(id, time.Now()) }

// IsLossy reports whether that was said of a member recently.
func (f *Members) IsLossy(id uint64) bool {
	v, _ := f.lossAt.Load(id)
	at, said := v.(time.Time)
	return said && time.Since(at) < lossyFor
}

func (f *Members) hasLossy() bool {
	for id := range f.lossAt.Range {
		if id, _ := id.(uint64); f.IsLossy(id) {
			return true
		}
	}
	return false
}

// budget returns how long to wait for a member's report.
func (f *Members) budget() time.Duration {
	if f.hasLossy() {
		return max(f.Timeout, lossyBudget)
	}
	return cmp.Or(f.Timeout, StatusBudget)
}
