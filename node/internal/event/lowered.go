package event

import (
	"net/netip"

	"quorate/ipvs"
)

// LoweredWeight is a weight that an administrator has lowered in the kernel's table, as with ipvsadm.
type LoweredWeight struct {
	Service ipvs.Key       `json:"service"`
	Server  netip.AddrPort `json:"server"`
	Weight  int            `json:"weight"`
}

// LoweredWeights is an action that asks the driver to save the list. The next worker gets it back as an event, before
// its first Configure.
type LoweredWeights struct{ List []LoweredWeight }

func (LoweredWeights) action() {}
func (LoweredWeights) event()  {}
