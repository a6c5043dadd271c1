package advertauth

import (
	"slices"

	"quorate/config"
	"quorate/vrrp"
)

// DependsOnVersion reports whether some keepaliveds ignore the instance's authentication block. Before 2.3.0,
// they take "vrrp_strict off" for on.
func DependsOnVersion(c *config.Instance, g *config.Global) bool {
	strictOff := g.VRRPStrict.Set && !g.VRRPStrict.V && !c.Strict.Set
	return strictOff && len(c.UnicastPeers) == 0 && c.AuthType.V != ""
}

// Decode returns the advert in a packet, with or without an authentication header.
func Decode(p vrrp.Packet) (a vrrp.Advert, ok bool) {
	message := p.Payload
	if p.Proto == vrrp.ProtocolAH {
		message = message[min(vrrp.AHLen, len(message)):]
	}
	if _, err := a.DecodePart(message, p.Src); err == nil || !a.Empty {
		err = a.Decode(message, p.Src, p.Dst)
		return a, err == nil
	}
	// Decode reads only the header of an advert without VIPs.
	const header = 8
	if a.Version == 2 {
		copy(a.AuthData[:], message[header:])
	}
	if a.Signed = len(message) >= header+vrrp.HMACLen; a.Signed {
		a.HMAC.KeyID = message[len(message)-vrrp.HMACLen+1]
	}
	return a, true
}

// Compare reports whether the advert was made with the instance's password or auth_hmac key. known is false
// if the advert has no authentication of the instance's kind.
func Compare(c *config.Instance, p vrrp.Packet) (same, known bool) {
	a, ok := Decode(p)
	switch {
	case !ok:
	case a.Signed && c.AuthHMAC != nil:
		return signedWith(c.AuthHMAC.Keys, a, p), true
	case a.AuthType == vrrp.AuthPass && c.AuthType.V == "PASS":
		return a.AuthData == vrrp.Password(c.AuthPass.V), true
	case p.Proto == vrrp.ProtocolAH && c.AuthType.V == "AH":
		var h vrrp.AH
		_, err := h.Decode(p.Payload)
		return err == nil && vrrp.NewAHKey(c.AuthPass.V).Verify(&h, p.Header, p.Payload) == nil, true
	}
	return false, false
}

// signedWith hands the advert to a backup that has the keys, and that agrees with the sender in everything
// else.
func signedWith(keys []config.HMACKey, a vrrp.Advert, p vrrp.Packet) bool {
	at := slices.IndexFunc(keys, func(k config.HMACKey) bool { return k.ID == int(a.HMAC.KeyID) })
	if at < 0 {
		return false
	}
	m := vrrp.New(vrrp.Config{Version: a.Version, VRID: a.VRID, Priority: 1, AdvertInt: a.Interval, Addrs: a.Addrs,
		NoAddrs: len(a.Addrs) == 0, Peers: unicastPeers(p),
		HMAC: vrrp.AuthHMAC{Active: a.HMAC.KeyID, Keys: []vrrp.HMACKey{{ID: a.HMAC.KeyID, Secret: keys[at].Secret}}}})
	m.Step(0, vrrp.SetSource{Addr: p.Src.Next()})
	m.Step(0, vrrp.Startup{})
	m.Step(0, vrrp.Receive{Packet: p})
	return m.Counters().AdvertsReceived > 0
}

func unicastPeers(p vrrp.Packet) []vrrp.Peer {
	if p.Dst.IsMulticast() {
		return nil
	}
	return []vrrp.Peer{{Addr: p.Src}}
}
