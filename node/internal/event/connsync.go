package event

import (
	"net/netip"

	"quorate/node/internal/vserver"
)

// ShareFlows says whether this director shares its LVS connections with the others from now on, see
// package cluster/flows.
type ShareFlows struct {
	Off   string // why not; empty: it does
	Known *vserver.FlowServices
}

// Programmed follows the changes that give services and real servers to the kernel: connections of
// others can be bound to them now. No VIPs: all.
type Programmed struct{ VIPs []netip.Addr }

func (ShareFlows) action() {}
func (Programmed) action() {}
