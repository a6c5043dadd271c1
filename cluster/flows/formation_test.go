package flows

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

// host is a director with its Former, in a model of the store and of raft.
type host struct {
	name   string
	former *Former
	off    bool
	cut    bool          // from all others
	gone   time.Duration // since when it is one of both; 0: it is not
	open   uint64
	id     uint64
	joined bool
	known  []cluster.Member // of the group, as seen last
	table  bool             // it has the connections
}

// forming is a cluster of hosts. Its raft groups do at once what a majority allows.
type forming struct {
	*testing.T
	rng    *rand.Rand
	now    time.Duration
	hosts  []*host
	stored Formation
	rev    int
	groups map[uint64]*modelGroup
}

type modelGroup struct {
	members []cluster.Member
	table   bool
}

func newForming(t *testing.T, seed uint64, n int) *forming {
	f := &forming{T: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Second,
		groups: map[uint64]*modelGroup{}}
	for k := range n {
		h := &host{name: fmt.Sprintf("d%d", k+1)}
		f.hosts = append(f.hosts, h)
		f.restart(h)
	}
	return f
}

// restart has a host forget everything.
func (f *forming) restart(h *host) {
	number := func() uint64 { return f.rng.Uint64()>>1 + 1 }
	*h = host{name: h.name, cut: h.cut, gone: h.gone, former: NewFormer(h.name, number)}
}

func (f *forming) host(name string) *host {
	return f.hosts[slices.IndexFunc(f.hosts, func(h *host) bool { return h.name == name })]
}

// present says whether a member of a group takes part in it.
func (f *forming) present(group uint64, m cluster.Member) bool {
	h := f.host(m.Name)
	return !h.off && !h.cut && h.open == group && h.id == m.ID
}

// leader is who leads a group, 0: it has no majority.
func (f *forming) leader(group uint64) (id uint64) {
	voters, here := 0, 0
	for _, m := range f.groups[group].members {
		if m.Learner {
			continue
		}
		if voters++; f.present(group, m) {
			if here++; id == 0 {
				id = m.ID
			}
		}
	}
	if here <= voters/2 {
		return 0
	}
	return id
}

func (f *forming) sight(h *host) Sight {
	s := Sight{Formation: f.stored, Open: h.open, Joined: h.joined}
	for _, o := range f.hosts {
		s.Directors = append(s.Directors, o.name)
		if o.gone != 0 && f.now-o.gone > 5*time.Second {
			s.Silent = append(s.Silent, o.name)
		}
	}
	g := f.groups[h.open]
	if g == nil {
		return s
	}
	s.Group.Self = MemberOf(h.name, h.id)
	if i := slices.IndexFunc(g.members, func(m cluster.Member) bool { return m.ID == h.id }); i >= 0 &&
		!h.cut {
		if s.Group.Leader = f.leader(h.open); s.Group.Leader != 0 {
			s.Group.HasQuorum, h.joined, h.table = true, true, g.table
			for k, m := range g.members {
				if s.Group.Leader == h.id && f.present(h.open, m) && f.host(m.Name).joined {
					g.members[k].Learner = false
				}
			}
			h.known = slices.Clone(g.members)
		}
	} else if i < 0 && h.joined && !h.cut {
		s.Group.Failed = "removed"
	}
	s.Joined, s.Group.Members = h.joined, h.known
	return s
}

func (f *forming) do(h *host, t Task, rev int) {
	g := f.groups[h.open]
	switch t := t.(type) {
	case Write:
		if rev != f.rev {
			return
		}
		if err := f.stored.CheckNext(t.Formation, h.name, func(string) bool { return true }); err != nil {
			f.Fatalf("%s writes what is refused: %v", h.name, err)
		}
		f.stored, f.rev = t.Formation, f.rev+1
	case Enter:
		if t.First {
			if f.groups[t.Group] != nil {
				f.Fatalf("%s begins a group that is there", h.name)
			}
			f.groups[t.Group] = &modelGroup{[]cluster.Member{MemberOf(h.name, t.ID)}, h.table}
		}
		h.open, h.id, h.joined, h.known = t.Group, t.ID, false, nil
	case Admit:
		if f.leader(h.open) == h.id &&
			!slices.ContainsFunc(g.members, func(m cluster.Member) bool { return m.Name == t.Name }) {
			t.Learner = true
			g.members = append(g.members, t.Member)
		}
	case Dismiss:
		if f.leader(h.open) == h.id {
			g.members = slices.DeleteFunc(g.members, func(m cluster.Member) bool { return m.ID == t.ID })
		}
	}
}

