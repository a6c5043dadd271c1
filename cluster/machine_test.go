package cluster

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestMachine runs the scripts in testdata/machine. Its commands:
//
//	txn               one line each: "if KEY REV", "put KEY VALUE", "del KEY", "else put …", "else del …";
//	                  "lease ID" is for the keys put after it
//	lease KIND N      grant for N seconds, keepalive or revoke lease N, elapse N seconds
//	range PREFIX      keys with value and revisions
//	range PREFIX REV  the same at an earlier revision
//	since PREFIX REV  what a watch from REV delivers, to the end
//	snapshot          the encoded state in hex
//	restore           into a new machine, with the state as printed by snapshot
//	history N         a new machine that remembers N revisions
func TestMachine(t *testing.T) {
	datadriven.Walk(t, "testdata/machine", func(t *testing.T, path string) {
		m := NewMachine()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			arg := func(i int) string { return d.CmdArgs[i].Key }
			num := func(i int) int64 {
				n, err := strconv.ParseInt(arg(i), 10, 64)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				return n
			}
			switch d.Cmd {
			case "txn":
				r, err := m.Execute(Command{Txn: parseTxn(t, d.Input)})
				if err != nil {
					return err.Error() + "\n"
				}
				return fmt.Sprintf("succeeded=%v rev=%d\n", r.(TxnResult).Succeeded, r.(TxnResult).Rev)
			case "lease":
				kinds := map[string]LeaseKind{"grant": LeaseGrant, "keepalive": LeaseKeepAlive,
					"revoke": LeaseRevoke,
					"elapse": LeaseElapse}
				c := Command{Lease: LeaseChange{kinds[arg(0)], LeaseID(num(1)),
					time.Duration(num(1)) * time.Second}}
				if id, err := m.Execute(c); err != nil {
					return err.Error() + "\n"
				} else if c.Lease.Kind == LeaseGrant {
					return fmt.Sprintf("lease %d\n", id)
				}
				return fmt.Sprintf("rev=%d\n", m.Rev())
			case "range":
				kvs, rev := m.Range(arg(0)), m.Rev()
				if len(d.CmdArgs) > 1 {
					var err error
					rev = num(1)
					if kvs, err = m.RangeAt(arg(0), rev); err != nil {
						return err.Error() + "\n"
					}
				}
				var b strings.Builder
				for _, kv := range kvs {
					fmt.Fprintf(&b, "%s=%s created %d changed %d", kv.Key, kv.Value, kv.CreateRev, kv.ModRev)
					if kv.Lease != 0 {
						fmt.Fprintf(&b, " lease %d", kv.Lease)
					}
					b.WriteByte('\n')
				}
				return b.String() + fmt.Sprintf("at %d\n", rev)
			case "since":
				var b strings.Builder
				for rev := num(1); ; {
					evs, next, err := m.Since(arg(0), rev)
					if err != nil {
						return err.Error() + "\n"
					}
					if evs == nil {
						return b.String() + fmt.Sprintf("next %d\n", next)
					}
					for _, e := range evs {
						fmt.Fprintf(&b, "%d: %s=%s deleted=%v created %d\n", e.ModRev, e.Key, e.Value,
							e.Deleted,
							e.CreateRev)
					}
					rev = next
				}
			case "snapshot":
				return hex.Dump(m.Snapshot())
			case "restore":
				n := NewMachine()
				if err := n.Restore(m.Snapshot()); err != nil {
					return err.Error() + "\n"
				}
				m = n
				return "ok\n"
			case "history":
				m = NewMachineHistory(HistoryLimit{Revisions: int(num(0)), Bytes: 1 << 20})
				return "ok\n"
			}
			d.Fatalf(t, "unknown command %s", d.Cmd)
			return ""
		})
	})
}

