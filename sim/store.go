package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/holder"
	"quorate/cluster/replica"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/node"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/store"
	"quorate/sim/wire"
)

// storeMember is a director's part of the replicated store.
type storeMember struct {
	keepsKey bool // it renews the lease of a put
	*store.Member
	d        *daemon
	led      uint64 // the last term in which it was leader
	leads    bool
	full     bool // a write is waiting for free space
	follower *rollout.Follower
	keeper   *rollout.Keeper
	keeps    time.Duration // its deadline
	active   int64         // revision of KeyActive that it has looked at
	leases   *leaseholder  // nil: none are wanted
	keysAt   int64         // the same of KeyAdvertKeys
}

// form makes the cluster: every director that runs our program is a voter from the beginning, and
// the first that is up calls the first election at once, as the director does on which a cluster is
// made.
func (w *World) form() {
	if w.members != nil {
		return
	}
	w.history.StoreFormed()
	var views []*invariant.Host
	var list []cluster.Member
	for _, h := range w.hosts {
		if d := h.d; d.ours {
			views = append(views, d.view)
			w.members = append(w.members, d)
			list = append(list, d.member())
		}
	}
	model := cluster.NewMachine()
	w.firstKeys(model)
	w.check.Formed(views, model)
	begin := emptyStore()
	keys := w.firstKeys(begin.(*cluster.Keyspace).Machine)
	first, err := replica.First(w.opt.Seed|1, list, begin)
	if err != nil {
		panic("sim: " + err.Error()) // names and addresses
	}
	for _, d := range w.members {
		d.disk, d.keys = store.NewDisk(wire.NewStream(w.opt.Seed, "disk/"+d.Name), first), keys
		d.k.OpenClusterPort()
	}
	for _, d := range w.members {
		d.tellMembers()
		d.feed(d.keys)
	}
	var caller *storeMember
	for _, d := range w.members {
		if d.k.On() && (d.proc != nil || !d.ran) {
			d.openStore()
			if caller == nil && !d.store.Paused() {
				caller = d.store
			}
		}
	}
	if caller != nil {
		caller.Feed(replica.Elect{})
	}
}

// member is the daemon's entry in the store's roster.
func (d *daemon) member() cluster.Member {
	return cluster.Member{ID: uint64(slices.Index(d.w.members, d) + 1), Name: d.Name,
		Address: fmt.Sprintf("%v:%d", d.k.NICs()[0].Base.Addr(), wire.PortRaft)}
}

// openStore starts the host's member from its disk.
func (d *daemon) openStore() {
	if d.disk == nil || d.store != nil {
		return
	}
	d.stores++
	m := &storeMember{d: d, follower: rollout.NewFollower(d.Name, d.saved)}
	m.keeper = rollout.NewKeeper(d.Name, time.Unix(0, 0).UTC(), m)
	m.follower.Follow(m)
	chance := wire.NewStream(d.w.opt.Seed, fmt.Sprintf("election/%s/%d", d.Name, d.stores))
	from := d.disk.State
	from.Entries = slices.Clone(from.Entries)
	var err error
	self := d.member()
	m.Member, err = store.NewMember(d.w.sched, d.k, m, store.Config{Size: len(d.w.members), Seed: chance,
		Replica: replica.Config{Self: self, Start: d.stores<<8 | self.ID, Machine: emptyStore,
			SnapshotEvery: 10, KeepEntries: 5, // so that short runs see snapshots
		}}, from)
	if err == nil {
		d.store = m
		d.w.history.SetStoreState(d.Name, "")
		err = m.Start()
	}
	if err != nil {
		d.w.check.StoreViolation("the store on %s failed to start from its data on disk: %v", d.Name, err)
		d.storeFailed(err)
	}
}

// emptyStore is what the members agree on, before they have.
func emptyStore() cluster.StateMachine { return cluster.NewKeyspace(cluster.HistoryLimit{}, nil) }

// keys is what the member has applied.
func (m *storeMember) keys() *cluster.Machine { return m.Replica.State().(*cluster.Keyspace).Machine }

// endStore ends the member without a word.
func (d *daemon) endStore() {
	if d.store != nil && d.store.leads {
		d.w.history.SetTerm(d.Name, 0)
	}
	if d.disk != nil {
		d.disk.Crash()
	}
	if d.store != nil {
		d.store.End()
	}
	d.store = nil
}

// storeFailed ends a member that cannot go on. VRRP does.
func (d *daemon) storeFailed(err error) {
	d.endStore()
	d.w.note(d.Name, EventStore, "store has failed: "+err.Error())
	d.w.history.SetStoreState(d.Name, "store failed: "+err.Error())
}

