package checkworker

import (
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/internal/loop"
	"quorate/node/host/notify"
)

const probeLimit = 20000 // concurrent probes, if descriptors allow; more are queued

// probeSlots limits concurrent probes, because running out of descriptors would look like dead
// servers. Batched probes use one each and get half of the descriptors. Other probes use up to three.
func probeSlots() (plain, others int) {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		l.Cur = 1024
	}
	half := int(min(max(l.Cur, 512)-256, 2*probeLimit)) / 2
	return half, (half + 2) / 3
}

// prober runs the machine's probes, and posts their results as []probe.Answer.
type prober struct {
	loop    *loop.Loop
	scripts *notify.Scripts
	batch   *probe.Batch    // runs the plain checks
	next    []probe.Attempt // plain checks of the current step
	slots   chan struct{}   // a semaphore for all other checks
	twins   twins
	sources *probe.Sources
}

func newProber(l *loop.Loop, scripts *notify.Scripts) (*prober, error) {
	plain, others := probeSlots()
	batch, err := probe.NewBatch(plain, func(list []probe.Answer) { l.Post(list) })
	if err != nil {
		return nil, fmt.Errorf("cannot set up health checks: %w", err)
	}
	return &prober{loop: l, scripts: scripts, batch: batch,
		slots: make(chan struct{}, others), twins: newTwins()}, nil
}

func (p *prober) start(a node.RunProbe) {
	if p.twins.joins(a) {
		return
	}
	if p.sources != nil {
		a.Check, a.Server = p.sources.Apply(a.Check.For(a.Server)), netip.Addr{}
	}
	if isPlain(a.Check.For(a.Server)) {
		p.next = append(p.next, probe.Attempt{ID: string(a.ID), Check: a.Check, Server: a.Server})
	} else {
		go p.run(a)
	}
}

// flush starts the batched probes and ends the round.
func (p *prober) flush() {
	if len(p.next) > 0 {
		p.batch.Start(p.next)
		clear(p.next)
		p.next = p.next[:0]
	}
	clear(p.twins.asking)
}

// run makes one attempt. Its timeout starts once it has a slot.
func (p *prober) run(a node.RunProbe) {
	ctx := p.loop.Context()
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	began := time.Now()
	r := p.scripts.Probe(ctx, a.Check.For(a.Server))
	<-p.slots
	p.loop.Post([]probe.Answer{{ID: string(a.ID), Took: time.Since(began), Result: r}})
}

// isPlain reports whether a check can be batched. Batched checks bypass the policy.
func isPlain(c *config.Check) bool { return probe.Fits(c) && !scriptpolicy.IsMetadata(c.ConnectIP.V) }
