package rules

import (
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"quorate/cluster"
	"quorate/cluster/holder"
)

const (
	maxOwned    = 8192 // keys of who may own an instance
	maxInstance = 400  // bytes of its name
)

// owner is for who may own the addresses of an instance (takeover quorum): a director takes for
// itself what nobody has, and lets go of its own.
func (w write) owner(name string, op cluster.Op) error {
	rev, seen := w.seen[op.Key]
	kv, exists := w.p.State.Get(op.Key)
	if !seen {
		return errors.New("the update of the VIP owner could overwrite a concurrent change")
	}
	if w.p.By == nil {
		return nil
	}
	var is, was holder.Owner
	_ = json.Unmarshal(kv.Value, &was)
	if exists && rev != 0 && was.Director != w.p.By.Name {
		return fmt.Errorf("%s may not change the owner of a VIP that is leased to %s", w.p.By.Name, was.Director)
	}
	if op.Value == nil {
		return nil
	}
	switch err := json.Unmarshal(op.Value, &is); {
	case err != nil:
		return err
	case is.Director != w.p.By.Name:
		return fmt.Errorf("%s may not request a VIP lease on behalf of %q", w.p.By.Name, is.Director)
	case op.Lease == 0:
		return errors.New("invalid request: it claims a VIP without a lease")
	case name == "" || len(name) > maxInstance || !utf8.ValidString(name):
		return errors.New("invalid instance name")
	case w.count(holder.Prefix) > maxOwned:
		return fmt.Errorf("too many VRRP instances hold a lease; the limit is %d", maxOwned)
	}
	return ofAnother(w.p, op.Lease)
}

// ownerLease is for a lease of a director. One that another director uses is not touched: it would
// let go of addresses that are in use, or keep those of a dead owner.
func ownerLease(p cluster.Proposal, l cluster.LeaseChange) error {
	if p.By == nil {
		return nil
	}
	switch l.Kind {
	case cluster.LeaseGrant:
		if l.Time != holder.TTL && l.Time != holder.UpgradeTTL {
			return fmt.Errorf("invalid lease duration %v: it must be %v or %v", l.Time, holder.TTL,
				holder.UpgradeTTL)
		}
		return nil
	case cluster.LeaseKeepAlive:
		return ofAnother(p, l.ID)
	default:
		return errors.New("a member may not revoke a VIP lease")
	}
}

func ofAnother(p cluster.Proposal, id cluster.LeaseID) error {
	for _, kv := range p.State.Range(holder.Prefix) {
		var o holder.Owner
		if kv.Lease == id && json.Unmarshal(kv.Value, &o) == nil && o.Director != p.By.Name {
			return fmt.Errorf("%s may not use a lease that belongs to %s", p.By.Name, o.Director)
		}
	}
	return nil
}
