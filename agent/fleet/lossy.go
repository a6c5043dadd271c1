package fleet

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/serving"
	"quorate/node"
)

// While a member's link loses packets, a report may need several retransmissions. Otherwise each member would call
// another one unreachable at random, and the cause would be out of sight.
const lossyBudget, lossyDialBudget, lossyFor = 5 * time.Second, 10 * time.Second, time.Minute

// bothLossyFor replaces lossyFor in lastLossOf.
const bothLossyFor = 10 * time.Minute

// loss is what a member last said about its link.
type loss struct {
	at      time.Time
	finding node.Condition
}

// NoteLoss records a member's finding that its link loses packets. The member may be this one.
func (f *Members) NoteLoss(id uint64, finding node.Condition) {
	f.losses.Store(id, loss{time.Now(), finding})
	if f.Streams != nil {
		f.Streams.Compress()
	}
}

// IsLossy reports whether a member has had that finding recently.
func (f *Members) IsLossy(id uint64) bool { return f.lossOf(id, lossyFor) != nil }

func (f *Members) lossOf(id uint64, within time.Duration) *node.Condition {
	v, _ := f.losses.Load(id)
	if l, said := v.(loss); said && time.Since(l.at) < within {
		return &l.finding
	}
	return nil
}

// lastLossOf returns the finding of a member that does not answer. While this member loses packets too, few messages
// arrive, so the last one counts for longer.
func (f *Members) lastLossOf(id uint64) *node.Condition {
	if f.IsLossy(f.Self().ID) {
		return f.lossOf(id, bothLossyFor)
	}
	return f.lossOf(id, lossyFor)
}

// noteReport updates what is known of a member's link from its status.
func (f *Members) noteReport(id uint64, st *api.NodeStatus) {
	if at := slices.IndexFunc(st.Conditions, serving.IsLoss); at >= 0 {
		f.NoteLoss(id, st.Conditions[at])
	} else if !f.IsLossy(id) {
		f.losses.Delete(id)
	}
}

// IsLossyTo reports whether an address is that of a member, and its link or this member's loses packets.
func (f *Members) IsLossyTo(a netip.Addr) bool {
	return slices.ContainsFunc(f.All(), func(m cluster.Member) bool {
		return api.HostOf(m).WithZone("") == a.WithZone("") && (f.IsLossy(m.ID) || f.IsLossy(f.Self().ID))
	})
}

func (f *Members) hasLossy() bool {
	for id := range f.losses.Range {
		if id, _ := id.(uint64); f.IsLossy(id) {
			return true
		}
	}
	return false
}

// budget returns how long to wait for a member's report.
func (f *Members) budget() time.Duration { return f.lossyOr(cmp.Or(f.Timeout, StatusBudget)) }

// lossyOr lengthens a timeout while a member loses packets.
func (f *Members) lossyOr(usual time.Duration) time.Duration {
	if f.hasLossy() {
		return max(usual, lossyBudget)
	}
	return usual
}
