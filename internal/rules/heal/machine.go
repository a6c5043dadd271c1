package heal

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/internal/rules/serving"
	"quorate/node"
	"quorate/node/directors"
	"quorate/vrrp"
)

const (
	// The directors ask each other every quickPace for the first quickFor of an alarm, and then every slowPace.
	quickPace, quickFor, slowPace = 400 * time.Millisecond, 30 * time.Second, 2 * time.Second
	// alarmLife outlasts the retransmissions on a lossy link.
	alarmLife = 10 * time.Second
	// reportLife is for how long another director's status counts, from the request. Its evidence expires sooner.
	reportLife = 15 * time.Second
	// undoneFor is how long after an operator's failover nothing is moved, so that the election can undo it first.
	undoneFor = 10 * time.Second
	// writeEvery leaves time for a write to come back from the store.
	writeEvery = time.Second
)

// Machine is one director's part in healing. The zero value is ready for use.
type Machine struct {
	now     time.Duration
	own     Heard
	members []string
	peers   map[string]Heard // those that count, see reportLife
	units   map[string]*unit // by the name of the first instance
	orders  []node.VIPOrder  // as they are to be after this Look
	changed bool             // they differ from the stored ones

	alarmSince, alarmUntil time.Duration
	raises                 bool // this Look has found a reason
	askAt, writeAt         time.Duration
	busy                   bool // a unit needs a Look every slowPace

	tests   testQueue
	actions []Action
}

// unit is an instance, or the instances of a sync group.
type unit struct {
	instances   []node.InstanceStatus // on this director
	seen        bool                  // by an earlier Look
	unfitAt     time.Duration         // when this director last had a finding about its host, or 0
	wasSynced   bool                  // its connections have been confirmed since then, and since its last FAULT
	contrast    selfTest              // for the owner's fault
	confirmedAt time.Duration         // when the evidence and that test last became enough, or 0
	lossUntil   time.Duration         // see awaitLossyOwner
	freeAt      time.Duration         // see undoneFor
	pause       pause
	moved       aftermath
	delivery    backoff
}

func (u *unit) name() string { return u.instances[0].Name }

func (u *unit) heals() bool {
	return !slices.ContainsFunc(u.instances, func(in node.InstanceStatus) bool { return !in.Heal })
}

func (u *unit) isIn(state vrrp.State) bool {
	return !slices.ContainsFunc(u.instances, func(in node.InstanceStatus) bool { return in.State != state.String() })
}

func (u *unit) has(instance string) bool {
	return slices.ContainsFunc(u.instances, func(in node.InstanceStatus) bool { return in.Name == instance })
}

// Step takes one event.
func (m *Machine) Step(now time.Duration, ev Event) {
	if m.now = now; m.peers == nil {
		m.peers, m.units = map[string]Heard{}, map[string]*unit{}
	}
	switch ev := ev.(type) {
	case Look:
		m.look(ev)
	case Heard:
		m.peers[ev.Name] = ev
	case Alarm:
		m.alarm()
	case Tested:
		m.tests.record(now, ev.Verdicts)
	}
}

// Ready returns what to do now, and forgets it.
func (m *Machine) Ready() []Action {
	a := m.actions
	m.actions = nil
	return a
}

// Deadline returns when a Look is wanted at the latest. One must also follow each new status of a worker.
func (m *Machine) Deadline() (time.Duration, bool) {
	if m.now < m.alarmUntil {
		return m.askAt, true
	}
	return m.now + slowPace, m.busy
}

func (m *Machine) alarm() {
	if m.now >= m.alarmUntil {
		m.alarmSince = m.now
	}
	m.alarmUntil = m.now + alarmLife
}

func (m *Machine) look(l Look) {
	m.own, m.members, m.orders = Heard{l.Own, m.now}, l.Members, l.Orders
	m.changed, m.raises, m.busy = false, false, false
	maps.DeleteFunc(m.peers, func(name string, h Heard) bool {
		return m.now-h.AskedAt > reportLife || !slices.Contains(l.Members, name)
	})
	for _, u := range m.updateUnits() {
		m.lookAt(u)
		u.seen = true
	}
	if m.changed && m.now >= m.writeAt {
		adds := len(m.orders) > len(l.Orders) && slices.EqualFunc(m.orders[:len(l.Orders)], l.Orders, node.VIPOrder.Same)
		m.writeAt = m.now + writeEvery
		m.actions = append(m.actions, Write{Old: l.Orders, New: m.orders, Urgent: adds && len(m.peers) == len(m.members)})
	}
	if list := m.tests.start(); len(list) > 0 {
		m.actions = append(m.actions, Test{list})
	}
	if m.raises {
		m.alarm()
	}
	if m.now < m.alarmUntil && m.now >= m.askAt {
		if m.askAt = m.now + slowPace; m.now-m.alarmSince < quickFor {
			m.askAt = m.now + quickPace
		}
		if m.actions = append(m.actions, Ask{}); m.raises {
			m.actions = append(m.actions, Raise{})
		}
	}
}

