package replica

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

// TestInbound shows what becomes of messages of a hostile member, the third of three. The first
// leads.
//
//	MsgHeartbeat to=lead term=+1 commit=+5     one message a line; "+" is relative to the receiver's term or the end of its log
//	times=20 MsgAppResp …                      the same one that often
//	each 9 MsgVote …                           the same one each second, 9 times
//	wait 5s                                    time passes
//	down, up                                   the first dies, and comes back; restart: both do
//	works                                      the other two have a leader and commit a write; then what they say of the third
//
// Entries are text, empty, txn, keyless (a transaction that no client may propose), forbidden and
// foreign (which labRules refuse), large, or changes of the member list, most of them wrong.
func TestInbound(t *testing.T) {
	datadriven.Walk(t, "testdata/inbound", func(t *testing.T, path string) {
		l, liar := hostileLab(t)
		writes := byte(0)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				switch words[0] {
				case "each":
					n, err := strconv.Atoi(words[1])
					if err != nil {
						d.Fatalf(t, "%v", err)
					}
					for range n {
						to, m, _ := liar.message(t, words[2:])
						liar.deliver(to, m)
						l.run(time.Second)
					}
				case "wait":
					for_, err := time.ParseDuration(words[1])
					if err != nil {
						d.Fatalf(t, "%v", err)
					}
					l.run(for_)
				case "down": // the leader, until the next "up"
					l.m[liar.lead-1] = nil
					l.run(5 * time.Second) // nobody is waited for any more, and nobody can be elected
				case "up":
					l.start(liar.lead)
				case "restart":
					for _, id := range []uint64{liar.lead, liar.follower} {
						l.m[id-1] = nil
						l.start(id)
					}
				case "works":
					writes++
					out.WriteString(l.works(liar, writes))
				default:
					to, m, times := liar.message(t, words)
					said := map[string]int{}
					for range times {
						said[liar.deliver(to, proto.Clone(m).(*raftpb.Message))]++
					}
					for _, s := range []string{"passed on", "dropped"} {
						if n := said[s]; n > 0 && n < times {
							fmt.Fprintf(&out, "%s %d times, then ", s, n)
							delete(said, s)
						}
					}
					for s := range said { // one
						fmt.Fprintln(&out, s)
					}
				}
			}
			return out.String()
		})
	})
}

// labRules forbid a key, a name, and to write what belongs to another member.
type labRules struct{}

func (labRules) Txn(p cluster.Proposal, t cluster.Txn) error {
	for _, op := range t.Then {
		if of, ok := strings.CutPrefix(op.Key, "/of/"); op.Key == "/forbidden" || ok && p.By != nil &&
			p.By.Name != of {
			return fmt.Errorf("%s is not to be written", op.Key)
		}
	}
	return nil
}

func (labRules) Lease(_ cluster.Proposal, c cluster.LeaseChange) error {
	if c.ID == 99 {
		return errors.New("it belongs to nobody")
	}
	return nil
}

func (labRules) Member(_ cluster.Proposal, m cluster.Member, joins bool) error {
	if joins && m.Name == "backdoor" {
		return errors.New("nobody has admitted it")
	}
	return nil
}

// liar is a member whose messages are made up.
type liar struct {
	l                  *lab
	id, lead, follower uint64
}

func hostileLab(t testing.TB) (*lab, *liar) {
	l := newLab(t, 1)
	l.run(4 * time.Second)
	for n := range byte(20) {
		l.put(l.leader(), 200+n)
		l.run(20 * time.Millisecond)
	}
	h := &liar{l: l, lead: l.leader()}
	h.follower, h.id = h.lead%3+1, (h.lead+1)%3+1
	l.m[h.id-1] = nil
	return l, h
}

// deliver hands over a message as receive does, and says what came of it.
func (h *liar) deliver(to uint64, m *raftpb.Message) string {
	r := h.l.m[to-1]
	why := r.check(m)
	if why != nil {
		r.refuse(m, why)
	} else {
		r.take(m)
	}
	h.l.rest(to)
	switch {
	case why == nil:
		return "passed on"
	case why.reason == "":
		return "dropped"
	case why.weight == passing:
		return "untimely: " + why.reason
	}
	return "refused: " + why.reason
}

