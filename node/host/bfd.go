package host

import (
	"context"
	"sync"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/bfd"
)

// runSessions runs them in the vrrp worker.
func (e *elector) runSessions(bg context.Context, wg *sync.WaitGroup) {
	var publish func(map[string]int)
	if e.runDir != "" {
		b, trouble := bfd.Board(e.runDir), e.changes()
		publish = b.Put
		wg.Go(func() { b.Run(bg, func(err error) { trouble("BFD state for BFD_CHECK", err) }) })
	}
	e.bfd = bfd.New(func(b node.BFDSession) { e.post(b) }, publish, e.changes())
	wg.Go(func() { e.bfd.Run(bg) })
}

// followSessions tells the machine what the vrrp worker has left there, at once and on every
// change.
func (s *services) followSessions(ctx context.Context, list []*config.BFD) {
	if s.cfg.RunDir == "" {
		return
	}
	var names []string
	for _, b := range list {
		names = append(names, b.Name)
	}
	bfd.Board(s.cfg.RunDir).Follow(ctx, names, func(name string, n int) {
		switch n {
		case bfd.Up:
			s.post(node.BFDSession{Name: name, Up: true, Why: "up"})
		case bfd.Down:
			s.post(node.BFDSession{Name: name, Why: "the session is down"})
		}
	}, s.changes())
}
