package sim

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/replica"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/store"
	"quorate/sim/wire"
)

// flowsMember is a director's part of a raft group that has the connections of all. It has no disk.
type flowsMember struct {
	*store.Member
	d       *daemon
	f       *sharing
	failed  string
	joined  bool // the whole table is here
	joining bool
	judged  int64              // revision up to which changes were checked
	had     bool               // a majority
	met     map[uint64]*daemon // who has sent something, which a new member needs to know whom to answer
}

// enter takes part in a group, and in no other one.
func (f *sharing) enter(t flows.Enter) {
	f.leave()
	d, self := f.d, flows.MemberOf(f.d.Name, t.ID)
	from := replica.State{HardState: &raftpb.HardState{}}
	if t.First {
		aged, err := f.view().Aged(d.k.Mono() - f.workedAt)
		if err != nil {
			panic("sim: " + err.Error()) // its own snapshot
		}
		first, err := replica.First(t.Group, []cluster.Member{self}, aged)
		if err != nil {
			panic("sim: " + err.Error()) // a name and a number
		}
		from = store.InitialState(first)
	}
	m := &flowsMember{d: d, f: f, met: map[uint64]*daemon{}}
	d.lives++
	chance := wire.NewStream(d.w.opt.Seed, fmt.Sprintf("flows/%s/%d", d.Name, d.lives))
	var err error
	m.Member, err = store.NewMember(d.w.sched, d.k, m, store.Config{Group: t.Group, Size: len(d.w.members), Seed: chance,
		Replica: replica.Config{Self: self, Start: d.lives<<8 | 0xff, SnapshotEvery: 1000, KeepEntries: 100, Volatile: true,
			Machine: func() cluster.StateMachine { return flows.NewTable(d.w.opt.Seed) }}}, from)
	if err == nil {
		f.group = m
		err = m.Start()
	}
	if err != nil {
		d.w.check.StoreViolation("%s cannot join connection sync: %v", d.Name, err)
		f.leave()
	}
}

// leave ends this director's part without a word.
func (f *sharing) leave() {
	if m := f.group; m != nil {
		f.table, f.group = f.view(), nil
		m.End()
		m.Fail(cluster.ErrNoQuorum)
		if m.had {
			f.workedAt = f.d.k.Mono()
			f.feed(flows.Parted{})
		}
	}
}

func (m *flowsMember) Act(a replica.Action) {
	switch a := a.(type) {
	case replica.Applied:
		t := m.Replica.State().(*flows.Table)
		changes, _ := t.Since(m.judged)
		for _, c := range changes {
			if c.From == m.d.Name {
				m.d.k.MarkReplicated(c.Entries, c.Count, c.Rev)
			}
			m.d.w.check.FlowChange(t, c)
		}
		m.judged = t.Rev()
		m.f.feed(flows.Changed{})
	case replica.Stop:
		if m.failed = "closed"; a.Err != nil {
			m.failed = a.Err.Error()
		}
	}
}

// rests looks whether there is a majority, and asks it for the whole table once.
func (m *flowsMember) Idle() {
	has := m.Replica.Status().HasQuorum
	if has && !m.joined && !m.joining {
		m.joining = true
		m.d.w.after(0, func() {
			if m.Ended() {
				return
			}
			m.Read(func(err error) {
				if m.joining = false; err == nil {
					m.joined = true
					m.Idle()
				}
			})
		})
	}
	if has = has && m.joined; has == m.had {
		return
	}
	if m.had = has; has {
		m.f.feed(flows.Joined{})
	} else {
		m.f.workedAt = m.d.k.Mono()
		m.f.feed(flows.Parted{})
	}
	m.d.w.after(0, m.f.form)
}

// electing: who waits is told at once that there is no majority.
func (m *flowsMember) Electing() bool { return false }

func (m *flowsMember) Paused() bool { return m.d.proc != nil && m.d.proc.paused }

func (m *flowsMember) Peer(id uint64) *kernel.Kernel {
	if o, known := m.Replica.Roster().Find(id); known {
		return m.d.w.Host(o.Name).k
	}
	if o := m.met[id]; o != nil {
		return o.k
	}
	return nil
}

func (m *flowsMember) status() cluster.Status {
	st := m.Replica.Status()
	st.Failed = m.failed
	return st
}

func (m *flowsMember) propose(entry func(cluster.RequestID) []byte, done func(any, error)) {
	m.Ask(func(id cluster.RequestID) replica.Event { return replica.Propose{ID: id, Data: entry(id)} },
		func(a replica.Answer) { done(a.Result, a.Err) })
}

func (m *flowsMember) admit(o cluster.Member, done func(error)) {
	o.Learner = true
	m.change(raftpb.ConfChangeAddLearnerNode, o, done)
}

func (m *flowsMember) dismiss(id uint64, done func(error)) {
	m.change(raftpb.ConfChangeRemoveNode, cluster.Member{ID: id}, done)
}

func (m *flowsMember) change(kind raftpb.ConfChangeType, o cluster.Member, done func(error)) {
	m.Ask(func(id cluster.RequestID) replica.Event { return replica.Change{ID: id, Kind: kind, Member: o} },
		func(a replica.Answer) { done(a.Err) })
}
