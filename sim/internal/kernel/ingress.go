package kernel

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/stranded"
	"quorate/sim/wire"
)

// drainTable is the netdev table of one VIP, rule by rule as in package nft. Its sets have no size limit, so
// "accepted" also stands for "reused". The simulated network has no "packet too big".
type drainTable struct {
	vip      netip.Addr
	nic      *NIC
	until    time.Duration // by the host's clock; no rule matches afterwards
	from     wire.MAC
	passages []passage
	accepted map[Socket]bool
}

// passage is the set of connections of one finishing director.
type passage struct {
	to    wire.MAC
	conns map[Socket]bool
}

func (k *Kernel) drainTable(vip netip.Addr) *drainTable {
	for _, t := range k.drains {
		if t.vip == vip {
			return t
		}
	}
	return nil
}

// Forward changes the table of a VIP, and reports whether the kernel has accepted that.
func (k *Kernel) Forward(a stranded.Forward) bool {
	t, n := k.drainTable(a.VIP.Addr), k.NIC(a.VIP.Link)
	if n == nil || !k.nftables || t == nil && !a.Rewrite {
		return false
	}
	if t == nil {
		t = &drainTable{vip: a.VIP.Addr, nic: n, accepted: map[Socket]bool{}}
		k.drains = append(k.drains, t)
		k.log("nft add table netdev quorate-drain." + t.vip.String())
	}
	if a.Rewrite {
		t.rewrite(a, k.Mono())
	}
	for _, p := range a.To {
		listed := t.connsOf(wire.MAC(p.MAC))
		if listed == nil && len(p.Conns) > 0 {
			return false
		}
		for _, c := range p.Conns {
			listed[Socket{c.Service(), c.Client()}] = true
		}
	}
	return true
}

// rewrite keeps the noted SYNs, and the sets of the directors that stay.
func (t *drainTable) rewrite(a stranded.Forward, now time.Duration) {
	var passages []passage
	for _, to := range a.To {
		p := passage{wire.MAC(to.MAC), t.connsOf(wire.MAC(to.MAC))}
		if p.conns == nil {
			p.conns = map[Socket]bool{}
		}
		passages = append(passages, p)
	}
	t.passages, t.from, t.until = passages, wire.MAC(a.From), now+a.For+stranded.KeepMargin
}

func (t *drainTable) connsOf(director wire.MAC) map[Socket]bool {
	for _, p := range t.passages {
		if p.to == director {
			return p.conns
		}
	}
	return nil
}

// Unforward removes the table of a VIP.
func (k *Kernel) Unforward(vip netip.Addr) {
	if at := slices.Index(k.drains, k.drainTable(vip)); at >= 0 {
		k.drains = slices.Delete(k.drains, at, at+1)
		k.log("nft delete table netdev quorate-drain." + vip.String())
	}
}

// DrainedVIPs returns the VIPs that have a table, even one that is past its deadline.
func (v View) DrainedVIPs() (vips []netip.Addr) {
	for _, t := range v.k.drains {
		vips = append(vips, t.vip)
	}
	return vips
}

// ForwardsTo returns the directors that have a set in the table of a VIP.
func (v View) ForwardsTo(vip netip.Addr) (macs []stranded.MAC) {
	if t := v.k.drainTable(vip); t != nil {
		for _, p := range t.passages {
			macs = append(macs, stranded.MAC(p.to))
		}
	}
	return macs
}

// PassesTo returns the director that gets a client's segments of an established connection, if it is not
// this one.
func (v View) PassesTo(s Socket) (to wire.MAC, passes bool) {
	t := v.k.drainTable(s.Local.Addr())
	if t == nil || v.Mono() >= t.until || t.accepted[s] {
		return to, false
	}
	for _, p := range t.passages {
		if p.conns[s] {
			return p.to, true
		}
	}
	return to, false
}

// ingress runs before the firewall, and before the capture of answers. It reports whether it has passed a
// frame on.
func (k *Kernel) ingress(n *NIC, f *wire.Frame) bool {
	t := k.drainTable(f.IP.Dst)
	if t == nil || t.nic != n || k.Mono() >= t.until || f.IP.Protocol != wire.ProtoTCP {
		return false
	}
	segment, _, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload)
	if err != nil {
		return false
	}
	s := Socket{netip.AddrPortFrom(f.IP.Dst, segment.Dst), netip.AddrPortFrom(f.IP.Src, segment.Src)}
	if segment.Flags&wire.SYN != 0 {
		t.accepted[s] = true
	}
	to, passes := k.PassesTo(s)
	if !passes || f.IP.TTL <= stranded.PassedTTL {
		return false
	}
	k.user.PassedOn(f.Src, s, segment)
	marked := f.IP
	marked.TTL = stranded.PassedTTL
	k.Transmit(n, k.net.build.Packet(to, t.from, marked, f.Payload))
	return true
}

// TestSource returns the source address of the test frames for a VIP.
func TestSource(vip netip.Addr) netip.Addr {
	if vip.Is4() {
		return netip.AddrFrom4([4]byte{198, 19, 255, 254})
	}
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0, 2, 14: 0xff, 0xfe})
}

// SendTest sends a test frame: a reset for a VIP's discard port. For IPv6 it has no TCP header.
func (k *Kernel) SendTest(n *NIC, to wire.MAC, vip netip.Addr) {
	const discardPort = 9
	var segment []byte
	if vip.Is4() {
		segment = wire.Segment(TestSource(vip), vip, wire.TCP{Src: discardPort, Dst: discardPort,
			Flags: wire.RST}, nil)
	}
	k.SendIP(n, to, wire.IP{TTL: 64, Protocol: wire.ProtoTCP, Src: TestSource(vip), Dst: vip}, segment)
}
