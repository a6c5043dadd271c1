package etcdstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"al.essio.dev/pkg/shellescape"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
)

// Keys below Access.Prefix. The log, the leader and the layout version are watched together.
const (
	keyLive    = "live/"
	keyLog     = "live/log/"   // + index: an entry
	keyLeader  = "live/leader" // who leads, with a lease of etcd
	keyLayout  = "live/layout" // layoutVersion
	keyHead    = "head"        // headValue
	keySnap    = "snap/"       // + index of the snapshot, and a number for each piece
	keyPart    = "part/"       // + index at the time, and a number: entries too large for one value
	keySecrets = "secret/"     // + epoch: the secret for each member that has stayed
)

func (s *replica[M]) key(of string, index uint64) string {
	return fmt.Sprintf("%s%s%016x", s.access.Prefix, of, index)
}

func (s *replica[M]) put(key string, value []byte) clientv3.Op {
	return clientv3.OpPut(key, string(value), clientv3.WithLease(clientv3.LeaseID(s.lease.Load())))
}

func ops(o ...clientv3.Op) []clientv3.Op { return o }

func written(key string, rev int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", rev)
}

// kind is what an entry does.
type kind byte

const (
	kindCommand kind = iota + 1 // a cluster.Command
	kindMember                  // cluster.Member as JSON: it joins, or changes
	kindRemoval                 // change as JSON, without keys
	kindParts                   // parts as JSON: the entry is elsewhere
	kindRekey                   // change as JSON: a member has another key
	kindEnd                     // of a volatile log: what comes next is in another one
)

// closes says whether an entry shuts somebody out: what follows is sealed with another secret.
func (k kind) closes() bool { return k == kindRemoval || k == kindRekey }

// parts says where a large entry is.
type parts struct {
	Prefix string `json:"prefix"`
	Count  int    `json:"count"`
}

const (
	// tailEntries is how many entries are read at a time.
	tailEntries = 16
	// A volatile log has up to 10,000 entries after its snapshot. While they have at most smallEntry bytes,
	// smallEntries are read at a time.
	smallEntry, smallEntries = 8 << 10, 128
)

// tail reads what follows the position: see follow.
func (s *replica[M]) tail(entries int64) []clientv3.Op {
	at := s.At.Index
	end := clientv3.GetPrefixRangeEnd(s.access.Prefix + keyLog)
	return ops(clientv3.OpGet(s.key(keyLog, at), clientv3.WithKeysOnly()),
		clientv3.OpGet(s.key(keyLog, at+1), clientv3.WithRange(end), clientv3.WithLimit(entries)),
		clientv3.OpGet(s.leaderKey), clientv3.OpGet(s.access.Prefix+keyLayout))
}

// follow applies the answer to tail, and reports whether there is more.
func (s *replica[M]) follow(ctx context.Context, answer []*pb.ResponseOp) (more bool, err error) {
	if len(answer) != 4 {
		return false, errors.New("invalid response from etcd")
	}
	if err := s.checkLayout(rangeOf(answer[3])); err != nil {
		return false, err
	}
	last, next, leader := answer[0].GetResponseRange(), answer[1].GetResponseRange(),
		answer[2].GetResponseRange()
	if len(leader.GetKvs()) > 0 {
		s.setLeader(leader.GetKvs()[0])
	} else {
		s.setLeader(nil)
	}
	if len(last.GetKvs()) == 0 || last.GetKvs()[0].GetModRevision() != s.At.Rev {
		return false, errBehind
	}
	for _, kv := range next.GetKvs() {
		if err := s.take(ctx, kv); err != nil {
			return false, err
		}
	}
	return next.GetMore(), nil
}

// errBehind: the log does not go back to where this member is, or never led there. A snapshot is
// read by run, which has the time.
var errBehind = errors.New("this member is catching up from a snapshot")

// Barrier returns once this member has applied everything that was acknowledged anywhere before the
// call.
func (s *replica[M]) Barrier(ctx context.Context) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	for {
		if err := s.refusal(); err != nil {
			return err
		}
		release, err := s.takeTurn(ctx)
		if err == nil {
			if s.current.Before(began) { // else a read that began after this one has ended
				now := time.Now()
				if err = s.advance(ctx); err == nil {
					s.current = now
				}
			}
			release()
		}
		var w *wrongError
		switch {
		case err == nil:
			return nil
		case errors.As(err, &w):
			return s.noQuorum(err)
		case ctx.Err() != nil || s.ctx.Err() != nil:
			return s.gaveUp(ctx, false)
		}
		s.failed(ctx, err)
	}
}