func parseTxn(t *testing.T, in string) Txn {
	var x Txn
	var lease LeaseID
	for line := range strings.Lines(in) {
		f := strings.Fields(line)
		ops := &x.Then
		if f[0] == "else" {
			ops, f = &x.Else, f[1:]
		}
		switch f[0] {
		case "if":
			rev, err := strconv.ParseInt(f[2], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			x.If = append(x.If, Compare{f[1], rev})
		case "lease":
			id, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			lease = LeaseID(id)
		case "put":
			*ops = append(*ops, Op{Key: f[1], Value: []byte(strings.Join(f[2:], " ")), Lease: lease})
		case "del":
			*ops = append(*ops, Op{Key: f[1]})
		default:
			t.Fatalf("unknown line %q", line)
		}
	}
	return x
}

// drawCommand draws transactions on few keys and changes of few leases, so that they meet.
func drawCommand(t *rapid.T, rev int64) Command {
	lease := rapid.Int64Range(1, 4)
	if kind := LeaseKind(rapid.IntRange(-6, int(LeaseElapse)).Draw(t, "kind")); kind > LeaseNone &&
		kind <= LeaseElapse {
		l := LeaseChange{Kind: kind}
		if kind == LeaseKeepAlive || kind == LeaseRevoke {
			l.ID = LeaseID(lease.Draw(t, "lease"))
		} else {
			l.Time = time.Duration(rapid.IntRange(1, 4).Draw(t, "seconds")) * time.Second
		}
		return Command{Lease: l}
	}
	key := rapid.SampledFrom([]string{"/a", "/a/b", "/b", "/c", "/c/\x00", "/d"})
	op := rapid.Custom(func(t *rapid.T) Op {
		o := Op{Key: key.Draw(t, "key")}
		if rapid.IntRange(0, 3).Draw(t, "del") > 0 {
			o.Value = append([]byte{}, rapid.SliceOfN(rapid.Byte(), 0, 4).Draw(t, "value")...)
			if rapid.IntRange(0, 3).Draw(t, "leased") == 0 {
				o.Lease = LeaseID(lease.Draw(t, "lease"))
			}
		}
		return o
	})
	return Command{Txn: Txn{
		If: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Compare {
			return Compare{key.Draw(t, "key"), rapid.Int64Range(0, rev+1).Draw(t, "rev")}
		}), 0, 2).Draw(t, "if"),
		Then: rapid.SliceOfN(op, 0, 4).Draw(t, "then"),
		Else: rapid.SliceOfN(op, 0, 2).Draw(t, "else"),
	}}
}

// simple is a machine in the plainest words: a full copy of the keys for every revision, and for
// each lease that was ever granted how long it lives, and how long it has lived since it was last
// kept alive.
type simple struct {
	revs   []map[string]KV
	leases []simpleLease
}

type simpleLease struct {
	ended, counts bool
	ttl, age      time.Duration
}

func (s *simple) now() map[string]KV { return s.revs[len(s.revs)-1] }

// lives returns the lease with that id, nil if there is none.
func (s *simple) lives(id LeaseID) *simpleLease {
	if int(id) > len(s.leases) || s.leases[id-1].ended {
		return nil
	}
	return &s.leases[id-1]
}

func (s *simple) end(id LeaseID) {
	s.leases[id-1].ended = true
	var ops []Op
	for k, kv := range s.now() {
		if kv.Lease == id {
			ops = append(ops, Op{Key: k})
		}
	}
	s.write(ops)
}

// execute returns nil for what is refused.
func (s *simple) execute(c Command) any {
	l := s.lives(max(c.Lease.ID, 1))
	switch c.Lease.Kind {
	case LeaseNone:
		return s.apply(c.Txn)
	case LeaseGrant:
		s.leases = append(s.leases, simpleLease{ttl: c.Lease.Time})
		return LeaseID(len(s.leases))
	case LeaseElapse:
		for i := range s.leases {
			if l := &s.leases[i]; !l.ended {
				if l.counts {
					l.age += c.Lease.Time
				}
				if l.counts = true; l.age >= l.ttl {
					s.end(LeaseID(i + 1))
				}
			}
		}
		return LeaseID(0)
	}
	if l == nil {
		return nil
	}
	if l.age, l.counts = 0, false; c.Lease.Kind == LeaseRevoke {
		s.end(c.Lease.ID)
	}
	return c.Lease.ID
}

