package sim

import (
	"slices"

	"quorate/ipvs"
	"quorate/node"
	"quorate/sim/wire"
)

// This file models lvs_sync_daemon, the kernel's own connection sync. The master daemon multicasts a connection when it
// is established or closed, and every ten seconds while it has traffic. Nothing is repeated for a director that missed it.

// runSyncDaemons starts and stops the kernel's daemons.
func (d *daemon) runSyncDaemons(a node.SyncDaemons) {
	d.syncDaemons = a.Run
	if _, sends := d.syncDaemon(ipvs.SyncMaster); sends {
		d.k.StartSync()
	} else if d.sharing == nil {
		d.k.StopSync()
	}
}

func (d *daemon) syncDaemon(role ipvs.SyncRole) (_ ipvs.SyncDaemon, runs bool) {
	at := slices.IndexFunc(d.syncDaemons, func(s ipvs.SyncDaemon) bool { return s.Role == role })
	if at < 0 || d.proc == nil {
		return ipvs.SyncDaemon{}, false
	}
	return d.syncDaemons[at], true
}

// multicastSync passes the master daemon's message to the backup daemons that it reaches.
func (d *daemon) multicastSync(entries []byte, count int) {
	master, sends := d.syncDaemon(ipvs.SyncMaster)
	segment, known := d.k.SegmentOf(master.Interface)
	if !sends || !known {
		return
	}
	for _, h := range d.w.hosts {
		backup, listens := h.d.syncDaemon(ipvs.SyncBackup)
		if h.d != d && listens && backup.ID == master.ID && d.k.Reaches(h.k.View, segment, wire.ClassRaft) {
			h.k.Inject(entries, count)
		}
	}
}