// advance applies everything that was acknowledged before the call. The caller holds the turn.
func (s *replica[M]) advance(ctx context.Context) error {
	for entries := int64(tailEntries); ; {
		resp, err := s.ask(ctx, nil, s.tail(entries), nil)
		if err != nil {
			return err
		}
		more, err := s.follow(ctx, resp.Responses)
		if err == nil && !more && s.At.Index < s.access.Seen {
			err = s.older(s.access.Seen)
		}
		if err != nil || !more {
			return err
		}
		large := slices.ContainsFunc(resp.Responses[1].GetResponseRange().GetKvs(),
			func(kv *mvccpb.KeyValue) bool { return len(kv.GetValue()) > smallEntry })
		if entries = tailEntries; s.volatile != nil && !large {
			entries = smallEntries
		}
	}
}

// take applies the entry kv if it is the next one, and ignores earlier ones. The caller holds the
// turn.
func (s *replica[M]) take(ctx context.Context, kv *mvccpb.KeyValue) error {
	if s.At.Rev == 0 {
		return errBehind
	}
	key := string(kv.GetKey())
	if key <= s.key(keyLog, s.At.Index) {
		return nil
	}
	if key != s.key(keyLog, s.At.Index+1) {
		return wrong("etcd has lost part of this cluster's data (log entry %d is missing)", s.At.Index+1).
			todo(todoRestored)
	}
	body, err := s.secret.open(key, s.At.Chain, kv.GetValue())
	if err != nil {
		return wrong("cannot verify log entry %d of this cluster's data: %w", s.At.Index+1, err).
			todo("another etcd client wrote this entry: check who has write access to %s. If nothing was "+
				"written after it, you can remove it with: %s", s.access.Prefix, deleteCommand(kv))
	}
	if len(body) > 0 && kind(body[0]) == kindParts {
		if body, err = s.wholeEntry(ctx, body[1:]); err != nil {
			return err
		}
	}
	return s.apply(ctx, position{s.At.Index + 1, link(s.At.Chain, kv.GetValue()), kv.GetModRevision()},
		len(kv.GetValue())+len(body), body)
}

// deleteCommand returns a command that deletes only this revision of a key. The next real entry gets the same key, and
// a director goes on showing the command until it has read the log again.
func deleteCommand(kv *mvccpb.KeyValue) string {
	key := strconv.Quote(string(kv.GetKey()))
	return shellescape.QuoteCommand([]string{"printf", `%s\n`, fmt.Sprintf(`mod(%s) = "%d"`, key, kv.GetModRevision()), "",
		"del " + key, "", ""}) + " | etcdctl txn"
}

func (s *replica[M]) wholeEntry(ctx context.Context, where []byte) ([]byte, error) {
	var p parts
	if err := json.Unmarshal(where, &p); err != nil {
		return nil, err
	}
	if p.Count > cluster.MaxCommandBytes/pieceBytes+1 {
		return nil, wrong("this cluster's data is corrupt: a log entry has too many parts (%d)", p.Count)
	}
	if p.Prefix == s.lastParts.prefix { // written here
		return s.lastParts.body, nil
	}
	return s.getPieces(ctx, s.secret, p.Prefix, p.Count)
}

// proposal is an entry that somebody wants to have written.
type proposal struct {
	ctx  context.Context
	id   cluster.RequestID
	body []byte // kind, id, content
	// fence: it counts only while the leader's key has this revision. 0: always.
	fence int64
	done  chan outcome // buffered
	sent  int          // so often it may have been written, whatever was heard
}

type outcome struct {
	res any
	err error
}

// errNotWritten: somebody else was faster, or a condition does not hold.
var errNotWritten = errors.New("not written")

