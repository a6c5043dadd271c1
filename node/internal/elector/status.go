package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/isolation"
	"quorate/node/internal/event"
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
	// Relieved says that its last transition has made it a BACKUP while it was a healthy MASTER. Rescues says
	// that it has taken over from an owner that failed clients or could not be reached.
	Relieved, Rescues bool
}

// Details lists all instances, in file order.
func (e *Elector) Details() []Detail {
	out := make([]Detail, 0, len(e.instances))
	for _, i := range e.instances {
		d := Detail{Config: i.cfg, Status: i.status(e), Counters: i.m.Counters(),
			Held: addresses(i.host.state.Wanted()), MasterDown: i.m.MasterDownInterval(),
			MasterPriority: i.m.MasterPriority(), MasterInterval: i.m.MasterInterval(),
			Changed: i.last.at, Faults: i.faults, Relieved: i.own.relieved, Rescues: i.rescues()}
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
		State: i.m.State().String(), ChangedAt: i.last.at,
		Base: i.cfg.Priority.V, Priority: int(i.m.Priority()), Source: i.source, Master: i.owner(),
		Reason: i.last.reason, Detail: i.last.detail, Cause: i.last.cause, Trigger: i.last.trigger, Preempt: !i.cfg.NoPreempt.V,
		Best: int(i.best), Lowered: i.lowered, Failing: slices.Clone(i.own.failing), Facts: i.own.facts,
		Order: i.own.override, Follows: i.follows(), PreemptBelow: i.cfg.PreemptBelow.V,
		MasterPriority: int(i.m.MasterPriority()), Leased: i.leased(),
		WaitsToPreempt: isolation.StanceOf(i.cfg).Waits, Timing: i.timing(e), Unsynced: e.unsynced[i.cfg.Name] != "",
		AdvertsSent: c.AdvertsSent, AdvertsReceived: c.AdvertsReceived, BecameMaster: c.BecameMaster,
		ReleasedMaster: c.ReleasedMaster, ZeroSent: c.PriorityZeroSent, ZeroReceived: c.PriorityZeroReceived,
		Transitions: slices.Clone(i.moves), SplitBrain: i.splitBrain.finished(e.now),
	}
	if e.can.Ask {
		s.Fitness, s.Heal = new(i.fitness(e)), e.generations.Running.Heals(i.cfg, s.Timing)
		s.Notifies = e.generations.Running.NotifiesMaster(i.cfg)
	}
	if s.Order != nil {
		s.OwnPriority = int(vrrp.Evaluate(uint8(s.Base), i.own.tracks).Priority)
	}
	if i.m.State() == vrrp.Fault { // the fault that began it may have ended
		if s.Standby = i.standby(); s.Standby != "" && i.rx.at > i.last.at {
			s.LastSender = i.rx.from
		}
		if f := i.m.Faults(); len(f) > 0 {
			s.Reason, s.Detail = f[0].Reason.String(), f[0].Detail
		}
		for _, name := range i.watched {
			if l := e.links[name]; l != nil && l.Exists && !l.up() && s.Down == "" {
				s.Down = name
			}
		}
	}
	if i.m.State() == vrrp.Master {
		s.Master = i.source
	} else if s.Peer = slices.Contains(e.cluster().Peers, s.Master); i.otherHoldsVIPs(e) {
		s.Beside = e.otherDaemon.name
	}
	if i.m.State() == vrrp.Fault { // it follows no master, but still receives adverts
		s.Peer = slices.Contains(e.cluster().Peers, i.rx.from)
	}
	if i.group != nil {
		s.Group = i.group.cfg.Name
	}
	listed := make(map[netip.Addr]bool, len(i.all)) // once, even if it is on several interfaces
	for k, v := range i.all {
		a := v.Prefix.Addr()
		if listed[a] {
			continue
		}
		listed[a] = true
		s.VIPs = append(s.VIPs, a.String())
		if at, ok := i.host.later[a]; ok && i.m.State() == vrrp.Master {
			s.Later = append(s.Later, LaterVIP{VIP: a.String(), SinceAt: at})
		}
		if k >= len(i.cfg.VIPs) {
			s.Excluded = append(s.Excluded, a.String())
		}
	}
	for r, n := range c.Rejected {
		n += i.rx.missed[vrrp.RejectReason(r)]
		if n > 0 {
			if s.Rejected == nil {
				s.Rejected = map[string]uint64{}
			}
			s.Rejected[vrrp.RejectReason(r).String()] = n
		}
	}
	return s
}

// State returns the name and state of one instance, or "". It is much cheaper than Status.
func (e *Elector) State(iface string, vrid int, ipv6 bool) (instance string, state vrrp.State) {
	for _, i := range e.instances {
		if i.cfg.VRID.V == vrid && i.cfg.Interface.V == iface && i.is6() == ipv6 {
			return i.cfg.Name, i.m.State()
		}
	}
	return "", 0
}

