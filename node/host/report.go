package host

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/keepalived"
	"quorate/node/host/notify"
	"quorate/node/host/supervisor"
)

// reporter logs journal entries in the words operators grep for and passes them on.
type reporter struct {
	log    *slog.Logger
	node   string
	worker string
	conn   *supervisor.Conn // nil when standalone
	// lasting is what is wrong with this host, was reported and is not over, by what fails.
	lasting map[string]node.Condition
	// known are the machine's conditions as last looked at.
	known []node.Condition
	// slow are the notify scripts that were reported as slow and are still running, oldest first.
	slow []notify.Notified
}

// Report stamps, logs and sends an entry.
func (r *reporter) Report(e node.Entry) {
	e.Time, e.Node = time.Now().Round(time.Microsecond), r.node
	level := slog.LevelInfo
	if e.Warn {
		level = slog.LevelWarn
	}
	attrs := []any{slog.String("event", string(e.Event))}
	for _, a := range []struct{ key, value string }{
		{"instance", e.Instance}, {"from", e.From}, {"to", e.To}, {"reason", e.Reason}, {"detail", e.Detail}, {"trigger", e.Trigger},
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
	before, after := details(e)
	for _, line := range before {
		r.log.Debug("(" + e.Instance + ") " + line)
	}
	r.log.Log(context.Background(), level, sentence(e), attrs...)
	for _, line := range after {
		r.log.Debug("(" + e.Instance + ") " + line)
	}
	if r.conn != nil {
		// counted by Conn
		_ = r.conn.Send(supervisor.Message{Kind: supervisor.KindEntry, Worker: r.worker, Entry: &e})
	}
}

// Trouble reports an error of this host once, until it changes or is over (err nil). The key names
// what fails.
func (r *reporter) Trouble(key string, err error) {
	c := node.Condition{Todo: "journalctl -u clusterd; clusterd retries automatically"}
	if err != nil {
		c.Text = err.Error()
	}
	r.wrong(key, c)
}

// wrong does the same with what is to be done about it. Without a text it is over.
func (r *reporter) wrong(key string, c node.Condition) {
	c.Kind = node.EventHostError
	was, known := r.lasting[key]
	switch {
	case c.Text == "" && known:
		r.over(key)
		r.Report(node.Entry{Event: node.EventHostRecovered, Detail: key + " works again"})
	case c.Text != "" && (!known || was.Text != c.Text):
		r.lasts(key, c)
		r.Report(node.Entry{Event: c.Kind, Detail: c.Text, Warn: true})
	}
}

// lasts keeps a condition of this host until over. It is reported by who calls.
func (r *reporter) lasts(key string, c node.Condition) {
	c.SinceAt = clock.Instant()
	if was, known := r.lasting[key]; known {
		c.SinceAt = was.SinceAt
	}
	if r.lasting == nil {
		r.lasting = map[string]node.Condition{}
	}
	r.lasting[key] = c
}

func (r *reporter) over(key string) { delete(r.lasting, key) }

// Lasting lists what is wrong with this host, for status.
func (r *reporter) Lasting() []node.Condition {
	var out []node.Condition
	for _, k := range slices.Sorted(maps.Keys(r.lasting)) {
		out = append(out, r.lasting[k])
	}
	return out
}

// follow reports which of the machine's conditions have begun, unless the machine did, and which
// are over.
func (r *reporter) follow(now []node.Condition) {
	has := func(list []node.Condition, c node.Condition) bool {
		return slices.ContainsFunc(list, func(o node.Condition) bool {
			return o.Kind == c.Kind && o.Subject == c.Subject
		})
	}
	for _, c := range now {
		if !c.Reported && !has(r.known, c) {
			detail := c.Text + ": " + c.Todo
			if d := (clock.Instant() - c.SinceAt).Round(time.Second); d > time.Second {
				detail = fmt.Sprintf("ongoing for %v: %s", d, detail)
			}
			r.Report(node.Entry{Event: c.Kind, Instance: c.Subject, Detail: detail, Warn: true})
		}
	}
	for _, c := range r.known {
		if !has(now, c) && c.Kind != node.EventBFDDown && c.Kind != node.EventVRRPDouble { // of which the machine tells
			r.Report(node.Entry{Event: c.Kind, Instance: c.Subject, To: "over",
				Detail: fmt.Sprintf("resolved after %v: %s",
					(clock.Instant() - c.SinceAt).Round(time.Second),
					c.Text)})
		}
	}
	r.known = now
}

// sameConditions says whether status would show the same: what began or ended without a report,
// only because time has passed, is news too.
func sameConditions(a, b []node.Condition) bool {
	return slices.EqualFunc(a, b, func(a, b node.Condition) bool {
		return a.Kind == b.Kind && a.Subject == b.Subject && a.Text == b.Text
	})
}

// details are the lines keepalived adds with -D around a change of state.
func details(e node.Entry) (before, after []string) {
	if e.From == "MASTER" && e.To != "MASTER" {
		after = append(after, "removing VIPs.")
	}
	switch e.Event {
	case node.EventVRRPMaster:
		switch e.Reason {
		case "master-down", "preempt", "priority-zero":
			before = append(before, "Receive advertisement timeout")
		}
		after = append(after, "setting VIPs.")
	case node.EventVRRPBackup:
		var theirs, ours int
		var from string
		if n, _ := fmt.Sscanf(e.Detail, "priority %d > %d from %s", &theirs, &ours, &from); n == 3 &&
			e.Reason == "higher-priority" {
			before = append(before,
				fmt.Sprintf("Master received advert from %s with higher priority %d, ours %d", from, theirs, ours))
		}
	case node.EventVRRPFault, node.EventVRRPStop:
		if e.From == "MASTER" {
			before = append(before, "sent 0 priority")
		}
	default:
		return nil, nil
	}
	return before, after
}

// sentence is the log message of an entry. The state lines are keepalived's, for the sake of
// every script and alert that looks for them.
func sentence(e node.Entry) string {
	in := "(" + e.Instance + ") "
	switch e.Event {
	case node.EventVRRPMaster, node.EventVRRPFault:
		return in + "Entering " + e.To + " STATE"
	case node.EventVRRPBackup:
		if e.From == "INIT" {
			return in + "Entering BACKUP STATE (init)"
		}
		return in + "Entering BACKUP STATE"
	case node.EventVRRPStop:
		return in + "Entering STOP STATE"
	case node.EventVRRPPriority:
		var from, to int
		if n, _ := fmt.Sscanf(e.Detail, "%d -> %d", &from, &to); n == 2 {
			return in + fmt.Sprintf("Changing effective priority from %d to %d", from, to)
		}
	case node.EventVRRPGroup:
		return "VRRP_Group(" + e.Instance + ") Syncing instances to " + e.To + " state"
	case node.EventScriptUp:
		return "VRRP_Script(" + e.Instance + ") succeeded"
	case node.EventScriptDown:
		return "VRRP_Script(" + e.Instance + ") failed (" + e.Detail + ")"
	case node.EventScriptDisabled:
		if e.Warn { // else it is over
			return "Disabling track script " + e.Instance + " (" + e.Detail + ")"
		}
	case node.EventFileValue:
		return "track_file " + e.Instance + ": " + e.Detail
	case node.EventBFDUp, node.EventBFDDown:
		return "Received BFD event: instance " + e.Instance + " is in state " + map[bool]string{true: "Down",
			false: "Up"}[e.Warn] + " (" + e.Detail + ")"
	case node.EventServiceUp, node.EventServiceDown:
		return "virtual_server " + e.Instance + " " + e.Detail
	case node.EventProcessUp, node.EventProcessDown:
		return "Process " + e.Instance + ": quorum " + map[bool]string{true: "lost",
			false: "gained"}[e.Warn] + " (" + e.Detail + ")"
	case node.EventConfigApplied, node.EventConfigFailed, node.EventHostError, node.EventHostRecovered,
		node.EventMailFailed, node.EventIPVSMissing, node.EventIPVSError:
		return string(e.Event) + ": " + e.Detail
	}
	if words, ok := keepalived.Words(e); ok {
		return in + words
	}
	text := string(e.Event)
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	if e.Instance != "" {
		return in + text
	}
	return text
}
