package etcdstore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorate/cluster"
	"quorate/internal/base/durable"
)

// position is a place in the log.
type position struct {
	Index uint64 `json:"index"`
	Chain []byte `json:"chain"` // see link
	Rev   int64  `json:"rev"`   // that of etcd at which the entry was written; 0: nothing was read yet
}

// state is what a member holds: all that the log says up to a position.
type state struct {
	At     position       `json:"at"`
	Roster cluster.Roster `json:"roster"`
}

// copyFile is this member's own copy below its directory: the access and the state as JSON on the
// first line, then the keys (cluster.Machine.Snapshot).
const copyFile = "etcd.state"

type savedCopy struct {
	Self   uint64 `json:"self,string"`
	Access Access `json:"access"`
	State  state  `json:"state"`
}

// write replaces the copy. No keys: this member has not read the state yet.
func (c savedCopy) write(dir string, keys []byte) error {
	head, err := json.Marshal(c)
	if err != nil {
		return err
	}
	b := append(append(head, '\n'), keys...)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return durable.ReplaceShared(filepath.Join(dir, copyFile), b, 0o600)
}

func readCopy(dir string, keys *cluster.Keyspace) (c savedCopy, err error) {
	b, err := os.ReadFile(filepath.Join(dir, copyFile))
	if err != nil {
		return c, err
	}
	head, rest, found := bytes.Cut(b, []byte{'\n'})
	if !found {
		return c, fmt.Errorf("cannot load %s: %w", filepath.Join(dir, copyFile), cluster.ErrCorrupt)
	}
	if err = json.Unmarshal(head, &c); err == nil && len(rest) > 0 {
		err = keys.Restore(rest)
	}
	if err != nil {
		return c, fmt.Errorf("cannot load %s: %w", filepath.Join(dir, copyFile), err)
	}
	return c, nil
}

// headValue is the value of keyHead: where the latest snapshot is, from which a member starts that
// has not got the log before it. Pieces is the prefix of its pieces.
type headValue struct {
	State  state  `json:"state"`
	Pieces string `json:"pieces"`
	Count  int    `json:"count"`
}

// pieceBytes is what one value holds at most. etcd takes requests of 1.5 MiB (--max-request-bytes).
const pieceBytes = 1 << 20

// putPieces writes a value that may be too large for one key.
func (s *replica[M]) putPieces(ctx context.Context, sec secret, prefix string,
	value []byte) (count int, err error) {
	for len(value) > 0 || count == 0 {
		n := min(len(value), pieceBytes)
		key := fmt.Sprintf("%s%06x", prefix, count)
		began := time.Now()
		if _, err := s.ask(ctx, nil, ops(s.put(key, sec.seal(key, nil, value[:n]))), nil); err != nil {
			return 0, err
		}
		if s.volatile != nil {
			time.Sleep(min(time.Since(began), time.Second)) // for others who use the etcd
		}
		value = value[n:]
		count++
	}
	return count, nil
}

func (s *replica[M]) getPieces(ctx context.Context, sec secret, prefix string, count int) ([]byte, error) {
	var value []byte
	for i := range count {
		key := fmt.Sprintf("%s%06x", prefix, i)
		kv, err := s.get(ctx, key)
		if err != nil {
			return nil, err
		}
		switch {
		case kv == nil && s.volatile != nil: // settle tries the head once more, then starts a new log
			return nil, wrong("etcd key %s no longer exists", key)
		case kv == nil:
			return nil, fmt.Errorf("etcd key %s no longer exists. Another director probably saved a newer "+
				"snapshot of the store and deleted the old keys", key)
		}
		b, err := sec.open(key, nil, kv.Value)
		if err != nil {
			return nil, err
		}
		value = append(value, b...)
	}
	return value, nil
}