func (s *simple) apply(t Txn) any {
	ok := true
	for _, c := range t.If {
		ok = ok && s.now()[c.Key].ModRev == c.ModRev
	}
	ops := t.Then
	if !ok {
		ops = t.Else
	}
	for _, o := range ops {
		if o.Lease != 0 && s.lives(o.Lease) == nil {
			return nil
		}
	}
	s.write(ops)
	return TxnResult{ok, int64(len(s.revs)) - 1}
}

func (s *simple) write(ops []Op) {
	rev, changed := int64(len(s.revs)), false
	next := maps.Clone(s.now())
	final := map[string]Op{}
	for _, o := range ops {
		final[o.Key] = o
	}
	for k, o := range final {
		old, had := next[k]
		switch {
		case o.Value == nil && had:
			delete(next, k)
			changed = true
		case o.Value != nil && had:
			next[k] = KV{k, o.Value, old.CreateRev, rev, o.Lease}
			changed = true
		case o.Value != nil:
			next[k] = KV{k, o.Value, rev, rev, o.Lease}
			changed = true
		}
	}
	if changed {
		s.revs = append(s.revs, next)
	}
}

// in returns the keys with the prefix at a revision, as Range does.
func (s *simple) in(prefix string, rev int64) (kvs []KV) {
	for k, kv := range s.revs[rev] {
		if strings.HasPrefix(k, prefix) {
			kvs = append(kvs, kv)
		}
	}
	slices.SortFunc(kvs, func(a, b KV) int { return strings.Compare(a.Key, b.Key) })
	return kvs
}

// TestMachineAgainstModel compares the machine with simple, and with a second machine that goes
// through snapshots, encodings and watches.
func TestMachineAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, twin, s := NewMachine(), NewMachine(), &simple{revs: []map[string]KV{{}}}
		for range rapid.IntRange(1, 30).Draw(t, "n") {
			c := drawCommand(t, m.Rev())
			d, err := DecodeCommand(Command{RequestID{1, 2}, c.Txn, c.Lease}.Encode())
			if err != nil {
				t.Fatal(err)
			}
			got, err := m.Execute(c)
			if want := s.execute(c); want == nil != errors.Is(err, ErrLeaseNotFound) || want != nil &&
				got != want {
				t.Fatalf("Execute(%+v) = %+v, %v, want %+v", c, got, err, want)
			}
			_, _ = twin.Execute(d)
			if !bytes.Equal(m.Snapshot(), twin.Snapshot()) {
				t.Fatalf("the decoded command %+v has another effect than %+v", d, c)
			}
			if rapid.IntRange(0, 9).Draw(t, "restore") == 0 {
				n := NewMachine()
				if err := n.Restore(twin.Snapshot()); err != nil {
					t.Fatal(err)
				}
				twin = n
			}
		}
		for _, p := range []string{"", "/", "/a", "/c/", "/x"} {
			if d := cmp.Diff(s.in(p, m.Rev()), m.Range(p)); d != "" {
				t.Fatalf("Range(%q): %s", p, d)
			}
			for rev := range int64(len(s.revs)) {
				if got, err := m.RangeAt(p, rev); err != nil || !cmp.Equal(s.in(p, rev), got) {
					t.Fatalf("RangeAt(%q, %d): %v, %s", p, rev, err, cmp.Diff(s.in(p, rev), got))
				}
			}
			replay(t, m, s, p)
		}
	})
}

