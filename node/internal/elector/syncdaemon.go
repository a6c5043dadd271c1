package elector

import (
	"slices"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// handover is lvs_sync_daemon: the kernels of a group hand over connections by multicast.
type handover struct {
	cfg  *config.SyncDaemon // nil: none
	of   *instance          // whose state decides on the role; nil: both run
	runs []ipvs.SyncDaemon  // as last said
}

// configureHandover takes lvs_sync_daemon of a new configuration. Without services there is nothing
// to hand over.
func (e *Elector) configureHandover(c *config.Config) {
	e.handover.cfg, e.handover.of = nil, nil
	if d := c.SyncDaemon(); d != nil && len(c.VirtualServers) > 0 {
		e.handover.cfg = d
		if at := slices.IndexFunc(e.instances,
			func(i *instance) bool { return i.cfg.Name == d.Inst }); at >= 0 {
			e.handover.of = e.instances[at]
		}
	}
}

// handOver brings the sync daemons in line with the state of the instance: the owner of the address
// sends, all others receive.
func (e *Elector) handOver() {
	h := &e.handover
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
				return // a worker before this one may have left the right one running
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
