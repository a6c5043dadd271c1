package fleet

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/api/health"
	"quorate/api/why"
)

// history is how long before a move its cause is looked for.
const history = 15 * time.Minute

// explained keeps the causes of the last moves, so that a status fetches the journals only when they have changed.
type explained struct {
	mu    sync.Mutex
	state string           // of the members and their journals
	vips  []health.VIPLine // never changed
}

// explain adds the cause of each VIP's last move to a status.
func (f *Members) explain(ctx context.Context, st *health.Status, reports []health.Report) {
	if f.Journals == nil || len(st.VIPs) == 0 {
		return
	}
	var state strings.Builder
	for _, r := range reports {
		if fmt.Fprint(&state, r.Member.ID, r.Failure, r.Echo, ";"); r.Status != nil {
			fmt.Fprint(&state, r.Status.Started.Unix(), r.Status.Journal, ";")
		}
	}
	since := st.Time
	for _, l := range st.VIPs {
		if fmt.Fprint(&state, l.Instance, l.VIP, l.Owners, l.LastOwner, l.Unseen, l.Reason, ";"); l.Since.Before(since) {
			since = l.Since // zero without an owner
		}
	}
	c := &f.explained
	c.mu.Lock()
	known, vips := c.state == state.String(), c.vips
	c.mu.Unlock()
	if known && len(vips) == len(st.VIPs) {
		for k, l := range vips {
			st.VIPs[k].Cause, st.VIPs[k].Because, st.VIPs[k].From = l.Cause, l.Because, l.From
		}
		return
	}
	if !since.IsZero() {
		since = since.Add(-history)
	}
	ctx, cancel := context.WithTimeout(ctx, f.lossyOr(StatusBudget))
	defer cancel()
	ev := f.Journals(ctx, since, reports)
	why.Annotate(st, &ev)
	if ctx.Err() == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.state, c.vips = state.String(), slices.Clone(st.VIPs)
	}
}
