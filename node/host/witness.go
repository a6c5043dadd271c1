package host

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// askWitnesses has the cluster worker ask the other directors what the machine wants to know: all
// instances of a dead owner at once. What gets lost is not asked again, since nobody waits for it.
func (e *elector) askWitnesses() {
	list := e.doubts
	e.doubts = nil
	e.sendQuestions(slices.DeleteFunc(slices.Clone(list), func(q node.AskWitnesses) bool { return q.Routine }))
	type target struct {
		addr  netip.Addr
		scope int
	}
	owners := map[target][]node.AskWitnesses{}
	for _, q := range list {
		if t := (target{addr: q.Owner}); q.Interface != "" {
			if q.Owner.IsLinkLocalUnicast() {
				t.scope = e.iface(q.Interface).news.Index
			}
			owners[t] = append(owners[t], q)
		}
	}
	for t, questions := range owners {
		e.echo(t.addr, t.scope, questions)
	}
}

func (e *elector) sendQuestions(list []node.AskWitnesses) {
	for part := range slices.Chunk(list, supervisor.MaxWitness) {
		_ = e.conn.Send(supervisor.Message{Kind: supervisor.KindWitness, Worker: e.worker.worker,
			Witness: part})
	}
}

const (
	// echoWithin is for how long an answer is of use when adverts come every second.
	echoWithin = 500 * time.Millisecond
	// echoFirst is how long a routine question waits for the ping to make it needless. A ping involves
	// one process, and a question four.
	echoFirst = 50 * time.Millisecond
)

// echo pings the owner that some questions are about. No answer, or no ping, is no proof.
func (e *elector) echo(owner netip.Addr, scope int, questions []node.AskWitnesses) {
	routine := slices.DeleteFunc(slices.Clone(questions), func(q node.AskWitnesses) bool { return !q.Routine })
	unanswered := time.AfterFunc(echoFirst, func() { e.sendQuestions(routine) })
	_ = e.echoes.Ping(owner, scope, echoWithin, func() {
		unanswered.Stop()
		for _, q := range questions {
			e.post(node.Echoed{ID: q.ID})
		}
	})
}

// testify answers another director. An advert that has arrived and was not looked at counts.
func (e *elector) testify(q supervisor.Question) {
	e.fetchAll()
	now, out := clock.Instant(), []node.Testimony{}
	for _, w := range q.Witness {
		out = append(out, e.views.testify(now, w))
		if w.Priority > 0 || w.Yielded > 0 {
			e.step(node.Claims{AskWitnesses: w})
		}
		if w.Seek {
			e.step(node.Sought{AskWitnesses: w})
		}
	}
	go e.say(q.ID, out, nil)
}

// wantLeases says what this host would own. One message may get lost, so it is said each second.
func (e *elector) wantLeases() {
	if e.want.Number != 0 {
		_ = e.conn.Send(supervisor.Message{Kind: supervisor.KindLeases, Worker: e.worker.worker,
			Want: &e.want})
	}
}
