package wire

import "net/netip"

// arpProxy is a switch that answers ARP requests and neighbor solicitations from the bindings it has
// snooped, as EVPN fabrics and wireless controllers do (ARP suppression). It does not notice that a
// host is gone: a binding lasts until another host claims the address.
type arpProxy struct {
	bindings map[netip.Addr]MAC
	build    *Builder
}

// SetARPProxy turns ARP and ND suppression on or off. The switch starts without bindings.
func (l *LAN) SetARPProxy(on bool) {
	switch {
	case !on:
		l.proxy = nil
	case l.proxy == nil:
		l.proxy = &arpProxy{bindings: map[netip.Addr]MAC{}, build: NewBuilder()}
	}
}

// answer learns from a frame and returns the switch's reply, or nil if the frame is to be forwarded.
func (p *arpProxy) answer(frame []byte) []byte {
	if ClassOf(frame)&(ClassARP|ClassGARP) == 0 {
		return nil
	}
	f, err := Parse(frame)
	switch {
	case err != nil:
		return nil
	case f.EtherType == EtherARP:
		return p.answerARP(f.ARP)
	}
	nd, ok := ParseND(f.IP, f.Payload)
	if !ok {
		return nil
	}
	return p.answerND(f, nd)
}

func (p *arpProxy) answerARP(a ARP) []byte {
	p.learn(a.SenderIP, a.SenderMAC)
	mac, known := p.bindings[a.TargetIP]
	if a.Op != ARPRequest || !known || mac == a.SenderMAC {
		return nil
	}
	return p.build.ARP(a.SenderMAC, mac, ARP{Op: ARPReply, SenderMAC: mac, SenderIP: a.TargetIP,
		TargetMAC: a.SenderMAC, TargetIP: a.SenderIP})
}

func (p *arpProxy) answerND(f Frame, nd ND) []byte {
	if nd.Advertise {
		p.learn(nd.Target, nd.MAC)
		return nil
	}
	p.learn(f.IP.Src, nd.MAC)
	mac, known := p.bindings[nd.Target]
	if !known || mac == f.Src {
		return nil
	}
	reply := ND{Advertise: true, Solicited: true, Override: true, Target: nd.Target, MAC: mac}
	to := f.IP.Src
	if to.IsUnspecified() { // duplicate address detection, RFC 4861 7.2.4
		to, reply.Solicited = AllNodes(), false
	}
	return p.build.ND(f.Src, mac, nd.Target, to, reply)
}

func (p *arpProxy) learn(addr netip.Addr, mac MAC) {
	if !addr.IsUnspecified() && mac != (MAC{}) {
		p.bindings[addr] = mac
	}
}
