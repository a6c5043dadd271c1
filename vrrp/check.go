package vrrp

import (
	"math"
	"net/netip"
	"slices"
)

// checkAs decodes a packet into i.rx and judges it by one dialect. Order of RFC 9568 7.1: TTL, then
// the message itself, then what must agree with our configuration; the address list and unicast
// peers last, as in keepalived 2.2.7. The error is a *RejectError. Whatever fails here touches no
// timer and no state: in keepalived 2.2.7 (measured) a rejected advert restarts the owner's advert
// timer, and two clusters with the same VRID silence each other.
func (i *Instance) checkAs(d *dialect, p Packet) error {
	cfg := &d.cfg
	if p.TTL != TTL && !d.unicast() {
		return mismatch(RejectTTL, p.TTL, TTL, "TTL %d, expected %d: the advert came through a router", p.TTL, TTL)
	}
	message := p.Payload
	if p.Proto == ProtocolAH {
		if cfg.AuthType != AuthAH {
			return rejectAs(RejectAuthType, CaseAH,
				"an authentication header is present, but this instance uses auth type %v", cfg.AuthType)
		}
		var err error
		if message, err = i.rx.ah.Decode(p.Payload); err != nil {
			return err
		}
	}
	if err := i.rx.decode(message, p.Src, p.Dst, cfg.NoAddrs); err != nil {
		return err
	}
	a := &i.rx.Advert
	if a.Version != cfg.Version {
		return mismatch(RejectVersion, a.Version, cfg.Version, "the sender uses VRRP version %d, but this instance "+
			"uses version %d", a.Version, cfg.Version)
	}
	if a.VRID != cfg.VRID {
		return reject(RejectVRID, "the sender uses VRID %d, but this instance uses %d", a.VRID, cfg.VRID)
	}
	if p.Src == i.src {
		return reject(RejectOwnSource, "duplicate IP address: the sender also uses this director's "+
			"address %v", p.Src)
	}
	if a.Checksum == ChecksumOldUnicast && cfg.OldUnicast == OldUnicastNever {
		return reject(RejectChecksum, "the advert uses the old unicast checksum (pseudo-header with %v), "+
			"but this instance has \"old_unicast_checksum never\"",
			group4)
	}
	if err := i.checkHMAC(d, p); err != nil {
		return err
	}
	if a.Version == 2 {
		if err := i.checkAuth(d, p); err != nil {
			return err
		}
		// RFC 3768 7.1; version 3 learns the interval instead.
		if a.Interval != cfg.AdvertInt {
			return mismatch(RejectInterval, a.Interval.Seconds(), cfg.AdvertInt.Seconds(),
				"the sender's advert interval is %v, but this instance uses %v", a.Interval, cfg.AdvertInt)
		}
	}
	if multicast := p.Dst.IsMulticast(); multicast && d.unicast() {
		return rejectAs(RejectDestination, CaseMulticast, "sent to %v, expected unicast", p.Dst)
	} else if !multicast && !d.unicast() {
		return reject(RejectDestination, "sent to %v, expected multicast", p.Dst)
	}
	i.rx.otherList = nil
	if !i.sameSender(p.Src) {
		if err := d.checkAddrs(a.Addrs); err != nil && !i.toleratesList(d, p.Src) {
			return err
		} else if err != nil {
			i.rx.otherList = err
		}
	}
	if i.members.Only && !slices.Contains(i.members.Addrs, p.Src) && d.peer(p.Src) < 0 {
		return reject(RejectStranger, "%v is not a member of this cluster", p.Src)
	}
	return d.checkPeer(p)
}

// toleratesList reports whether the received advert counts although its address list differs; see SetMembers.
func (i *Instance) toleratesList(d *dialect, src netip.Addr) bool {
	shared := func(a netip.Addr) bool { return slices.Contains(d.cfg.Addrs, a) }
	return slices.Contains(i.members.Addrs, src) ||
		i.members.Overlap && (d.peer(src) >= 0 || slices.ContainsFunc(i.rx.Addrs, shared))
}

// checkAuth is version 2: auth type, then password, or check value and sequence number of the AH.
func (i *Instance) checkAuth(d *dialect, p Packet) error {
	a, cfg := &i.rx.Advert, &d.cfg
	if a.AuthType != cfg.AuthType {
		return mismatch(RejectAuthType, uint8(a.AuthType), uint8(cfg.AuthType),
			"the sender uses auth_type %v, but this instance uses %v", a.AuthType, cfg.AuthType)
	}
	switch cfg.AuthType {
	case AuthPass:
		if a.AuthData != d.password {
			return rejectAs(RejectAuth, CasePassword, "the password differs from this host's")
		}
	case AuthAH:
		if p.Proto != ProtocolAH {
			return rejectAs(RejectAuthType, CaseNoAH,
				"no authentication header, but this instance uses auth type %v", cfg.AuthType)
		}
		if err := d.key.Verify(&i.rx.ah, p.Header, p.Payload); err != nil {
			return err
		}
		if d.replayed(i.rx.ah.Sequence) {
			return mismatch(RejectSequence, i.rx.ah.Sequence, d.seq,
				"sequence number %d is not newer than %d: the advert is replayed, or the sender's "+
					"counter is behind after a restart or partition",
				i.rx.ah.Sequence, d.seq)
		}
		d.seq, d.seqOurs = i.rx.ah.Sequence, false
	}
	return nil
}

