package storeadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/internal/legacy"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node"
)

const (
	// upgradeInterval is the interval at which an upgrade from 506b534 is advanced.
	upgradeInterval = 250 * time.Millisecond
	// upgradeGrace is how long directors that start together may take before status reports them.
	upgradeGrace = 3 * time.Second
	// upgradeSilence is longer than the pause between two messages of a running member.
	upgradeSilence = 15 * time.Second
)

// CompleteUpgrade runs until no member has a provisional key, and then deletes the files of
// 506b534. See package legacy.
func (s *Service) CompleteUpgrade(ctx context.Context, u *legacy.Upgrade) {
	const what = "the upgrade from 0.6.0"
	s.Self.Log.Info("converted the state directory from release 0.6.0; keeping the old files until all "+
		"directors are upgraded", "kept", u.Kept)
	logged, began := "", time.Now()
	for pulse.Sleep(ctx, upgradeInterval) {
		st, done := s.Store.State()
		var err error
		if st != nil && !done {
			if done, err = advanceUpgrade(ctx, st, u); time.Since(began) > upgradeGrace {
				s.Self.SetCondition(upgradeCondition(st, u), what)
			}
			// Until the member list is known to be current, the provisional keys in the saved list are accepted.
			done = done && s.Self.Trust.IsCurrent()
		}
		if done {
			if err = u.Finish(); err == nil {
				s.Self.SetCondition(node.Condition{Kind: node.EventClusterUpgrading}, what)
				s.Self.Log.Info("store upgrade complete: the files in the old format (release 0.6.0) were deleted")
				return
			}
		}
		if err != nil && err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			s.Self.Log.Warn("cannot complete "+what+" yet; retrying", "error", err)
		}
	}
}

// advanceUpgrade takes the next step, and reports whether the upgrade is complete.
func advanceUpgrade(ctx context.Context, st cluster.Store, u *legacy.Upgrade) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, localstore.Timeout)
	defer cancel()
	now := st.Status()
	if !now.HasQuorum {
		return false, nil
	}
	// Replacing a key needs a newer schema version, and leader.RaiseSchema would wait for every member.
	if kv, _ := cluster.LocalKey(st, rules.KeyVersion); rules.VersionOf(kv) < legacy.SchemaVersion {
		if now.Leader == now.Self.ID { // a second proposal would be reported as invalid
			_, err = st.Txn(ctx, cluster.CompareAndSwap(rules.KeyVersion, kv.ModRev, legacy.SchemaVersion))
		}
		return false, err
	}
	if u.Provisional(now.Self) {
		return false, nil // the store proposes the new key
	}
	// Existing join tokens are from 506b534, or may name this director's provisional key.
	if err := u.RevokeOnce(func() error { return localstore.RevokeTokens(ctx, st) }); err != nil {
		return false, err
	}
	return !slices.ContainsFunc(now.Members, u.Provisional), nil
}

// upgradeCondition names the members that the upgrade is waiting for. Its Text is empty if there
// are none.
func upgradeCondition(st storage.Store, u *legacy.Upgrade) node.Condition {
	c := node.Condition{Kind: node.EventClusterUpgrading}
	now := st.Status()
	var names []string
	for _, m := range now.Members {
		if m.ID != now.Self.ID && u.Provisional(m) && time.Since(st.LastHeard(m.ID)) > upgradeSilence {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return c
	}
	list := strings.Join(names, ", ")
	c.Text = fmt.Sprintf("the upgrade from release 0.6.0 is waiting for %[1]s. Meanwhile, anyone with "+
		"the old CA key can impersonate %[1]s", list)
	c.Todo = fmt.Sprintf("on %s: install this release, then systemctl restart clusterd", list)
	if now.HasQuorum {
		c.Todo += fmt.Sprintf("; if %[1]s is permanently lost: clusterctl member remove %[1]s",
			shellescape.Quote(names[0]))
	}
	return c
}