// updateUnits returns the units of this director. While a worker restarts or reloads there are none, and their
// state is kept.
func (m *Machine) updateUnits() (list []*unit) {
	if m.own.Generation == 0 {
		return nil
	}
	own, kept := m.own.status(), map[string]*unit{}
	for _, in := range own.Instances {
		group := own.Group(in)
		if in.Fitness == nil || group[0].Name != in.Name {
			continue
		}
		u := m.units[in.Name]
		if u == nil {
			u = &unit{}
		}
		u.instances, kept[in.Name], list = group, u, append(list, u)
	}
	m.units = kept
	return list
}

func (m *Machine) lookAt(u *unit) {
	impaired := u.instances[0].Fitness.Host.Len() > 0
	if impaired || u.instances[0].Fitness.Ports.Len() > 0 {
		u.unfitAt = m.now
	}
	confirmed := u.instances[0].Fitness.Sync == fitness.Confirmed
	u.wasSynced = (u.wasSynced || confirmed) && !impaired && !u.isIn(vrrp.Fault)
	order, automatic := m.orderFor(u)
	if automatic {
		m.noteMove(u, order)
	}
	m.sharePause(u)
	if order.Node != "" && !automatic {
		u.freeAt = m.now + undoneFor
	}
	free := m.now >= u.freeAt
	m.busy = m.busy || !free
	switch {
	case u.isIn(vrrp.Master) && u.heals():
		own := u.instances[0].Fitness
		m.raises = m.raises || (fitness.HasFinding(own) || own.Suspect != "") && free
		m.repairDelivery(u)
	case u.isIn(vrrp.Backup):
		replaced := automatic && order.Replaces == m.own.Name && !isReturn(order)
		if replaced && m.followMove(u, order) {
			return
		}
		if u.heals() {
			m.raises = m.raises || m.suspect(u).Result != ""
		}
		if u.heals() && free && m.takeOver(u, replaced) {
			return
		}
	}
	u.contrast.reset()
	u.confirmedAt = 0
}

// orderFor returns the failover of a unit, or the zero value.
func (m *Machine) orderFor(u *unit) (o node.VIPOrder, automatic bool) {
	if at := slices.IndexFunc(m.orders, func(o node.VIPOrder) bool { return u.has(o.Instance) }); at >= 0 {
		o = m.orders[at]
	}
	return o, o.Kind() == node.OverrideHealing
}

// others returns the current reports of the other directors, in the order of the members.
func (m *Machine) others() (list []Heard) {
	for _, name := range m.members {
		if h, is := m.peers[name]; is && h.Generation != 0 {
			list = append(list, h)
		}
	}
	return list
}

// all returns the cluster for planning a move.
func (m *Machine) all() directors.All {
	d := directors.All{List: []directors.One{m.own.One}, Orders: m.orders}
	for _, name := range m.members {
		if h, is := m.peers[name]; is {
			d.List = append(d.List, h.One)
		} else {
			d.List = append(d.List, directors.One{Name: name, Unreached: true})
		}
	}
	return d
}

// owner returns the report of a unit's owner, if it runs this director's generation and a release that can heal.
func (m *Machine) owner(u *unit) (_ Heard, known bool) {
	for _, h := range m.others() {
		in := h.status().Instance(u.name())
		if in != nil && in.State == vrrp.Master.String() {
			return h, in.Fitness != nil && h.Generation == m.own.Generation
		}
	}
	return Heard{}, false
}

func (h Heard) status() forecast.Director {
	return forecast.Director{Name: h.Name, Instances: h.Instances, Trackers: h.Trackers, Local: h.Local}
}

func (h Heard) clients(service netip.AddrPort) fitness.ClientState {
	return serving.Owner{Probes: h.Probes, Conditions: h.Conditions}.Clients(service)
}

// instant converts a time in the report to this machine's clock. The result is never later than the truth.
func (h Heard) instant(t time.Time) time.Duration {
	const longAgo = 24 * time.Hour
	age := h.Time.Sub(t)
	if age < -time.Second { // its clock was set
		age = longAgo
	}
	return h.AskedAt - min(max(age, 0), longAgo)
}
