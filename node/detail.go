package node

import (
	"slices"
	"time"

	"quorate/config"
	"quorate/vrrp"
)

// Timing is the takeover timing in an InstanceStatus.
type Timing = config.Timing

// Detail is an instance with everything that keepalived's dumps show of one.
type Detail struct {
	Config         *config.Instance
	Group          string // its vrrp_sync_group, empty if none
	Status         InstanceStatus
	Counters       vrrp.Counters
	Held           []config.Address // on the host
	VMAC           string           // its virtual interface, empty without use_vmac
	Devs           []string         // of each of its addresses, virtual_ipaddress first
	MasterDown     time.Duration    // master-down interval now in force
	MasterPriority uint8            // of the owner a backup hears, else 0
	MasterInterval time.Duration    // of the owner
	Changed        time.Duration    // instant of the last transition
	Faults         []vrrp.FaultCause
}

// Details lists all instances, in file order.
func (e *Elector) Details() []Detail {
	out := make([]Detail, 0, len(e.instances))
	for _, i := range e.instances {
		d := Detail{Config: i.cfg, Status: i.status(e), Counters: i.m.Counters(),
			Held: addresses(i.host.Wanted()), MasterDown: i.m.MasterDownInterval(),
			MasterPriority: i.m.MasterPriority(), MasterInterval: i.m.MasterInterval(),
			Changed: i.changed, Faults: i.faults}
		d.VMAC = i.names.own
		for _, v := range i.all {
			dev := i.dev(v)
			if on := e.parent(dev); on != dev {
				dev += "@" + on // as ip-link(8) writes it
			}
			d.Devs = append(d.Devs, dev)
		}
		if i.group != nil {
			d.Group = i.group.cfg.Name
		}
		out = append(out, d)
	}
	return out
}

// Status returns one row per instance, in file order.
func (e *Elector) Status() []InstanceStatus {
	rows := make([]InstanceStatus, 0, len(e.instances))
	for _, i := range e.instances {
		rows = append(rows, i.status(e))
	}
	for k, i := range e.instances {
		if l := e.links[i.cfg.Interface.V]; l != nil && l.Exists {
			rows[k].MAC = MAC(l.MAC)
		}
	}
	return rows
}

func (i *instance) status(e *Elector) InstanceStatus {
	c := i.m.Counters()
	s := InstanceStatus{
		Name: i.cfg.Name, Interface: i.cfg.Interface.V, VRID: i.cfg.VRID.V,
		State: i.m.State().String(), ChangedAt: i.changed,
		Base: i.cfg.Priority.V, Priority: int(i.m.Priority()), Source: i.source, Master: i.owner(),
		Reason: i.reason, Detail: i.detail, Cause: i.cause, Trigger: i.trigger, Preempt: !i.cfg.NoPreempt.V,
		Best: int(i.best), Lowered: i.lowered, Order: i.order,
		MasterPriority: int(i.m.MasterPriority()), Leased: i.leased(e), Timing: e.running.Timing(i.cfg),
		AdvertsSent: c.AdvertsSent, AdvertsReceived: c.AdvertsReceived, BecameMaster: c.BecameMaster,
		ReleasedMaster: c.ReleasedMaster, ZeroSent: c.PriorityZeroSent, ZeroReceived: c.PriorityZeroReceived,
		Transitions: slices.Clone(i.moves), SplitBrain: i.double.finished(e.now),
	}
	if i.m.State() == vrrp.Master {
		s.Master = i.source
	} else if s.Peer = slices.Contains(e.cluster().Peers, s.Master); i.besideOwns(e) {
		s.Beside = e.shared
	}
	if i.group != nil {
		s.Group = i.group.cfg.Name
	}
	for _, v := range i.all {
		s.VIPs = append(s.VIPs, v.Prefix.Addr().String())
		if at, ok := i.later[v.Prefix.Addr()]; ok && i.m.State() == vrrp.Master {
			s.Later = append(s.Later, LaterVIP{VIP: v.Prefix.Addr().String(), SinceAt: at})
		}
	}
	for _, v := range i.cfg.ExcludedVIPs {
		s.Excluded = append(s.Excluded, v.Prefix.Addr().String())
	}
	for r, n := range c.Rejected {
		n += i.missed[vrrp.RejectReason(r)]
		if n > 0 {
			if s.Rejected == nil {
				s.Rejected = map[string]uint64{}
			}
			s.Rejected[vrrp.RejectReason(r).String()] = n
		}
	}
	return s
}

// State is that of the instance with a VRID on an interface in a family, without all that Status
// has to gather; "" without one.
func (e *Elector) State(iface string, vrid int, ipv6 bool) (instance string, state vrrp.State) {
	for _, i := range e.instances {
		if i.cfg.VRID.V == vrid && i.cfg.Interface.V == iface && i.is6() == ipv6 {
			return i.cfg.Name, i.m.State()
		}
	}
	return "", 0
}
