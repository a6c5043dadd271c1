package vrrp

import (
	"cmp"
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/base/inetsum"
)

// SetClock tells what the wall clock shows at this instant, as time since 1970. Only auth_hmac
// needs it: its sequence numbers are times. The caller tells before Startup, and when the clock was
// set or has drifted by a millisecond.
type SetClock struct {
	Unix time.Duration
	// Signed, unless 0, is what the clock showed by which this instance was signed when another
	// worker ran it, see Instance.SignedClock.
	Signed time.Duration
}

func (SetClock) event() {}

// marksMost is how many senders with a key are told apart. There are more than two only while
// several believe to be owner.
const marksMost = 8

// staleAfter is how old an advert of a director can be that has sent none for so long. That covers
// what clocks kept by NTP differ by, and the wait of a backup whose clock is behind.
const staleAfter = 10 * time.Second

// sequences are the numbers of auth_hmac that were sent and received.
type sequences struct {
	epoch time.Duration // the wall clock less the machine's
	// signed is the clock of the last number less the machine's; 0: there was none. Where numbers are
	// not compared with clocks, all go by the one that is ahead.
	signed time.Duration
	sent   uint64
	marks  []mark // latest last
}

// mark is the highest number of a sender.
type mark struct {
	src netip.Addr
	seq uint64
	at  time.Duration // it came then
}

// after compares serial numbers (RFC 1982).
func after(a, b uint64) bool { return int64(a-b) > 0 }

// sequenceOf is a time as a sequence number.
func sequenceOf(unix time.Duration) uint64 {
	sec, rest := uint64(unix/time.Second), uint64(unix%time.Second)
	return sec<<32 | rest<<16/uint64(time.Second)<<16
}

// timeOf is the inverse of sequenceOf.
func timeOf(seq uint64) time.Duration {
	return time.Duration(seq>>32)*time.Second + time.Duration(seq>>16&0xffff)*time.Second>>16
}

// skew is by how much a number is behind the clock, in whole seconds as keepalived 2.4 reckons.
func (q *sequences) skew(now time.Duration, seq uint64) time.Duration {
	return time.Duration(int32(uint32(uint64((q.epoch+now)/time.Second))-uint32(seq>>32))) * time.Second
}

func (q *sequences) within(now time.Duration, seq uint64, window time.Duration) bool {
	return window == 0 || q.skew(now, seq).Abs() <= window
}

// next is the number of the next advert: the time, or one above the last. A clock that was set back
// would leave us with times that nobody takes, so then the series begins anew, if others compare it
// with their clocks.
func (q *sequences) next(now, window time.Duration) uint64 {
	clock := sequenceOf(q.epoch + now)
	if window == 0 {
		clock = sequenceOf(max(q.epoch, q.signed) + now)
	}
	if after(clock, q.sent) || window != 0 && !q.within(now, q.sent, window) {
		q.sent = clock
	} else {
		q.sent++
	}
	q.signed = timeOf(q.sent) - now
	return q.sent
}

// replayed says whether a sender has sent that number or a higher one. A mark that is outside the
// window only forbids what is outside as well; the clock of the sender was set.
func (q *sequences) replayed(now time.Duration, src netip.Addr, seq uint64, window time.Duration) bool {
	n := slices.IndexFunc(q.marks, func(m mark) bool { return m.src == src })
	return n >= 0 && q.within(now, q.marks[n].seq, window) && !after(seq, q.marks[n].seq)
}

// stale returns how old an advert is that a director has not sent just now. What was sent while we
// did not listen was never marked, and would have a dead owner live on.
func (q *sequences) stale(now time.Duration, src netip.Addr, seq uint64) (age time.Duration, ok bool) {
	if slices.ContainsFunc(q.marks, func(m mark) bool { return m.src == src && now-m.at <= staleAfter }) {
		return 0, false
	}
	age = cmp.Or(q.signed, q.epoch) + now - timeOf(seq)
	return age, age > staleAfter
}

