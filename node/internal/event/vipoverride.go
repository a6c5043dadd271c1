package event

import (
	"fmt"
	"time"

	"quorate/vrrp"
)

// VIPOrder is what an operator wants of a director's virtual addresses, until it is taken back.
type VIPOrder struct {
	Node string `json:"node"`
	// Instance is the vrrp_instance that the director is to own, with all of its sync group. Empty:
	// the director is drained. It gives its addresses to the next in line, and takes one only if
	// nobody else does.
	Instance string `json:"instance,omitempty"`
	// Priority is that of the instance for as long as the director owns it, in place of the
	// configured one.
	Priority int       `json:"priority,omitempty"`
	By       string    `json:"by"`
	Why      string    `json:"why,omitempty"`
	Time     time.Time `json:"time"`
	Until    time.Time `json:"until,omitzero"` // zero: no end of its own
	// Relieves is a director that is cut off. No operator has given this order, but the director to
	// itself that owns the instance.
	Relieves string `json:"relieves,omitempty"`
}

// Drains says whether the order is about all addresses of the director.
func (o VIPOrder) Drains() bool { return o.Instance == "" }

// Same says whether both are one order.
func (o VIPOrder) Same(p VIPOrder) bool {
	return o.Node == p.Node && o.Instance == p.Instance && o.Time.Equal(p.Time)
}

// Check says what is wrong with an order.
func (o VIPOrder) Check() error {
	switch {
	case o.Node == "" && o.Relieves == "":
		return fmt.Errorf("the override does not name a director")
	case o.Drains() && o.Priority != 0:
		return fmt.Errorf("a drain cannot set a priority (got %d)", o.Priority)
	case !o.Drains() && (o.Priority < 1 || o.Priority >= vrrp.PriorityOwner):
		return fmt.Errorf("priority %d is outside 1 to %d", o.Priority, vrrp.PriorityOwner-1)
	}
	return nil
}

// String says it for logs and status: "drained by root@d1, kernel update".
func (o VIPOrder) String() string {
	if o.Relieves != "" {
		return o.Relieves + " does not respond to peers or ping"
	}
	text := "drained by " + o.By
	if !o.Drains() {
		text = fmt.Sprintf("moved to %s by %s", o.Node, o.By)
	}
	if o.Why != "" {
		text += ", " + o.Why
	}
	return text
}

// VIPOrders are all that count for this director from now on. Before the first Configure they are
// those of the worker before: an order to own an instance counts on only if its addresses are
// adopted, for the director has lost them else.
type VIPOrders struct{ List []VIPOrder }

func (VIPOrders) event() {}
