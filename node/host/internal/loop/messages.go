package loop

import (
	"context"
	"os"
	"time"

	"quorate/node"
	"quorate/node/host/evidence"
	"quorate/node/host/supervisor"
)

// listen receives the cluster worker's messages.
func (l *Loop) listen(ctx context.Context) {
	parent := os.Getppid()
	for {
		m, err := l.cfg.Conn.Recv(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && orphaned(parent), os.Getppid() != parent:
			l.cfg.Log.Warn("the clusterd supervisor has died, so this worker is exiting", "error", err, "remedy",
				"run systemctl start clusterd. To see whether the kernel killed the supervisor, run "+
					"journalctl -k | grep -i 'out of memory'")
			return
		case err != nil:
			// The supervisor keeps the other end open while it lives, and its death ends this
			// process.
			l.cfg.Log.Warn("lost the connection to the cluster worker; this worker keeps running",
				"error", err, "remedy", "run clusterd --upgrade, which restarts the workers and keeps the "+
					"VIPs up")
			return
		default:
			l.Receive(m)
		}
	}
}

// orphaned reports whether the supervisor has died. The kernel closes a dying process's sockets before it gives
// the children a new parent, so the answer can take a moment.
func orphaned(parent int) bool {
	for end := time.Now().Add(time.Second); os.Getppid() == parent; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// Hello is passed to Handler.Input when the cluster worker has restarted.
type Hello struct{}

// Receive dispatches one message from the cluster worker, outside the event loop. The message is
// untrusted, because the cluster worker faces the network and may be compromised.
func (l *Loop) Receive(m supervisor.Message) {
	switch q := m.Question; {
	case l.cfg.Standalone && m.Kind != supervisor.KindHello && (m.Kind != supervisor.KindAsk || q == nil ||
		len(q.Witness) > 0): // only the file controls a standalone director
	case m.Kind == supervisor.KindApply:
		l.loader.ask(request{apply: true, gen: m.Generation})
	case m.Kind == supervisor.KindStage && l.cfg.Generations != nil:
		l.cfg.Procs.Busy()
		if cfg, ok := l.loader.stage(m.Generation); ok {
			l.Post(node.Stage{Config: cfg})
		}
	case m.Kind == supervisor.KindHello:
		l.Do(l.hello)
	case m.Kind != supervisor.KindAsk:
		l.handler.Message(m)
	case q == nil:
	case q.Check() != nil:
		l.queries.Deny(q.ID, q.Check())
	case q.Stacks: // works even if the loop hangs
		go l.queries.Answer(q.ID, func() (any, error) { return evidence.Stacks(), nil })
	case q.Networks != nil || q.Ping != nil || len(q.Errands) > 0:
		l.queries.Ask(*q)
	default:
		l.handler.Message(m)
	}
}

func (l *Loop) hello() {
	l.dirty, l.observed = true, l.cfg.Conn != nil
	if l.cfg.Standalone {
		l.applied(supervisor.Message{Error: l.loadError})
		return
	}
	if l.generation > 0 {
		l.applied(supervisor.Message{Generation: l.generation})
	}
	l.handler.Input(Hello{})
}
