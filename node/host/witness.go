package host

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"quorate/checker/probe"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// askWitnesses has the cluster worker ask the other directors what the machine wants to know: all
// instances of a dead owner at once. What gets lost is not asked again, since nobody waits for it.
func (e *elector) askWitnesses() {
	for part := range slices.Chunk(e.doubts, supervisor.MaxWitness) {
		_ = e.conn.Send(supervisor.Message{Kind: supervisor.KindWitness, Worker: e.worker.worker,
			Witness: part})
	}
	go e.echo(e.doubts)
	e.doubts = nil
}

// echoWithin is for how long an answer is of use when adverts come every second.
const echoWithin = 500 * time.Millisecond

// echo pings the owners that are doubted.
func (e *elector) echo(list []node.AskWitnesses) {
	ctx, cancel := context.WithTimeout(e.bg, echoWithin)
	defer cancel()
	answers := map[netip.Addr]bool{}
	for _, q := range list {
		a := q.Owner
		if a.IsLinkLocalUnicast() {
			a = a.WithZone(q.Interface)
		}
		answered, done := answers[a]
		if !done && q.Interface != "" {
			answered, _ = probe.Echo(ctx, a) // no answer, or none that is known of, is no proof
			answers[a] = answered
		}
		if answered {
			e.post(node.Echoed{ID: q.ID})
		}
	}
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
