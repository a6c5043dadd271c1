package stranded

import "net/netip"

// Seek asks by ARP or neighbour discovery which other hosts have some VIPs. Sought answers within SeekWait.
type Seek struct{ VIPs []netip.Addr }

// Sought answers a Seek.
type Sought struct {
	VIPs   []netip.Addr
	Claims []Claim
}

// Claim is another host's answer for a VIP.
type Claim struct {
	VIP netip.Addr
	MAC MAC
}
