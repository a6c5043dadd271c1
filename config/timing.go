package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Timing says how soon a backup takes over from an owner whose host has gone silent, and why.
type Timing struct {
	DeadInterval time.Duration `json:"dead_interval_ns"` // 0: VRRP's own timing
	Auto         bool          `json:"auto"`             // chosen by dead_interval auto, not by an explicit value
	Why          string        `json:"why"`              // a short phrase for people
}

// String is "fast (0.3 s)" or "VRRP".
func (t Timing) String() string {
	if t.DeadInterval == 0 {
		return "VRRP"
	}
	return "fast (" + secs(t.DeadInterval) + " s)"
}

const (
	// DeadIntervalAuto is the default of dead_interval: fast takeover where a move is harmless.
	DeadIntervalAuto = "auto"

	autoDeadInterval = 300 * time.Millisecond
	minDeadInterval  = 100 * time.Millisecond
	maxDeadInterval  = 10 * time.Second
)

// Timing returns the takeover timing of an instance. Parse computes it, with the same result
// whether or not the virtual servers are kept (Options.NoServices, Options.Outline).
func (c *Config) Timing(i *Instance) Timing {
	if t, ok := c.timings[i.Name]; ok {
		return t
	}
	return Timing{Auto: true, Why: "not in a cluster"}
}

// setDeadInterval reads auto, 0 or SECONDS, followed by any number of instance names.
func setDeadInterval(c *ctx, s *stmt) {
	w, ok := c.arg(s, 1, "time in seconds, or auto")
	if !ok {
		return
	}
	line := ForInstances{Value: w.text, Names: texts(s.words[2:]), Pos: w.pos}
	var explicit Value[time.Duration]
	if w.text != DeadIntervalAuto {
		d, err := seconds(w.text, 3, 0, maxDeadInterval)
		if err == nil && d > 0 && d < minDeadInterval {
			err = errors.New("is shorter than 0.1 s")
		}
		if err != nil {
			c.bad(w, s.keyword(), "write \"auto\", a number of seconds from 0.1 to 10, or 0 for standard "+
				"VRRP timing", err)
			return
		}
		line.Value, explicit = secs(d), Value[time.Duration]{V: d, Set: true, Pos: w.pos}
	}
	k := &c.cfg.Cluster
	k.DeadIntervals = append(k.DeadIntervals, line)
	if len(line.Names) == 0 {
		k.DeadInterval = explicit
	}
}

// explicitInterval returns the number that dead_interval gives an instance. It is not Set for auto.
func (c *Cluster) explicitInterval(instance string) Value[time.Duration] {
	line := lineFor(c.DeadIntervals, instance)
	if line == nil || line.Value == DeadIntervalAuto {
		return Value[time.Duration]{}
	}
	d, _ := seconds(line.Value, 3, 0, maxDeadInterval) // validated by setDeadInterval
	return Value[time.Duration]{V: d, Set: true, Pos: line.Pos}
}

// moveUnit is a set of instances that move together: a sync group, or a single instance.
type moveUnit struct {
	group   *SyncGroup // nil for a single instance
	members []*Instance
}

func (c *Config) moveUnits() []moveUnit {
	single := make(map[string]*Instance, len(c.Instances))
	for _, i := range c.Instances {
		single[i.Name] = i
	}
	var units []moveUnit
	for _, g := range c.SyncGroups {
		u := moveUnit{group: g}
		for _, m := range g.Members {
			if i := single[m.V]; i != nil {
				u.members = append(u.members, i)
				delete(single, m.V)
			}
		}
		units = append(units, u)
	}
	for k, i := range c.Instances {
		if single[i.Name] != nil {
			units = append(units, moveUnit{members: c.Instances[k : k+1]})
		}
	}
	return units
}

// chooseTimings computes the timing of every instance. It needs their defaults and sync groups.
func (c *ctx) chooseTimings() {
	if len(c.cfg.Instances) == 0 {
		return
	}
	uses := c.vipUses()
	c.cfg.servers = c.uses.sample
	c.cfg.timings = make(map[string]Timing, len(c.cfg.Instances))
	for _, u := range c.cfg.moveUnits() {
		auto := Timing{DeadInterval: autoDeadInterval, Auto: true, Why: "virtual servers with connection sync"}
		if why := c.obstacle(u, uses); why != "" {
			auto = Timing{Auto: true, Why: why}
		}
		for _, i := range u.members {
			t := auto
			if d := c.cfg.Cluster.explicitInterval(i.Name); d.Set {
				t = c.explicitTiming(i, d.V)
			}
			t.Why = strings.Clone(t.Why) // see detach.go
			c.cfg.timings[strings.Clone(i.Name)] = t
		}
		c.checkTiming(u)
	}
}

const peerObstacle = "a peer router waits for missed adverts"

func (c *ctx) explicitTiming(i *Instance, d time.Duration) Timing {
	setting := "dead_interval " + secs(d)
	switch {
	case d == 0:
		return Timing{Why: setting + " is set"}
	case len(c.cfg.Cluster.Peers) > 0:
		return Timing{Why: peerObstacle}
	case d >= i.missedAdverts()+i.skew():
		return Timing{Why: setting + " is no faster than VRRP"}
	}
	return Timing{DeadInterval: d, Why: setting + " is set"}
}