func (h *liar) message(t testing.TB, words []string) (to uint64, m *raftpb.Message, times int) {
	m, times, to = &raftpb.Message{From: new(h.id)}, 1, h.lead
	for _, w := range words {
		k, v, pair := strings.Cut(w, "=")
		if !pair {
			typ, ok := raftpb.MessageType_value[w]
			if !ok {
				t.Fatalf("no type %s", w)
			}
			m.Type = raftpb.MessageType(typ).Enum()
			continue
		}
		if k == "to" {
			to = map[string]uint64{"lead": h.lead, "follower": h.follower}[v]
			continue
		}
		st := h.l.m[to-1].rn.BasicStatus()
		last, _ := h.l.m[to-1].storage.LastIndex()
		number := func(base uint64) *uint64 {
			if v == "max" {
				return new(uint64(math.MaxUint64))
			}
			n, err := strconv.ParseInt(v, 10, 64)
			if err != nil {
				t.Fatalf("%s: %v", w, err)
			}
			if v[0] == '+' || v[0] == '-' {
				n += int64(base)
			}
			return new(uint64(n))
		}
		switch k {
		case "from":
			m.From = number(0)
		case "times":
			times, _ = strconv.Atoi(v)
		case "term":
			m.Term = number(st.HardState.GetTerm())
		case "logterm":
			m.LogTerm = number(st.HardState.GetTerm())
		case "index":
			m.Index = number(last)
		case "commit":
			m.Commit = number(last)
		case "hint":
			m.RejectHint = number(last)
		case "reject":
			m.Reject = new(true)
		case "context":
			m.Context = []byte(v)
		case "next":
			m.Context = binary.LittleEndian.AppendUint64(nil, *number(0))
		case "ack":
			m.Context, _ = hex.DecodeString(v)
		case "snapshot":
			m.Snapshot = h.snapshot(t, v, last)
		case "entries":
			for i, kind := range strings.Split(v, ",") {
				e := h.entry(t, kind)
				if m.GetType() == raftpb.MsgApp {
					e.Index, e.Term = new(m.GetIndex()+uint64(i)+1), new(m.GetTerm())
				}
				m.Entries = append(m.Entries, e)
			}
		default:
			t.Fatalf("unknown word %s", w)
		}
	}
	m.To = new(to)
	return to, m, times
}

func (h *liar) entry(t testing.TB, kind string) *raftpb.Entry {
	txn := func(txn cluster.Txn) *raftpb.Entry {
		return &raftpb.Entry{Data: cluster.Command{ID: cluster.RequestID{9, 9}, Txn: txn}.Encode()}
	}
	change := func(typ raftpb.ConfChangeType, m cluster.Member) *raftpb.Entry {
		cc := (&confRequest{kind: typ, member: m}).change(cluster.RequestID{9, 8})
		b, err := proto.Marshal(cc)
		if err != nil {
			t.Fatal(err)
		}
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: b}
	}
	stranger := cluster.Member{ID: 7, Name: "x", Address: "x:1"}
	switch kind {
	case "empty":
		return &raftpb.Entry{}
	case "txn":
		return txn(cluster.Txn{Then: []cluster.Op{{Key: "/liar", Value: []byte("v")}}})
	case "forbidden":
		return txn(cluster.Txn{Then: []cluster.Op{{Key: "/forbidden", Value: []byte("v")}}})
	case "foreign":
		return txn(cluster.Txn{Then: []cluster.Op{{Key: "/of/z", Value: []byte("v")}}})
	case "backdoor":
		return change(raftpb.ConfChangeAddLearnerNode, cluster.Member{ID: 9, Name: "backdoor",
			Address: "x:9"})
	case "keyless":
		return txn(cluster.Txn{Then: []cluster.Op{{Value: []byte("v")}}})
	case "large":
		return &raftpb.Entry{Data: make([]byte, cluster.MaxCommandBytes+1)}
	case "add":
		return change(raftpb.ConfChangeAddLearnerNode, stranger)
	case "promote":
		return change(raftpb.ConfChangeAddNode, cluster.Member{ID: h.id, Name: "c", Address: "c"})
	case "strange":
		return change(77, stranger)
	case "nameless":
		return change(raftpb.ConfChangeAddLearnerNode, cluster.Member{ID: 8, Address: "x:2"})
	case "context":
		b, _ := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(),
			NodeId:  new(h.lead),
			Context: []byte("{")})
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: b}
	case "change":
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: []byte("\x08\x99garbage")}
	case "v2":
		return &raftpb.Entry{Type: raftpb.EntryConfChangeV2.Enum(), Data: []byte{8, 1}}
	}
	return &raftpb.Entry{Data: []byte(kind)}
}

