package vrrp

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"net/netip"
	"slices"
	"time"
)

// HMACLen is the size of the trailer of auth_hmac.
const HMACLen = 28

const (
	hmacType   = 1 // HMAC-SHA256, its first 16 octets
	hmacSumLen = 16
	hmacSumAt  = HMACLen - hmacSumLen

	hmacKeyMin, hmacKeyMax = 32, 64
	hmacWindowMax          = 300 * time.Second
)

// HMAC is the trailer that keepalived 2.4 puts behind an advert of either version with auth_hmac
// (draft-cassen-vrrp-auth-hmac; octets measured with 2.4.3), network byte order:
//
//	octet 0      type, 1     1  key id     2-3  reserved, 0
//	octet 4-7    seconds since 1970, UTC   8-9  65536ths of a second   10-11  counter
//	octet 12-27  HMAC-SHA256, the first 16 octets
//
// Time and counter are one number, Sequence, which grows with every advert of a sender. Over IPv4
// the checksum of the advert does not cover the trailer; over IPv6 it does, as the kernel makes it.
type HMAC struct {
	Type, KeyID uint8
	Reserved    uint16
	Sequence    uint64
	Sum         [hmacSumLen]byte
}

// decode reads a trailer of HMACLen octets.
func (h *HMAC) decode(b []byte) {
	h.Type, h.KeyID, h.Reserved = b[0], b[1], binary.BigEndian.Uint16(b[2:])
	h.Sequence = binary.BigEndian.Uint64(b[4:])
	h.Sum = [hmacSumLen]byte(b[hmacSumAt:])
}

// append encodes it behind dst.
func (h *HMAC) append(dst []byte) []byte {
	dst = append(dst, h.Type, h.KeyID, byte(h.Reserved>>8), byte(h.Reserved))
	dst = binary.BigEndian.AppendUint64(dst, h.Sequence)
	return append(dst, h.Sum[:]...)
}

// HMACMode says what is demanded of others: keepalived's modes, for changing a group router by
// router.
type HMACMode uint8

// Values of HMACMode.
const (
	HMACEnforce     HMACMode = iota // adverts are signed, and those of others must be
	HMACPermissive                  // adverts are signed; those of others may come without
	HMACReceiveOnly                 // adverts are not signed; those of others may be
)

// AuthHMAC is the block auth_hmac.
type AuthHMAC struct {
	Keys   []HMACKey // none: there is no such block
	Active uint8     // id of the key that signs
	// Derived, if not empty, is a name: the keys are those of SetKeys, turned into others for it.
	Derived string
	Mode    HMACMode
	// Window is by how much the clock of a sender may differ; 0: by anything, as long as its
	// sequence numbers grow (anti_replay monotonic).
	Window time.Duration
}

// HMACKey is one of its keys. Fmt shows no more than the id.
type HMACKey struct {
	ID     uint8
	Secret string // 32 to 64 octets
}

// Format hides the secret.
func (k HMACKey) Format(s fmt.State, _ rune) { fmt.Fprintf(s, "key %d", k.ID) }

func (a *AuthHMAC) on() bool    { return len(a.Keys) > 0 || a.Derived != "" }
func (a *AuthHMAC) signs() bool { return a.on() && a.Mode != HMACReceiveOnly }

// validate returns what is wrong with it.
func (a *AuthHMAC) validate(cfg *Config) (errs []error) {
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("auth_hmac: "+format, args...))
	}
	if !a.on() {
		return nil
	}
	if cfg.AuthType != AuthNone {
		bad("cannot be combined with an authentication block; remove that block")
	}
	if a.Derived != "" {
		if len(a.Keys) > 0 {
			bad(`the "key" lines cannot be combined with sign_adverts, which provides its own keys`)
		}
		return errs
	}
	for n, k := range a.Keys {
		if len(k.Secret) < hmacKeyMin || len(k.Secret) > hmacKeyMax {
			bad("key %d has %d bytes; it must have %d to %d", k.ID, len(k.Secret), hmacKeyMin, hmacKeyMax)
		}
		if k.ID == 0 || slices.ContainsFunc(a.Keys[:n], func(o HMACKey) bool { return o.ID == k.ID }) {
			bad("key %d: key numbers must be unique and between 1 and 255", k.ID)
		}
	}
	if !slices.ContainsFunc(a.Keys, func(k HMACKey) bool { return k.ID == a.Active }) {
		bad("active_key %d is not one of the keys", a.Active)
	}
	if a.Mode > HMACReceiveOnly {
		bad("mode %d is invalid: use \"enforce\", \"permissive\" or \"receive-only\"", a.Mode)
	}
	if a.Window < 0 || a.Window > hmacWindowMax || a.Window%time.Second != 0 {
		bad("time_window %v: use whole seconds from 1 to 300", a.Window)
	}
	return errs
}

