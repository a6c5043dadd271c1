package legacy

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/cluster/raftstore"
)

// keyAuthority is the store key of the CA. Only the first snapshot of a cluster writes it, and no
// transaction compares it, so dropping it changes the outcome of no log entry.
const keyAuthority = "/pki/ca"

// The snapshot formats of 506b534. Each ends with a CRC-32C of everything before it.
const (
	stateMagic = "quorateRS\x01" // then the member list as JSON with its length, and the keys
	keysMagic  = "quorateKV\x01" // then the revision, the number of keys, and the keys in order
)

// convertStore gives every member in the snapshot and the log its provisional key, and drops the
// CA. The directors took their snapshots at different indexes, so converting and then applying
// entries must give the same state as applying and then converting. It returns the member list as
// of the last committed entry.
func convertStore(l *raftstore.Loaded) (s seed, roster cluster.Roster, err error) {
	if l.Snapshot == nil {
		return s, roster, errors.New("this director joined but never received the cluster's data")
	}
	roster, keys, err := decodeSnapshot(l.Snapshot.GetData())
	if err != nil {
		return s, roster, fmt.Errorf("raft snapshot: %w", err)
	}
	var ca struct{ Key []byte }
	if kv, _ := keys.Get(keyAuthority); json.Unmarshal(kv.Value, &ca) != nil || len(ca.Key) == 0 {
		return s, roster, errors.New("the state directory is damaged: the store has no certificate " +
			"authority that matches ca.crt")
	}
	s = seedOf(ca.Key)
	for i, m := range roster.Members {
		roster.Members[i].Key = s.public(m.ID)
	}
	l.Snapshot.Data = encodeSnapshot(roster, keys)
	for _, e := range l.Entries {
		if e.GetType() != raftpb.EntryConfChange {
			continue
		}
		kind, m, err := convertChange(e, s)
		if err != nil {
			return s, roster, fmt.Errorf("raft log entry %d: %w", e.GetIndex(), err)
		}
		if e.GetIndex() <= l.HardState.GetCommit() {
			applyChange(&roster, kind, m)
		}
	}
	return s, roster, nil
}

// convertChange adds the member's provisional key to a change of the member list.
func convertChange(e *raftpb.Entry, s seed) (kind raftpb.ConfChangeType, m cluster.Member, err error) {
	var change raftpb.ConfChange
	var context struct {
		Request string         `json:"request"`
		Member  cluster.Member `json:"member"`
	}
	if err := proto.Unmarshal(e.GetData(), &change); err != nil {
		return kind, m, err
	}
	if err := json.Unmarshal(change.GetContext(), &context); err != nil {
		return kind, m, err
	}
	context.Member.Key = s.public(context.Member.ID)
	change.Context = cluster.JSON(context)
	e.Data, err = proto.Marshal(&change)
	return change.GetType(), context.Member, err
}

// applyChange applies a committed change as 506b534 did, which ignored the invalid ones.
func applyChange(r *cluster.Roster, kind raftpb.ConfChangeType, m cluster.Member) {
	old, known := r.Find(m.ID)
	_, clash := r.Clash(m)
	switch {
	case kind == raftpb.ConfChangeRemoveNode:
		if known {
			r.Remove(m.ID)
		}
	case clash, r.WasRemoved(m.ID), known == (kind == raftpb.ConfChangeAddLearnerNode):
	case kind == raftpb.ConfChangeUpdateNode:
		m.Learner = old.Learner
		r.Put(m)
	default:
		r.Put(m)
	}
}

func decodeSnapshot(b []byte) (r cluster.Roster, keys *cluster.Machine, err error) {
	end := len(b) - 4
	if end < len(stateMagic) || !bytes.HasPrefix(b, []byte(stateMagic)) ||
		cluster.Checksum(0, b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return r, nil, cluster.ErrCorrupt
	}
	b = b[len(stateMagic):end]
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return r, nil, cluster.ErrCorrupt
	}
	b = b[size:]
	if err := json.Unmarshal(b[:n], &r); err != nil {
		return r, nil, err
	}
	keys = cluster.NewMachine()
	return r, keys, keys.Restore(b[n:])
}

// encodeSnapshot leaves out the CA. A transaction cannot delete it, because that would shift all
// later revisions.
func encodeSnapshot(r cluster.Roster, keys *cluster.Machine) []byte {
	sized := func(b, field []byte) []byte { return append(binary.AppendUvarint(b, uint64(len(field))), field...) }
	summed := func(b []byte) []byte { return binary.BigEndian.AppendUint32(b, cluster.Checksum(0, b)) }
	all := keys.Range("")
	b := binary.AppendUvarint([]byte(keysMagic), uint64(keys.Rev()))
	b = binary.AppendUvarint(b, uint64(len(all)-1))
	for _, kv := range all {
		if kv.Key != keyAuthority {
			b = sized(b, []byte(kv.Key))
			b = binary.AppendUvarint(b, uint64(kv.CreateRev))
			b = binary.AppendUvarint(b, uint64(kv.ModRev))
			b = sized(b, kv.Value)
		}
	}
	return summed(append(sized([]byte(stateMagic), cluster.JSON(r)), summed(b)...))
}

// writeStore creates a store with the same snapshot, log, term and vote.
func writeStore(dir string, l raftstore.Loaded) (err error) {
	if err := raftstore.InitMember(dir, l.Self); err != nil {
		return err
	}
	disk := raftstore.OpenDisk(dir, nil)
	defer func() { err = errors.Join(err, disk.Close()) }()
	if _, err := disk.Load(); err != nil {
		return err
	}
	if err := disk.SaveSnapshot(l.Snapshot); err != nil {
		return err
	}
	return disk.Append(l.HardState, l.Entries)
}
