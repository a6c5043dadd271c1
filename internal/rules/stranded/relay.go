package stranded

import (
	"encoding/json"
	"slices"
	"time"
)

// A director that has restarted lacks the lists of those that were already silent. The others relay their
// copies to it. It treats each like one that it has fetched itself, so the same Seeks protect the clients.

const (
	// relayFor is how long each notice of a newly heard life is answered with the relays.
	relayFor = 10 * time.Second
	// maxSilence keeps a peer's number from overflowing.
	maxSilence = 365 * 24 * time.Hour
)

// relay is the last notice of a silent director, with the checksums of the pages that the sender has.
type relay struct {
	Member  string          `json:"member"`
	Silence time.Duration   `json:"silence"`
	Notice  json.RawMessage `json:"notice"`
}

// meeting is when a member's present life was first heard.
type meeting struct {
	life uint64
	at   time.Duration
}

// relayTopic has both lives, so that no relay replaces another one on a stream.
func relayTopic(to, of uint64) string { return topicFor(topicFor(topicRelay, to)+"/", of) }

// mayRelay reports whether a copy's director is silent, and its pages are not still on their way.
func (m *Machine) mayRelay(c *listCopy) bool {
	return !c.live(m.now) && (!c.relayed || c.missing == [pageCount]bool{})
}

// relayTo leaves out the director's own earlier lives: see adoptOrphans.
func (m *Machine) relayTo(to *listCopy) {
	if m.met[to.member].life != to.life {
		m.met[to.member] = meeting{to.life, m.now}
	}
	if m.now-m.met[to.member].at > relayFor {
		return
	}
	isOpen := func(e entry) bool { return e.Lists && !e.handled }
	for _, c := range m.copies {
		// A later life without a list still has the director's last word.
		isNeeded := slices.ContainsFunc(m.copies, func(o *listCopy) bool {
			return o.member == c.member && o.heard <= c.heard && slices.ContainsFunc(o.entries, isOpen)
		})
		if c.member == to.member || !isNeeded || !m.mayRelay(c) {
			continue
		}
		last := encodeNotice(c.life, slices.Clone(c.entries), &c.book)
		data, _ := json.Marshal(relay{c.member, m.now - c.heard, last}) // no field can fail
		m.emit(Publish{relayTopic(to.life, c.life), data})
	}
}

func (m *Machine) hearRelay(ev Heard) {
	var r relay
	if json.Unmarshal(ev.Data, &r) != nil {
		return
	}
	n, valid := decodeNotice(r.Notice)
	if !valid || ev.Topic != relayTopic(m.life, n.Life) {
		return
	}
	c := m.copyOf(r.Member, n.Life)
	if c == nil && len(m.copies) < maxCopies {
		c = &listCopy{member: r.Member, life: n.Life, relayed: true}
		c.take(n, m.now-min(max(r.Silence, silentAfter), maxSilence))
		for k := range c.entries {
			c.entries[k].neededAt = m.now
		}
		m.copies = append(m.copies, c)
	}
	if c != nil && c.relayed {
		m.askForPages(c)
	}
}

// hearWant answers for this director, or for a silent one.
func (m *Machine) hearWant(ev Heard) {
	asker, pages, valid := decodeWant(ev.Data)
	answer := func(life uint64, b *book) {
		if valid && ev.Topic == topicFor(topicWant, life) {
			m.emit(Publish{topicFor(topicPages, asker), encodePages(life, b, pages)})
		}
	}
	answer(m.life, &m.own.book)
	for _, c := range m.copies {
		if m.mayRelay(c) {
			answer(c.life, &c.book)
		}
	}
}

// relayedCopy returns the copy of a life that only other directors have heard, or nil.
func (m *Machine) relayedCopy(life uint64) *listCopy {
	for _, c := range m.copies {
		if c.relayed && c.life == life {
			return c
		}
	}
	return nil
}
