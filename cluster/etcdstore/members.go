package etcdstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
)

// change takes a member out, or gives it another key.
type change struct {
	ID     uint64      `json:"id,string"`
	Key    cluster.Key `json:"key,omitzero"`
	Before cluster.Key `json:"before,omitzero"` // what Key takes the place of
}

// secrets is the value of keySecrets + epoch, sealed with the secret before: the new one for each
// member that stays, encrypted for its key.
type secrets struct {
	For map[string][]byte `json:"for"` // by id
}

var errRemoved = errors.New("this member was removed from the cluster")

// nextSecret makes the secret that follows such a change, whose entry has this body, and returns
// what hands it to those who stay.
func (s *replica[M]) nextSecret(body []byte) (clientv3.Op, error) {
	var c change
	if err := json.Unmarshal(body[1+len(cluster.RequestID{}):], &c); err != nil {
		return clientv3.Op{}, err
	}
	next, err := newSecret(s.secret.epoch+1, nil)
	if err != nil {
		return clientv3.Op{}, err
	}
	all := secrets{For: map[string][]byte{}}
	for _, m := range s.Roster.Members {
		if m.ID == c.ID {
			if m.Key = c.Key; c.Key == (cluster.Key{}) {
				continue
			}
		}
		if all.For[strconv.FormatUint(m.ID, 10)], err = wrapSecret(m.Key, next.raw); err != nil {
			return clientv3.Op{}, fmt.Errorf("cannot encrypt the cluster secret for %s: %w", m.Name, err)
		}
	}
	b, err := json.Marshal(all)
	if err != nil {
		return clientv3.Op{}, err
	}
	key := s.key(keySecrets, uint64(next.epoch))
	return s.put(key, s.secret.seal(key, nil, b)), nil
}

// secretOf is the secret that follows another one. errRemoved is proof: only a member could seal
// the list that this one is missing in.
func (s *replica[M]) secretOf(ctx context.Context, before secret) (secret, error) {
	key := s.key(keySecrets, uint64(before.epoch+1))
	kv, err := s.get(ctx, key)
	if err != nil {
		return secret{}, err
	}
	if kv == nil {
		return secret{}, wrong("etcd has lost this cluster's encryption key (version %d)",
			before.epoch+1).todo(todoRestored)
	}
	b, err := before.open(key, nil, kv.Value)
	if err != nil {
		return secret{}, wrong("cannot read this cluster's encryption key (version %d): %w", before.epoch+1, err).
			todo(todoForged, s.access.Prefix)
	}
	var all secrets
	if err := json.Unmarshal(b, &all); err != nil {
		return secret{}, err
	}
	sealed, stays := all.For[strconv.FormatUint(s.cfg.Self.ID, 10)]
	if !stays {
		return before, errRemoved
	}
	raw, err := unwrapSecret(s.cfg.Key, sealed)
	for _, k := range s.cfg.Former {
		if err != nil {
			raw, err = unwrapSecret(k, sealed)
		}
	}
	if err != nil {
		return secret{}, fmt.Errorf("this member cannot read new cluster data in etcd, because its "+
			"private key does not unlock the cluster's encryption key (version %d): %w", before.epoch+1, err)
	}
	return newSecret(before.epoch+1, raw)
}

// putMember executes an entry. It is called with mu held.
func (s *replica[M]) putMember(content []byte) error {
	var m cluster.Member
	if err := json.Unmarshal(content, &m); err != nil {
		return err
	}
	if err := cluster.CheckMember(m); err != nil {
		return err
	}
	old, known := s.Roster.Find(m.ID)
	if known {
		m.Key = old.Key
	}
	if s.Roster.WasRemoved(m.ID) {
		return fmt.Errorf("member ID %d cannot be reused, because it belonged to a removed member", m.ID)
	}
	if other, clash := s.Roster.Clash(m); clash {
		return fmt.Errorf("an existing member (%s at %s) already uses this name, address or key",
			other.Name, other.Address)
	}
	if err := s.keys.CheckMember(cluster.Entry{Members: s.Roster.Members}, m, !known); err != nil {
		return err
	}
	s.Roster.Put(m)
	return nil
}

