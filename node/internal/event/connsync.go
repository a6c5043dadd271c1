package event

import (
	"net/netip"

	"quorate/ipvs/connsync"
	"quorate/node/internal/vserver"
)

// ShareFlows turns connection sync with the other directors on or off. See package cluster/flows.
type ShareFlows struct {
	Off   string // why it is off; empty: on
	Known *vserver.FlowServices
}

// Programmed follows an ApplyOps that adds services or destinations, to which synced connections can now
// be bound. No VIPs means all.
type Programmed struct {
	VIPs    []netip.Addr
	Servers []netip.Addr // the real servers that were added
}

// Expired says that the kernel drops the connections of these removed destinations, provided that
// net.ipv4.vs.expire_nodest_conn is 1 after the preceding actions.
type Expired struct{ Destinations []connsync.Destination }

func (Expired) action()    {}
func (ShareFlows) action() {}
func (Programmed) action() {}
