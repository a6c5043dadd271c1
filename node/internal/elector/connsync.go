package elector

import (
	"fmt"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// initialSync is the wait until the kernel has the connections of the other directors.
type initialSync struct {
	enabled bool // the directors share connections, as far as is known
	pending bool
	since   time.Duration // when pending began
	asked   uint64        // the last AskCaught; answers to earlier ones are out of date
	// until is the end of the waits that are bounded, counted from the first preemption that was prevented; 0 before
	// that. It is kept for syncAgainAfter, so that a flapping sync group does not prolong the wait.
	until   time.Duration
	expired bool // the instances have been told that until has passed
	again   bool // an instance has left FAULT or a stall, or has begun to outrank its owner
}

const syncAgainAfter = time.Minute

func (s *initialSync) deadline() (time.Duration, bool) { return s.until, s.until != 0 && !s.expired }

// beginWait starts the bounded wait, unless it has begun.
func (s *initialSync) beginWait(now, wait time.Duration) {
	if s.until == 0 {
		s.until, s.expired = now+wait, false
	}
}

// syncWait returns flows_wait, or 0 if the file turns connection sync off.
func (e *Elector) syncWait() time.Duration {
	c := e.cluster()
	if e.generations.Running != nil && !c.Shares() {
		return 0
	}
	return c.SyncWait()
}

func (e *Elector) anyWaits() bool {
	return slices.ContainsFunc(e.instances, func(i *instance) bool { return i.m.Waits() != "" })
}

func (e *Elector) beginSync() {
	s := &e.sync
	if (s.again || e.now >= s.until+syncAgainAfter) && !e.anyWaits() {
		s.until = 0
	}
	s.again = false
	if !s.enabled || e.syncWait() == 0 {
		return
	}
	if !s.pending {
		s.pending, s.since = true, e.now
		e.fitnessChanges++
	}
	s.asked = max(s.asked+1, uint64(e.now)) // a previous worker may have asked too
	e.emit(event.AskCaught{ID: s.asked})
	e.constrainAll()
}

func (e *Elector) syncDone(ev event.Caught) {
	s := &e.sync
	answered := s.pending && (ev.Off || ev.ID == s.asked)
	if !answered && (!ev.Off || !s.enabled) {
		return
	}
	s.enabled, s.pending = s.enabled && !ev.Off, false
	e.fitnessChanges++
	e.constrainAll()
}

func (e *Elector) syncTimedOut() {
	e.sync.expired = true
	for _, i := range e.instances {
		if why := i.m.Waits(); why != "" && i.decide(e, nil).Constrain.Limits.NoPreempt == "" {
			e.causes.Timer(e.now)
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPWaits, Warn: true, Detail: fmt.Sprintf(
				"stopped waiting after %v, although %s; this director may now preempt, and clients may lose "+
					"connections", e.cluster().SyncWait(), why)})
		}
	}
	e.constrainAll()
}

// beginWait records that the instance would have preempted by now.
func (i *instance) beginWait(e *Elector) {
	i.own.waitsSince = e.now
	e.sync.beginWait(e.now, e.cluster().SyncWait())
}

// waits is the condition that an owner of lower priority keeps the VIPs for now.
func (i *instance) waits(e *Elector) (c event.Condition, is bool) {
	why := i.m.Waits()
	if why == "" {
		return c, false
	}
	c = event.Condition{Kind: event.EventVRRPWaits, Subject: i.cfg.Name, Remark: true, Reported: true,
		SinceAt: i.own.waitsSince, Peer: i.m.Master().String(),
		Text: fmt.Sprintf("%v stays owner for now: %s", i.m.Master(), why)}
	if f := i.fitness(e); f.Host.Len()+f.Scripts.Len() > 0 {
		c.Todo = "clusterctl doctor on that director shows the fix"
	}
	return c, true
}

// syncDaemons is the state of lvs_sync_daemon, the kernel's connection sync by multicast.
type syncDaemons struct {
	cfg  *config.SyncDaemon // nil if there is none
	of   *instance          // whose state decides the role; with nil both roles run
	runs []ipvs.SyncDaemon  // the last SyncDaemons
}

// configureSyncDaemons applies lvs_sync_daemon, which needs at least one virtual server.
func (e *Elector) configureSyncDaemons(c *config.Config) {
	e.syncDaemons.cfg, e.syncDaemons.of = nil, nil
	if d := c.SyncDaemon(); d != nil && len(c.VirtualServers) > 0 {
		e.syncDaemons.cfg = d
		if at := slices.IndexFunc(e.instances,
			func(i *instance) bool { return i.cfg.Name == d.Inst }); at >= 0 {
			e.syncDaemons.of = e.instances[at]
		}
	}
}

// updateSyncDaemons makes the master of the instance send, and all other directors receive.
func (e *Elector) updateSyncDaemons() {
	h := &e.syncDaemons
	if h.cfg == nil && h.runs == nil {
		return
	}
	var want []ipvs.SyncDaemon
	if h.cfg != nil && !e.stopped {
		d := ipvs.SyncDaemon{Interface: h.cfg.Iface, ID: h.cfg.ID.V, MaxLen: h.cfg.MaxLen.V,
			Group: h.cfg.Group.V, Port: h.cfg.Port.V, TTL: h.cfg.TTL.V}
		roles := []ipvs.SyncRole{ipvs.SyncMaster, ipvs.SyncBackup}
		if h.of != nil {
			if !h.cfg.ID.Set {
				d.ID = h.of.cfg.VRID.V
			}
			switch h.of.m.State() {
			case vrrp.Init:
				return // a previous worker may have left the right one running
			case vrrp.Master:
				roles = roles[:1]
			default:
				roles = roles[1:]
			}
		}
		for _, r := range roles {
			d.Role = r
			want = append(want, d)
		}
	}
	if !slices.Equal(want, h.runs) {
		h.runs = want
		e.emit(event.SyncDaemons{Run: want})
	}
}
