package releaser

import (
	"net"
	"net/netip"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/nft"
	"quorate/node/host/rtnetlink"
)

// inOrder runs a change of nftables after the earlier ones, outside the machine's goroutine. Another
// program's transaction can block it.
func (r *Releaser) inOrder(change func()) {
	before, done := r.lastChange, make(chan struct{})
	r.lastChange = done
	r.closing.Go(func() {
		defer close(done)
		if before != nil {
			<-before
		}
		change()
	})
}

// forward performs stranded.Forward. A client on the owner cannot reach the former owner, because the VIP is
// local. It gets its error at once.
//
// The former owner would deliver its replies to the VIP to itself. So this host meanwhile chooses another source
// address for its own connections, such as those of a proxy to an application on that director.
func (r *Releaser) forward(a stranded.Forward) {
	link, err := net.InterfaceByName(a.VIP.Link)
	if err == nil {
		err = nft.Forward(a, link.Index)
	}
	if err == nil && a.Rewrite {
		rtnetlink.ShunSource(a.VIP.Addr, true)
	}
	if err != nil {
		r.host.Log.Warn("cannot pass packets on to a former owner", "instance", a.VIP.Instance, "vip", a.VIP.Addr,
			"error", err)
	}
	if a.Rewrite {
		r.remarks.failed(forwarding, err)
	}
	r.post(stranded.Forwarded{VIP: a.VIP.Addr, Failed: err != nil})
	var conns []stranded.Probe
	for _, p := range a.To {
		for _, c := range p.Conns {
			conns = append(conns, stranded.Probe{Conn: c})
		}
	}
	if len(conns) > 0 && !isAway(a.VIP.Addr) {
		endLocal(conns)
	}
}

// unforward performs stranded.Unforward.
func unforward(vip netip.Addr) error {
	rtnetlink.ShunSource(vip, false)
	return nft.Unforward(vip)
}
