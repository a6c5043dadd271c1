package flows

import (
	"fmt"

	"quorate/cluster"
)

// Check implements cluster.StateMachine.
func (t *Table) Check(e cluster.Entry) error {
	c, err := t.read(e)
	if err != nil || e.By == nil {
		return err
	}
	return t.judge(c, e.By.Name)
}

// judge refuses what a member says in the name of another one.
func (t *Table) judge(c any, by string) error {
	from := by
	switch c := c.(type) {
	case *batch:
		from = c.from
		for _, p := range c.parts {
			if v := t.VIP(p.vip); p.vip.IsValid() && v.Epoch == p.epoch && v.Owner != by {
				return fmt.Errorf("%s reported connections for VIP %v, but the owner is %s",
					by, p.vip, v.Owner)
			}
		}
	case claim:
		from = c.from
	case elapsed:
		return fmt.Errorf("%s tried to expire synced connections, but only the leader may do that", by)
	}
	if from != by {
		return fmt.Errorf("%s may not send updates on behalf of %s", by, from)
	}
	return nil
}

// CheckMember implements cluster.StateMachine. Who may belong to the group is decided by the store.
func (t *Table) CheckMember(cluster.Entry, cluster.Member, bool) error { return nil }

// Judges implements cluster.StateMachine.
func (t *Table) Judges() bool { return true }