// rekey executes an entry: the key of a member is replaced. It is called with mu held.
func (s *replica[M]) rekey(c change) error {
	m, known := s.Roster.Find(c.ID)
	if !known || m.Key != c.Before {
		return fmt.Errorf("cannot replace the key of member %d: the old key does not match", c.ID)
	}
	m.Key = c.Key
	if other, clash := s.Roster.Clash(m); clash {
		return fmt.Errorf("the new key of %s already belongs to %s", m.Name, other.Name)
	}
	if err := s.keys.CheckMember(cluster.Entry{Members: s.Roster.Members}, m, false); err != nil {
		return err
	}
	s.Roster.Put(m)
	return nil
}

// AddMember lists a member. It is a learner until its own store has the cluster's state.
func (s *Store) AddMember(ctx context.Context, m cluster.Member) error {
	m.Learner = true
	return s.proposeJSON(ctx, kindMember, m)
}

func (s *replica[M]) proposeJSON(ctx context.Context, k kind, content any) error {
	b, err := json.Marshal(content)
	if err != nil {
		return err
	}
	_, err = s.propose(ctx, k, b, 0)
	return err
}

// MayRemove has nothing against it: the etcd has the majority, not the members.
func (s *Store) MayRemove(ctx context.Context, _ uint64) error { return s.Barrier(ctx) }

// RemoveMember takes a member out for good. It cannot read what is written from then on.
func (s *Store) RemoveMember(ctx context.Context, id uint64) error {
	if err := s.Barrier(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	_, known := s.Roster.Find(id)
	gone := s.Roster.WasRemoved(id)
	s.mu.Unlock()
	if gone {
		return nil
	}
	if !known {
		return fmt.Errorf("no member has id %d", id)
	}
	return s.proposeJSON(ctx, kindRemoval, change{ID: id})
}

// present tells the others of this member what has changed: that it has the state, or has another
// name, address or key.
func (s *replica[M]) present() {
	s.mu.Lock()
	old, known := s.Roster.Find(s.cfg.Self.ID)
	s.mu.Unlock()
	if k := s.cfg.Self.Key; known && k != old.Key && k != (cluster.Key{}) {
		if err := s.proposeJSON(s.ctx, kindRekey, change{old.ID, k, old.Key}); err != nil && s.ctx.Err() == nil {
			s.log.Warn("cannot publish this member's key; retrying", "error", err)
		}
		return
	}
	is := old
	is.Name, is.Address, is.Learner = s.cfg.Self.Name, s.cfg.Self.Address, false
	if !known || old == is {
		return
	}
	if err := s.proposeJSON(s.ctx, kindMember, is); err != nil && s.ctx.Err() == nil {
		s.log.Warn("cannot publish this member's address; retrying", "error", err)
	}
}

// HandleConn closes the connection: members of this store have nothing to say to each other.
func (s *Store) HandleConn(c net.Conn) { _ = c.Close() }

// LastHeard is not known: members are connected to the etcd.
func (s *Store) LastHeard(uint64) time.Time { return time.Time{} }

// Status implements cluster.Store.
func (s *Store) Status() cluster.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := cluster.Status{Self: s.cfg.Self, Members: s.Roster.ByName(),
		Etcd:   &cluster.EtcdStatus{Endpoints: s.access.Endpoints},
		Commit: s.At.Index, Applied: s.At.Index, HasQuorum: s.hasQuorum(), Rev: s.keys.Rev(),
		Removed: s.removed}
	if m, known := s.Roster.Find(s.cfg.Self.ID); known {
		st.Self = m
	}
	if st.HasQuorum {
		st.Leader = s.leader.id
	} else {
		st.Etcd.Error, st.Etcd.Todo = s.access.diagnose(s.contact.why)
	}
	var w *wrongError
	if errors.As(s.contact.why, &w) {
		st.Refused = []cluster.Refusal{{Reason: w.Error(), Todo: w.next, Times: 1}}
	}
	return st
}