func (m *storeMember) Act(a replica.Action) {
	w := m.d.w
	switch a := a.(type) {
	case replica.Save:
		if a.Snapshot != nil {
			w.check.Applied(m.d.view) // as long as the disk has the entries
		}
		m.saveLog(a)
	case replica.Keep:
		m.saveState(a.Whole())
	case replica.Applied:
		if a.Snapshot {
			w.saw("member catch-up from a snapshot")
		}
		w.check.Applied(m.d.view)
		if kv, _ := m.keys().Get(cluster.KeyActive); kv.ModRev != m.active {
			m.active = kv.ModRev
			m.follow(rollout.Changed{})
			m.keep(rollout.Changed{})
		}
		if kv, _ := m.keys().Get(cluster.KeyAdvertKeys); kv.ModRev != m.keysAt {
			if m.keysAt = kv.ModRev; m.keysAt > 1 { // else they are the first ones
				w.after(m.d.disk.Chance.Between(wire.Range{Max: activateWithin}), m.takeKeys)
			}
		}
		if m.leases != nil && m.keys().Rev() != m.leases.seen {
			w.after(0, func() { m.d.lease(holder.Tick{}) })
		}
		if f := m.d.sharing; f != nil {
			if kv, _ := m.keys().Get(flows.KeyGroup); kv.ModRev != f.seen {
				f.seen = kv.ModRev
				w.after(0, f.form)
			}
		}
	case replica.Stop:
		if a.Err == nil {
			a.Err = errors.New("closed")
		} else {
			// nothing here may remove a member or spoil its log
			w.check.StoreViolation("the store on %s stopped unexpectedly: %v", m.d.Name, a.Err)
		}
		m.d.storeFailed(a.Err)
	}
}

// saveLog writes to the log. Like raftstore, it waits for free space on a full disk while the member keeps
// running.
func (m *storeMember) saveLog(s replica.Save) {
	took, err := m.d.disk.Write(s)
	if err != nil && !m.full {
		m.d.w.note(m.d.Name, EventStore, "store rejects writes: "+err.Error())
		m.d.w.saw("store failure on a full disk")
		m.d.w.history.SetStoreState(m.d.Name, "store rejects writes: "+err.Error())
	} else if err == nil && m.full {
		m.d.w.history.SetStoreState(m.d.Name, "")
	}
	if m.full = err != nil; m.full {
		took = time.Second
	}
	m.d.w.after(took, func() {
		switch {
		case m.d.store != m:
		case err != nil:
			m.saveLog(s)
		default:
			m.d.disk.Sync()
			m.Saved()
		}
	})
}

// saveState has the disk keep the state. When that is full it is tried again.
func (m *storeMember) saveState(s *raftpb.Snapshot) {
	disk := m.d.disk
	m.d.w.after(disk.Chance.Between(disk.Latency), func() {
		switch {
		case m.d.store != m:
		case disk.Full:
			m.d.w.after(time.Second, func() { m.saveState(s) })
		default:
			m.d.w.check.Applied(m.d.view) // as long as the disk has the entries
			disk.SaveSnapshot(s)
			m.Feed(replica.Kept{})
		}
	})
}

func (m *storeMember) Electing() bool {
	n := 0
	for _, d := range m.d.w.members {
		if d == m.d || d.store != nil && m.d.k.Linked(d.k.View) {
			n++
		}
	}
	return 2*n > len(m.d.w.members)
}

// propose submits a command whose result is an R.
func propose[R any](m *storeMember, c cluster.Command, done func(R, error)) {
	m.Ask(func(id cluster.RequestID) replica.Event {
		c.ID = id
		return replica.Propose{ID: id, Data: c.Encode()}
	}, func(a replica.Answer) {
		res, _ := a.Result.(R)
		done(res, a.Err)
	})
}

// txn asks for a transaction.
func (m *storeMember) txn(t cluster.Txn, done func(cluster.TxnResult, error)) {
	propose(m, cluster.Command{Txn: t}, done)
}

// repair makes a disk good again and opens a store that has failed.
func (d *daemon) repair() {
	d.disk.Repair()
	if d.store == nil && d.k.On() && (d.proc != nil || !d.ran) {
		d.openStore()
	}
}

// lease asks for a change of a lease.
func (m *storeMember) lease(l cluster.LeaseChange, done func(cluster.LeaseID, error)) {
	propose(m, cluster.Command{Lease: l}, done)
}

// ran notes the generation that a director runs.
func (w *World) ran(d *daemon) {
	if w.members == nil {
		return
	}
	n := d.generation
	if d.proc == nil {
		n = 0
	}
	w.history.SetGeneration(d.Name, n)
}