// heard notes the number of an advert that was accepted. Where numbers are not compared with a
// clock ours go on from there: a host that has started with a clock that is behind would else send
// numbers that it has sent before, and be refused.
func (q *sequences) heard(now time.Duration, src netip.Addr, seq uint64, window time.Duration) {
	if q.signed = timeOf(seq) - now; window == 0 && after(seq, q.sent) {
		q.sent = seq
	}
	n := slices.IndexFunc(q.marks, func(m mark) bool { return m.src == src })
	if n < 0 && len(q.marks) == marksMost {
		n = 0
	}
	if n >= 0 {
		q.marks = slices.Delete(q.marks, n, n+1)
	}
	q.marks = append(q.marks, mark{src, seq, now})
}

// SignedClock is what the clock shows by which the adverts of this instance are signed in the
// cluster; 0: none was sent or heard.
func (i *Instance) SignedClock() time.Duration {
	if i.cfg.HMAC.Derived == "" || i.sequences.signed == 0 {
		return 0
	}
	return i.sequences.signed + i.now
}

// errNotForUs: an owner has said it to members that lack the keys of today.
var errNotForUs = errors.New("signed with the previous key")

// checkHMAC judges the trailer of i.rx, or that there is none.
func (i *Instance) checkHMAC(d *dialect, p Packet) error {
	a, cfg := &i.rx.Advert, &d.cfg.HMAC
	switch {
	case !a.Signed && (!cfg.on() || cfg.Mode != HMACEnforce):
		return nil
	case !a.Signed && cfg.Derived != "":
		return reject(RejectStranger, "%v does not sign its adverts, but members of this cluster do", p.Src)
	case !a.Signed:
		return reject(RejectAuthType, "the advert is not signed, but auth_hmac requires a signature")
	case !cfg.on():
		return reject(RejectAuthType, "the advert is signed with key %d, but this instance has no auth_hmac",
			a.HMAC.KeyID)
	case a.HMAC.Type != hmacType || a.HMAC.Reserved != 0:
		return reject(RejectAuthType, "unknown signature type %d", a.HMAC.Type)
	case !i.sequences.within(i.now, a.HMAC.Sequence, cfg.Window):
		return reject(RejectClock, "the sender's clock differs from this host's by %v, which exceeds time_window %v",
			i.sequences.skew(i.now, a.HMAC.Sequence).Abs(), cfg.Window)
	}
	if f := d.former; f != nil && f.id == a.HMAC.KeyID && a.Priority == formerPriority {
		if sum := f.compute(p.Src, p.Payload); hmac.Equal(sum[:], a.HMAC.Sum[:]) {
			return errNotForUs
		}
	}
	n := slices.IndexFunc(d.signers, func(s *hmacSigner) bool { return s.id == a.HMAC.KeyID })
	if n < 0 {
		return reject(RejectAuth, "signed with key %d, which this instance does not have", a.HMAC.KeyID)
	}
	if want := d.signers[n].compute(p.Src, p.Payload); !hmac.Equal(want[:], a.HMAC.Sum[:]) {
		return reject(RejectAuth, "wrong signature: the sender's key %d differs from this director's, or "+
			"the advert was altered",
			a.HMAC.KeyID)
	}
	if i.sequences.replayed(i.now, p.Src, a.HMAC.Sequence, cfg.Window) {
		return reject(RejectSequence, "duplicate advert: a replay, or the sender's clock was set back")
	}
	if age, is := i.sequences.stale(i.now, p.Src, a.HMAC.Sequence); cfg.Derived != "" && is {
		return reject(RejectSequence, "the advert is %v old: either it was replayed, or the sender's "+
			"clock is behind",
			age.Round(time.Second))
	}
	return nil
}

// sign completes an advert to every destination. The number is the same for all, as from keepalived
// 2.4, and so is the signature, which covers neither destination nor checksum.
func (i *Instance) sign(d *dialect, out []outgoing) {
	h := HMAC{Type: hmacType, KeyID: d.signer.id, Sequence: i.sequences.next(i.now, d.cfg.HMAC.Window)}
	signed := false
	for n := range out {
		b := out[n].buf
		if b == nil {
			continue
		}
		trailer := b[len(b)-HMACLen:]
		if !signed {
			h.append(trailer[:0])
			h.Sum, signed = d.signer.compute(i.src, b), true
		}
		h.append(trailer[:0])
		if i.src.Is6() {
			b[6], b[7] = 0, 0
			binary.BigEndian.PutUint16(b[6:], inetsum.Finish(pseudoSum(inetsum.Add(0, b), i.src, out[n].dst, len(b))))
		}
	}
}
