package vrrpworker

import (
	"fmt"
	"maps"
	"slices"

	"quorate/internal/program/control"
	"quorate/node"
	"quorate/node/host/internal/verdicts"
	"quorate/node/host/keepalived"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
)

// Act performs one action.
func (w *worker) Act(a node.Action) {
	switch a := a.(type) {
	case node.Listen:
		i := w.iface(a.Interface)
		for _, kind := range i.listen {
			if !slices.Contains(a.Sockets, kind) {
				w.report.Clear(socketKey(kind, a.Interface))
			}
		}
		if a.Close {
			w.report.Clear("adverts on " + a.Interface)
			w.report.Clear("monitor on " + a.Interface)
		}
		i.listen = a.Sockets
		w.syncSockets(i)
	case node.WatchOwners:
		w.lookout.Watch(a)
	case node.SyncDaemons:
		w.sync.Set(a.Run)
	case node.Watch:
		w.links.Sources(a.Interface, a.Sources)
		w.links.Watch(a.Interface)
	case node.SendAdvert:
		w.send(a)
	case node.Outbid:
		if monitor := w.iface(a.Interface).monitor; monitor != nil {
			_ = monitor.Send(a.MAC, a.Packet) // the next one is due soon
		}
	case node.Change:
		w.change(a.Op)
	case node.VMACs:
		w.setVMACs(a.List)
	case node.Refuse:
		w.install.Refuse(a.Addrs)
	case node.Fence:
		w.fence.SetLeases(a)
	case node.ArmFence:
		w.fence.Arm(a)
		w.loop.ExpectGarbage() // the nftables transaction leaves about 1 MB
	case node.Heartbeat:
		w.fence.Heartbeat()
	case node.RefreshHeard:
		if monitor := w.iface(a.Interface).monitor; monitor != nil {
			monitor.Again()
		}
	case node.SendARP:
		w.sendFrame(w.install.Announce, a.Interface, a.Addr)
	case node.SuppressResets:
		w.suppressResets(a)
	case node.Remember:
		if w.checkpoint != nil {
			w.checkpoint.MarkDirty()
		}
	case node.RememberLeases:
		if w.checkpoint != nil {
			w.report.SetError("checkpoint of leases", w.checkpoint.SaveLeases(a.Holding))
		}
	case node.RunScript:
		w.notifiers.Scripts.Track(a)
	case node.WatchTrackers:
		w.follow(a)
	case node.ScriptVerdicts:
		verdicts.Publish(w.verdicts, a.List)
	case node.Notify:
		w.notices = append(w.notices, a)
	case node.AskCaught:
		if w.cfg.Clustered() { // if it is lost, it is repeated when the cluster worker restarts
			_ = w.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindCaught, Worker: w.cfg.Name,
				ID: a.ID})
		}
	case node.PeerQuery:
		w.peers.pending = append(w.peers.pending, a)
	case node.WantLeases:
		w.peers.want = a.Want
		w.peers.requestLeases()
	case node.AskNeighbour:
		w.askNeighbour(a)
	case node.AskGateway:
		w.askGateway(a)
	case node.AskSegment:
		w.sendFrame(w.install.Seek, a.Interface, a.Addr)
	default:
		w.report.SetCondition(fmt.Sprintf("action %T", a), node.Condition{Todo: "report this as a bug",
			Text: fmt.Sprintf("internal error: the vrrp worker ignored an unknown action (%T)", a)})
	}
}

// Input handles a result from a background goroutine.
func (w *worker) Input(v any) {
	switch v := v.(type) {
	case rtnetlink.VMACResult:
		w.vmacDone(v)
	case rtnetlink.ReportsResult:
		w.reportsChanged(v)
	case rtnetlink.LinkNews:
		w.linkChanged(v)
	case rtnetlink.PathsChanged:
		w.pathsChanged()
	case proc.Others:
		w.others = v
		if w.related = w.related && v != ""; v == "" {
			w.loop.Step(node.Shared{})
		}
		w.tellOthers(w.loop.Step, w.loop.Current())
		for _, name := range slices.Sorted(maps.Keys(w.ifaces)) {
			w.syncTap(w.ifaces[name])
		}
		w.loop.StatusChanged()
	case rtnetlink.ChangeResult:
		w.changeDone(v)
	case rtnetlink.FirewallResult:
		w.report.SetError("firewall", v.Err)
		if v.Gone {
			w.report.Event(node.Entry{Event: node.EventVRRPRepair, Warn: true, Repaired: "firewall",
				Detail: "the firewall table " +
					v.Table + " was removed by another program and has been restored"})
		}
	case rtnetlink.AnnounceResult:
		if v.Err == nil || w.iface(v.Dev).state.Link.Up { // a link that is down is reported elsewhere
			w.report.SetError("announcements on "+v.Dev, v.Err)
		}
	case readable:
		w.poller.Read(v, w.receive)
	case control.Question:
		w.answerPeer(v)
	case rtnetlink.MemoryResult:
		w.report.SetError("checkpoint of held VIPs", v.Err)
	}
}

// AfterStep finishes the work that a step has batched.
func (w *worker) AfterStep() {
	if n := w.machine.OwnerChanges(); n != w.ownerChanges {
		w.ownerChanges = n
		w.loop.StatusChanged()
	}
	w.peers.flush()
	w.fence.Sync()
	if ev, ok := w.fence.Changed(); ok {
		w.loop.Step(ev)
	}
	if w.checkpoint != nil {
		if held, ok := w.checkpoint.Update(w.machine); ok {
			w.install.Remember(held)
		}
	}
	if len(w.notices) > 0 { // as under keepalived, a script finds the addresses and routes of the new state
		w.install.AfterQueued(w.notifiers.Hold(w.notices))
		w.notices = nil
	}
	if w.standings.outdated {
		w.readStandings()
	}
	for len(w.notListening) > 0 {
		ev := w.notListening[0]
		w.notListening = w.notListening[1:]
		w.loop.Step(ev)
	}
	for _, ev := range w.sending.Events() {
		w.loop.Step(ev)
	}
}

// Reported sends SNMP traps. After a takeover it resets the monitors, so that another master is
// reported at once.
func (w *worker) Reported(en node.Entry) {
	if w.loop.Current() != nil {
		w.snmp.Trap(&w.loop.Current().Global, keepalived.VRRPTrap(w.loop.Current(), en))
	}
	w.standings.touch()
	if en.Event != node.EventVRRPMaster {
		return
	}
	for _, i := range w.ifaces {
		if i.monitor != nil {
			i.monitor.Again()
		}
	}
}
