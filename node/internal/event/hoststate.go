package event

import (
	"cmp"
	"net/netip"
	"time"

	"quorate/cluster/holder"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/netstate"
)

// Refuse replaces the sorted list of addresses whose packets are dropped (no_accept). An address is listed
// before it is added, and until it has been removed.
type Refuse struct{ Addrs []netip.Addr }

// Change adds or removes an address, route or rule. It succeeds if there is nothing to do.
type Change struct{ *netstate.Op }

// ChangeFailed answers a Change that failed. The Change is retried later.
type ChangeFailed struct{ Change }

// Missing answers a Change with Look that had to add its resource.
type Missing struct{ Change }

// PathsChanged reports that routes or rules may have disappeared. It follows every Link, because the
// kernel silently drops routes with their interface or source address.
type PathsChanged struct{}

// SuppressResets keeps the kernel from sending TCP resets from some VIPs for a while.
type SuppressResets struct {
	VIPs []netip.Addr
	For  time.Duration
	// DelaysARP says that it should be in effect before the next SendARP. A takeover does not wait for it.
	DelaysARP bool
	// Drains says that it should be in effect before the next Change, and should cover the resets of
	// published ports too. The connections are those that another director is about to finish.
	Drains bool
}

func (SuppressResets) action() {}

// SendARP broadcasts one gratuitous ARP request for Addr.
type SendARP struct {
	Interface string
	Addr      netip.Addr
}

// Remember asks the driver to checkpoint Elector.Held for the next worker. Only the last one of a batch
// matters.
type Remember struct{}

// Recovered reports, before the first Configure, what the previous worker held. An instance that was
// MASTER continues as MASTER unless another router has taken over; everything else is removed.
type Recovered struct {
	Alive time.Duration // its last sign of life
	Due   time.Duration // its Deadline at that instant, before which no advert was due; 0 if unknown
	Held  []Held
	// Unfinished lists the Notify.Subject of notify scripts that were killed with that worker. An instance
	// that continues as MASTER runs them again.
	Unfinished []string
	// Signed has, per instance, the last clock of signed adverts minus the machine's clock. It keeps
	// recorded adverts from being replayed after a restart.
	Signed map[string]time.Duration
	Leases holder.Holding // its last RememberLeases
	// Backups names the instances that were BACKUP before an upgrade. They do not notify that state again.
	Backups []string
	// HadBackups says that an instance was BACKUP, whether the worker was upgraded or died.
	HadBackups bool
	// Scripts has the last verdict of each vrrp_script that had one: true if it passed.
	Scripts map[string]bool
	// VMACs is its last list of virtual interfaces, whose names depend on the order in which they were added.
	VMACs []VMAC
}

// Probation reports, before the first Configure, that the previous workers crashed repeatedly. For the
// given time this one does not preempt.
type Probation struct{ For time.Duration }

// Held is an address, route or rule that was added to the host.
type Held struct {
	Instance  string `json:"instance"`
	VRID      int    `json:"vrid"`
	Interface string `json:"interface"` // of the instance
	// IPv6 is the instance's family, since a VRID may have an instance in each.
	IPv6    bool           `json:"ipv6,omitempty"`
	Address config.Address `json:"address"`
	// Dev is the virtual interface of the address, if any.
	Dev   string        `json:"dev,omitempty"`
	Route *config.Route `json:"route,omitempty"` // instead of Address
	Rule  *config.Rule  `json:"rule,omitempty"`  // instead of Address
	// Static marks static_ipaddress, static_routes and static_rules.
	Static bool `json:"static,omitempty"`
	// Owned is the instance's takeover, which a worker that adopts the VIPs keeps showing.
	Owned *Owned `json:"owned,omitempty"`
	// Sequence is above every number that the instance has sent with auth_type AH.
	Sequence uint32 `json:"sequence,omitempty"`
	// Interval is the instance's advert_int.
	Interval time.Duration `json:"interval,omitempty"`
}

// Owned is a takeover as status shows it.
type Owned struct {
	Since  time.Duration `json:"since"` // instant
	Reason string        `json:"reason"`
	Detail string        `json:"detail"`
}

// Thing returns the resource.
func (h Held) Thing() netstate.Thing {
	return netstate.Thing{Dev: cmp.Or(h.Dev, h.Address.Dev, h.Interface), Address: h.Address, Route: h.Route,
		Rule: h.Rule}
}

// SyncDaemons lists all kernel sync daemons that are to run. The driver retries failures.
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
