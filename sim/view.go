package sim

import (
	"net/netip"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/sim/internal/invariant"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// worldView, daemonView and storeView are all that package invariant can reach.
type worldView struct{ w *World }

func (v worldView) Now() time.Duration                            { return v.w.Now() }
func (v worldView) After(d time.Duration, f func())               { v.w.after(d, f) }
func (v worldView) Note(host string, kind EventKind, text string) { v.w.note(host, kind, text) }
func (v worldView) Disturbed() time.Duration                      { return v.w.net.Disturbed }
func (v worldView) HostOf(mac wire.MAC) string                    { return v.w.net.HostOf(mac) }

func (v worldView) MaxDelay() (delay time.Duration) {
	for _, lan := range v.w.net.LANs {
		delay = max(delay, lan.MaxDelay())
	}
	return delay
}

type daemonView struct{ d *daemon }

func (v daemonView) Config() *config.Config               { return v.d.conf }
func (v daemonView) Generation() int64                    { return v.d.generation }
func (v daemonView) Running() bool                        { return v.d.proc != nil }
func (v daemonView) Active() bool                         { return v.d.works() }
func (v daemonView) ResumedAt() time.Duration             { return v.d.proc.woke }
func (v daemonView) DiskHas(index, term uint64) bool      { return v.d.disk.Has(index, term) }
func (v daemonView) DiskSound() bool                      { return v.d.disk.Sound() }
func (v daemonView) DiskEntry(index uint64) *raftpb.Entry { return v.d.disk.Entry(index) }

func (v daemonView) Status() []node.InstanceStatus {
	if v.d.proc == nil {
		return nil
	}
	return v.d.proc.m.Status()
}

func (v daemonView) IsMaster(iface string, vrid uint8, ipv6 bool) bool {
	_, state := v.d.proc.m.State(iface, int(vrid), ipv6)
	return state == vrrp.Master
}

func (v daemonView) MissedSuccessor(vip netip.Addr) bool {
	d := v.d
	return d.ours && d.k.HasNftables() && !d.works() && !slices.Contains(d.announced, vip)
}

func (v daemonView) Leases() (wanted, unavailable bool) {
	m := v.d.store
	return v.d.want.Number != 0, m != nil && m.leases != nil && m.leases.lost
}

func (v daemonView) Store() invariant.Store {
	if v.d.store == nil {
		return nil
	}
	return storeView{v.d.store}
}

func (v daemonView) ConnSync() (table invariant.FlowTable, group uint64) {
	f := v.d.sharing
	if f == nil {
		return nil, 0
	}
	if f.group != nil && f.group.had {
		group = f.group.Group
	}
	return f.view(), group
}

func (v daemonView) BGP() invariant.BGP {
	d := v.d
	return invariant.BGP{Offered: d.applied.Routes, DirectorUp: d.bgp.session.DirectorUp,
		RouterUp: d.bgp.session.RouterUp, BFDDown: d.bgp.session.BFD == "down", CutOff: d.bgp.cutOff,
		Stopping: d.proc != nil && d.proc.stopping, Drained: d.drained,
		Passes: func(script string) bool { return d.scripts[script].now(d.w.Now()) == 0 }}
}

type storeView struct{ m *storeMember }

func (v storeView) Keys() invariant.Keys   { return v.m.keys() }
func (v storeView) Status() cluster.Status { return v.m.Replica.Status() }
func (v storeView) Applied() uint64        { return v.m.Replica.Applied() }
func (v storeView) Paused() bool           { return v.m.Paused() }
func (v storeView) HoldsLeases() bool      { return v.m.leases != nil || v.m.keepsKey }

func (v storeView) Term() uint64 {
	term, _ := v.m.Replica.Leads()
	return term
}