// run lets time pass. It reports whether some host with a majority always had the connections, and
// the store knew it.
func (f *forming) run(d time.Duration) (kept bool) {
	kept = true
	for end := f.now + d; f.now < end; f.now += 50 * time.Millisecond {
		var together []*host // who can write
		for _, h := range f.hosts {
			if !h.off && !h.cut {
				together = append(together, h)
			}
		}
		if len(together) <= len(f.hosts)/2 {
			kept = false
			continue
		}
		rev := f.rev
		tasks := map[*host][]Task{}
		for _, h := range together {
			tasks[h] = h.former.Step(f.now, f.sight(h))
		}
		f.rng.Shuffle(len(together), func(a, b int) { together[a], together[b] = together[b], together[a] })
		has := false
		for _, h := range together {
			for _, t := range tasks[h] {
				f.do(h, t, rev)
			}
			l := f.stored.Lives[h.name]
			has = has || h.table && l.ID == h.id && l.In != 0
		}
		kept = kept && has
	}
	return kept
}

// whole returns what is missing until all are in one group.
func (f *forming) whole() string {
	for _, h := range f.hosts {
		g := f.groups[h.open]
		if s := f.sight(h); h.open != f.stored.Group || !s.Joined || !s.Group.HasQuorum ||
			len(g.members) != len(f.hosts) {
			return fmt.Sprintf("%s is in group %x of %x, joined: %v, with %+v", h.name, h.open,
				f.stored.Group,
				s.Joined, s.Group)
		}
	}
	return ""
}

// TestFormer: whatever happens to directors, in the end all are in one group. The connections are
// there if some director always had them.
func TestFormer(t *testing.T) {
	testenv.Heavy(t)
	seeds, lost := uint64(1000), 0
	for seed := range seeds {
		f := newForming(t, seed, 2+int(seed%4))
		f.run(time.Second)
		if why := f.whole(); why != "" {
			t.Fatalf("seed %d: after a second %s", seed, why)
		}
		f.groups[f.stored.Group].table = true
		kept := f.run(time.Second)
		for range 1 + f.rng.IntN(12) {
			h := f.hosts[f.rng.IntN(len(f.hosts))]
			first := slices.IndexFunc(f.hosts, func(h *host) bool { return h.open == f.stored.Group })
			if first >= 0 && f.rng.IntN(3) == 0 {
				h = f.hosts[first] // perhaps it has just begun the group
			}
			switch f.rng.IntN(6) {
			case 0:
				h.off = !h.off
				if !h.off {
					f.restart(h)
				}
			case 1:
				h.cut = !h.cut
			default:
				off := h.off
				f.restart(h)
				h.off = off
			}
			if h.gone == 0 {
				h.gone = f.now
			}
			if !h.off && !h.cut {
				h.gone = 0
			}
			if most := []int{0, 0, 150, 15000}[f.rng.IntN(4)]; most > 0 {
				kept = f.run(time.Duration(f.rng.IntN(most))*time.Millisecond) && kept
			}
		}
		for _, h := range f.hosts {
			if h.off {
				f.restart(h)
			}
			h.cut, h.gone = false, 0
		}
		kept = f.run(3*time.Second) && kept
		why := f.whole()
		if why != "" {
			f.run(2 * stuck)
			t.Errorf("seed %d: after 3 s %s; after a minute %s", seed, why, f.whole())
		}
		if !f.groups[f.stored.Group].table {
			if lost++; kept {
				t.Errorf("seed %d: the connections are lost", seed)
			}
		}
		if t.Failed() {
			return
		}
	}
	if lost == 0 || lost == int(seeds) {
		t.Errorf("the connections were lost in %d of %d runs", lost, seeds)
	}
}

// TestFounderDies: who has begun a group dies before anybody else is in it. The next one is begun
// by who has the connections, not by who is faster.
func TestFounderDies(t *testing.T) {
	f := newForming(t, 1, 5)
	f.run(time.Second)
	was := f.stored.Group
	f.groups[was].table = true
	f.run(time.Second)
	for _, h := range f.hosts[2:] {
		f.restart(h)
	}
	for f.stored.Group == was {
		f.run(50 * time.Millisecond)
	}
	for _, h := range f.hosts {
		if f.stored.Lives[h.name].In == f.stored.Group {
			f.restart(h)
		}
	}
	f.run(3 * time.Second)
	if why := f.whole(); why != "" || !f.groups[f.stored.Group].table {
		t.Errorf("connections: %v; %s", f.groups[f.stored.Group].table, why)
	}
}

// TestStranger: who has just joined the cluster may have the formation before the member list. It
// must not take the others for gone.
func TestStranger(t *testing.T) {
	f := NewFormer("d2", func() uint64 { return 5 })
	s := Sight{Formation: Formation{Group: 1, Lives: map[string]Life{"d1": {ID: 1, In: 1}}}}
	if tasks := f.Step(time.Second, s); len(tasks) > 0 {
		t.Errorf("it wants %+v", tasks)
	}
}
