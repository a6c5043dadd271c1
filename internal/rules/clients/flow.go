package clients

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// patience is how long a client waits for a reply before that counts as a failure. It exceeds the round
	// trip of all but satellite links, and a later success cancels the failure.
	patience = 600 * time.Millisecond
	// leastRTO is less than any retransmission timeout. Copies that follow faster are the network's.
	leastRTO = 150 * time.Millisecond
	// givesUpAfter is the shortest silence after which a client's FIN is taken for a timeout.
	givesUpAfter = 400 * time.Millisecond
	// fullSize is the least advance of an acknowledgement that shows a full-size segment.
	fullSize = 1400
	// maxGap is the longest pause between two windows that still count as one.
	maxGap = 100 * time.Millisecond
	// A silent connection is forgotten after openingLife before its handshake, and after openLife later.
	openingLife, openLife = 5 * time.Second, 40 * time.Second
	maxFlows              = 8192
)

// Need is one thing that a client needs of a service.
type Need uint8

// Values of Need.
const (
	Connect Need = iota
	Reply
	Large // a reply of full size
	// FirstTry is to get those without retransmissions. A group can lack it although its clients succeed.
	FirstTry
	needs = FirstTry // those that an outcome can have
)

// result is what a segment, or its absence, says about a need.
type result uint8

const (
	succeeded  result = iota + 1
	repeated          // the client has sent the same segment again
	unanswered        // the client is known to wait for a segment
	// abandoned is a request that the client has given up. Some protocols have no replies, so only a client
	// that has had one counts as known.
	abandoned
	// suspected is a failure that a healthy client can also show. It counts only for a client that has
	// succeeded in that need on this host.
	suspected
)

type outcome struct {
	at       time.Duration
	client   netip.Addr
	service  netip.AddrPort
	need     Need
	result   result
	openedAt time.Duration // of the connection, if it has had a reply and its SYN was seen
}

// reply is how much a client has received since its last request.
type reply uint8

const (
	notAsked reply = iota
	noReply
	smallReply
	wholeReply // a full-size segment, or the server's FIN
)

// flow is one connection.
type flow struct {
	opening   bool          // the handshake is incomplete
	openedAt  time.Duration // 0 if its SYN was not seen
	synData   uint32        // the length of the data in its SYN (TCP Fast Open, RFC 7413)
	next, ack uint32        // the highest numbers so far
	reply     reply
	seenAt    time.Duration
	sentAt    time.Duration // of the last SYN or data
	// waits is the failure that follows if the connection makes no progress. Its result is 0 if none does.
	waits outcome
}

type flowKey struct{ client, service netip.AddrPort }

// flows turns segments into outcomes.
type flows struct {
	table    map[flowKey]*flow
	until    time.Duration // the end of the last complete window
	outcomes []outcome
}

// record returns the outcomes of a window. Their order matters only to the same connection.
func (t *flows) record(w *Window) []outcome {
	missed := w.Incomplete || w.Began-t.until > maxGap
	if missed || t.table == nil {
		t.table = map[flowKey]*flow{}
	}
	t.outcomes = nil
	for _, s := range w.Segments {
		t.take(s, w.Incomplete)
	}
	t.until = w.Ended
	if w.Incomplete {
		t.table = nil
	}
	maps.DeleteFunc(t.table, func(_ flowKey, f *flow) bool {
		t.expire(f, w.Ended)
		silence := w.Ended - f.seenAt
		return silence > openLife || f.opening && silence > openingLife
	})
	return t.outcomes
}

func (t *flows) expire(f *flow, now time.Duration) {
	if f.waits.result != 0 && now-f.waits.at >= patience {
		t.add(f.waits)
		if f.waits.result == abandoned { // the missing reply may have been a large one, which small ones do not refute
			t.add(outcome{f.waits.at, f.waits.client, f.waits.service, Large, suspected, 0})
		}
		// A client that misses a segment has nothing to retransmit, so its further silence is a second failure.
		again := f.waits.need == Large && f.waits.result == unanswered && f.waits.at <= f.seenAt
		f.waits.at += patience
		if !again {
			f.waits = outcome{}
		}
	}
}

func (s Segment) shows(a Need, r result) outcome {
	return outcome{s.At, s.Client.Addr(), s.Service, a, r, 0}
}

func (t *flows) add(o outcome) { t.outcomes = append(t.outcomes, o) }

func (t *flows) take(s Segment, incomplete bool) {
	key := flowKey{s.Client, s.Service}
	f := t.table[key]
	if f != nil && !incomplete {
		t.expire(f, s.At)
	}
	isSYN, end := s.Flags&(SYN|ACK) == SYN, s.Seq+uint32(s.Len)
	switch {
	case s.Flags&RST != 0: // after a SYN, this is how a scanner answers the reply
		delete(t.table, key)
	case f == nil && len(t.table) >= maxFlows:
	case isSYN && f != nil && f.opening && f.next == s.Seq+1:
		t.repeat(f, s, Connect)
		f.seenAt = s.At
	case isSYN:
		t.table[key] = &flow{opening: true, openedAt: s.At, next: s.Seq + 1, synData: uint32(s.Len), seenAt: s.At,
			sentAt: s.At, waits: s.shows(Connect, unanswered)}
	case s.Flags&ACK == 0:
	case f == nil:
		t.table[key] = &flow{next: end, ack: s.Ack, seenAt: s.At, sentAt: s.At}
	case f.opening && s.Seq-f.next > f.synData: // not of this connection
	default:
		t.acknowledge(f, s)
		t.send(f, s)
		f.seenAt = s.At
	}
}

// acknowledge follows what the client has received.
func (t *flows) acknowledge(f *flow, s Segment) {
	const serverFIN = 1
	switch advance := int32(s.Ack - f.ack); {
	case f.opening:
		f.opening, f.next, f.ack, f.waits = false, s.Seq, s.Ack, outcome{}
		t.add(s.shows(Connect, succeeded))
	case advance > 0:
		f.ack, f.waits, f.reply = s.Ack, outcome{}, max(f.reply, smallReply)
		t.add(outcome{s.At, s.Client.Addr(), s.Service, Reply, succeeded, f.openedAt})
		if advance >= fullSize {
			t.add(s.shows(Large, succeeded))
		}
		if advance >= fullSize || advance == serverFIN {
			f.reply = wholeReply
		}
	case s.Flags&FIN != 0 && s.At-f.seenAt >= givesUpAfter && f.waits.result == 0:
		// A working server answers the FIN with its own, which cancels this.
		switch {
		case f.reply == noReply && f.openedAt != 0:
			f.waits = s.shows(Reply, abandoned)
		case f.reply == noReply:
			f.waits = s.shows(Reply, suspected)
		case f.reply == smallReply:
			f.waits = s.shows(Large, suspected)
		}
	}
	if s.Hole && f.waits.result == 0 {
		f.waits = s.shows(Large, unanswered)
	}
}

// send follows what the client has sent.
func (t *flows) send(f *flow, s Segment) {
	end := s.Seq + uint32(s.Len)
	keepalive := s.Len == 1 && s.Flags&PSH == 0
	switch {
	case s.Len == 0 || keepalive:
	case int32(end-f.next) > 0:
		f.next, f.sentAt, f.reply = end, s.At, noReply
	default:
		t.repeat(f, s, Reply)
	}
}

func (t *flows) repeat(f *flow, s Segment, a Need) {
	if s.At-f.sentAt < leastRTO {
		return
	}
	r := repeated
	if f.openedAt == 0 { // it may belong to an earlier owner, which says nothing about this one
		r = suspected
	}
	f.sentAt = s.At
	t.add(s.shows(a, r))
}
