package stranded

import (
	"slices"
	"time"
)

// path is a client's TCP, and the router in front of it. The zero value passes everything.
type path struct {
	masquerades bool // the router answers a segment that it does not translate with a reset
	strict      bool // it drops segments outside the window, except for a SYN+ACK
	dropsSYNACK bool
	forgets     bool // it drops its state as soon as a reset has passed
	forgotten   bool
	isCut       bool // nothing passes
	// renewed says that the client has connected again from the same port, so that an older socket has other
	// numbers.
	renewed bool
	quietTo time.Duration // the client answers one invalid segment in 500 ms
}

const challengeLimit = 1000

func (b *bench) pathOf(c Conn) *path {
	if b.paths[c] == nil {
		b.paths[c] = &path{}
	}
	return b.paths[c]
}

// numbersOf returns those of a client's first connection, or of its next one.
func numbersOf(c Conn, renewed bool) Numbers {
	h := c.hash(7)
	if renewed {
		h = c.hash(8)
	}
	return Numbers{Seq: uint32(h), Expects: uint32(h >> 32), Window: 502, TTL: 63}
}

func (b *bench) tickle(d *director, t Tickle) (answers Answers) {
	for _, p := range t.Broad {
		if p.Exact {
			answers = append(answers, b.deliver(d, p.Conn, p.Ack, false)...)
			continue
		}
		for range BroadACKs - 1 {
			answers = append(answers, b.refuse(d, p.Conn, b.rnd.Uint32())...)
		}
		answers = append(answers, b.deliver(d, p.Conn, b.rnd.Uint32(), false)...)
	}
	for _, p := range slices.Concat(t.Narrow, t.Broad) {
		answers = append(answers, b.deliver(d, p.Conn, p.Ack, true)...)
	}
	for _, c := range t.Own {
		if d.prompts++; !slices.Contains(d.sockets, c) {
			continue
		}
		n := numbersOf(c, false)
		answers = append(answers, Answer{c, Local, Numbers{Seq: n.Expects, Expects: n.Seq, Window: n.Window}})
		if !b.open[c] && b.passes() && b.passes() {
			d.drop(c)
		}
	}
	return answers
}

func (d *director) drop(c Conn) {
	d.sockets = slices.DeleteFunc(d.sockets, func(o Conn) bool { return o == c })
}

// refuse returns the router's answer to a segment that it does not pass.
func (b *bench) refuse(d *director, c Conn, ack uint32) Answers {
	if d.unrouted || !b.pathOf(c).masquerades || !b.passes() {
		return nil
	}
	return Answers{{c, Refuses, Numbers{Seq: ack, TTL: 64}}}
}

// deliver sends a client a SYN+ACK or a bare ACK, and returns what arrives in answer.
func (b *bench) deliver(d *director, c Conn, ack uint32, syn bool) Answers {
	p := b.pathOf(c)
	n := numbersOf(c, p.renewed)
	invalid := p.strict && ack != n.Seq
	switch {
	case p.isCut:
		return nil
	case p.forgotten, invalid && !syn:
		return b.refuse(d, c, ack)
	case d.unrouted, syn && p.dropsSYNACK, !b.passes():
		return nil
	case !b.open[c] && !invalid && b.passes():
		return Answers{{c, Refuses, Numbers{Seq: ack, TTL: n.TTL}}}
	case !b.open[c], b.now < p.quietTo:
		return nil
	}
	p.quietTo = b.now + 500*time.Millisecond
	if second := b.now.Truncate(time.Second); syn && b.challenges != nil {
		if b.challenges[second]++; b.challenges[second] > challengeLimit {
			return nil
		}
	}
	if !b.passes() {
		return nil
	}
	if !b.muted && !slices.Contains(d.sockets, c) {
		b.sendReset(c, n.Expects)
	}
	return Answers{{c, Holds, n}}
}

// sendReset can lose the reset before the router, or behind it.
func (b *bench) sendReset(c Conn, seq uint32) {
	p := b.pathOf(c)
	if p.forgotten || seq != numbersOf(c, p.renewed).Expects || !b.passes() {
		return
	}
	if p.forgotten = p.forgets; b.passes() {
		delete(b.open, c)
	}
}

func (b *bench) reset(d *director, r Reset) {
	for _, a := range r.Answers {
		switch {
		case a.Kind != Local:
			d.forced = append(d.forced, a.Conn)
			b.sendReset(a.Conn, a.Expects)
		case a.Expects == numbersOf(a.Conn, false).Seq:
			d.drop(a.Conn)
		}
	}
}