// SetKeys hands over the keys of AuthHMAC.Derived, and the id of the one that signs. Until then
// such an instance is in FAULT: nobody would heed it.
type SetKeys struct {
	Keys   []HMACKey
	Active uint8
	// Former, if it has an id, is a key that counts no more, since somebody has it who left. Members
	// that were away have no other yet. An owner tells them that it is above them all, and they tell
	// us nothing.
	Former HMACKey
}

func (SetKeys) event() {}

// derive makes a key that is good for one name only: what was signed on one network is worth
// nothing on another, where the same virtual_router_id is in use.
func (k HMACKey) derive(name string) HMACKey {
	mac := hmac.New(sha256.New, []byte(k.Secret))
	mac.Write([]byte("VRRP " + name))
	return HMACKey{k.ID, string(mac.Sum(nil))}
}

func (i *Instance) setKeys(ev SetKeys) {
	ev.Keys = slices.Clone(ev.Keys)
	i.ring = ev
	i.takeKeys()
	for _, d := range i.others {
		d.ring = i.ring
		d.takeKeys()
	}
	i.updateFaults()
}

// takeKeys prepares to sign and to check.
func (d *dialect) takeKeys() {
	a := &d.cfg.HMAC
	keys, active := a.Keys, a.Active
	if a.Derived != "" {
		keys, active = nil, d.ring.Active
		for _, k := range d.ring.Keys {
			keys = append(keys, k.derive(a.Derived))
		}
	}
	if d.former = nil; a.Derived != "" && d.ring.Former.ID != 0 {
		d.former = newSigners([]HMACKey{d.ring.Former.derive(a.Derived)})[0]
	}
	d.signers, d.signer = newSigners(keys), nil
	if at := slices.IndexFunc(d.signers, func(s *hmacSigner) bool { return s.id == active }); at >= 0 {
		d.signer = d.signers[at]
	}
}

// lacksKeys says that adverts could neither be signed nor checked.
func (d *dialect) lacksKeys() bool { return d.cfg.HMAC.on() && d.signer == nil }

// hmacSigner computes with one key.
type hmacSigner struct {
	id   uint8
	mac  hash.Hash
	head [20]byte
	sum  []byte
}

func newSigners(keys []HMACKey) []*hmacSigner {
	var out []*hmacSigner
	for _, k := range keys {
		out = append(out, &hmacSigner{id: k.ID, mac: hmac.New(sha256.New, []byte(k.Secret)),
			sum: make([]byte, 0, sha256.Size)})
	}
	return out
}

var zeros [hmacSumLen]byte

// compute signs a message and its trailer. What is summed: family (4 or 6), version, VRID, 0, the
// source address in 16 octets, and then all of it with neither checksum nor HMAC. So an advert of
// one virtual router or sender is none of another.
func (s *hmacSigner) compute(src netip.Addr, signed []byte) (sum [hmacSumLen]byte) {
	s.head = [20]byte{4, signed[0] >> 4, signed[1]}
	if !src.Is4() {
		s.head[0] = 6
	}
	copy(s.head[4:], src.AsSlice())
	s.mac.Reset()
	s.mac.Write(s.head[:])
	s.mac.Write(signed[:6])
	s.mac.Write(zeros[:2])
	s.mac.Write(signed[headerLen : len(signed)-hmacSumLen])
	s.mac.Write(zeros[:])
	s.sum = s.mac.Sum(s.sum[:0])
	return [hmacSumLen]byte(s.sum)
}
