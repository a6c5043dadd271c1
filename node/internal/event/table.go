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

// RecoveredServices tells, before the first Configure, what the checker worker before this one
// knew: the services it may have left in the kernel, of which those that the configuration does not
// have are removed, and the checks that were down, whose real servers stay away until they answer.
// The other real servers of these services were up.
type RecoveredServices struct {
	Keys []ipvs.Key
	Down []ProbeID
}

// TableRead answers ReadTable; it and TableFailed are the only news of the kernel's IPVS table.
type TableRead struct{ Table ipvs.Table }

// TableFailed says that reading or changing the IPVS table failed. Missing means the kernel has no
// IPVS at all.
type TableFailed struct {
	Err     string
	Missing bool
}

// OpsRefused says which operations of an ApplyOps the kernel did not take. All others were carried
// out.
type OpsRefused struct{ Refused ipvs.Refused }

// OpsFailed is the answer to an ApplyOps that ended with an error.
func OpsFailed(err error) Event {
	var r ipvs.Refused
	if errors.As(err, &r) {
		return OpsRefused{r}
	}
	return TableFailed{Err: err.Error()}
}

// RememberServices asks to keep the keys and the checks that are down where a checker worker that
// is started after a crash finds them, before the next ApplyOps is carried out.
type RememberServices struct {
	Keys []ipvs.Key
	Down []ProbeID
}

// ReadTable asks for a TableRead.
type ReadTable struct{}

// ApplyOps changes the IPVS table; on failure an OpsRefused or TableFailed must follow, see
// OpsFailed.
type ApplyOps struct{ Ops []ipvs.Op }

// TuneIPVS sets what the kernel has for all services together. The driver keeps what was there
// before; Restore puts that back.
type TuneIPVS struct {
	Restore  bool
	Timeouts ipvs.Timeouts // what is 0 is as before
	Sysctls  []Sysctl
}

// Sysctl is a setting of the kernel that is set once and then left alone. One that is not as the
// kernel has it by itself was set by somebody, and stays.
type Sysctl struct {
	Name          string
	Default, Want string
	Otherwise     string // what happens as long as it is not as wanted
	Must          bool   // it does not matter who has set it
}

// CountTable asks for a TableCounted, which costs the same whatever the table has. The kernel
// counts services of IPv4 only, so that one of IPv6 is looked for as well, each time another one.
type CountTable struct{ One ipvs.Key }

// TableCounted answers CountTable.
type TableCounted struct {
	IPv4  int
	There bool // the one of IPv6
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