// append writes proposals behind the position, which the caller has the turn for. If others have
// written there meanwhile, it applies that instead and returns errNotWritten.
func (s *replica[M]) append(ctx context.Context, batch []*proposal) error {
	if s.At.Rev == 0 {
		return errBehind
	}
	ifs := []clientv3.Cmp{written(s.key(keyLog, s.At.Index), s.At.Rev),
		written(s.key(keyLog, s.At.Index+1), 0), written(s.access.Prefix+keyLayout, s.layoutRev)}
	var writes []clientv3.Op
	var kvs []*mvccpb.KeyValue
	index, chain := s.At.Index, s.At.Chain
	for _, p := range batch {
		body := p.body
		if len(body) > pieceBytes/2 {
			prefix := fmt.Sprintf("%s-%s/", s.key(keyPart, index), p.id)
			n, err := s.putPieces(ctx, s.secret, prefix, body)
			if err != nil {
				return err
			}
			s.lastParts.prefix, s.lastParts.body = prefix, body
			b, err := json.Marshal(parts{prefix, n})
			if err != nil {
				return err
			}
			body = append([]byte{byte(kindParts)}, b...)
			// unless a later snapshot has deleted them
			ifs = append(ifs, clientv3.Compare(clientv3.CreateRevision(prefix+"000000"), ">", 0))
		}
		if p.fence != 0 {
			ifs = append(ifs, written(s.leaderKey, p.fence))
		}
		if kind(body[0]).closes() {
			more, err := s.nextSecret(body)
			if err != nil {
				p.done <- outcome{err: err}
				return errNotWritten
			}
			writes = append(writes, more)
		}
		if kind(body[0]) == kindEnd {
			writes = append(writes, clientv3.OpDelete(s.access.Prefix+keyHead))
		}
		index++
		key := s.key(keyLog, index)
		sealed := s.secret.seal(key, chain, body)
		chain = link(chain, sealed)
		writes = append(writes, s.put(key, sealed))
		kvs = append(kvs, &mvccpb.KeyValue{Key: []byte(key), Value: sealed})
		p.sent++
	}
	resp, err := s.ask(ctx, ifs, writes, s.tail(tailEntries))
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		if _, err := s.follow(ctx, resp.Responses); err != nil {
			return err
		}
		return errNotWritten
	}
	for _, kv := range kvs {
		kv.ModRevision = resp.Header.GetRevision()
		if err := s.take(ctx, kv); err != nil {
			return err
		}
	}
	return nil
}

const (
	batchEntries = 32 // an etcd takes 128 operations a transaction
	batchBytes   = pieceBytes
)

// write makes entries of the proposals, in batches: one that waits for the etcd lets others gather.
func (s *replica[M]) write() {
	var batch []*proposal
	for {
		if len(batch) == 0 {
			select {
			case p := <-s.proposals:
				batch = append(batch, p)
			case <-s.ctx.Done():
				return
			}
		}
		bytes := 0
		for _, p := range batch {
			bytes += min(len(p.body), pieceBytes/2)
		}
	more:
		for len(batch) < batchEntries && bytes < batchBytes/2 {
			select {
			case p := <-s.proposals:
				batch = append(batch, p)
				bytes += min(len(p.body), pieceBytes/2)
			default:
				break more
			}
		}
		batch = s.writeOnce(batch)
	}
}

// writeOnce tries to write a batch, and returns what is still to be written.
func (s *replica[M]) writeOnce(batch []*proposal) []*proposal {
	release, err := s.takeTurn(s.ctx)
	if err != nil {
		return nil
	}
	defer release()
	batch = slices.DeleteFunc(batch, func(p *proposal) bool {
		return p.ctx.Err() != nil || !s.waits(p.id) || p.fence != 0 && p.fence != s.leads()
	})
	if len(batch) == 0 {
		return nil
	}
	if s.wasRemoved() {
		// This member lacks the current secret. The others would take its entry for a forgery, and stop.
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, p := range batch {
			if s.waiters[p.id] != nil {
				delete(s.waiters, p.id)
				p.done <- outcome{err: errRemoved}
			}
		}
		return nil
	}
	now := batch
	if i := slices.IndexFunc(batch, func(p *proposal) bool {
		return kind(p.body[0]).closes() || kind(p.body[0]) == kindEnd
	}); i >= 0 {
		now = batch[i : i+1]
	}
	ctx, cancel := context.WithCancel(s.ctx)
	stop := context.AfterFunc(now[0].ctx, cancel)
	err = s.append(ctx, now)
	stop()
	cancel()
	switch {
	case errors.Is(err, errNotWritten):
	case isFull(err):
		s.mu.Lock()
		for _, p := range now {
			if p.sent < 2 && s.waiters[p.id] != nil { // else an earlier attempt may have succeeded
				delete(s.waiters, p.id)
				p.done <- outcome{err: s.full(err)}
			}
		}
		s.mu.Unlock()
		fallthrough
	case err != nil:
		s.failed(s.ctx, err)
	}
	return batch
}
