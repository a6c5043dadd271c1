package why

import (
	"time"

	"quorate/node"
)

// An upgrade is logged when the new vrrp worker starts. It can cause a move that is this much earlier, or as
// much later as a lease lasts.
const (
	upgradeTakes   = 20 * time.Second
	upgradeLingers = 7 * time.Second
)

// upgradeAt returns the upgrade in place that cost old the VIP at the move t, or nil.
func (p *past) upgradeAt(t node.Entry, left *node.Entry, old string) (found *node.Entry) {
	expired := left != nil && left.Reason == "no-lease"
	if !expired && (t.Reason != "master-down" || left != nil && !outranked(*left)) {
		return nil
	}
	for k, e := range p.Entries {
		switch {
		case e.Node != old || e.Time.After(t.Time.Add(upgradeTakes)) || t.Time.Sub(e.Time) > upgradeLingers:
		case e.Event == node.EventHostUpgraded:
			found = &p.Entries[k]
		case !expired && e.Instance == t.Instance && isAdoption(e) && e.Time.Before(t.Time):
			found = nil // it resumed its adverts in time
		}
	}
	return found
}
