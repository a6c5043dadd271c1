package event

import (
	"cmp"
	"net/netip"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/netstate"
)

// Refuse says for which addresses packets are to be dropped from now on, and from which: no_accept.
// The list, which is sorted, replaces the one before. Refusing begins before an address is added
// and ends after it was removed.
type Refuse struct{ Addrs []netip.Addr }

// Change adds an address, a route or a rule to the kernel, or removes it. It succeeds if that is so
// already.
type Change struct{ *netstate.Op }

// ChangeFailed answers a Change that was not carried out. It comes again after a while.
type ChangeFailed struct{ Change }

// Missing answers a Change with Look: it was not there, and has been added.
type Missing struct{ Change }

// PathsChanged says that routes or rules of this host have disappeared, or may have, whosever they
// were. It follows every Link, for the kernel drops routes with their interface or source address
// and says nothing.
type PathsChanged struct{}

// SendARP broadcasts one gratuitous ARP request for Addr.
type SendARP struct {
	Interface string
	Addr      netip.Addr
}

// Remember asks to keep Elector.Held where a worker that is started after a crash finds it. Only
// the last one of a batch matters.
type Remember struct{}

// Recovered reports, before the first Configure, what the previous worker held. An instance that was
// MASTER continues as MASTER unless another router has taken over; everything else is removed.
type Recovered struct {
	Alive time.Duration // instant at which it was last known to work
	Held  []Held
	// Unfinished are the instances and groups, as Notify.Subject names them, whose notify scripts
	// had not ended when it died: they died with it. An instance that goes on as MASTER runs them
	// again; without that nobody would ever have been told.
	Unfinished []string
	// Signed has for each instance whose adverts the cluster signs the clock by which that was done
	// last, less the machine's: what was recorded before is not to count after a restart.
	Signed map[string]time.Duration
}

// Probation tells, before the first Configure, that workers before this one crashed one after the
// other. Until this one has lived for a while it takes no address from another owner: it would lose
// it at once, again and again.
type Probation struct{ For time.Duration }

// Held is something on the host that was added: an address, a route or a rule.
type Held struct {
	Instance  string `json:"instance"`
	VRID      int    `json:"vrid"`
	Interface string `json:"interface"` // of the instance
	// of the instance: one virtual_router_id may have an instance in each family
	IPv6    bool           `json:"ipv6,omitempty"`
	Address config.Address `json:"address"`
	// virtual interface the address is on; empty: as the address says
	Dev   string        `json:"dev,omitempty"`
	Route *config.Route `json:"route,omitempty"` // then Address is nothing
	Rule  *config.Rule  `json:"rule,omitempty"`  // then neither is
	// no instance's: of static_ipaddress, static_routes or static_rules
	Static bool `json:"static,omitempty"`
	// Owned is since when and why the instance has been owner; a worker that goes on as such has
	// moved nothing.
	Owned *Owned `json:"owned,omitempty"`
	// Sequence is above every number that the instance has sent with auth_type AH.
	Sequence uint32 `json:"sequence,omitempty"`
	// Interval is that of the instance's adverts.
	Interval time.Duration `json:"interval,omitempty"`
}

// Owned is a takeover as status shows it.
type Owned struct {
	Since  time.Duration `json:"since"` // instant
	Reason string        `json:"reason"`
	Detail string        `json:"detail"`
}

// Thing is what was added.
func (h Held) Thing() netstate.Thing {
	return netstate.Thing{Dev: cmp.Or(h.Dev, h.Address.Dev, h.Interface), Address: h.Address, Route: h.Route,
		Rule: h.Rule}
}

// With notes a thing for the same instance.
func (h Held) With(t netstate.Thing) Held {
	h.Address, h.Route, h.Rule = t.Address, t.Route, t.Rule
	if t.Kind() == netstate.Address && t.Dev != cmp.Or(t.Address.Dev, h.Interface) {
		h.Dev = t.Dev
	}
	return h
}

// SyncDaemons says which of the kernel's sync daemons run from now on, all of them. The driver
// repeats what fails.
type SyncDaemons struct{ Run []ipvs.SyncDaemon }

func (Refuse) action()      {}
func (Change) action()      {}
func (ChangeFailed) event() {}
func (Missing) event()      {}
func (PathsChanged) event() {}
func (Recovered) event()    {}
func (SendARP) action()     {}
func (Remember) action()    {}
func (Probation) event()    {}
func (SyncDaemons) action() {}
