package etcdstore

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
)

// machine is what the entries of a log are applied to.
type machine interface {
	cluster.StateMachine
	Bytes() int // what a snapshot has, roughly
}

// replica is a member's part in one log in the etcd.
type replica[M machine] struct {
	cfg    Config
	log    *slog.Logger
	fresh  func() M // an empty machine
	first  func() M // that a volatile log begins with
	access Access   // Epoch, Secret and Seen are those at the start
	ctx    context.Context
	stop   context.CancelFunc
	wg     sync.WaitGroup

	*connection
	proposals chan *proposal
	behind    chan struct{} // run has to read a snapshot
	wanted    chan struct{} // a request was refused without trying
	renewed   chan struct{} // the leader has renewed a lease of its own

	// turn is held by who brings the state forward, which may have to ask the etcd. What follows up
	// to mu is for its holder; at, secret, keys and roster change with mu locked as well.
	turn      chan struct{}
	secret    secret
	lastParts struct {
		prefix string
		body   []byte
	}
	lease     atomic.Int64 // of etcd, for all keys of the log; 0: they stay
	volatile  *volatile    // nil: the state must not be lost
	leaderKey string       // see leadership
	layoutRev int64        // revision of keyLayout when it was last accepted
	current   time.Time    // everything acknowledged by then is applied

	mu sync.Mutex
	state
	keys    M
	changed chan struct{}
	waiters map[cluster.RequestID]*proposal
	leader  leadership
	contact contact
	timed   time.Time // when the last LeaseElapse was applied, or the state was loaded
	dirty   bool      // the copy on the disk is older
	removed bool

	snapshot  uint64 // index of the last one, as far as this member knows
	headEpoch uint32 // of the secret that seals it, likewise; 0: unknown
	grown     int    // bytes of the log that came after it
}

// init prepares a replica that is at the beginning of its log.
func (s *replica[M]) init(cfg Config, a Access, sec secret, fresh func() M) {
	s.cfg, s.log, s.access, s.secret, s.fresh, s.keys = cfg, cfg.Logger, a, sec, fresh, fresh()
	s.proposals = make(chan *proposal)
	s.behind, s.wanted = make(chan struct{}, 1), make(chan struct{}, 1)
	s.renewed, s.timed = make(chan struct{}, 1), time.Now()
	s.turn, s.changed = make(chan struct{}, 1), make(chan struct{})
	s.waiters = map[cluster.RequestID]*proposal{}
	s.leaderKey = a.Prefix + keyLeader
	s.ctx, s.stop = context.WithCancel(context.Background())
}

// wasRemoved also asks the roster, because only that survives a restart.
func (s *replica[M]) wasRemoved() bool { return s.removed || s.Roster.WasRemoved(s.cfg.Self.ID) }

func (s *replica[M]) start() {
	s.wg.Go(s.run)
	s.wg.Go(s.write)
	s.wg.Go(s.lead)
}

