package cluster

import (
	"errors"
	"fmt"
	"time"
)

// Keyspace is a Machine as raft drives it: its entries are encoded Commands, and Rules judge them.
type Keyspace struct {
	*Machine
	rules Rules // nil: everything may be written
	cost  int   // see ReplayCost
}

var _ StateMachine = (*Keyspace)(nil)

// NewKeyspace returns an empty one. A zero limit means DefaultHistory.
func NewKeyspace(limit HistoryLimit, rules Rules) *Keyspace {
	if limit == (HistoryLimit{}) {
		limit = DefaultHistory()
	}
	return &Keyspace{Machine: NewMachineHistory(limit), rules: rules}
}

// Apply implements StateMachine. The result is that of Machine.Execute.
func (k *Keyspace) Apply(e Entry) (any, error) {
	c, err := k.read(e)
	k.cost = k.costOfRules(c.Txn)
	if err != nil {
		return nil, err
	}
	result, err := k.Execute(c)
	if err != nil {
		return err, nil //nolint:nilerr // a refusal is a result that all members have alike
	}
	return result, nil
}

// ReplayCost estimates the work of judging the last applied entry, which a restart repeats until a snapshot
// covers it. The unit is one byte of configuration to unpack and hash.
func (k *Keyspace) ReplayCost() int { return k.cost }

func (k *Keyspace) costOfRules(t Txn) (cost int) {
	const (
		perJSONByte  = 8       // the rules decode the new value and the old one
		perStoredKey = 2 << 10 // a push decodes the header of each stored generation
	)
	if k.rules == nil {
		return 0
	}
	for _, op := range t.Then {
		if _, ok := GenerationNumber(op.Key); ok && IsPacked(op.Value) {
			cost += PackedSize(op.Value) + perStoredKey*len(k.keys)
		} else {
			cost += perJSONByte * len(op.Value)
		}
	}
	return cost
}

// Check implements StateMachine.
func (k *Keyspace) Check(e Entry) error {
	_, err := k.read(e)
	return err
}

// read returns the command of an entry that may be applied or, with e.By, proposed.
func (k *Keyspace) read(e Entry) (Command, error) {
	if len(e.Data) > MaxCommandBytes {
		return Command{}, fmt.Errorf("the write to the store is too large (%d bytes); the limit is %d",
			len(e.Data),
			MaxCommandBytes)
	}
	c, err := DecodeCommand(e.Data)
	if err == nil {
		err = c.Check()
	}
	if err == nil && e.By != nil && c.Lease.Kind == LeaseElapse {
		err = errors.New("a member tried to expire leases, but only the leader may do that")
	}
	if err != nil || k.rules == nil {
		return c, err
	}
	switch c.Lease.Kind {
	case LeaseNone:
		err = k.rules.Txn(k.proposal(e), c.Txn)
	case LeaseElapse:
	default:
		err = k.rules.Lease(k.proposal(e), c.Lease)
	}
	return c, err
}

// CheckMember implements StateMachine.
func (k *Keyspace) CheckMember(e Entry, m Member, joins bool) error {
	if k.rules == nil {
		return nil
	}
	return k.rules.Member(k.proposal(e), m, joins)
}

func (k *Keyspace) proposal(e Entry) Proposal {
	return Proposal{By: e.By, State: k.Machine, Members: e.Members}
}

// Judges implements StateMachine.
func (k *Keyspace) Judges() bool { return k.rules != nil }

// Elapsed implements StateMachine.
func (k *Keyspace) Elapsed(d time.Duration) []byte {
	if len(k.leases) == 0 {
		return nil
	}
	return Command{Lease: LeaseChange{Kind: LeaseElapse, Time: d}}.Encode()
}

// Nothing implements StateMachine.
func (k *Keyspace) Nothing(id RequestID) []byte { return Command{ID: id}.Encode() }