// replay builds the keys with the prefix from the events alone and compares them at each revision.
func replay(t *rapid.T, m *Machine, s *simple, prefix string) {
	state := map[string]KV{}
	rev := int64(1)
	for {
		evs, next, err := m.Since(prefix, rev)
		if err != nil {
			t.Fatal(err)
		}
		if evs == nil {
			return
		}
		for _, e := range evs {
			if e.Deleted {
				delete(state, e.Key)
			} else {
				state[e.Key] = e.KV
			}
		}
		want := map[string]KV{}
		for k, kv := range s.revs[evs[0].ModRev] {
			if strings.HasPrefix(k, prefix) {
				want[k] = kv
			}
		}
		if d := cmp.Diff(want, state); d != "" {
			t.Fatalf("prefix %q at revision %d: %s", prefix, evs[0].ModRev, d)
		}
		rev = next
	}
}

func TestTxnCheck(t *testing.T) {
	long := strings.Repeat("k", MaxKeyBytes+1)
	for _, c := range []struct {
		txn  Txn
		want string
	}{
		{Txn{}, ""},
		{Txn{Then: []Op{{Key: "/a"}}}, ""},
		{Txn{Then: []Op{{}}}, "operation without a key"},
		{Txn{Else: []Op{{}}}, "operation without a key"},
		{Txn{If: []Compare{{}}}, "compare without a key"},
		{Txn{If: []Compare{{"/a", -1}}}, `key "/a" has a negative revision (-1)`},
		{Txn{Then: []Op{{Key: long}}}, "is too long (513 bytes); the limit is 512"},
		{Txn{Then: []Op{{Key: "/a", Value: make([]byte, MaxTxnBytes)}}}, "too large (16777218 bytes); the limit is 16777216"},
		{Txn{Then: make([]Op, MaxTxnOps+1)}, "conditions and operations (4097); the limit is 4096"},
	} {
		err := c.txn.Check()
		if c.want == "" != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Check = %v, want %q", err, c.want)
		}
	}
}

func TestHistoryBytes(t *testing.T) {
	m := NewMachineHistory(HistoryLimit{Revisions: 1000, Bytes: 100})
	for range 50 {
		m.Apply(Txn{Then: []Op{{Key: "/k", Value: make([]byte, 30)}}})
	}
	if _, _, err := m.Since("/", 40); !errors.Is(err, ErrCompacted) {
		t.Errorf("Since(40) = %v", err)
	}
	if evs, next, err := m.Since("/", 50); err != nil || len(evs) != 1 || next != 51 {
		t.Errorf("Since(50) = %v, %d, %v", evs, next, err)
	}
	// One batch larger than the limit stays until the next.
	m.Apply(Txn{Then: []Op{{Key: "/k", Value: make([]byte, 300)}}})
	if evs, _, err := m.Since("/", 51); err != nil || len(evs) != 1 {
		t.Errorf("Since(51) = %v, %v", evs, err)
	}
}

// A store that is full takes what makes it smaller, and nothing else.
func TestFits(t *testing.T) {
	m := NewMachine()
	big := make([]byte, MaxTxnBytes-100)
	for n := 0; ; n++ {
		txn := Txn{Then: []Op{{Key: fmt.Sprintf("/%03d", n), Value: big}}}
		if err := m.Fits(txn); err != nil {
			if n != MaxBytes/len(big) || !errors.Is(err, ErrFull) {
				t.Errorf("%d times %d bytes: %v", n, len(big), err)
			}
			break
		}
		m.Apply(txn)
	}
	for _, txn := range []Txn{{Then: []Op{{Key: "/000"}}}, {Then: []Op{{Key: "/001", Value: big[1:]}}},
		{Then: []Op{{Key: "/new", Value: big}, {Key: "/000"}}}} {
		if err := m.Fits(txn); err != nil {
			t.Errorf("%s: %v", txn.Then[0].Key, err)
		}
	}
	m.Apply(Txn{Then: []Op{{Key: "/000"}, {Key: "/001", Value: []byte("x")}}})
	want := 0
	for _, kv := range m.Range("") {
		want += kv.bytes()
	}
	if m.size != want {
		t.Errorf("%d bytes are counted of %d", m.size, want)
	}
}
