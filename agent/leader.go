package agent

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/pulse"
	"quorate/node"
)

// rulesLook is how often a leader asks whether all members understand more: after an upgrade they
// do.
const rulesLook = 5 * time.Second

// raiseRules has the members judge by newer rules as soon as every one of them says that it can.
func (s *Server) raiseRules(ctx context.Context, st cluster.Store) {
	for ctx.Err() == nil {
		kv, _ := cluster.LocalKey(st, rules.KeyVersion)
		if rules.VersionOf(kv) >= rules.Baseline {
			return
		}
		if now := st.Status(); now.Leader == now.Self.ID {
			if v := s.allUnderstand(ctx, len(now.Members)); v > rules.VersionOf(kv) {
				tctx, cancel := context.WithTimeout(ctx, localstore.Timeout)
				_, err := st.Txn(tctx, cluster.CompareAndSwap(rules.KeyVersion, kv.ModRev, v))
				cancel()
				if err == nil {
					s.self.Log.Info("all members support validating committed changes; validation is now enabled", "rules", v)
				} else {
					s.self.Log.Warn("cannot enable validation of committed changes; retrying", "error", err)
				}
			}
		}
		pulse.Sleep(ctx, rulesLook)
	}
}

// allUnderstand is the newest version that every member knows, 0 if one does not say.
func (s *Server) allUnderstand(ctx context.Context, members int) int {
	all := s.fleet.Reports(ctx)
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

// clocksEvery is how often a leader compares the clocks, whether or not somebody looks at status,
// and sees to the keys for adverts.
const clocksEvery = time.Minute

// keysLook is how often it looks whether the keys for adverts are to be replaced at once.
const keysLook = 2 * time.Second

// lookAfter tells of directors whose clock has begun to differ from the others', and when that is
// over, and has the keys for adverts replaced.
func (s *Server) lookAfter(ctx context.Context, st cluster.Store) {
	known := map[string]time.Duration{}
	var looked time.Time
	for ctx.Err() == nil {
		if now := st.Status(); now.Leader == now.Self.ID && (time.Since(looked) >= clocksEvery || wantsKeys(st)) {
			looked = time.Now()
			all := s.fleet.Reports(ctx)
			known = s.tellSkews(known, all)
			s.turnKeys(ctx, st, all)
		}
		pulse.Sleep(ctx, pulse.Next(keysLook))
	}
}

// tellSkews enters into the journal what is new, and returns what is known from then on. Who does
// not answer is as before.
func (s *Server) tellSkews(known map[string]time.Duration,
	reports []health.Report) map[string]time.Duration {
	is := health.Skews(reports)
	for _, r := range reports {
		was, skewed := known[r.Member.Name]
		if r.Status == nil && skewed {
			is[r.Member.Name] = was
		}
	}
	for _, name := range slices.Sorted(maps.Keys(is)) {
		if _, told := known[name]; !told {
			s.tellClock(node.Entry{Detail: name + ": " + health.SkewText(is[name]), Warn: true})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if _, still := is[name]; !still {
			s.tellClock(node.Entry{Detail: name + ": its clock agrees with the other directors again", To: "over"})
		}
	}
	return is
}

func (s *Server) tellClock(e node.Entry) {
	e.Time, e.Node, e.Event = s.self.Now(), s.self.Name(), node.EventClockSkewed
	if e.Warn {
		s.self.Log.Warn("clocks differ", "detail", e.Detail)
	} else {
		s.self.Log.Info("clocks agree", "detail", e.Detail)
	}
	s.self.Journal.Add(e)
}
