package netstate

import "net/netip"

// Event is an input of State.Step.
type Event interface{ event() }

// Want says all that an owner wants from now on. What it had besides is removed, unless another
// owner wants it.
type Want struct {
	Owner  *Owner
	Things []Thing
	// Adopt: the addresses that a killed process left are known to be on the host. Routes and rules
	// are added all the same, for nobody has looked.
	Adopt bool
	// Leave stays on the host until the next Want, although the owner does not want it any more.
	Leave []Thing
}

// Interface says which addresses an interface had before and which it has now. One that is wanted
// and disappeared is added again, but not with no_track.
type Interface struct {
	Name     string
	Had, Has map[netip.Addr]bool
	Back     bool // it did not exist before: what is wanted there is added, whatever it had
}

// Failed says that an operation could not be carried out.
type Failed struct{ Op *Op }

// Look asks to make sure of all routes and rules that are wanted: the kernel drops them with an
// interface or a source address and does not always say so. Each is added again with Op.Look set.
type Look struct{}

// Tick says only that time has passed.
type Tick struct{}

func (Want) event()      {}
func (Interface) event() {}
func (Failed) event()    {}
func (Look) event()      {}
func (Tick) event()      {}
