package replica

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
)

// TestVolatile: a volatile group asks nothing of a disk and does not keep its log. Only the leader
// changes who belongs to it.
func TestVolatile(t *testing.T) {
	l := newLab(t, 1)
	l.volatile = true
	for id := range l.m {
		l.start(uint64(id + 1))
	}
	l.run(4 * time.Second)
	lead := l.leader()
	for n := range byte(200) {
		l.put(lead, n)
		l.run(time.Millisecond)
	}
	l.run(time.Second)
	for i, r := range l.m {
		if rev := r.State().Rev(); rev != 200 || len(l.disk[i].Entries) > 0 || r.Kept() < 100 {
			t.Errorf("member %d has applied %d writes, its disk has %d entries, its log begins at %d", i+1, rev,
				len(l.disk[i].Entries), r.Kept())
		}
	}
	before, large := l.m[lead-1].Kept(), cluster.RequestID{8}
	l.m[lead-1].Step(l.now, Propose{ID: large, Data: cluster.Command{ID: large, Txn: cluster.Txn{
		Then: []cluster.Op{{Key: "/large", Value: make([]byte, 1<<20/4)}}}}.Encode()})
	l.rest(lead)
	l.run(5 * time.Second)
	if kept := l.m[lead-1].Kept(); kept <= before {
		t.Errorf("the log begins at %d while nothing happens, before at %d", kept, before)
	}
	follower, who := lead%3+1, cluster.Member{ID: 9, Name: "x", Address: "x"}
	change := Change{ID: cluster.RequestID{9}, Kind: raftpb.ConfChangeAddLearnerNode, Member: who}
	l.m[follower-1].Step(l.now, change)
	l.rest(follower)
	if a := l.answers[len(l.answers)-1]; a.ID != change.ID || !errors.Is(a.Err, cluster.ErrNotLeader) {
		t.Errorf("a follower admits a member: %+v", a)
	}
	h := &liar{l: l, lead: lead, follower: follower, id: follower}
	data, err := proto.Marshal((&confRequest{kind: change.Kind, member: who}).change(change.ID))
	if err != nil {
		t.Fatal(err)
	}
	if got := h.deliver(lead, &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &follower, To: &lead,
		Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(),
			Data: data}}}); got != "refused: only the leader may change the member list" {
		t.Error(got)
	}
}