// missedAdverts is the part of the master-down interval that all directors have in common.
func (i *Instance) missedAdverts() time.Duration {
	return time.Duration(i.DownTimerAdverts.V) * i.AdvertInt.V
}

// skew is Skew_Time at the configured priority (RFC 3768 and RFC 9568, section 6.1).
func (i *Instance) skew() time.Duration {
	unit := time.Second
	if i.Version.V == 3 {
		unit = i.AdvertInt.V
	}
	return time.Duration(256-i.Priority.V) * unit / 256
}

// obstacle returns why dead_interval auto leaves a unit at VRRP's timing, or "" if a move is
// harmless.
func (c *ctx) obstacle(u moveUnit, uses vipUses) string {
	cfg := c.cfg
	if len(cfg.Cluster.Peers) > 0 {
		return peerObstacle
	}
	if why := uses.obstacle(u); why != "" {
		return why
	}
	for _, i := range u.members {
		why := cfg.instanceObstacle(i)
		if why != "" && len(u.members) > 1 {
			why += " (" + i.Name + " in sync group " + u.group.Name + ")"
		}
		if why != "" {
			return why
		}
	}
	switch g := u.group; {
	case g != nil && cmp.Or(g.NotifyMaster, g.NotifyBackup, g.NotifyFault, g.NotifyStop, g.Notify) != nil:
		return "sync group " + g.Name + " has a notify script"
	case cfg.Global.NotifyFifo.Path.V != "":
		return "notify_fifo is set"
	case cfg.Global.VRRPNotifyFifo.Path.V != "":
		return "vrrp_notify_fifo is set"
	case !cfg.Cluster.Shares():
		return "connection sync is off (flows off)"
	case cfg.SyncDaemon() != nil:
		return "lvs_sync_daemon replaces the cluster's connection sync"
	case c.facts.mixed != Pos{}:
		return "connection sync is off (mixed address families)"
	}
	return ""
}

func (c *Config) instanceObstacle(i *Instance) string {
	switch d := c.Cluster.explicitInterval(i.Name); {
	case cmp.Or(i.NotifyMaster, i.NotifyBackup, i.NotifyFault, i.NotifyStop, i.Notify, i.NotifyDeleted,
		i.NotifyMasterRxLowerPri) != nil:
		return "a notify script is set"
	case i.NoPreempt.V:
		return "nopreempt is set"
	case c.Cluster.Leases(i.Name):
		return "takeover quorum is set"
	case i.missedAdverts() <= autoDeadInterval:
		return fmt.Sprintf("advert_int %s is already fast enough", secs(i.AdvertInt.V))
	case d.Set && d.V != autoDeadInterval:
		return "dead_interval " + secs(d.V) + " is set"
	}
	return ""
}

// checkTiming reports explicit intervals that are risky, or that split a sync group.
func (c *ctx) checkTiming(u moveUnit) {
	const keyword = "dead_interval"
	for _, i := range u.members {
		t := c.cfg.Timing(i)
		if t.Auto || t.DeadInterval == 0 {
			continue
		}
		if k := slices.IndexFunc(u.members, func(m *Instance) bool {
			return c.cfg.Timing(m).DeadInterval != t.DeadInterval
		}); k >= 0 {
			c.warnf(c.cfg.Cluster.explicitInterval(i.Name).Pos, "group-timing", keyword,
				"give all instances of the sync group the same dead_interval",
				"sync group %s moves as a whole, but the takeover timing is %v for %s and %v for %s",
				u.group.Name, t, i.Name, c.cfg.Timing(u.members[k]), u.members[k].Name)
			break
		}
	}
	c.adviseLowerPriority(u)
}

// adviseLowerPriority recommends notify_master_rx_lower_pri. With fast takeover a short pause can
// make a backup run notify_master and yield again, and the owner never left MASTER, so only this
// script can undo what the backup did.
func (c *ctx) adviseLowerPriority(u moveUnit) {
	covered := slices.ContainsFunc(u.members, func(i *Instance) bool { return i.NotifyMasterRxLowerPri != nil })
	for _, i := range u.members {
		if t := c.cfg.Timing(i); t.Auto || t.DeadInterval == 0 || i.NotifyMasterRxLowerPri != nil {
			continue
		}
		script := i.NotifyMaster
		if script == nil && u.group != nil && !covered {
			script, covered = u.group.NotifyMaster, true
		}
		if script != nil {
			c.warnf(script.Pos, "notify-fast-takeover", "notify_master",
				"add notify_master_rx_lower_pri with the same command to vrrp_instance "+i.Name,
				"%s: in a cluster with dead_interval %s, a short stall can make a backup take over "+
					"briefly and run notify_master; the owner does not rerun notify_master afterwards, "+
					"so the backup's changes stay in effect",
				i.Name, secs(c.cfg.Timing(i).DeadInterval))
		}
	}
}
