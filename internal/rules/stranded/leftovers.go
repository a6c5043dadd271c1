package stranded

import (
	"slices"
	"time"
)

// An owner that was cut off still has its sockets when it returns, although a successor may have reset their
// clients. It need not have heard of that successor, so it lets the clients decide:
//
//   - Each old socket is prompted to send an ACK, as for TCP keepalive. A client that has the connection
//     ignores it. Any other answers with a reset, which closes the socket. See review.
//   - A client that has connected to the successor from the same port, as that of NFS does, sends no reset.
//     Both ends discard each other's segments for ever. That connection is on the successor's list. See
//     contest.

// reviewPauses precede the rounds of a review. The later ones make up for lost packets and stale ARP entries.
var reviewPauses = [...]time.Duration{0, 2 * retryPause, longestPause}

// review prompts the connections that a VIP had when this host won it, or heard a silent director again.
type review struct {
	rivalled bool // at the last look
	conns    []Conn
	round    int
	pending  []Conn // of this round
	due      time.Duration
}

func (m *Machine) beginReview(v *vip) {
	v.review = review{conns: slices.Concat(v.conns[:]...), due: m.now + reviewPauses[0]}
}

// noteHeard begins the reviews if a director has been silent for long enough to have served the VIPs
// meanwhile.
func (m *Machine) noteHeard(member string) {
	last, known := m.heardAt[member]
	if m.heardAt[member] = m.now; !known || m.now-last < silentAfter {
		return
	}
	for _, v := range m.vips {
		if v.unrivalled || v.isFinishing() {
			m.beginReview(v)
		}
	}
}

// followTenures begins a review for each VIP that this host has won, and ends that of any other. A
// finishing director may have a review too, or it would wait for clients that have been released.
func (m *Machine) followTenures() {
	for _, v := range m.vips {
		switch {
		case v.isFinishing():
			v.review.rivalled = true
		case !v.unrivalled:
			v.review = review{rivalled: true}
		case v.review.rivalled:
			m.beginReview(v)
		}
	}
}

// reviewTime returns when a VIP's review goes on. A round begins only with a current list.
func (m *Machine) reviewTime(v *vip) time.Duration {
	if r := &v.review; len(r.pending) > 0 || len(r.conns) > 0 && !m.scanning(v) {
		return max(r.due, m.release.burstAt)
	}
	return never
}

func (m *Machine) nextReview() time.Duration {
	next := never
	for _, v := range m.vips {
		next = min(next, m.reviewTime(v))
	}
	return next
}

// promptOwn fills the rest of a burst from the reviews.
func (m *Machine) promptOwn(out *volley) {
	for _, v := range m.vips {
		r := &v.review
		if m.reviewTime(v) > m.now {
			continue
		}
		if len(r.pending) == 0 {
			open := setOf(v.conns[:]...)
			r.conns = slices.DeleteFunc(r.conns, func(c Conn) bool { return !open[c] })
			r.pending = r.conns
		}
		for ; len(r.pending) > 0 && out.tickles() < burst; r.pending = r.pending[1:] {
			out.Own = append(out.Own, r.pending[0])
		}
		if len(r.pending) > 0 {
			return
		}
		if r.round++; r.round == len(reviewPauses) {
			*r = review{rivalled: r.rivalled}
		} else {
			r.due = m.now + reviewPauses[r.round]
		}
	}
}

// contest compares the numbers of a client with those of this host's socket for the same ports. Either the
// client has already connected to this host again, or the socket is left from an earlier connection.
type contest struct {
	local   *Numbers // since the last comparison
	answers uint8    // the client's count at the last comparison
	// acks are what the client and the socket expected at the last comparison, which has found them apart.
	acks *[2]uint32
}

const (
	maxWindowScale = 14 // RFC 7323 2.3
	// leastDistance allows for a receiver that has shrunk its window.
	leastDistance = 1 << 24
)

// apart reports whether a sender is further from a receiver than any window of one connection allows.
func apart(sender, receiver Numbers) bool {
	distance := min(sender.Seq-receiver.Expects, receiver.Expects-sender.Seq)
	return distance > max(uint32(receiver.Window)<<maxWindowScale, leastDistance)
}

// settle ends the release of a client whose connection this host serves. It resets a socket that is apart
// from its client in two comparisons, between which neither has received anything. Until then it asks for
// more answers.
func (r *release) settle(v *volley, c *client) {
	k := c.contest
	if k.local == nil || k.answers == c.answers {
		v.Own = append(v.Own, c.Conn)
		return
	}
	local, acks := *k.local, [2]uint32{c.last.Expects, k.local.Expects}
	switch {
	case !apart(local, c.last) && !apart(c.last, local):
		c.end()
	case k.acks != nil && *k.acks == acks:
		v.Answers = append(v.Answers, Answer{c.Conn, Local, local})
		r.check.add(c)
	default:
		*k = contest{answers: c.answers, acks: &acks}
		v.Own = append(v.Own, c.Conn)
	}
}
