package balancer

import (
	"fmt"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// dirty reports whether the table may differ from what is wanted, or what is noted from what is
// known.
func (s *Services) dirty() bool { return s.all || s.downsNew || len(s.changed)+len(s.gone) > 0 }

// plan brings the kernel from the model to what is desired. It looks only at the services that
// have changed, unless everything may have.
func (s *Services) plan() {
	if !s.dirty() || !s.known || s.stale || s.reading || s.none || s.blind() {
		return
	}
	all := s.all || len(s.refused) > 0 // what was refused is judged by the whole plan
	list := s.changed
	if all {
		list = s.services
	}
	var want ipvs.Table
	for _, v := range list {
		want = append(want, s.wanted(v)...)
	}
	s.checkOrder(list)
	for _, v := range s.changed {
		v.dirty = false
	}
	gone := s.gone
	s.changed, s.gone, s.all = nil, nil, false
	keys := make([]ipvs.Key, len(want))
	for k, en := range want {
		keys[k] = en.Service.Key
	}
	slices.SortFunc(keys, ipvs.Key.Compare)
	s.tune()
	old := s.managed
	if !all {
		old = slices.DeleteFunc(gone, func(k ipvs.Key) bool { return !holds(s.managed, k) || holds(keys, k) })
		slices.SortFunc(old, ipvs.Key.Compare)
	}
	ops := s.actual.Plan(want, old)
	switch {
	case all:
		ops = s.tryable(ops)
		s.manage(keys, old)
	case len(old) > 0 || slices.ContainsFunc(keys, func(k ipvs.Key) bool { return !holds(s.managed, k) }):
		rest := slices.DeleteFunc(slices.Clone(s.managed), func(k ipvs.Key) bool { return holds(old, k) })
		s.manage(merge(rest, keys), old)
	default:
		s.remember(nil)
	}
	for _, op := range ops {
		s.tableCount.changed(op, 1)
	}
	if len(ops) > 0 {
		s.emit(event.ApplyOps{Ops: ops})
	}
	s.programmed(ops)
}

// manage takes the keys of everything that is in the kernel from now on, and notes them before the
// kernel hears of it, with those that are about to go: a worker that is killed in between leaves a
// list with everything of its that the kernel may have. The next reading makes it exact.
func (s *Services) manage(keys, old []ipvs.Key) {
	s.managed = keys
	s.remember(merge(keys, old))
}

// holds reports whether a key is in a sorted list.
func holds(list []ipvs.Key, k ipvs.Key) bool {
	_, found := slices.BinarySearchFunc(list, k, ipvs.Key.Compare)
	return found
}

// merge returns a sorted list of what two have, never nil.
func merge(a, b []ipvs.Key) []ipvs.Key {
	out := append(append(make([]ipvs.Key, 0, len(a)+len(b)), a...), b...)
	if len(a) > 0 && len(b) > 0 {
		slices.SortFunc(out, ipvs.Key.Compare)
	}
	return slices.Compact(out)
}

// drifted looks for what somebody else has changed since the last reading, and tells.
func (s *Services) drifted(now ipvs.Model) {
	keys := s.actual.Changed(now, s.managed)
	if len(keys) == 0 {
		return
	}
	ops := ipvs.Plan(s.actual.Table(keys), now.Table(keys), keys)
	s.drifts = append(s.drifts[max(0, len(s.drifts)-event.RepairsMany+1):], s.now)
	s.report(event.Entry{Event: event.EventIPVSDrift, Warn: true, Repaired: "service",
		Detail: fmt.Sprintf("another program changed the IPVS table; restoring it (changes: %d, first: %s)",
			len(ops), ops[0])})
	s.all = true
}

// remember asks for a note of the keys and of the checks that have failed. nil: the keys are the
// same. Ready writes it, once for all that has happened: in a bad moment ten thousand checks fail
// together.
func (s *Services) remember(keys []ipvs.Key) {
	if keys == nil && !s.downsNew {
		return
	}
	if s.note == 0 {
		s.emit(event.RememberServices{})
		s.note = len(s.out)
	}
	if keys != nil {
		s.noteKeys = append(slices.Clip(s.noteKeys), keys...)
		if s.noteKeys == nil {
			s.noteKeys = []ipvs.Key{} // none, which is not the same as before
		}
	}
}

// writeNote fills in what remember has begun, unless just that is kept already.
func (s *Services) writeNote() {
	keys := s.noteKeys
	if keys == nil {
		keys = s.kept.Keys
	} else {
		slices.SortFunc(keys, ipvs.Key.Compare)
		if keys = slices.Compact(keys); slices.Equal(keys, s.kept.Keys) {
			keys = s.kept.Keys
		}
	}
	var downs []event.ProbeID
	if len(keys) > 0 {
		downs = s.downs
	}
	at := s.note - 1
	s.note, s.noteKeys, s.downsNew = 0, nil, false
	if slices.Equal(keys, s.kept.Keys) && slices.Equal(downs, s.kept.Down) {
		s.out = slices.Delete(s.out, at, at+1)
		return
	}
	s.kept = event.RememberServices{Keys: keys, Down: slices.Clone(downs)}
	s.out[at] = s.kept
}

// read takes the kernel's table as the truth.
func (s *Services) read(t ipvs.Table) {
	again := s.known && !s.stale && s.failing == ""
	if s.failing != "" {
		s.report(event.Entry{Event: event.EventIPVSOK, Detail: "the IPVS table can be read again"})
	}
	s.reading, s.known, s.stale, s.failing, s.lacking = false, true, false, "", false
	next := ipvs.NewModel(t)
	next.KeepReservedWeights(s.actual)
	s.checkOrder(s.services) // the model does not know the order
	if again {
		s.drifted(next)
	}
	if s.all = s.all || !again; !s.all && len(s.kept.Keys) != len(s.managed) {
		s.remember(s.managed) // what went is known to be gone now
	}
	s.actual = next
	s.readDue = s.now + driftEvery
	if s.drain(t); len(s.draining) > 0 {
		s.readDue = s.now + drainLook
	}
	s.tableCount.known(t)
	s.tableCount.due = s.now + max(s.tableCount.pause, countEvery)
}

// tableFailed: nothing is known of the table any more; it is read again after a while.
func (s *Services) tableFailed(ev event.TableFailed) {
	s.known, s.reading, s.all, s.tableCount.waiting = false, false, true, false
	s.readDue = s.now + retryFailed
	kind := event.EventIPVSError
	if ev.Missing {
		s.readDue = s.now + retryMissing
		kind = event.EventIPVSMissing
	}
	if ev.Missing {
		s.managed = nil // what a kernel without IPVS had of ours is gone with it
	}
	if !s.configured() {
		return
	}
	if s.failing == "" {
		s.failed = s.now
	}
	if s.failing != ev.Err {
		s.report(event.Entry{Event: kind, Detail: ev.Err, Warn: true})
	}
	s.failing, s.lacking = ev.Err, ev.Missing
}

// shutdown removes what was programmed, and nothing else.
func (s *Services) shutdown() {
	s.farewell()
	if s.known && !s.none && s.shared != "" {
		var names []string
		for _, k := range s.managed {
			names = append(names, vserver.KeyName(k))
		}
		if len(names) > 0 {
			s.report(event.Entry{Event: event.EventIPVSLeft,
				Detail: fmt.Sprintf("services left in place for %s, which also uses IPVS on this host: %s",
					s.shared,
					event.Abridge(names))})
		}
	} else if s.known && !s.none {
		if ops := s.actual.Plan(nil, s.managed); len(ops) > 0 {
			s.emit(event.ApplyOps{Ops: ops})
		}
		if len(s.kept.Keys) > 0 {
			s.kept = event.RememberServices{Keys: []ipvs.Key{}}
			s.emit(s.kept)
		}
	}
	s.stopped = true
	if s.flows.on() {
		s.flows.off = "clusterd has stopped"
		s.emit(event.ShareFlows{Off: s.flows.off})
	}
	s.tune()
}

// Conditions lists what keeps the services from running as they should.
func (s *Services) Conditions(now time.Duration) (out []event.Condition) {
	out = slices.Concat(s.refusals(), s.cutOff(), s.restless(), s.unchecked(), s.looseCables(now), s.flapping(now))
	if s.failing != "" {
		c := event.Condition{Kind: event.EventIPVSError, Reported: true, SinceAt: s.failed,
			Text: "cannot program IPVS, so services are not updated: " + s.failing,
			Todo: "check journalctl -u clusterd; clusterd retries automatically"}
		if s.lacking {
			c.Kind, c.Text, c.Todo = event.EventIPVSMissing,
				"the kernel has no IPVS, so this director cannot run virtual servers",
				"modprobe ip_vs, or boot a kernel with CONFIG_IP_VS"
		}
		out = append(out, c)
	}
	if n := len(s.drifts); n >= event.RepairsMany && now-s.drifts[n-1] < event.RepairsSpan &&
		s.drifts[n-1]-s.drifts[0] < event.RepairsSpan {
		out = append(out, event.Condition{Kind: event.EventIPVSDrift, Reported: true, SinceAt: s.drifts[0],
			Text: "another program keeps changing the IPVS table; clusterd repairs it each time",
			Todo: "find the program (keepalived, ldirectord, a script that runs ipvsadm) and stop it"})
	}
	return out
}
