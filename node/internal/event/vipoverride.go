package event

import (
	"fmt"
	"time"

	"quorate/vrrp"
)

// VIPOrder is an administrative override: a drain or a failover.
type VIPOrder struct {
	Node string `json:"node"`
	// Instance is the vrrp_instance that the director is to own, with its sync group. If it is empty, the
	// director is drained: it hands over its VIPs, and takes one only if no other director does.
	Instance string `json:"instance,omitempty"`
	// Priority replaces a lower configured priority for as long as the director owns the instance and
	// passes its checks.
	Priority int `json:"priority,omitempty"`
	// WhileFailing is set if the director's checks already failed when the override was made. It is the
	// priority until they pass, just above that of the other directors at that time. Check ignores it,
	// because the store must accept the same writes in every release.
	WhileFailing int       `json:"while_failing,omitempty"`
	By           string    `json:"by"`
	Why          string    `json:"why,omitempty"`
	Time         time.Time `json:"time"`
	Until        time.Time `json:"until,omitzero"` // zero if it does not expire
	// Relieves names an unreachable master. The director that replaces it creates such an override itself.
	Relieves string `json:"relieves,omitempty"`
	// Replaces is set if the cluster has made the failover itself, and names the owner that failed clients. Finding is
	// the evidence, as in fitness.Test. An earlier release drops both, and the failover then lasts like a manual one.
	Replaces string `json:"replaces,omitempty"`
	Finding  string `json:"finding,omitempty"`
	// Local marks a drain that is saved on its director, and not in the cluster store.
	Local bool `json:"local,omitempty"`
	// Dropped marks the local drain of a director that member By has dropped with "clusterctl recover".
	Dropped bool `json:"dropped,omitempty"`
	// Barred makes that drain absolute: the director takes no VIP, even if it hears no owner.
	Barred bool `json:"barred,omitempty"`
}

// OverrideKind says what a VIPOrder does.
type OverrideKind string

// Kinds of overrides.
const (
	OverrideDrain    OverrideKind = "drain"
	OverrideFailover OverrideKind = "failover"
	OverrideForced   OverrideKind = "forced"  // a takeover from an unreachable master
	OverrideHealing  OverrideKind = "healing" // an automatic failover from an owner that failed clients
	OverrideDropped  OverrideKind = "dropped" // the drain of a director that clusterctl recover has dropped
	OverrideBarred   OverrideKind = "barred"  // the same, without a last resort
)

// Kind returns what the override does.
func (o VIPOrder) Kind() OverrideKind {
	switch {
	case o.Relieves != "":
		return OverrideForced
	case o.Instance != "" && o.Replaces != "":
		return OverrideHealing
	case o.Instance != "":
		return OverrideFailover
	case o.Barred:
		return OverrideBarred
	case o.Dropped:
		return OverrideDropped
	}
	return OverrideDrain
}

// Drains reports whether the override is a drain.
func (o VIPOrder) Drains() bool { return o.Instance == "" }

// Same reports whether both are the same override.
func (o VIPOrder) Same(p VIPOrder) bool {
	return o.Node == p.Node && o.Instance == p.Instance && o.Time.Equal(p.Time)
}

// Check validates the override.
func (o VIPOrder) Check() error {
	switch {
	case o.Node == "" && o.Relieves == "":
		return fmt.Errorf("the drain or failover request does not name a director")
	case o.Drains() && o.Priority != 0:
		return fmt.Errorf("a drain cannot set a priority (got %d)", o.Priority)
	case !o.Drains() && (o.Priority < 1 || o.Priority >= vrrp.PriorityOwner):
		return fmt.Errorf("priority %d is outside 1 to %d", o.Priority, vrrp.PriorityOwner-1)
	}
	return nil
}

// String describes it for logs and status: "drained by root@d1 (reason: kernel update)".
func (o VIPOrder) String() string {
	if o.Relieves != "" {
		return o.Relieves + " does not answer cluster requests or pings"
	}
	if o.Dropped {
		return "dropped from the cluster by clusterctl recover, as reported by " + o.By
	}
	text := "drained by " + o.By
	if o.Local {
		text = "drained locally by " + o.By
	}
	if o.Kind() == OverrideHealing {
		text = "moved to " + o.Node + " automatically"
	} else if !o.Drains() {
		text = fmt.Sprintf("moved to %s by %s", o.Node, o.By)
	}
	if o.Why != "" {
		text += " (reason: " + o.Why + ")"
	}
	return text
}

// VIPOrders replaces this director's overrides. A failover that arrives before the first Configure applies
// only if its VIPs are adopted from the previous worker.
type VIPOrders struct{ List []VIPOrder }

func (VIPOrders) event() {}

// Misdelivered tells an instance's owner that the network delivers its VIP to another director.
type Misdelivered struct{ Instance, To string }

func (Misdelivered) event() {}
