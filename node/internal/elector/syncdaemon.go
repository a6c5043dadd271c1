package elector

import (
	"slices"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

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