// snapshot makes one at the index after the end of the log.
func (h *liar) snapshot(t testing.TB, kind string, last uint64) *raftpb.Snapshot {
	s, err := First(map[string]uint64{"foreign": 8}[kind]|7, h.l.m[h.follower-1].roster.Members,
		cluster.NewKeyspace(cluster.HistoryLimit{}, nil))
	if err != nil {
		t.Fatal(err)
	}
	s.Metadata.Index = new(last + 1)
	switch kind {
	case "garbage":
		s.Data = []byte("garbage")
	case "voters":
		s.Metadata.ConfState.Voters = []uint64{h.id}
	case "twice":
		s.Metadata.ConfState.Voters = append(s.Metadata.ConfState.Voters, h.id)
	}
	return s
}

// works has the two honest members elect, write and agree.
func (l *lab) works(h *liar, n byte) string {
	var out strings.Builder
	l.run(5 * time.Second)
	lead := l.leader()
	if lead == 0 {
		return "no leader\n"
	}
	if lead == h.follower {
		h.lead, h.follower = lead, h.lead
	}
	acked := len(l.acked)
	l.put(lead, n)
	l.run(time.Second)
	if len(l.acked) != acked+1 {
		out.WriteString("a write is not acknowledged\n")
	}
	a, b := l.m[h.lead-1], l.m[h.follower-1]
	if a.Applied() != b.Applied() || !bytes.Equal(keys(a).Snapshot(), keys(b).Snapshot()) {
		fmt.Fprintf(&out, "they have applied %d and %d\n", a.Applied(), b.Applied())
	}
	if out.Len() == 0 {
		out.WriteString("ok\n")
	}
	for i, r := range []*Replica{a, b} {
		for _, x := range r.Status().Refused {
			fmt.Fprintf(&out, "%s: %s%q, %d times\n", []string{"lead", "follower"}[i],
				strings.TrimPrefix(x.Member+" ", " "), x.Reason, x.Times)
			if x.Late {
				fmt.Fprintf(&out, "  no alarm -> %s\n", x.Todo)
			} else if strings.Contains(x.Todo, "member remove") {
				fmt.Fprintf(&out, "  alarm -> %s\n", x.Todo)
			}
		}
	}
	return out.String()
}

// FuzzInbound: whatever one member sends to the two others, they elect a leader and write
// afterwards.
func FuzzInbound(f *testing.F) {
	_, h := hostileLab(f)
	add := func(line string) {
		_, m, _ := h.message(f, strings.Fields(line))
		b, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, uint8(1), false)
		f.Add(b, uint8(3), true)
	}
	for name := range raftpb.MessageType_value {
		add(name + " term=+0 index=+0 logterm=+0 commit=+0")
	}
	for _, line := range []string{
		"MsgApp term=+1 index=+0 logterm=+0 commit=+1 entries=txn,change,text,v2,promote",
		"MsgProp entries=add",
		"MsgReadIndex entries=id",
		"MsgHeartbeatResp term=+0 ack=ff", "MsgSnap term=+1 snapshot=good",
		"MsgVote term=+1 logterm=+0 index=+9 context=CampaignTransfer",
		"MsgAppResp term=+0 index=+0 reject=1 hint=+0",
	} {
		add(line)
	}
	f.Fuzz(func(t *testing.T, b []byte, times uint8, leaderless bool) {
		m := new(raftpb.Message)
		if proto.Unmarshal(b, m) != nil {
			return
		}
		l, h := hostileLab(t)
		if leaderless { // nobody leads: more is possible then
			for _, id := range []uint64{h.lead, h.follower} {
				l.m[id-1] = nil
				l.start(id)
			}
		}
		m.From = new(h.id)
		for range times%8 + 1 {
			for _, to := range []uint64{h.lead, h.follower} {
				m := proto.Clone(m).(*raftpb.Message)
				m.To = new(to)
				if m.GetTerm() > 0 && m.GetTerm() < 100 && l.m[to-1].Status().Term > m.GetTerm() {
					m.Term = new(l.m[to-1].Status().Term)
				}
				l.m[to-1].Step(l.now, Received{Message: m})
				l.rest(to)
			}
		}
		l.run(60 * time.Second)
		lead := l.leader()
		if lead == 0 {
			t.Fatalf("no leader\n%s", l.said.String())
		}
		acked := len(l.acked)
		l.put(lead, 7)
		l.run(time.Second)
		if len(l.acked) == acked {
			t.Fatalf("%d acknowledges nothing\n%s", lead, l.said.String())
		}
	})
}

