package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/internal/scriptpolicy"
	"quorate/node"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/notify"
)

// mailGrace is what is left for mail at the end.
const mailGrace = 500 * time.Millisecond

// outlets are how the outside hears of what a worker decides: notify scripts, named pipes and mail.
// Both workers have their own.
type outlets struct {
	scripts *notify.Scripts
	fifos   *notify.Fifos
	mailer  *notify.Mailer
	mails   bool // else the cluster worker of one director writes for all
}

func newOutlets(log *slog.Logger, policy *scriptpolicy.Policy, trouble func(string, error),
	post func(any)) outlets {
	o := outlets{scripts: notify.NewScripts(log, func(r node.ScriptResult) { post(r) })}
	o.scripts.Spawn.Policy = policy
	o.scripts.Told = func(n notify.Notified) { post(n) }
	o.fifos = &notify.Fifos{Trouble: trouble, Policy: policy, Start: o.scripts.Start}
	o.mailer = notify.NewMailer(log, func(err error) { post(mailResult{err}) })
	return o
}

// configure takes the settings of a configuration, in a cluster or outside; pipes are those that
// this worker writes to.
func (o *outlets) configure(c *config.Config, cluster bool, pipes ...config.Fifo) {
	g := c.Global
	o.scripts.SetIdentity(spawn.IdentityOf(g))
	o.scripts.SetNotifyTimeout(g.NotifyScriptTimeout.V)
	o.fifos.Configure(pipes)
	if o.mails = !cluster || c.Cluster.Mail.V == config.MailEach; !o.mails {
		g.NotificationEmail = nil
	}
	o.mailer.Configure(g)
}

func (o *outlets) notify(n node.Notify) {
	if n.Fifo {
		o.fifos.Write(n)
	}
	if n.Mail && o.mails {
		o.mailer.Tell(n)
	}
	o.scripts.Notify(n)
}

func (o *outlets) close() {
	o.scripts.Close()
	o.fifos.Close()
	o.mailer.Close(mailGrace)
}

// watchPolicy tells until ctx ends which lines of the script policy allow nothing. Else nobody would
// hear of it before a failover does not run its script.
func (w *worker) watchPolicy(ctx context.Context, p *scriptpolicy.Policy,
	every func(context.Context, time.Duration, func())) {
	var last map[string]node.Condition
	every(ctx, time.Second, func() {
		was, now := last, p.Faults()
		if last = now; maps.EqualFunc(was, now, func(a, b node.Condition) bool { return a.Text == b.Text }) {
			return
		}
		w.post(inLoop(func() {
			for _, at := range slices.Sorted(maps.Keys(was)) {
				if now[at].Text == "" {
					w.wrong(at, node.Condition{})
				}
			}
			for _, at := range slices.Sorted(maps.Keys(now)) {
				w.wrong(at, now[at])
			}
		}))
	})
}

// outdated ends what is wrong with something that only an earlier configuration wanted.
func (r *reporter) outdated(c *config.Config) {
	wanted := map[string]bool{}
	for _, f := range []config.Fifo{c.Global.NotifyFifo, c.Global.VRRPNotifyFifo, c.Global.LVSNotifyFifo} {
		wanted["notify_fifo "+f.Path.V], wanted["notify_fifo_script for "+f.Path.V] = true, f.Script != nil
	}
	for _, t := range c.TrackFiles {
		wanted["track_file "+t.Name], wanted["init_file of track_file "+t.Name] = true, t.Init != nil
	}
	for key := range r.lasting {
		what, _, _ := strings.Cut(key, " ")
		switch {
		case what == "notify", what == "mail", strings.HasPrefix(key, "net."),
			slices.Contains([]string{"notify_fifo", "notify_fifo_script", "track_file", "init_file"}, what) &&
				!wanted[key]:
			r.over(key)
		}
	}
}

// mailResult tells whether mail gets out.
type mailResult struct{ err error }

// notified takes what the outlets of a worker have to say.
func (r *reporter) notified(v any) {
	switch v := v.(type) {
	case notify.Notified:
		if r.trackSlow(v); v.Slow {
			r.Report(node.Entry{Instance: v.Instance, Event: node.EventNotifySlow, To: v.State, Warn: true,
				Detail: fmt.Sprintf("%s: still running after %v (process %d)", v.Script, v.Took, v.PID)})
			return
		}
		entry := node.Entry{Instance: v.Instance, Event: node.EventNotifyDone, To: v.State,
			Detail: fmt.Sprintf("%s: %s in %v", v.Script, v.Detail, v.Took)}
		key := "notify " + v.Instance + " " + v.Script
		if !v.Failed {
			r.over(key)
		} else {
			entry.Event, entry.Warn = node.EventNotifyFailed, true
			r.lasts(key, node.Condition{Kind: entry.Event, Subject: v.Instance,
				Text: fmt.Sprintf("the notify script for %s failed: %s: %s", v.State, v.Script, v.Detail),
				Todo: cmp.Or(node.PolicyLine(v.Detail), "fix the script") +
					", and perform its actions manually"})
		}
		r.Report(entry)
	case mailResult:
		r.mailed(v.err)
	case troubled:
		r.Trouble(v.key, v.err)
	}
}

// trackSlow keeps one remark in status for each instance that has slow notify scripts running.
func (r *reporter) trackSlow(v notify.Notified) {
	r.slow = slices.DeleteFunc(r.slow, func(o notify.Notified) bool { return o.PID == v.PID })
	if v.Slow {
		r.slow = append(r.slow, v)
	}
	own := slices.DeleteFunc(slices.Clone(r.slow),
		func(o notify.Notified) bool { return o.Instance != v.Instance })
	key := string(node.EventNotifySlow) + " " + v.Instance
	if len(own) == 0 {
		r.over(key)
		return
	}
	oldest := own[0]
	text := fmt.Sprintf("the notify script for %s has been running for more than %v: %s (process %d)",
		oldest.State, oldest.Took, oldest.Script, oldest.PID)
	if len(own) > 1 {
		text += fmt.Sprintf(", and %d more", len(own)-1)
	}
	r.lasts(key, node.Condition{Kind: node.EventNotifySlow, Subject: v.Instance, Remark: true, Text: text,
		Todo: fmt.Sprintf("run kill -- -%d if the script hangs. To limit the run time of notify scripts, "+
			"set notify_script_timeout in global_defs",
			oldest.PID)})
}

// mailed takes whether mail gets out. While it does not, all directors say the same in status, so
// that it is one line there; the log has the reason.
func (r *reporter) mailed(err error) {
	const key = "mail"
	switch {
	case errors.Is(err, notify.ErrDropped):
		r.over(key)
	case err == nil:
		if _, known := r.lasting[key]; known {
			r.Report(node.Entry{Event: node.EventMailFailed, To: "over", Detail: "mail works again"})
		}
		r.over(key)
	default:
		if _, known := r.lasting[key]; !known {
			r.Report(node.Entry{Event: node.EventMailFailed, Detail: err.Error(), Warn: true})
		}
		r.lasts(key, node.Condition{Kind: node.EventMailFailed, Remark: true,
			Text: "notification mail is not delivered",
			Todo: "journalctl -u clusterd | grep mail; clusterd retries automatically"})
	}
}