// InstanceStatus is what status shows of a vrrp_instance.
type InstanceStatus struct {
	Name      string        `json:"name"`
	Interface string        `json:"interface"`
	VRID      int           `json:"vrid"`
	State     string        `json:"state"` // INIT BACKUP MASTER FAULT
	Since     time.Time     `json:"since"` // of this state; stamped by the driver from ChangedAt
	ChangedAt time.Duration `json:"-"`     // instant of the last transition
	Base      int           `json:"base_priority"`
	Priority  int           `json:"priority"`                // effective
	Best      int           `json:"best_priority,omitempty"` // if everything tracked were healthy
	// what is not, and what that costs: "load exit 1 (-60)"
	Lowered string `json:"lowered,omitempty"`
	// OwnPriority is what Priority would be without Order. It is set only while there is one.
	OwnPriority int `json:"own_priority,omitempty"`
	// Follows is the "primary" script that must pass here for the instance or its sync group to be MASTER.
	Follows string `json:"follows,omitempty"`
	// Standby is the "primary" script that alone keeps the instance in FAULT, which is then normal. Such scripts
	// never count in Lowered and Failing.
	Standby string `json:"standby,omitempty"`
	// LastSender is the source of the last advert that arrived during this standby, however long ago.
	LastSender netip.Addr `json:"last_sender,omitzero"`
	// Failing names the trackers that cause FAULT or lower the priority, even during a drain.
	Failing []string        `json:"failing,omitempty"`
	Down    string          `json:"down,omitempty"`  // in FAULT, an interface of the instance that is down
	Facts   event.Facts     `json:"facts,omitzero"`  // of the last transition
	Order   *event.VIPOrder `json:"order,omitempty"` // the override in force
	Group   string          `json:"group,omitempty"` // its vrrp_sync_group
	Source  netip.Addr      `json:"source,omitzero"` // of its adverts
	MAC     string          `json:"mac,omitempty"`   // of the interface
	// the master's address until it sends priority 0; this director's own as MASTER
	Master netip.Addr `json:"master"`
	// in the latest advert of the owner that a BACKUP hears
	MasterPriority int `json:"master_priority,omitempty"`
	// the master is a router named by a "peer" line
	Peer bool `json:"peer,omitempty"`
	// WaitsToPreempt says that it has nopreempt, preempt_delay or preempt_below.
	WaitsToPreempt bool `json:"waits_to_preempt,omitempty"`
	// Leased says that "takeover quorum" applies.
	Leased bool `json:"leased,omitempty"`
	// Timing is how soon this director takes over from a silent host. Older versions report none.
	Timing config.Timing `json:"timing,omitzero"`
	// Unsynced says that a program or NAT on this host may have connections to the VIPs, which a move would break.
	Unsynced bool `json:"unsynced,omitempty"`
	// Heal says that the cluster moves the instance away from an owner that fails clients.
	Heal bool `json:"heal,omitempty"`
	// Notifies says that a takeover runs a notify script or writes to a FIFO. Only members report it.
	Notifies bool `json:"notifies,omitempty"`
	// another daemon on this host that is master while this one is not
	Beside   string     `json:"beside,omitempty"`
	VIPs     []string   `json:"vips"`
	Excluded []string   `json:"excluded,omitempty"` // the VIPs that adverts do not carry
	Later    []LaterVIP `json:"later,omitempty"`    // the VIPs that were added after the takeover
	Reason   string     `json:"reason"`
	Detail   string     `json:"detail"`
	Cause    uint64     `json:"cause,omitempty"` // of the last transition, see Entry
	Trigger  string     `json:"trigger,omitempty"`
	Preempt  bool       `json:"preempt"`
	// PreemptBelow is the value of preempt_below, if it is set.
	PreemptBelow int `json:"preempt_below,omitempty"`
	// Fitness is reported by the members of a cluster, unless they run an older release.
	Fitness *fitness.Facts `json:"fitness,omitempty"`
	// the last split brain, for an hour after its end
	SplitBrain *SplitBrain `json:"split_brain,omitempty"`
	// counters
	AdvertsSent     uint64            `json:"adverts_sent"`
	AdvertsReceived uint64            `json:"adverts_received"`
	Rejected        map[string]uint64 `json:"rejected,omitempty"` // by reason
	BecameMaster    uint64            `json:"became_master"`
	ReleasedMaster  uint64            `json:"released_master,omitempty"`
	ZeroSent        uint64            `json:"priority_zero_sent,omitempty"`
	ZeroReceived    uint64            `json:"priority_zero_received,omitempty"`
	Transitions     []Transitions     `json:"transitions,omitempty"`
}

// Transitions counts how often an instance entered a state for a reason.
type Transitions struct {
	To     string `json:"to"`
	Reason string `json:"reason"`
	Count  uint64 `json:"count"`
}

// LaterVIP is a VIP that was added to an instance that was already master.
type LaterVIP struct {
	VIP     string        `json:"vip"`
	Since   time.Time     `json:"since"` // stamped by the driver from SinceAt
	SinceAt time.Duration `json:"-"`
}