// keep hands an event to the machine that ends trials of which nothing more is heard.
func (m *storeMember) keep(ev rollout.Event) {
	m.keeper.Step(m.d.k.Mono(), ev, m.Replica.Status().Leader == m.ID)
	for _, a := range m.keeper.Ready() {
		switch a := a.(type) {
		case rollout.Commit:
			m.txn(a.Txn, func(cluster.TxnResult, error) {})
		case rollout.GoingBack:
			m.d.w.note(m.d.Name, EventStore, a.Generation.Message)
		}
	}
	if at, on := m.keeper.Deadline(); on && at != m.keeps {
		m.keeps = at
		m.d.w.after(max(m.d.k.When(at)-m.d.w.Now(), 0), func() {
			if m.d.store == m && m.keeps == at {
				m.keeps = 0 // the clock may have slowed down meanwhile
				m.keep(rollout.Tick{})
			}
		})
	}
}

func (m *storeMember) Paused() bool { return m.d.proc != nil && m.d.proc.paused }

func (m *storeMember) Peer(id uint64) *kernel.Kernel { return m.d.w.members[id-1].k }

// Idle checks that the members are current, and records a change of leadership.
func (m *storeMember) Idle() {
	w := m.d.w
	w.check.StoreWorked()
	term, leads := m.Replica.Leads()
	if m.leads && !leads {
		w.history.SetTerm(m.d.Name, 0)
	}
	if m.leads = leads; !leads || term == m.led {
		return
	}
	m.led = term
	w.history.SetTerm(m.d.Name, term)
	w.check.Elected(m.d.view, term)
	w.note(m.d.Name, EventStore, fmt.Sprintf("is the raft leader in term %d", term))
	if term != 2 { // the term of the first election
		w.saw("change of store leader")
	}
}

// LocalRange is what this member has applied.
func (m *storeMember) LocalRange(prefix string) ([]cluster.KV, int64) {
	return m.keys().Range(prefix), m.keys().Rev()
}

// follow hands an event to the machine that brings generations to this director.
func (m *storeMember) follow(ev rollout.Event) {
	m.follower.Step(m.d.k.Mono(), ev)
	for _, a := range m.follower.Ready() {
		m.carryOut(a)
	}
	if at, ok := m.follower.Deadline(); ok {
		m.d.w.after(max(at-m.d.k.Mono(), 0), func() {
			if m.d.store == m {
				m.follow(rollout.Tick{})
			}
		})
	}
}

func (m *storeMember) carryOut(a rollout.Action) {
	d := m.d
	switch a := a.(type) {
	case rollout.CatchUp:
		m.Read(func(err error) { m.follow(rollout.CaughtUp{Err: err}) })
	case rollout.Save:
		when := wire.NewStream(d.w.opt.Seed, fmt.Sprintf("activate/%s/%d/%d", d.Name, a.Generation.Number,
			d.stores))
		d.w.after(when.Between(wire.Range{Max: d.w.spread[a.Generation.ID]}), m.save)
	case rollout.Activate:
		m.activate(a.Generation)
	case rollout.Stage:
		if a.Generation.Number == 0 {
			d.feed(node.Stage{})
		} else if conf := d.w.render(d, a.Generation); conf != nil && d.works() {
			d.feed(node.Stage{Config: withoutVMAC(conf)})
		}
	}
}

// save is the moment at which a generation is on the disk. One whose process is paused gets there
// when it goes on.
func (m *storeMember) save() {
	switch {
	case m.d.store != m:
	case m.Paused():
		m.d.w.after(stageWithin, m.save)
	default:
		m.follow(rollout.Saved{})
	}
}

// activate is the moment at which a director switches.
func (m *storeMember) activate(g cluster.Generation) {
	d := m.d
	conf := d.w.render(d, g)
	if conf == nil {
		return
	}
	d.w.check.Activating(d.view, g)
	d.keepFormer()
	d.w.activations = append(d.w.activations, activation{d.w.Now(), d.Name, conf})
	d.conf, d.generation, d.saved = conf, g.Number, g
	d.w.tellLater(stageWithin)
	d.w.check.Configured()
	if d.proc == nil {
		d.start()
	} else {
		d.w.ran(d)
		d.reload()
	}
}

// render is what a generation means to a host; nil if it cannot be read, which the pusher has seen
// to.
func (w *World) render(d *daemon, g cluster.Generation) *config.Config {
	c, err := w.readConf(d.Name, g.Files[g.Main])
	if err != nil {
		w.note(d.Name, EventViolation, "S3 VIOLATED: a committed generation cannot be read: "+err.Error())
		return nil
	}
	return c
}
