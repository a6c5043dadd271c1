package balancer

import (
	"encoding/json"
	"maps"
	"slices"

	"quorate/checker"
	"quorate/node/internal/event"
)

// inquiryTopic carries an inquiryMessage. Releases up to 0.10.0 ignore it, so they give no evidence.
const inquiryTopic = "inquiries"

// maxAsides limits the running probes, beyond which another director's questions are not answered.
const maxAsides = 4096

// inquiryMessage has a director's open questions and its answers. It replaces the previous one, which may not have
// been sent yet. A lost message is not repeated: the inquiry then ends without evidence, and another one follows.
type inquiryMessage struct {
	Questions []question          `json:"questions,omitempty"`
	Missed    map[string][]uint64 `json:"missed,omitempty"` // the IDs of each asker's questions whose probe failed
}

// question asks the other directors to probe a real server.
type question struct {
	ID    uint64        `json:"id"`
	Check event.ProbeID `json:"check"`
	// Settings is the check's SharedID. A director whose check differs does not answer.
	Settings uint64 `json:"settings"`
}

// inquiryPeers is the state of the exchange with the other directors.
type inquiryPeers struct {
	asked   map[string]map[uint64]bool // each director's current questions, and whether their probe has failed
	changed bool                       // since the last message
}

// receive probes for a director's new questions, and takes its answers.
func (q *inquiries) receive(ev event.Published, byName map[string]*service) {
	members := q.checks.peers.members
	var m inquiryMessage
	if ev.Member == members.Self || !slices.Contains(members.Names, ev.Member) || json.Unmarshal(ev.Data, &m) != nil {
		return
	}
	before, current := q.peers.asked[ev.Member], map[uint64]bool{}
	q.peers.asked[ev.Member] = current
	for _, x := range m.Questions[:min(len(m.Questions), maxInquiries)] {
		_, repeated := current[x.ID]
		missed, known := before[x.ID]
		if current[x.ID] = missed; !known && !repeated {
			q.answer(ev.Member, x, findCheck(byName, x.Check))
		}
	}
	for _, i := range slices.Clone(q.open) {
		if slices.Contains(m.Missed[members.Self], i.id) {
			q.missed(i, ev.Member)
		}
	}
}

func (q *inquiries) answer(asker string, x question, c *check) {
	if c == nil || !q.canProbeAside(c) || len(q.asides) >= maxAsides || c.settingsID() != x.Settings {
		return
	}
	q.probeAside(c, func(r checker.Result) {
		if _, stillAsked := q.peers.asked[asker][x.ID]; stillAsked && misses(r) {
			q.peers.asked[asker][x.ID], q.peers.changed = true, true
		}
	})
}

func (c *check) settingsID() uint64 { return SharedID(c.id(), c.complete()) }

// publish sends the questions and answers if there is a new one.
func (q *inquiries) publish() {
	if !q.peers.changed {
		return
	}
	q.peers.changed = false
	m := inquiryMessage{Missed: map[string][]uint64{}}
	for _, i := range q.open {
		if q.out.now <= i.until {
			m.Questions = append(m.Questions, question{i.id, i.suspect.id(), i.suspect.settingsID()})
		}
	}
	for _, asker := range q.checks.peers.members.Names {
		asked := q.peers.asked[asker]
		for _, id := range slices.Sorted(maps.Keys(asked)) {
			if asked[id] {
				m.Missed[asker] = append(m.Missed[asker], id)
			}
		}
	}
	data, _ := json.Marshal(m) // its types cannot fail
	q.out.Emit(event.Publish{Topic: inquiryTopic, Data: data})
}
