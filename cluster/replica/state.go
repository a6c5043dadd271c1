package replica

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// maxRosterBytes is more than a list of maxMembers and all that were ever removed has; it takes
// many times as much in memory.
const maxRosterBytes = 1 << 20

// The data of a raft snapshot: magic, length and JSON of the roster, the machine's snapshot,
// CRC-32C over all.
const stateMagic = "quorateRS\x01"

func encodeState(r *cluster.Roster, m cluster.StateMachine) ([]byte, error) {
	encode, err := freezeState(r, m)
	if err != nil {
		return nil, err
	}
	return encode(), nil
}

// freezeState is encodeState for later: what it returns may be called while both change.
func freezeState(r *cluster.Roster, m cluster.StateMachine) (encode func() []byte, err error) {
	js, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	state := m.Freeze()
	return func() []byte {
		whole := state()
		b := append(make([]byte, 0, len(whole)+len(js)+32), stateMagic...)
		b = append(binary.AppendUvarint(b, uint64(len(js))), js...)
		for part := range slices.Chunk(whole, cluster.Piece) {
			b = append(b, part...)
		}
		return binary.BigEndian.AppendUint32(b, cluster.Checksum(0, b))
	}, nil
}

// Content is what a snapshot holds.
type Content struct {
	index   uint64
	machine cluster.StateMachine
	roster  cluster.Roster
}

// ReadSnapshot reads another member's snapshot into the empty machine m, and makes sure that its
// member list is what raft will take the majority of.
func ReadSnapshot(s *raftpb.Snapshot, m cluster.StateMachine) (next Content, err error) {
	md := s.GetMetadata()
	next = Content{index: md.GetIndex(), machine: m}
	if next.roster, err = decodeState(s.GetData(), m); err != nil {
		return next, fmt.Errorf("snapshot at index %d: %w", md.GetIndex(), err)
	}
	var voters, learners []uint64
	for i, m := range next.roster.Members {
		if err := cluster.CheckMember(m); err != nil {
			return next, fmt.Errorf("snapshot at index %d: %w", md.GetIndex(), err)
		}
		if i > 0 && m.ID <= next.roster.Members[i-1].ID {
			return next, fmt.Errorf("snapshot at index %d: its member list is out of order", md.GetIndex())
		}
		if m.Learner {
			learners = append(learners, m.ID)
		} else {
			voters = append(voters, m.ID)
		}
	}
	cs := md.GetConfState()
	if len(voters) == 0 || !sameIDs(cs.GetVoters(), voters) || !sameIDs(cs.GetLearners(), learners) ||
		len(cs.GetVotersOutgoing()) > 0 || len(cs.GetLearnersNext()) > 0 {
		return next, fmt.Errorf("snapshot at index %d: the snapshot contains two member lists that "+
			"disagree (its raft list has voters %v and learners %v)",
			md.GetIndex(), cs.GetVoters(), cs.GetLearners())
	}
	return next, nil
}

// sameIDs compares a list in any order with a sorted one.
func sameIDs(got, want []uint64) bool {
	got = slices.Clone(got)
	slices.Sort(got)
	return slices.Equal(got, want)
}

// decodeState restores m, which is unchanged on an error.
func decodeState(b []byte, m cluster.StateMachine) (cluster.Roster, error) {
	var r cluster.Roster
	if len(b) < len(stateMagic)+4 || string(b[:len(stateMagic)]) != stateMagic {
		return r, fmt.Errorf("%w: it does not begin with %q", cluster.ErrCorrupt, stateMagic)
	}
	body := b[:len(b)-4]
	if got, sum := cluster.Checksum(0, body),
		binary.BigEndian.Uint32(b[len(b)-4:]); got != sum {
		return r, fmt.Errorf("%w: checksum is %08x, expected %08x", cluster.ErrCorrupt, got, sum)
	}
	rest := body[len(stateMagic):]
	n, k := binary.Uvarint(rest)
	if k <= 0 || n > uint64(len(rest)-k) || n > maxRosterBytes {
		return r, fmt.Errorf("%w: invalid member list length", cluster.ErrCorrupt)
	}
	if err := json.Unmarshal(rest[k:k+int(n)], &r); err != nil {
		return r, fmt.Errorf("%w: member list: %w", cluster.ErrCorrupt, err)
	}
	return r, m.Restore(rest[k+int(n):])
}
