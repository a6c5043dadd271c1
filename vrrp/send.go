package vrrp

import (
	"cmp"
	"encoding/binary"
	"net/netip"

	"quorate/internal/base/inetsum"
)

var (
	group4 = netip.AddrFrom4([4]byte{224, 0, 0, 18}) // RFC 9568 5.1.1.2
	group6 = netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 15: 0x12})
)

// Group returns the multicast address adverts of a family are sent to: 224.0.0.18 or ff02::12.
func Group(ip6 bool) netip.Addr {
	if ip6 {
		return group6
	}
	return group4
}

// formerPriority is that of adverts with SetKeys.Former: whoever has no other key yields.
const formerPriority = PriorityOwner - 1

// outgoing is the periodic advert to one destination, encoded once. With an AH or auth_hmac every
// packet differs in sequence number and check value, which are written into buf; the Send refers to
// it, so that nothing is allocated.
type outgoing struct {
	send Action // a Send, or the Note that says why there is none
	buf  []byte // AH: header and payload; auth_hmac: payload
	dst  netip.Addr
}

// encode builds an advert for every destination. Validate and Faults leave nothing that can fail;
// if it did, silence is what the caller would see, so it is reported.
func (i *Instance) encode(d *dialect, prio uint8) []outgoing {
	a := Advert{
		Version: d.cfg.Version, VRID: d.cfg.VRID, Priority: prio,
		AuthType: d.cfg.AuthType, AuthData: d.password,
		Interval: d.cfg.AdvertInt, Addrs: d.advertised(), Empty: d.cfg.NoAddrs,
	}
	if !d.unicast() {
		dst := cmp.Or(d.cfg.McastDst, Group(d.cfg.ip6()))
		return []outgoing{i.encodeTo(d, &a, dst, TTL, d.form(ChecksumPseudo))}
	}
	ttl := cmp.Or(d.cfg.UnicastTTL, TTL)
	out := make([]outgoing, len(d.cfg.Peers))
	for n, p := range d.cfg.Peers {
		form := ChecksumPseudo
		if d.cfg.OldUnicast == OldUnicastSend || d.cfg.OldUnicast == OldUnicastAccept && d.oldPeers[n] {
			form = ChecksumOldUnicast
		}
		out[n] = i.encodeTo(d, &a, p.Addr, ttl, d.form(form))
	}
	return out
}

func (d *dialect) form(f ChecksumForm) ChecksumForm {
	if d.cfg.ChecksumMessageOnly {
		return ChecksumMessage
	}
	return f
}

func (i *Instance) encodeTo(d *dialect, a *Advert, dst netip.Addr, ttl uint8, form ChecksumForm) outgoing {
	p := Packet{Src: i.src, Dst: dst, TTL: ttl}
	var b []byte
	if d.key != nil {
		p.Proto = ProtocolAH
		b = i.appendHeader(make([]byte, 0, 20+AHLen+headerLen+4*len(a.Addrs)+authLen), dst, ttl)
		b = append(b, make([]byte, AHLen)...)
	}
	b, err := a.AppendForm(b, i.src, dst, form)
	if err != nil {
		return outgoing{send: Note{Kind: NoteConfig, Detail: "no advert can be sent: " + err.Error()}}
	}
	if d.cfg.HMAC.signs() {
		p.Payload = append(b, make([]byte, HMACLen)...)
		return outgoing{send: Send{p}, buf: p.Payload, dst: dst}
	}
	if d.key == nil {
		p.Payload = b
		return outgoing{send: Send{p}}
	}
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	p.Header, p.Payload = b[:20], b[20:]
	return outgoing{send: Send{p}, buf: b}
}

// appendHeader is the IPv4 header as keepalived 2.2.7 builds it: no flags, an identification of its
// own.
func (i *Instance) appendHeader(b []byte, dst netip.Addr, ttl uint8) []byte {
	src4, dst4 := i.src.As4(), dst.As4()
	b = append(b, 0x45, TOS, 0, 0, 0, 0, 0, 0, ttl, ProtocolAH, 0, 0)
	b = append(b, src4[:]...)
	return append(b, dst4[:]...)
}

// seal completes an advert with an AH: identification, sequence number and check value.
func (i *Instance) seal(d *dialect, b []byte) {
	i.ipID++
	if i.ipID == 0 { // the kernel would choose one, and the check value would be wrong
		i.ipID = 1
	}
	head := b[:20]
	binary.BigEndian.PutUint16(head[4:], i.ipID)
	head[10], head[11] = 0, 0
	binary.BigEndian.PutUint16(head[10:], inetsum.Of(head))
	src := i.src.As4()
	h := AH{SPI: binary.BigEndian.Uint32(src[:]), Sequence: d.seq}
	h.Append(b[20:20])
	h.ICV = d.key.ICV(head, b[20:])
	h.Append(b[20:20])
}

// sendAdvert pushes the advert, which is encoded only when something in it changed.
func (i *Instance) sendAdvert() {
	i.advertSent.set(i.now)
	for _, d := range i.others {
		if d.spoken {
			i.sendAs(d)
		}
	}
	i.sendAs(&i.dialect)
}

func (i *Instance) sendAs(d *dialect) {
	if d.former != nil {
		signer := d.signer
		d.signer = d.former
		i.pushOut(d, i.encode(d, formerPriority))
		d.signer = signer
	}
	if d.out == nil {
		d.out = i.encode(d, i.Advertised())
	}
	i.pushOut(d, d.out)
}

// pushOut sends one advert to every destination. The sequence number of an AH is one above the
// highest that was sent or received, and the same for all unicast peers (keepalived 2.2.7).
func (i *Instance) pushOut(d *dialect, out []outgoing) {
	if d.lacksKeys() {
		return
	}
	sent := false
	if d.key != nil {
		d.seq++
		d.seqOurs = true
	}
	if d.cfg.HMAC.signs() {
		i.sign(d, out)
	}
	for n := range out {
		if out[n].buf != nil && d.key != nil {
			i.seal(d, out[n].buf)
		}
		i.push(out[n].send)
		if _, ok := out[n].send.(Send); ok {
			sent = true
		}
	}
	if sent {
		i.counters.AdvertsSent++
	}
}

// advertiseNow sends out of turn and restarts the advert timer.
func (i *Instance) advertiseNow() {
	i.sendAdvert()
	i.active.advertAt.set(i.now + i.interval())
}

// sendStop sends priority 0. If the host has just lost its source address, the driver has to send
// from that address all the same, or the backups wait for a whole master-down interval.
func (i *Instance) sendStop() {
	if !i.src.IsValid() || i.src.Is4() == i.cfg.ip6() {
		return
	}
	i.say(PriorityStop)
	i.counters.PriorityZeroSent++
}
