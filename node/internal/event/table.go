package event

import (
	"errors"

	"quorate/ipvs"
)

// OrderDestinations asks the driver to put the destinations of hashing services into the order in
// which Table lists them (ipvs.Reorder). A driver that cannot do so safely yet answers with
// OrderPostponed.
type OrderDestinations struct{ Table ipvs.Table }

// OrderPostponed asks for the OrderDestinations to be repeated.
type OrderPostponed struct{}

// RecoveredServices is the previous checker worker's checkpoint, sent before the first Configure. Keys
// lists the services that it may have left in the kernel; those not in the configuration are deleted. Down
// lists its failed checks, whose real servers stay out until they pass. The other real servers of these
// services were up.
type RecoveredServices struct {
	Keys []ipvs.Key
	Down []ProbeID
}

// Unprogrammed tells the elector that IPVS has connections whose services the checker worker has yet to install. No
// instance begins an election meanwhile.
type Unprogrammed struct{ Yes bool }

func (Unprogrammed) event() {}

// TableRead answers ReadTable.
type TableRead struct {
	Table ipvs.Table
	// The other fields describe the kernel as the worker found it, and count only in the first TableRead.

	// HasConnections says that the kernel has connections, perhaps of services that have been removed.
	HasConnections bool
	// ExpiryFixed says that net.ipv4.vs.expire_nodest_conn is not the worker's to choose: an administrator has turned
	// it on, or it cannot be written.
	ExpiryFixed bool
}

// TableFailed says that reading or changing the IPVS table failed. Missing means that the kernel has no
// IPVS at all.
type TableFailed struct {
	Err     string
	Missing bool
}

// OpsRefused lists the operations of an ApplyOps that the kernel rejected. All others were applied.
type OpsRefused struct{ Refused ipvs.Refused }

// OpsFailed converts the error of an ApplyOps into the event that answers it.
func OpsFailed(err error) Event {
	var r ipvs.Refused
	if errors.As(err, &r) {
		return OpsRefused{r}
	}
	return TableFailed{Err: err.Error()}
}

// RememberServices asks the driver to save a checkpoint for RecoveredServices, before it carries out the
// next ApplyOps.
type RememberServices struct {
	Keys []ipvs.Key
	Down []ProbeID
}

// ReadTable asks for a TableRead.
type ReadTable struct{}

// ApplyOps changes the IPVS table; on failure an OpsRefused or TableFailed must follow, see
// OpsFailed.
type ApplyOps struct{ Ops []ipvs.Op }

// TuneIPVS changes the kernel-wide IPVS settings. The driver saves the previous values, and Restore puts
// them back.
type TuneIPVS struct {
	Restore bool
	// KeepConnections makes the kernel keep the connections of removed services, until the next TuneIPVS.
	// It changes nothing else.
	KeepConnections bool

	Timeouts ipvs.Timeouts // 0 leaves a timeout unchanged
	Sysctls  []Sysctl
}

// Sysctl is a kernel setting that is set once and not enforced afterwards. If an administrator has changed
// it from its default, it is left alone.
type Sysctl struct {
	Name          string
	Default, Want string
	Otherwise     string // the consequence of any value but Want; empty: nothing to warn of
	Must          bool   // set it even against an administrator's value
}

// CountTable asks for a TableCounted, whose cost does not depend on the size of the table. The kernel
// counts only IPv4 services, so each request also looks up One, a different IPv6 service each time.
type CountTable struct{ One ipvs.Key }

// TableCounted answers CountTable.
type TableCounted struct {
	IPv4  int
	There bool // CountTable.One exists
}

func (OrderDestinations) action() {}
func (OrderPostponed) event()     {}
func (RecoveredServices) event()  {}
func (TableRead) event()          {}
func (TableFailed) event()        {}
func (OpsRefused) event()         {}
func (RememberServices) action()  {}
func (ReadTable) action()         {}
func (ApplyOps) action()          {}
func (TuneIPVS) action()          {}
func (CountTable) action()        {}
func (TableCounted) event()       {}