// replayed reports whether a sequence number was received before (RFC 2402 3.4.3). Owners that
// begin at the same instant send the same numbers, so a number that only we have sent is no replay:
// if both refused it, neither would ever yield. No number is above the highest one, so after it the
// count begins anew.
func (d *dialect) replayed(seq uint32) bool {
	switch {
	case seq == d.seq:
		return !d.seqOurs
	case d.seq == math.MaxUint32:
		return false
	}
	return seq < d.seq
}

// answerOldSequence makes an owner send an advert when it refuses the sequence number of another
// owner, which has just started or was cut off. Our next number is one that it accepts, so the two
// settle at once. A replay looks the same: there is at most one answer in half an interval, and no
// timer changes.
func (i *Instance) answerOldSequence() {
	if i.state != Master || i.cfg.LowerPrioNoAdvert || i.active.answeredAt.on && i.now < i.active.answeredAt.at {
		return
	}
	if i.active.advertAt.due(i.now) {
		return // the periodic advert goes out in this Step
	}
	i.active.answeredAt.set(i.now + i.cfg.AdvertInt/2)
	i.sendAdvert()
}

// sameSender says that the address list need not be looked at again (keepalived
// skip_check_adv_addr).
func (i *Instance) sameSender(src netip.Addr) bool {
	return i.cfg.SkipCheckAddrs && i.state == Backup && src == i.master
}

// checkPeer is keepalived's check_unicast_src. A TTL range belongs to a peer.
func (d *dialect) checkPeer(p Packet) error {
	if !d.unicast() || !d.cfg.CheckUnicastSrc {
		return nil
	}
	n := d.peer(p.Src)
	if n < 0 {
		return rejectAs(RejectPeer, CaseUnlisted, "unicast source %v is not in unicast_peer", p.Src)
	}
	peer := &d.cfg.Peers[n]
	if p.TTL < peer.MinTTL || peer.MaxTTL != 0 && p.TTL > peer.MaxTTL {
		return reject(RejectPeer, "TTL %d from unicast peer %v is outside the min_ttl..max_ttl range "+
			"%d..%d", p.TTL, p.Src, peer.MinTTL, peer.MaxTTL)
	}
	return nil
}

// noteForm counts kinds of checksums, and remembers which forms the other routers need.
func (i *Instance) noteForm(src netip.Addr) {
	d := i.rx.format
	d.noteRepeats(i.rx.Addrs)
	switch {
	case d.cfg.Version != 3 || !src.Is4():
	case i.rx.Checksum == ChecksumMessage:
		i.counters.ChecksumMessageOnly++
	case i.rx.Checksum == ChecksumOldUnicast:
		i.counters.ChecksumOldUnicast++
	}
	// keepalived's own detection changes what it accepts, not what it sends, so that two nodes
	// never understand each other in the other direction (2.2.7, measured). We answer each peer in
	// the form it uses.
	if n := d.peer(src); n >= 0 && d.oldPeers[n] != (i.rx.Checksum == ChecksumOldUnicast) {
		d.oldPeers[n] = !d.oldPeers[n]
		d.out = nil
	}
}

// checkAddrs accepts exactly our addresses in any order, or exactly one of the alternate lists. RFC
// 9568 7.1 leaves this check open; without it a foreign cluster with our VRID takes our addresses.
func (d *dialect) checkAddrs(got []netip.Addr) error {
	if sameAddrs(d.cfg.Addrs, got) {
		return nil
	}
	for _, alt := range d.cfg.AltAddrs {
		if sameAddrs(alt, got) {
			return nil
		}
	}
	for _, ip := range got {
		if !slices.Contains(d.cfg.Addrs, ip) {
			return mismatch(RejectAddrList, len(got), len(d.cfg.Addrs),
				"the VIP lists differ (%d advertised, %d configured): %v is not a VIP "+
					"of this instance", len(got), len(d.cfg.Addrs), ip)
		}
	}
	missing := slices.IndexFunc(d.cfg.Addrs, func(ip netip.Addr) bool { return !slices.Contains(got, ip) })
	return mismatch(RejectAddrList, len(got), len(d.cfg.Addrs),
		"the VIP lists differ (%d advertised, %d configured): %v is missing from the advert",
		len(got), len(d.cfg.Addrs), d.cfg.Addrs[missing])
}

// sameAddrs compares as sets. A list repeats an address that is on several interfaces.
func sameAddrs(a, b []netip.Addr) bool {
	return slices.Equal(a, b) || includes(a, b) && includes(b, a)
}

func includes(list, part []netip.Addr) bool {
	return !slices.ContainsFunc(part, func(ip netip.Addr) bool { return !slices.Contains(list, ip) })
}

// noteRepeats makes adverts list an address that is on several interfaces as the last sender does.
// keepalived demands it once per interface, and earlier releases of quorate only once.
func (d *dialect) noteRepeats(got []netip.Addr) {
	if once := len(got) < len(d.cfg.Addrs); once != d.listOnce && sameAddrs(d.cfg.Addrs, got) {
		d.listOnce, d.out = once, nil
	}
}

// advertised returns the address list of an advert.
func (d *dialect) advertised() []netip.Addr {
	if !d.listOnce {
		return d.cfg.Addrs
	}
	var list []netip.Addr
	for _, ip := range d.cfg.Addrs {
		if !slices.Contains(list, ip) {
			list = append(list, ip)
		}
	}
	return list
}
