package sim

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/replica"
	"quorate/sim/wire"
)

// flowsMember is a director's part of a raft group that has the connections of all. It has no disk.
type flowsMember struct {
	raftMember
	f       *sharing
	failed  string
	joined  bool // the whole table is here
	joining bool
	judged  int64            // revision up to which the judge has looked at changes
	had     bool             // a majority
	met     map[uint64]*Host // who has sent something, which a new member needs to know whom to answer
}

// enter takes part in a group, and in no other one.
func (f *sharing) enter(t flows.Enter) {
	f.leave()
	h, self := f.h, flows.MemberOf(f.h.Name, t.ID)
	from := replica.State{HardState: &raftpb.HardState{}}
	if t.First {
		first, err := replica.First(t.Group, []cluster.Member{self}, f.view())
		if err != nil {
			panic("sim: " + err.Error()) // a name and a number
		}
		md := first.GetMetadata()
		from = replica.State{Snapshot: first, HardState: &raftpb.HardState{Term: new(md.GetTerm()),
			Vote: new(uint64(0)), Commit: new(md.GetIndex())}}
	}
	m := &flowsMember{f: f, met: map[uint64]*Host{}}
	h.lives++
	m.raftMember = raftMember{h: h, group: t.Group, id: t.ID, start: h.lives<<8 | 0xff, user: m,
		asks: map[cluster.RequestID]func(replica.Answer){}}
	chance := wire.NewStream(h.w.opt.Seed, fmt.Sprintf("flows/%s/%d", h.Name, h.lives))
	var err error
	m.rep, err = replica.New(h.mono(), replica.Config{Self: self, Start: m.start,
		Tick:          100 * time.Millisecond,
		ElectionTicks: 10, Jitter: func(n int) int { return int(chance.Below(uint64(n))) },
		NoQuorumAfter: 2 * time.Second, SnapshotEvery: 1000, SnapshotBytes: 1 << 20, KeepEntries: 100,
		Machine: func() cluster.StateMachine { return flows.NewTable(h.w.opt.Seed) }, Volatile: true}, from)
	if err == nil {
		f.group = m
		m.work()
		err = m.rep.Campaign()
	}
	if err != nil {
		h.w.judge.violated("%s cannot join the connection sync group: %v", h.Name, err)
		f.leave()
		return
	}
	m.work()
}

// leave ends this director's part without a word.
func (f *sharing) leave() {
	if m := f.group; m != nil {
		f.view()
		m.ended, f.group = true, nil
		m.fail(cluster.ErrNoQuorum)
		if m.had {
			f.feed(flows.Parted{})
		}
	}
}

func (m *flowsMember) act(a replica.Action) {
	switch a := a.(type) {
	case replica.Applied:
		m.h.w.judge.told(m)
		m.f.feed(flows.Changed{})
	case replica.Stop:
		if m.failed = "closed"; a.Err != nil {
			m.failed = a.Err.Error()
		}
	}
}

// rests looks whether there is a majority, and asks it for the whole table once.
func (m *flowsMember) rests() {
	has := m.rep.Status().HasQuorum
	if has && !m.joined && !m.joining {
		m.joining = true
		m.h.w.after(0, func() {
			if m.ended {
				return
			}
			m.ask(func(id cluster.RequestID) replica.Event { return replica.Read{ID: id} },
				func(a replica.Answer) {
					if m.joining = false; a.Err == nil {
						m.joined = true
						m.rests()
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
		m.f.feed(flows.Parted{})
	}
	m.h.w.after(0, m.f.form)
}

// electing: who waits is told at once that there is no majority.
func (m *flowsMember) electing() bool { return false }

func (m *flowsMember) whois(id uint64) *Host {
	if o, known := m.rep.Roster().Find(id); known {
		return m.h.w.Host(o.Name)
	}
	return m.met[id]
}

func (m *flowsMember) status() cluster.Status {
	st := m.rep.Status()
	st.Failed = m.failed
	return st
}

func (m *flowsMember) propose(entry func(cluster.RequestID) []byte, done func(any, error)) {
	m.ask(func(id cluster.RequestID) replica.Event { return replica.Propose{ID: id, Data: entry(id)} },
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
	m.ask(func(id cluster.RequestID) replica.Event { return replica.Change{ID: id, Kind: kind, Member: o} },
		func(a replica.Answer) { done(a.Err) })
}
