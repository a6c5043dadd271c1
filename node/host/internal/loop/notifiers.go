package loop

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/notify"
)

// mailGrace is how long Close waits for queued mail.
const mailGrace = 500 * time.Millisecond

// changesGrace is how long Close waits for the changes to the host that notifications follow.
const changesGrace = 500 * time.Millisecond

// Notifiers are a worker's notify scripts, FIFOs and mail.
type Notifiers struct {
	Scripts  *notify.Scripts
	fifos    *notify.Fifos
	mailer   *notify.Mailer
	mails    bool          // false: one director's cluster worker sends mail for all
	scripted atomic.Bool   // the configuration runs scripts
	do       func(func())  // runs a function in the event loop
	held     []heldNotices // oldest first
}

// heldNotices are notifications that wait for changes to the host.
type heldNotices struct {
	list    []node.Notify
	ready   <-chan struct{}
	release func()
}

// NewNotifiers returns notifiers that report their results to l.
func NewNotifiers(l *Loop) *Notifiers {
	o := &Notifiers{Scripts: notify.NewScripts(l.cfg.Log, func(r node.ScriptResult) { l.Post(r) }), do: l.Do}
	o.Scripts.Spawn.Policy = l.cfg.Policy()
	o.Scripts.Spawn.Sandboxed = func(script string, cause error) {
		l.cfg.Log.Warn("Running scripts inside clusterd's sandbox, because quorate-scripts.service is unreachable",
			"script", script, "error", cause)
	}
	o.Scripts.Told = func(n notify.Notified) { l.Do(func() { l.report.ScriptResult(n) }) }
	o.fifos = &notify.Fifos{Trouble: l.report.SetError, Policy: l.cfg.Policy(), Start: o.Scripts.Start, Do: l.Do}
	o.mailer = notify.NewMailer(l.cfg.Log, func(err error) { l.Do(func() { l.report.MailResult(err) }) })
	return o
}

// Configure applies a configuration. pipes are the FIFOs that this worker writes to.
func (o *Notifiers) Configure(c *config.Config, clustered bool, pipes ...config.Fifo) {
	g := c.Global
	o.scripted.Store(len(c.Programs()) > 0)
	o.Scripts.SetIdentity(spawn.IdentityOf(g))
	o.Scripts.SetNotifyTimeout(g.NotifyScriptTimeout.V)
	o.Scripts.SetInOrder(g.NotifyInOrder.V)
	for k := range pipes { // as in keepalived, a pipe belongs to the default user of scripts
		if p := &pipes[k]; p.User == "" {
			p.User, p.Group = spawn.IdentityOf(g).User, g.ScriptGroup.V
		}
	}
	o.fifos.Configure(pipes)
	if o.mails = !clustered || c.Cluster.Mail.V == config.MailEach; !o.mails {
		g.NotificationEmail = nil
	}
	o.mailer.Configure(g)
}

// Notify queues the FIFO lines, mail and scripts of a transition.
func (o *Notifiers) Notify(n node.Notify) {
	o.write(n)
	o.Scripts.Notify(n)
}

// Hold is like Notify, but nothing is told until release is called. Any goroutine may call that, in the order of Hold.
func (o *Notifiers) Hold(list []node.Notify) (release func()) {
	ready := make(chan struct{})
	h := heldNotices{list, ready, sync.OnceFunc(func() { close(ready) })}
	o.held = append(o.held, h)
	for _, n := range list {
		o.Scripts.NotifyAfter(ready, n)
	}
	return func() {
		h.release()
		o.do(o.writeOldest)
	}
}

func (o *Notifiers) writeOldest() {
	for _, n := range o.held[0].list {
		o.write(n)
	}
	o.held = o.held[1:]
}

// write queues the FIFO lines and the mail.
func (o *Notifiers) write(n node.Notify) {
	if n.Fifo {
		o.fifos.Write(n)
	}
	if n.Mail && o.mails {
		o.mailer.Tell(n)
	}
}

// Close gives scripts and mail a moment to finish.
func (o *Notifiers) Close() {
	for end := time.Now().Add(changesGrace); len(o.held) > 0; o.writeOldest() {
		select {
		case <-o.held[0].ready:
		case <-time.After(time.Until(end)):
			o.held[0].release()
		}
	}
	o.fifos.Flush()
	o.Scripts.Close()
	o.fifos.Close()
	o.mailer.Close(mailGrace)
}

// WatchPolicy reports invalid lines of the script policy until ctx ends. Otherwise they would go
// unnoticed until a failover cannot run its script.
func (l *Loop) WatchPolicy(ctx context.Context, p *scriptpolicy.Policy,
	every func(context.Context, time.Duration, func())) {
	var last map[string]node.Condition
	every(ctx, time.Second, func() {
		was, now := last, p.Faults()
		if last = now; maps.EqualFunc(was, now, func(a, b node.Condition) bool { return a.Text == b.Text }) {
			return
		}
		l.Do(func() {
			for _, at := range slices.Sorted(maps.Keys(was)) {
				if now[at].Text == "" {
					l.report.SetCondition(at, node.Condition{})
				}
			}
			for _, at := range slices.Sorted(maps.Keys(now)) {
				l.report.SetCondition(at, now[at])
			}
		})
	})
}
