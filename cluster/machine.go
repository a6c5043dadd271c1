package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Limits that every store enforces before a transaction is proposed. They keep one transaction well
// below the size of a raft message and one key printable on a line.
const (
	MaxKeyBytes = 512
	MaxTxnBytes = 16 << 20  // keys and values of the whole transaction
	MaxTxnOps   = 4096      // compares and operations of the whole transaction
	MaxBytes    = 512 << 20 // keys and values of the whole store
)

// Check reports whether a store may propose t. It is the only refusal a transaction can meet before
// it is replicated; afterwards Machine.Apply accepts everything.
func (t Txn) Check() error {
	if n := len(t.If) + len(t.Then) + len(t.Else); n > MaxTxnOps {
		return fmt.Errorf("the write to the store has too many conditions and operations (%d); the limit is %d", n,
			MaxTxnOps)
	}
	size := 0
	check := func(what, key string, value []byte) error {
		if key == "" {
			return fmt.Errorf("transaction: %s without a key", what)
		}
		if len(key) > MaxKeyBytes {
			return fmt.Errorf("invalid write to the store: the %s key %q… is too long (%d bytes); the "+
				"limit is %d", what,
				key[:32], len(key), MaxKeyBytes)
		}
		size += len(key) + len(value)
		return nil
	}
	for _, c := range t.If {
		if c.ModRev < 0 {
			return fmt.Errorf("invalid write to the store: the condition on key %q has a "+
				"negative revision (%d)", c.Key, c.ModRev)
		}
		if err := check("compare", c.Key, nil); err != nil {
			return err
		}
	}
	for _, ops := range [][]Op{t.Then, t.Else} {
		for _, op := range ops {
			if err := check("operation", op.Key, op.Value); err != nil {
				return err
			}
			if op.Lease < 0 || op.Lease != 0 && op.Value == nil {
				return fmt.Errorf("invalid write to the store: key %q has an invalid lease ID (%d)",
					op.Key, op.Lease)
			}
		}
	}
	if size > MaxTxnBytes {
		return fmt.Errorf("the write to the store is too large (%d bytes); the limit is %d", size, MaxTxnBytes)
	}
	return nil
}

// Machine is the replicated state: what every member holds after it has applied the same
// transactions in the same order. It has no clock, lock or goroutine, so equal inputs give equal
// bytes on every member.
//
// Values handed out share memory with the machine; callers must not write to them. The machine
// itself never writes to a value after it has stored it.
type Machine struct {
	rev  int64
	keys []string // sorted
	vals map[string]KV
	size int // of keys and values
	hist history

	leases    []lease // sorted by id
	lastLease LeaseID
}

// NewMachine returns an empty machine that keeps the default amount of history for watches.
func NewMachine() *Machine { return NewMachineHistory(DefaultHistory()) }

// NewMachineHistory is NewMachine with other bounds on the history.
func NewMachineHistory(limit HistoryLimit) *Machine {
	return &Machine{vals: make(map[string]KV), hist: history{limit: limit}}
}

// Rev is the revision of the last transaction that changed something, 0 for an empty machine.
func (m *Machine) Rev() int64 { return m.rev }

// Len is the number of keys.
func (m *Machine) Len() int { return len(m.keys) }

// Get returns the key's present value.
func (m *Machine) Get(key string) (KV, bool) {
	kv, ok := m.vals[key]
	return kv, ok
}

// Range returns the keys with the prefix in order. The empty prefix means all.
func (m *Machine) Range(prefix string) []KV {
	from, _ := slices.BinarySearch(m.keys, prefix)
	var out []KV
	for _, k := range m.keys[from:] {
		if !strings.HasPrefix(k, prefix) {
			break
		}
		out = append(out, m.vals[k])
	}
	return out
}

// RangeAt is Range at an earlier revision, see Store.
func (m *Machine) RangeAt(prefix string, rev int64) ([]KV, error) {
	if rev > m.rev {
		return nil, fmt.Errorf("%w (requested %d, latest %d)", ErrFuture, rev, m.rev)
	}
	if rev < m.hist.compacted {
		return nil, fmt.Errorf("cannot read revision %d: %w (the oldest available revision is %d)", rev, ErrCompacted,
			m.hist.compacted)
	}
	was := m.hist.before(prefix, rev)
	var out []KV
	for _, kv := range m.Range(prefix) {
		if _, changed := was[kv.Key]; !changed {
			out = append(out, kv)
		}
	}
	for _, kv := range was {
		if kv.ModRev > 0 {
			out = append(out, kv)
		}
	}
	slices.SortFunc(out, func(a, b KV) int { return strings.Compare(a.Key, b.Key) })
	return out, nil
}

