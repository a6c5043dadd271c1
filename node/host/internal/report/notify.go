package report

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"quorate/internal/base/fdlimit"
	"quorate/internal/program/dropin"
	"quorate/node"
	"quorate/node/host/notify"
)

// ScriptResult reports a notify script that has finished or is slow.
func (r *Reporter) ScriptResult(v notify.Notified) {
	if r.trackSlow(v); v.Slow {
		r.Event(node.Entry{Instance: v.Instance, Event: node.EventNotifySlow, To: v.State, Warn: true,
			Detail: fmt.Sprintf("%s (PID %d) is still running after %v", v.Script, v.PID, v.Took)})
		return
	}
	entry := node.Entry{Instance: v.Instance, Event: node.EventNotifyDone, To: v.State,
		Detail: v.Script + ": " + v.Detail}
	if v.PID != 0 {
		entry.Detail += fmt.Sprintf(" (ran for %v)", v.Took)
	}
	key := "notify " + v.Instance + " " + v.Script
	if !v.Failed {
		r.Clear(key)
	} else {
		entry.Event, entry.Warn = node.EventNotifyFailed, true
		remedy := fdlimit.Shortage(v.Refusal.Obstacle).Remedy(cmp.Or(v.Refusal.Remedy(), "fix the script"))
		r.keep(key, node.Condition{Kind: entry.Event, Subject: v.Instance,
			Text: fmt.Sprintf("the notify script %s for %s failed: %s", v.Script, v.State, v.Detail),
			Todo: remedy + ". clusterd does not retry the " +
				"script; if it is still needed, run it by hand. To end this message: " + reloadCommand()})
	}
	r.Event(entry)
}

// reloadCommand applies the running configuration again, which ends the conditions about notify scripts.
func reloadCommand() string {
	if dropin.Current().AsKeepalived() {
		return "systemctl reload keepalived"
	}
	return "systemctl reload clusterd"
}

// trackSlow keeps one remark in status for each instance that has slow notify scripts running.
func (r *Reporter) trackSlow(v notify.Notified) {
	r.slow = slices.DeleteFunc(r.slow, func(o notify.Notified) bool { return o.PID == v.PID })
	if v.Slow {
		r.slow = append(r.slow, v)
	}
	own := slices.DeleteFunc(slices.Clone(r.slow),
		func(o notify.Notified) bool { return o.Instance != v.Instance })
	key := string(node.EventNotifySlow) + " " + v.Instance
	if len(own) == 0 {
		r.Clear(key)
		return
	}
	oldest := own[0]
	text := fmt.Sprintf("the notify script for %s has been running for more than %v: %s (PID %d)",
		oldest.State, oldest.Took, oldest.Script, oldest.PID)
	if len(own) > 1 {
		text += fmt.Sprintf("; %d notify scripts are slow in total", len(own))
	}
	r.keep(key, node.Condition{Kind: node.EventNotifySlow, Subject: v.Instance, Remark: true, Text: text,
		Todo: fmt.Sprintf("run kill -- -%d if the script hangs. To limit the run time of notify scripts, "+
			"set notify_script_timeout in global_defs",
			oldest.PID)})
}

// MailResult records the result of a delivery. The status text is the same on every director, so that
// it is shown once; the log has the reason.
func (r *Reporter) MailResult(err error) {
	const key = "mail"
	switch {
	case errors.Is(err, notify.ErrDropped):
		r.Clear(key)
	case err == nil:
		if _, known := r.open[key]; known {
			r.Event(node.Entry{Event: node.EventMailFailed, To: "over", Detail: "mail delivery has resumed"})
		}
		r.Clear(key)
	default:
		if _, known := r.open[key]; !known {
			r.Event(node.Entry{Event: node.EventMailFailed, Detail: err.Error(), Warn: true})
		}
		r.keep(key, node.Condition{Kind: node.EventMailFailed, Remark: true,
			Text: "notification mail is not delivered",
			Todo: "clusterd retries automatically; for the cause, run journalctl -u clusterd | grep mail"})
	}
}
