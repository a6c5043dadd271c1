package stranded

import (
	"net/netip"
	"time"
)

// SeekWait is how long the driver listens in each of the two phases of a Seek. Meanwhile it sends up to
// SeekProbes for each address, because the cause of a split brain may be packet loss.
const SeekWait, SeekProbes = 210 * time.Millisecond, 3

// Seek asks the segments by ARP or neighbour discovery. No probe has a VIP as its sender. Sought answers.
//
// The first phase asks for the next hops of the Routes, and ends as soon as all have answered. The second one
// asks for the VIPs and the Hosts. The order matters: it shows that a director was missing while a client was
// reachable.
type Seek struct {
	Routes []Route
	VIPs   []netip.Addr
	Hosts  []Neighbour
}

// Route is the way from a VIP to a client.
type Route struct{ VIP, Client netip.Addr }

// Neighbour is an address on the segment of an interface.
type Neighbour struct {
	Interface string
	Addr      netip.Addr
}

// Sought answers a Seek.
type Sought struct {
	// Reached are the routes whose next hop has answered.
	Reached []Route
	VIPs    []netip.Addr
	// Hosts are those that the driver could ask for. It leaves out one that is on another network.
	Hosts  []Neighbour
	Claims []Claim
}

// Claim is another host's answer for a VIP or for one of the Hosts.
type Claim struct {
	Addr netip.Addr
	MAC  MAC
}
