package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/holder"
	"quorate/cluster/replica"
	"quorate/cluster/rollout"
	"quorate/sim/wire"
)

// storeMember is a director's part of the replicated store.
type storeMember struct {
	raftMember
	led      uint64 // the last term in which it was leader
	leads    bool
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
	w.lanes.formed = w.now
	var list []cluster.Member
	for _, h := range w.hosts {
		if h.director && w.opt.Programs[h.Name] == "" {
			w.members = append(w.members, h)
			list = append(list, cluster.Member{ID: uint64(len(w.members)), Name: h.Name,
				Address: fmt.Sprintf("%v:%d", h.nics[0].base.Addr(), storePort)})
		}
	}
	begin := emptyStore()
	keys := w.firstKeys(begin.(*cluster.Keyspace).Machine)
	first, err := replica.First(w.opt.Seed|1, list, begin)
	if err != nil {
		panic("sim: " + err.Error()) // names and addresses
	}
	for _, h := range w.members {
		h.disk, h.keys = newDisk(w, h.Name, first), keys
	}
	for _, h := range w.members {
		h.tellMembers()
		h.feed(h.keys)
	}
	var caller *storeMember
	for _, h := range w.members {
		if h.on && (h.proc != nil || !h.ran) {
			h.openStore()
			if caller == nil && !h.store.paused() {
				caller = h.store
			}
		}
	}
	if caller != nil {
		caller.feed(replica.Elect{})
	}
}

// openStore starts the host's member from its disk.
func (h *Host) openStore() {
	if h.disk == nil || h.store != nil {
		return
	}
	h.stores++
	m := &storeMember{follower: rollout.NewFollower(h.Name, h.saved)}
	m.raftMember = raftMember{h: h, id: uint64(slices.Index(h.w.members, h) + 1), user: m,
		asks: map[cluster.RequestID]func(replica.Answer){}}
	m.keeper = rollout.NewKeeper(h.Name, time.Unix(0, 0).UTC(), m)
	m.follower.Follow(m)
	m.start = h.stores<<8 | m.id
	chance := wire.NewStream(h.w.opt.Seed, fmt.Sprintf("election/%s/%d", h.Name, h.stores))
	from := h.disk.state
	from.Entries = slices.Clone(from.Entries)
	var err error
	m.rep, err = replica.New(h.mono(), replica.Config{
		Self: cluster.Member{ID: m.id, Name: h.Name, Address: fmt.Sprintf("%v:%d", h.nics[0].base.Addr(),
			storePort)}, Start: m.start,
		Tick: 100 * time.Millisecond, ElectionTicks: 10,
		Jitter: func(n int) int { return int(chance.Below(uint64(n))) }, NoQuorumAfter: 2 * time.Second,
		SnapshotEvery: 10, SnapshotBytes: 1 << 20, KeepEntries: 5, // so that short runs see snapshots
		Machine: emptyStore,
	}, from)
	if err == nil {
		h.store = m
		h.w.brokenStore(h, "")
		m.work()
		err = m.rep.Campaign()
	}
	if err != nil {
		h.w.judge.violated("the store on %s failed to start from its data on disk: %v", h.Name, err)
		h.storeFailed(err)
		return
	}
	m.work()
}

// emptyStore is what the members agree on, before they have.
func emptyStore() cluster.StateMachine { return cluster.NewKeyspace(cluster.HistoryLimit{}, nil) }

// keys is what the member has applied.
func (m *storeMember) keys() *cluster.Machine { return m.rep.State().(*cluster.Keyspace).Machine }

// endStore ends the member without a word.
func (h *Host) endStore() {
	if h.store != nil && h.store.leads {
		h.w.led(h, 0)
	}
	if h.disk != nil {
		h.disk.crash()
	}
	if h.store != nil {
		h.store.ended = true
	}
	h.store = nil
}

// storeFailed ends a member that cannot go on. VRRP does.
func (h *Host) storeFailed(err error) {
	h.endStore()
	h.w.note(h.Name, EventStore, "store has failed: "+err.Error())
	h.w.brokenStore(h, "store failed: "+err.Error())
}

func (m *storeMember) act(a replica.Action) {
	w := m.h.w
	switch a := a.(type) {
	case replica.Save:
		if a.Snapshot != nil {
			w.judge.applied(m) // as long as the disk has the entries
		}
		took, err := m.h.disk.write(a)
		if err != nil {
			m.h.storeFailed(err)
			return
		}
		w.after(took, func() {
			if m.h.store != m {
				return
			}
			m.h.disk.sync()
			m.synced = true
			m.proceed()
		})
	case replica.Keep:
		m.saveState(a.Whole())
	case replica.Report:
		if strings.HasPrefix(a.Text, "installed a snapshot") {
			w.installed++
		}
	case replica.Applied:
		w.judge.applied(m)
		if kv, _ := m.keys().Get(cluster.KeyActive); kv.ModRev != m.active {
			m.active = kv.ModRev
			m.follow(rollout.Changed{})
			m.keep(rollout.Changed{})
		}
		if kv, _ := m.keys().Get(cluster.KeyAdvertKeys); kv.ModRev != m.keysAt {
			if m.keysAt = kv.ModRev; m.keysAt > 1 { // else they are the first ones
				w.after(m.h.disk.chance.Between(wire.Range{Max: activateWithin}), m.takeKeys)
			}
		}
		if m.leases != nil && m.keys().Rev() != m.leases.seen {
			w.after(0, func() { m.h.lease(holder.Tick{}) })
		}
		if f := m.h.sharing; f != nil {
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
			w.judge.violated("the store on %s stopped unexpectedly: %v", m.h.Name, a.Err)
		}
		m.h.storeFailed(a.Err)
	}
}

// saveState has the disk keep the state. When that is full it is tried again.
func (m *storeMember) saveState(s *raftpb.Snapshot) {
	d := m.h.disk
	m.h.w.after(d.chance.Between(d.latency), func() {
		switch {
		case m.h.store != m:
		case d.full:
			m.h.w.after(time.Second, func() { m.saveState(s) })
		default:
			m.h.w.judge.applied(m) // as long as the disk has the entries
			d.keep(s)
			m.feed(replica.Kept{})
		}
	})
}

func (m *storeMember) rests() { m.h.w.judge.leads(m) }

func (m *storeMember) whois(id uint64) *Host { return m.h.w.members[id-1] }

func (m *storeMember) electing() bool {
	n := 0
	for _, h := range m.h.w.members {
		if h == m.h || h.store != nil && linked(m.h, h) {
			n++
		}
	}
	return 2*n > len(m.h.w.members)
}

// txn asks for a transaction.
func (m *storeMember) txn(t cluster.Txn, done func(cluster.TxnResult, error)) {
	m.ask(func(id cluster.RequestID) replica.Event {
		return replica.Propose{ID: id, Data: cluster.Command{ID: id, Txn: t}.Encode()}
	}, func(a replica.Answer) {
		res, _ := a.Result.(cluster.TxnResult)
		done(res, a.Err)
	})
}
