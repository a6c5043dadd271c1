package report

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/internal/base/fdlimit"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/notify"
	"quorate/node/host/supervisor"
	"quorate/vrrp"
)

// Reporter logs a worker's events, forwards them to the cluster worker, and keeps the host's open
// conditions. Only the event loop may use it.
type Reporter struct {
	log    *slog.Logger
	node   string
	worker string
	conn   *supervisor.Conn // nil when standalone
	// open holds the unresolved conditions of this host, keyed by what is failing.
	open map[string]node.Condition
	// known holds the machine's conditions as of the last Track.
	known []node.Condition
	// slow are the notify scripts that were reported as slow and are still running, oldest first.
	slow []notify.Notified
}

// New returns the Reporter of a worker. conn is nil without a cluster.
func New(log *slog.Logger, nodeName, worker string, conn *supervisor.Conn) *Reporter {
	return &Reporter{log: log, node: nodeName, worker: worker, conn: conn}
}

// Event timestamps, logs and forwards a journal entry.
func (r *Reporter) Event(e node.Entry) {
	e.Time, e.Node = time.Now().Round(time.Microsecond), r.node
	level := slog.LevelInfo
	if e.Warn {
		level = slog.LevelWarn
	}
	attrs, logged := []any{slog.String("event", string(e.Event))}, e
	logged.Detail = e.WithTodo()
	for _, a := range []struct{ key, value string }{
		{"instance", e.Instance}, {"from", e.From}, {"to", e.To}, {"reason", e.Reason},
		{"detail", logged.Detail}, {"trigger", e.Trigger},
	} {
		if a.value != "" {
			attrs = append(attrs, slog.String(a.key, a.value))
		}
	}
	if e.Generation != 0 {
		attrs = append(attrs, slog.Int64("generation", e.Generation))
	}
	if e.Cause != 0 {
		attrs = append(attrs, slog.Uint64("cause", e.Cause))
	}
	if line, is := outranked(e); is {
		r.log.Info(line)
	}
	before, after := details(e)
	for _, line := range before {
		r.log.Debug("(" + e.Instance + ") " + line)
	}
	r.log.Log(context.Background(), level, message(logged), attrs...)
	for _, line := range after {
		r.log.Debug("(" + e.Instance + ") " + line)
	}
	if r.conn != nil {
		// Conn counts dropped messages.
		_ = r.conn.Send(supervisor.Message{Kind: supervisor.KindEntry, Worker: r.worker, Entry: &e})
	}
}

// SetError reports a host error when it appears or changes, and its recovery when err is nil. The key
// names what is failing.
func (r *Reporter) SetError(key string, err error) {
	c := node.Condition{Todo: "clusterd retries automatically; for details, run journalctl -u clusterd"}
	if err != nil {
		c.Text, c.Todo = err.Error(), fdlimit.Remedy(err, c.Todo)
	}
	r.SetCondition(key, c)
}

// SetCondition is like SetError, with a custom remedy. An empty Text resolves the condition.
func (r *Reporter) SetCondition(key string, c node.Condition) {
	c.Kind = node.EventHostError
	was, known := r.open[key]
	switch {
	case c.Text == "" && known:
		r.Clear(key)
		r.Event(node.Entry{Event: node.EventHostRecovered, Detail: "error cleared: " + key})
	case c.Text != "" && (!known || was.Text != c.Text):
		r.keep(key, c)
		r.Event(node.Entry{Event: c.Kind, Detail: c.Text, Warn: true})
	}
}

// keep records a condition without reporting it.
func (r *Reporter) keep(key string, c node.Condition) {
	c.Case, c.SinceAt = vrrp.Case(key), clock.Instant()
	if was, known := r.open[key]; known {
		c.SinceAt = was.SinceAt
	}
	if r.open == nil {
		r.open = map[string]node.Condition{}
	}
	r.open[key] = c
}

// Clear drops a condition without reporting a recovery.
func (r *Reporter) Clear(key string) { delete(r.open, key) }

// Conditions returns the host's open conditions, sorted by key.
func (r *Reporter) Conditions() []node.Condition {
	var out []node.Condition
	for _, k := range slices.Sorted(maps.Keys(r.open)) {
		out = append(out, r.open[k])
	}
	return out
}

// Track reports the machine's conditions that have ended, and the new ones that the machine has not
// reported itself.
func (r *Reporter) Track(now []node.Condition) {
	// A note about the data path is no event, because it would be taken for the cause of a later one.
	isNote := func(c node.Condition) bool {
		return c.Remark && (c.Kind == node.EventPathFinding || c.Kind == node.EventPathProbe && c.Reported)
	}
	has := func(list []node.Condition, c node.Condition) bool {
		return isNote(c) || slices.ContainsFunc(list, func(o node.Condition) bool {
			return o.Kind == c.Kind && o.Subject == c.Subject && !isNote(o)
		})
	}
	for _, c := range now {
		if !c.Reported && !has(r.known, c) {
			detail := c.Text
			if d := (clock.Instant() - c.SinceAt).Round(time.Second); d > time.Second {
				detail = fmt.Sprintf("%s (ongoing for %v)", detail, d)
			}
			r.Event(node.Entry{Event: c.Kind, Instance: c.Subject, Detail: detail, Todo: c.Todo, Warn: true,
				Facts: node.Facts{Facts: vrrp.Facts{Case: c.Case}}})
		}
	}
	for _, c := range r.known {
		if !has(now, c) && c.Kind != node.EventBFDDown && c.Kind != node.EventVRRPDouble &&
			c.Kind != node.EventBGPDown { // the machine reports these
			r.Event(node.Entry{Event: c.Kind, Instance: c.Subject, To: "over",
				Detail: fmt.Sprintf("resolved after %v: %s",
					(clock.Instant() - c.SinceAt).Round(time.Second),
					c.Text)})
		}
	}
	r.known = now
}

// Changed reports whether the machine's conditions differ from those of the last Track. Conditions
// can begin and end without an event, as time passes.
func (r *Reporter) Changed(now []node.Condition) bool {
	return !slices.EqualFunc(r.known, now, func(a, b node.Condition) bool {
		return a.Kind == b.Kind && a.Subject == b.Subject && a.Text == b.Text
	})
}

// DropOutdated clears the conditions that belong to an earlier configuration.
func (r *Reporter) DropOutdated(c *config.Config) {
	wanted := map[string]bool{}
	for _, f := range []config.Fifo{c.Global.NotifyFifo, c.Global.VRRPNotifyFifo, c.Global.LVSNotifyFifo} {
		wanted["notify_fifo "+f.Path.V], wanted["notify_fifo_script for "+f.Path.V] = true, f.Script != nil
	}
	for _, t := range c.TrackFiles {
		wanted["track_file "+t.Name], wanted["init_file of track_file "+t.Name] = true, t.Init != nil
	}
	for key := range r.open {
		what, _, _ := strings.Cut(key, " ")
		switch {
		case what == "notify", what == "mail", strings.HasPrefix(key, "net."),
			slices.Contains([]string{"notify_fifo", "notify_fifo_script", "track_file", "init_file"}, what) &&
				!wanted[key]:
			r.Clear(key)
		}
	}
}