// Execute does what a committed command says. The result is a TxnResult or the LeaseID. With an
// error nothing has changed.
func (m *Machine) Execute(c Command) (any, error) {
	if c.Lease.Kind != LeaseNone {
		return m.changeLease(c.Lease)
	}
	return m.txn(c.Txn)
}

// Apply is Execute for a transaction without leases, which cannot fail. The revision grows by one
// if at least one key was written or removed; removing a missing key is no change, writing an equal
// value is one. If t writes a key twice the last write counts and one event tells it.
func (m *Machine) Apply(t Txn) TxnResult {
	res, _ := m.txn(t)
	return res
}

func (m *Machine) txn(t Txn) (TxnResult, error) {
	ok := true
	for _, c := range t.If {
		if m.vals[c.Key].ModRev != c.ModRev { // a missing key has ModRev 0
			ok = false
			break
		}
	}
	ops := t.Then
	if !ok {
		ops = t.Else
	}
	for _, op := range ops {
		if _, found := findLease(m.leases, op.Lease); op.Lease != 0 && !found {
			return TxnResult{}, fmt.Errorf("key %q: lease %d: %w", op.Key, op.Lease, ErrLeaseNotFound)
		}
	}
	m.write(ops)
	return TxnResult{Succeeded: ok, Rev: m.rev}, nil
}

// write applies the operations at the next revision. The history gets one event per changed key in
// the order in which the keys were first named.
func (m *Machine) write(ops []Op) {
	last := make(map[string]int, len(ops))
	for i, op := range ops {
		last[op.Key] = i
	}
	var changes []change
	rev := m.rev + 1
	for _, op := range ops {
		i, todo := last[op.Key]
		if !todo {
			continue // a later operation on this key was already taken
		}
		delete(last, op.Key)
		old, existed := m.vals[op.Key]
		if ops[i].Value == nil {
			if existed {
				m.remove(op.Key)
				gone := KV{Key: op.Key, CreateRev: old.CreateRev, ModRev: rev}
				changes = append(changes, change{Event{KV: gone, Deleted: true}, old})
			}
			continue
		}
		kv := KV{Key: op.Key, Value: ops[i].Value, CreateRev: rev, ModRev: rev, Lease: ops[i].Lease}
		if existed {
			kv.CreateRev = old.CreateRev
		}
		m.put(kv)
		changes = append(changes, change{Event{KV: kv}, old})
	}
	if len(changes) > 0 {
		m.rev = rev
		m.hist.add(changes)
	}
}

func (m *Machine) put(kv KV) {
	old, existed := m.vals[kv.Key]
	m.size += kv.bytes() - old.bytes()
	if !existed {
		at, _ := slices.BinarySearch(m.keys, kv.Key)
		m.keys = slices.Insert(m.keys, at, kv.Key)
	}
	m.vals[kv.Key] = kv
}

func (m *Machine) remove(key string) {
	at, found := slices.BinarySearch(m.keys, key)
	if found {
		m.keys = slices.Delete(m.keys, at, at+1)
	}
	m.size -= m.vals[key].bytes()
	delete(m.vals, key)
}

func (kv KV) bytes() int { return len(kv.Key) + len(kv.Value) }

// Bytes is the size of all keys and values.
func (m *Machine) Bytes() int { return m.size }

// Fits refuses a transaction for which the store has no room. One that makes it smaller always
// fits.
func (m *Machine) Fits(t Txn) error {
	grows := 0
	for _, op := range t.Then {
		old := m.vals[op.Key]
		grows -= old.bytes()
		if op.Value != nil {
			grows += len(op.Key) + len(op.Value)
		}
	}
	if most := cmp.Or(m.hist.limit.Present, MaxBytes); grows > 0 && m.size+grows > most {
		return fmt.Errorf("%w: it holds %d MB, and the limit is %d MB", ErrFull, m.size>>20, most>>20)
	}
	return nil
}

// Since returns the first batch of events (all of one revision) with the prefix and a revision >=
// rev, and the revision from which to ask next. Without such a batch the events are nil and next is
// Rev()+1 or rev, whichever is later. It fails with ErrCompacted when revisions that may hold such
// events are no longer in the history.
func (m *Machine) Since(prefix string, rev int64) (evs []Event, next int64, err error) {
	if rev <= m.hist.compacted {
		return nil, 0, fmt.Errorf("cannot read revision %d: %w (the oldest available "+
			"revision is %d)", rev, ErrCompacted,
			m.hist.compacted+1)
	}
	evs, next = m.hist.since(prefix, rev)
	if evs == nil {
		next = max(rev, m.rev+1)
	}
	return evs, next, nil
}
