package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/internal/harness/testenv"
)

// catchUpLimit is the time after the last fault within which every member must be current.
const catchUpLimit = 10 * time.Second

// stall stops a member's process for a while. Its messages wait, as in a socket.
func (l *lab) stall(id uint64, d time.Duration) {
	if _, already := l.stalled[id]; !already {
		l.stalled[id] = nil
	}
	l.run(d)
	l.resume(id)
}

func (l *lab) resume(id uint64) {
	l.mail = append(l.stalled[id], l.mail...)
	delete(l.stalled, id)
}

// current reports whether all running members follow one leader and have applied its log.
func (l *lab) current() bool {
	lead := l.leader()
	return lead != 0 && !slices.ContainsFunc(l.m, func(r *Replica) bool {
		if r == nil {
			return false
		}
		have, want := r.Status(), l.m[lead-1].Status()
		return !have.HasQuorum || have.Leader != lead || have.Term != want.Term || have.Applied != want.Applied
	})
}

// catchUp returns how long the members take to become current, and checks that they stay so and
// that each can write.
func (l *lab) catchUp() time.Duration {
	l.t.Helper()
	began, took := l.now, time.Duration(0)
	for l.now < began+2*catchUpLimit {
		if l.run(100 * time.Millisecond); !l.current() {
			took = l.now - began
		}
	}
	want := len(l.acked)
	for i, r := range l.m {
		if r != nil {
			l.put(uint64(i+1), byte(250+i))
			want++
		}
	}
	if l.run(time.Second); took > catchUpLimit || len(l.acked) < want {
		l.t.Fatalf("the faults ended at %v; the members were not current for %v, and %d writes failed\n%s",
			began, took, want-len(l.acked), l.said.String())
	}
	return took
}

// runAhead puts a follower into a later term, as after an election whose vote requests were lost.
func (l *lab) runAhead(id uint64, terms uint64) {
	hs := l.disk[id-1].HardState
	l.disk[id-1].HardState = &raftpb.HardState{Term: new(hs.GetTerm() + terms), Vote: &id, Commit: hs.Commit}
	l.start(id)
}

func (l *lab) follower(n int) uint64 { return (l.leader()+uint64(n))%uint64(len(l.m)) + 1 }

// A leader that was replaced during a stall follows its successor, and causes no further election.
func TestStalledLeadersRejoin(t *testing.T) {
	for seed := range uint64(10) {
		l := newLabOf(t, seed, 3+2*int(seed%2))
		l.run(4 * time.Second)
		for n := range byte(8) {
			old := l.leader()
			l.stall(old, 7*time.Second)
			next := slices.IndexFunc(l.m, func(r *Replica) bool { return r.patience.leads && r.cfg.Self.ID != old })
			term := l.m[next].Status().Term
			l.put(uint64(next+1), n)
			if l.run(time.Second); !l.current() || l.m[next].Status().Term != term {
				t.Fatalf("seed %d: a second after stall %d, the members do not all follow the leader of term %d\n%s",
					seed, n+1, term, l.said.String())
			}
		}
	}
}

// Members in a later term than the leader's catch up, however often that happens.
func TestMembersAheadRejoin(t *testing.T) {
	for _, tt := range []struct {
		name    string
		members int
		ahead   []uint64 // by how many terms, for each follower in turn
		down    int      // further followers
	}{
		{"a pair", 2, []uint64{1}, 0},
		{"a trio", 3, []uint64{1}, 0},
		{"a trio with a dead member", 3, []uint64{1}, 1},
		{"two of five, in different terms", 5, []uint64{1, 9}, 0},
		{"a majority", 3, []uint64{1, 9}, 0},
		{"far ahead, without a witness", 3, []uint64{10 * maxTermJump}, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLabOf(t, 1, tt.members)
			l.run(6 * time.Second)
			for n := range tt.down {
				l.m[l.follower(len(tt.ahead)+n)-1] = nil
			}
			for range 3 {
				running := slices.DeleteFunc(slices.Clone(l.m), func(r *Replica) bool { return r == nil || r.patience.leads })
				for n, terms := range tt.ahead {
					l.runAhead(running[n].cfg.Self.ID, terms)
				}
				for began := l.now; l.now == began || !l.current(); l.run(100 * time.Millisecond) {
					if l.now-began > catchUpLimit {
						t.Fatalf("not current after %v\n%s", catchUpLimit, l.said.String())
					}
				}
			}
			l.catchUp()
		})
	}
}

// A member whose disk went back to an older copy catches up even if its first request for a new term is lost.
func TestRestoredMemberAsksAgain(t *testing.T) {
	l := newLab(t, 1)
	l.run(4 * time.Second)
	id := l.follower(0)
	old := l.disk[id-1]
	old.Entries = slices.Clone(old.Entries)
	l.put(l.leader(), 1)
	l.run(time.Second)
	l.disk[id-1] = old
	l.start(id)
	l.cut = func(from, _ uint64) bool { return from == id }
	l.run(time.Second)
	l.cut = func(uint64, uint64) bool { return false }
	l.catchUp()
}

