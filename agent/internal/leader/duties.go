package leader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/advertkeys"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node"
)

// Duties runs them on one director.
type Duties struct {
	Self  *local.Self
	Fleet *fleet.Members
	Keys  advertkeys.Keeper
}

// schemaInterval is how often the leader checks whether an upgrade has reached all members.
const schemaInterval = 5 * time.Second

// RaiseSchema raises the store schema version as soon as every member supports the new one.
func (d *Duties) RaiseSchema(ctx context.Context, st cluster.Store) {
	for ctx.Err() == nil {
		kv, _ := cluster.LocalKey(st, rules.KeyVersion)
		if rules.VersionOf(kv) >= rules.Baseline {
			return
		}
		if now := st.Status(); now.Leader == now.Self.ID {
			if v := d.commonSchema(ctx, len(now.Members)); v > rules.VersionOf(kv) {
				tctx, cancel := context.WithTimeout(ctx, localstore.Timeout)
				_, err := st.Txn(tctx, cluster.CompareAndSwap(rules.KeyVersion, kv.ModRev, v))
				cancel()
				if err == nil {
					d.Self.Log.Info(fmt.Sprintf("upgraded the store schema to version %d, because all "+
						"members support it", v), "rules", v)
				} else {
					d.Self.Log.Warn("cannot upgrade the store schema; retrying", "error", err)
				}
			}
		}
		pulse.Sleep(ctx, schemaInterval)
	}
}

// commonSchema returns the newest version that all members support, or 0 if one does not answer.
func (d *Duties) commonSchema(ctx context.Context, members int) int {
	all := d.Fleet.Reports(ctx)
	if len(all) != members || slices.ContainsFunc(all,
		func(r health.Report) bool { return r.Status == nil }) {
		return 0
	}
	v := rules.Baseline
	for _, r := range all {
		v = min(v, rules.VersionOfMember(r.Status))
	}
	return v
}

// surveyInterval is how often the leader compares the clocks and advances the key rotation.
const surveyInterval = time.Minute

// urgentInterval is how often the leader checks whether the advert keys must be replaced at once.
const urgentInterval = 2 * time.Second

// Survey reports clock skew and rotates the advert keys until ctx ends.
func (d *Duties) Survey(ctx context.Context, st cluster.Store) {
	known := map[string]time.Duration{}
	var last time.Time
	for ctx.Err() == nil {
		if now := st.Status(); now.Leader == now.Self.ID && (time.Since(last) >= surveyInterval || advertkeys.Urgent(st)) {
			last = time.Now()
			all := d.Fleet.Reports(ctx)
			known = d.reportSkews(known, all)
			d.Keys.Rotate(ctx, st, all)
		}
		pulse.Sleep(ctx, pulse.Next(urgentInterval))
	}
}

// reportSkews journals the skews that have begun or ended since known, and returns the current
// ones. A member that does not answer keeps its last value.
func (d *Duties) reportSkews(known map[string]time.Duration,
	reports []health.Report) map[string]time.Duration {
	current := health.Skews(reports)
	for _, r := range reports {
		was, skewed := known[r.Member.Name]
		if r.Status == nil && skewed {
			current[r.Member.Name] = was
		}
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if _, reported := known[name]; !reported {
			d.reportClock(node.Entry{Detail: name + ": " + health.SkewText(current[name]), Warn: true})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if _, still := current[name]; !still {
			d.reportClock(node.Entry{Detail: name + ": its clock agrees with the other directors again", To: "over"})
		}
	}
	return current
}

func (d *Duties) reportClock(e node.Entry) {
	e.Time, e.Node, e.Event = d.Self.Now(), d.Self.Name(), node.EventClockSkewed
	if e.Warn {
		d.Self.Log.Warn("clocks differ", "detail", e.Detail)
	} else {
		d.Self.Log.Info("clocks agree", "detail", e.Detail)
	}
	d.Self.Journal.Add(e)
}