// TestForgedAnswer: another member can write an entry with the id of a request that waits here. It
// does not count as that request.
func TestForgedAnswer(t *testing.T) {
	l, h := hostileLab(t)
	r, id := l.m[h.lead-1], cluster.RequestID{1, 7}
	mine, other := cluster.Txn{Then: []cluster.Op{{Key: "/mine", Value: []byte("1")}}},
		cluster.Txn{Then: []cluster.Op{{Key: "/other", Value: []byte("1")}}}
	forged := &raftpb.Entry{Data: cluster.Command{ID: id, Txn: other}.Encode()}
	r.Step(l.now, Received{Message: &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &h.id, To: &h.lead,
		Entries: []*raftpb.Entry{forged}}})
	r.Step(l.now, Propose{ID: id, Data: cluster.Command{ID: id, Txn: mine}.Encode()})
	rev := keys(r).Rev()
	answered := l.answers
	l.rest(h.lead)
	l.run(time.Second)
	if len(l.answers) != len(answered)+1 ||
		l.answers[len(answered)].Result != any(cluster.TxnResult{Succeeded: true,
			Rev: rev + 2}) {
		t.Errorf("answers %+v, want one for revision %d", l.answers[len(answered):], rev+2)
	}
}

// TestLiars: random messages that are nearly right. While a leader lives they change nothing but
// that; if there is none, the liar may become it and write what it wants, but ends no store.
func TestLiars(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for seed := range uint64(300) {
		l, h := hostileLab(t)
		l.seed = seed
		leaderless := seed%3 == 0
		one := func(list ...string) string { return list[l.chance(len(list))] }
		for range 60 {
			if leaderless && l.chance(10) == 0 {
				l.m[h.lead-1] = nil
				l.run(time.Duration(l.chance(3000)) * time.Millisecond)
				l.start(h.lead)
			}
			words := []string{raftpb.MessageType(l.chance(23)).String(), "to=" + one("lead", "follower"),
				"term=" + one("-1", "+0", "+0", "+0", "+1", "+2"),
				"index=" + one("-3", "-1", "+0", "+0", "+1", "+9"), "logterm=" + one("-1", "+0", "+0", "+1"),
				"commit=" + one("-2", "+0", "+1", "+5")}
			for _, more := range []string{"entries=" + one("txn", "text", "change", "empty,txn", "promote", "v2",
				"strange,context", "forbidden", "backdoor,txn"), "reject=1 hint=" + one("-2", "+0", "+3"),
				"ack=" + one("01", "0100000000000000", "ff00000000000000"), "context=CampaignTransfer",
				"snapshot=" +
					one("good", "good", "garbage", "voters", "twice")} {
				if l.chance(4) == 0 {
					words = append(words, strings.Fields(more)...)
				}
			}
			if l.m[h.lead-1] == nil {
				l.start(h.lead)
			}
			to, m, _ := h.message(t, words)
			if typ := m.GetType(); (typ == raftpb.MsgProp || typ == raftpb.MsgReadIndex) && l.chance(2) == 0 {
				m.Term = nil
			}
			l.m[to-1].Step(l.now, Received{Message: m})
			l.rest(to)
			if l.chance(3) == 0 {
				l.run(time.Duration(l.chance(300)) * time.Millisecond)
			}
		}
		l.run(40 * time.Second)
		if said := l.works(h, 1); !leaderless && !strings.HasPrefix(said, "ok\n") {
			t.Fatalf("seed %d: %s\n%s", seed, said, l.said.String())
		}
		for _, r := range l.m {
			if r == nil {
				continue
			}
			_, written := keys(r).Get("/forbidden")
			if _, added := r.Roster().Find(9); written || added {
				t.Fatalf("seed %d: member %d holds what the rules forbid\n%s", seed, r.cfg.Self.ID,
					l.said.String())
			}
		}
	}
}