// end hands over the lead.
func (s *replica[M]) end() {
	s.stop()
	s.wg.Wait()
	if c := s.client.Load(); c != nil && s.volatile == nil {
		_ = c.Close() // it has nothing of ours
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.waiters {
		delete(s.waiters, id)
		p.done <- outcome{err: cluster.ErrClosed}
	}
}

func (s *replica[M]) takeTurn(ctx context.Context) (release func(), err error) {
	select {
	case s.turn <- struct{}{}:
		return func() { <-s.turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ask makes one request. Else is for when the conditions do not hold.
func (s *replica[M]) ask(ctx context.Context, ifs []clientv3.Cmp, then,
	otherwise []clientv3.Op) (*clientv3.TxnResponse, error) {
	attempt, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), attemptTime)
	defer cancel()
	select {
	case <-s.connected:
	case <-attempt.Done():
		return nil, attempt.Err()
	}
	c := s.client.Load()
	at := c.Endpoints()[0]
	resp, err := c.Txn(attempt).If(ifs...).Then(then...).Else(otherwise...).Commit()
	if err == nil && resp.Header.GetClusterId() != s.access.EtcdID {
		err = wrong("connected to a different etcd cluster than before: its cluster id is %x, expected %x",
			resp.Header.GetClusterId(), s.access.EtcdID).todo(todoRestored)
	}
	if ctx.Err() == nil { // else the caller has left no time for an answer
		s.heard(err)
		s.next(at, err)
	}
	return resp, err
}

func (s *replica[M]) get(ctx context.Context, key string) (*mvccpb.KeyValue, error) {
	resp, err := s.ask(ctx, nil, ops(clientv3.OpGet(key)), nil)
	if err != nil {
		return nil, err
	}
	if kvs := rangeOf(resp.Responses[0]); len(kvs) > 0 {
		return kvs[0], nil
	}
	return nil, nil //nolint:nilnil // no such key
}

func rangeOf(r *pb.ResponseOp) []*mvccpb.KeyValue { return r.GetResponseRange().GetKvs() }

// propose has an entry written and returns what came of it.
func (s *replica[M]) propose(ctx context.Context, k kind, content []byte, fence int64) (any, error) {
	if err := s.refusal(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime+time.Duration(len(content)>>20)*time.Second)
	defer cancel()
	p := &proposal{ctx: ctx, fence: fence, done: make(chan outcome, 1)}
	_, _ = rand.Read(p.id[:])
	p.body = append(append([]byte{byte(k)}, p.id[:]...), content...)
	s.mu.Lock()
	s.waiters[p.id] = p
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.waiters, p.id)
		s.mu.Unlock()
	}()
	select {
	case s.proposals <- p:
	case <-ctx.Done():
		return nil, s.gaveUp(ctx, false)
	case <-s.ctx.Done():
		return nil, cluster.ErrClosed
	}
	select {
	case o := <-p.done:
		return o.res, o.err
	case <-ctx.Done():
		return nil, s.gaveUp(ctx, true)
	case <-s.ctx.Done():
		return nil, cluster.ErrClosed
	}
}

// tell says that there is another state. It is called with mu held.
func (s *replica[M]) tell() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *replica[M]) waits(id cluster.RequestID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiters[id] != nil
}

// apply executes an entry. The caller holds the turn.
func (s *replica[M]) apply(ctx context.Context, at position, size int, body []byte) error {
	var id cluster.RequestID
	if len(body) < 1+len(id) {
		return wrong("this cluster's data is corrupt: log entry %d is too short (%d bytes)", at.Index, len(body))
	}
	copy(id[:], body[1:])
	content := body[1+len(id):]
	next := s.secret
	var c change
	if k := kind(body[0]); s.volatile != nil && k != kindCommand && k != kindEnd {
		return wrong("the connection sync data is invalid: log entry %d has unexpected type %d", at.Index, k)
	}
	if kind(body[0]).closes() {
		if err := json.Unmarshal(content, &c); err != nil {
			return err
		}
		var err error
		if next, err = s.secretOf(ctx, s.secret); err != nil && !errors.Is(err, errRemoved) {
			return err
		}
	}
	s.mu.Lock()
	before := s.keys.Rev()
	var o outcome
	listed := s.Roster
	switch kind(body[0]) {
	case kindCommand:
		o.res, o.err = s.keys.Apply(cluster.Entry{Data: content, Members: s.Roster.Members})
		if o.err != nil {
			s.log.Error("skipped an invalid write to this cluster's data in etcd", "index", at.Index, "error", o.err)
		} else if failed, ok := o.res.(error); ok {
			o = outcome{err: failed}
		}
		if s.volatile == nil && isElapse(content) {
			s.timed = time.Now()
		}
	case kindMember:
		o.err = s.putMember(content)
	case kindRemoval:
		s.Roster.Remove(c.ID)
		s.removed = s.removed || c.ID == s.cfg.Self.ID
	case kindRekey:
		o.err = s.rekey(c)
	case kindEnd:
		at = position{}
		notify(s.behind)
	default:
		o.err = fmt.Errorf("unknown log entry type %d", body[0])
	}
	s.At, s.secret, s.dirty = at, next, true
	s.grown += size
	if s.keys.Rev() != before {
		s.tell()
	}
	p := s.waiters[id]
	delete(s.waiters, id)
	now := s.Roster
	s.mu.Unlock()
	if len(listed.Members) != len(now.Members) || kind(body[0]) != kindCommand {
		s.cfg.Roster(now)
	}
	if p != nil {
		p.done <- o
	}
	return nil
}