// TestCatchUp searches for faults after which a member stays behind.
func TestCatchUp(t *testing.T) {
	testenv.Heavy(t)
	var longest time.Duration
	for seed := range uint64(testenv.SoakSize(200, 20000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newLabOf(t, seed, 2+int(seed%4))
			l.run(4 * time.Second)
			for n := range byte(1 + l.chance(30)) {
				l.fault(n)
				l.run(time.Duration(l.chance(1<<l.chance(13))) * time.Millisecond)
			}
			l.cut = func(uint64, uint64) bool { return false }
			for range l.chance(2) * l.chance(8) {
				if lead := l.leader(); lead != 0 {
					l.stall(lead, time.Duration(1000+l.chance(8000))*time.Millisecond)
				}
				l.run(time.Duration(l.chance(6000)) * time.Millisecond)
			}
			spare := (len(l.m) - 1) / 2 * l.chance(2) // so many may stay dead
			for i := range l.m {
				l.resume(uint64(i + 1))
				if spare > 0 && l.chance(3) == 0 {
					l.m[i] = nil
					spare--
				} else if l.m[i] == nil {
					l.start(uint64(i + 1))
				}
			}
			longest = max(longest, l.catchUp())
		})
	}
	t.Logf("the slowest cluster was current after %v", longest)
}

// fault starts or ends one fault, most often of the leader.
func (l *lab) fault(n byte) {
	id := l.leader()
	if id == 0 || l.chance(3) == 0 {
		id = uint64(1 + l.chance(len(l.m)))
	}
	_, stalled := l.stalled[id]
	switch kind := l.chance(8); {
	case stalled:
		l.resume(id)
	case l.m[id-1] == nil:
		l.start(id)
	case kind == 0:
		l.stall(id, time.Duration(l.chance(9000))*time.Millisecond)
	case kind == 1:
		l.stalled[id] = nil
	case kind == 2:
		l.m[id-1] = nil
	case kind == 3:
		percent := l.chance(90)
		l.cut = func(uint64, uint64) bool { return l.chance(100) < percent }
	case kind == 4: // any set of directions
		cuts := l.chance(1 << 25)
		cuts &= l.chance(1 << 25) // a quarter of them
		l.cut = func(from, to uint64) bool { return cuts>>(5*(from-1)+to-1)&1 == 1 }
	case kind == 5:
		l.cut = func(from, to uint64) bool { return from == id || to == id }
	case kind == 6:
		l.cut = func(uint64, uint64) bool { return false }
	default:
		l.put(id, n)
	}
}

// A member that demands a new term all the time gets one election in five seconds. It never leads,
// although it interferes with each step of those elections, no write fails, and it is reported.
func TestForcedElectionsAreHarmless(t *testing.T) {
	l, h := hostileLab(t)
	interfere := func() {
		for _, to := range []uint64{h.lead, h.follower} {
			for _, line := range []string{"MsgAppResp", "MsgVoteResp reject=1", "MsgPreVoteResp reject=1",
				"MsgVote index=+9 logterm=+0 context=CampaignTransfer", "MsgVote index=+9 logterm=+0", "MsgHeartbeat"} {
				receiver := map[uint64]string{h.lead: "to=lead", h.follower: "to=follower"}[to]
				_, m, _ := h.message(t, strings.Fields(receiver+" term=+1 "+line))
				l.m[to-1].Step(l.now, Received{Message: m})
				l.rest(to)
			}
		}
	}
	l.cut = func(uint64, uint64) bool { interfere(); return false } // before each message of the others
	first, acked := l.m[h.lead-1].Status().Term, len(l.acked)
	const writes = 200
	for n := range byte(writes) {
		l.put([]uint64{h.lead, h.follower}[n%2], n)
		if l.run(300 * time.Millisecond); l.leader() != h.lead || !l.current() {
			t.Fatalf("member %d has lost the lead\n%s", h.lead, l.said.String())
		}
	}
	elections := (l.m[h.lead-1].Status().Term - first) / 2 // each skips the term that was demanded
	if elections > 12 || len(l.acked) != acked+writes {
		t.Errorf("%d elections in a minute, and %d of %d writes were acknowledged", elections, len(l.acked)-acked, writes)
	}
}

// A member that forces an election whenever it may, and is silent otherwise, raises an alarm.
func TestForcedElectionsAreReported(t *testing.T) {
	l, h := hostileLab(t)
	for range 55 {
		to, m, _ := h.message(t, []string{"MsgAppResp", "term=+1"})
		h.deliver(to, m)
		l.run(6 * time.Second)
	}
	if list := l.m[h.lead-1].Status().Refused; len(list) != 1 || list[0].Late || !strings.Contains(list[0].Todo, "member remove") {
		t.Errorf("the leader reports %+v", list)
	}
}
