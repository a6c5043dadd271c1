package etcdstore

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
)

// Prepare completes the access to an etcd that no cluster has used with it: which etcd it is, and a
// secret. It makes sure that the etcd can be read and written.
func (a *Access) Prepare(ctx context.Context) error {
	if err := a.Check(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	c, err := a.dial(ctx)
	if err != nil {
		return a.unusable(err)
	}
	defer func() { _ = c.Close() }()
	try := fmt.Sprintf("%stry-%d", a.Prefix, rand.Int64())
	resp, err := c.Put(clientv3.WithRequireLeader(ctx), try, "")
	if err == nil {
		a.EtcdID = resp.Header.GetClusterId()
		_, err = c.Delete(ctx, try)
	}
	if err == nil {
		_, err = c.Get(ctx, a.Prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	}
	if err != nil {
		return a.unusable(err)
	}
	if a.Secret == nil {
		sec, err := newSecret(1, nil)
		if err != nil {
			return err
		}
		a.Epoch, a.Secret = sec.epoch, sec.raw
	}
	return nil
}

// Create writes the state of a cluster into a prepared etcd, and this member's copy into dir.
// Several members may do so for one cluster; the first one counts, and the others join.
func Create(ctx context.Context, dir string, self cluster.Member, a *Access, roster cluster.Roster,
	keys *cluster.Keyspace) error {
	sec, err := newSecret(a.Epoch, a.Secret)
	if err != nil {
		return err
	}
	c, err := a.dial(ctx)
	if err != nil {
		return a.unusable(err)
	}
	defer func() { _ = c.Close() }()
	s := &replica[*cluster.Keyspace]{access: *a, secret: sec, connection: newConnection(*a),
		log: slog.New(slog.DiscardHandler)}
	s.client.Store(c)
	close(s.connected)
	state := state{Roster: roster}
	content := keys.Snapshot()
	switch state.At, err = s.publish(ctx, roster, content); {
	case errors.Is(err, errNotWritten):
		return Join(dir, self, *a)
	case err != nil:
		return a.unusable(err)
	}
	return savedCopy{Self: self.ID, Access: *a, State: state}.write(dir, content)
}

// Join leaves a copy without content in dir, for a member that the others have admitted. It reads
// the state when it is opened.
func Join(dir string, self cluster.Member, a Access) error {
	return savedCopy{Self: self.ID, Access: a}.write(dir, nil)
}

// Exists reports whether dir has a member's copy.
func Exists(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, copyFile))
	return err == nil
}

// Read restores keys from the copy of a closed store. Without one the error is fs.ErrNotExist.
func Read(dir string, keys *cluster.Keyspace) (cluster.Roster, error) {
	c, err := readCopy(dir, keys)
	return c.State.Roster, err
}

// Leave puts the copy of a closed store aside: from then on dir has none.
func Leave(dir string) (kept string, err error) {
	kept = filepath.Join(dir, fmt.Sprintf("%s.%d", copyFile, time.Now().Unix()))
	return kept, os.Rename(filepath.Join(dir, copyFile), kept)
}

func (a *Access) unusable(err error) error {
	why, _ := a.diagnose(err)
	_, answered := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err))
	if errors.Is(rpctypes.Error(err), rpctypes.ErrPermissionDenied) {
		why += "; the etcd user needs the readwrite permission for the prefix " + a.Prefix
	}
	if issuer := a.foreignIssuer(); issuer != "" && !answered {
		why += fmt.Sprintf("; the client certificate was issued by %q, not by the CA of --etcd-ca: check --etcd-ca, "+
			"and that etcd's --trusted-ca-file has that issuer", issuer)
	}
	return fmt.Errorf("etcd at %s cannot be used: %s", strings.Join(a.Endpoints, ", "), why)
}

// publish writes the first entry of the log, which says nothing, and the snapshot that it follows.
// errNotWritten: another member has done so.
func (s *replica[M]) publish(ctx context.Context, roster cluster.Roster,
	content []byte) (at position, err error) {
	first, head := s.key(keyLog, 0), s.access.Prefix+keyHead
	chain := sha256.Sum256(content)
	at.Chain = chain[:]
	resp, err := s.ask(ctx, []clientv3.Cmp{written(first, 0), written(head, 0)},
		ops(s.put(first, s.secret.seal(first, nil, nil)),
			s.put(s.access.Prefix+keyLayout, []byte(strconv.Itoa(layoutVersion)))),
		ops(clientv3.OpGet(first), clientv3.OpGet(head, clientv3.WithKeysOnly())))
	if err != nil {
		return at, err
	}
	if at.Rev = resp.Header.GetRevision(); !resp.Succeeded {
		begun := rangeOf(resp.Responses[0])
		if len(rangeOf(resp.Responses[1])) > 0 || len(begun) == 0 {
			return at, errNotWritten
		}
		at.Rev = begun[0].GetModRevision() // another one was interrupted, or is about to
	}
	h := headValue{State: state{At: at, Roster: roster}, Pieces: s.key(keySnap, 0) + "/"}
	if h.Count, err = s.putPieces(ctx, s.secret, h.Pieces, content); err != nil {
		return at, err
	}
	b, err := json.Marshal(h)
	if err != nil {
		return at, err
	}
	resp, err = s.ask(ctx, []clientv3.Cmp{written(head, 0)}, ops(s.put(head, s.secret.seal(head, nil, b))), nil)
	if err == nil && !resp.Succeeded {
		err = errNotWritten
	}
	return at, err
}

// Access is what another member needs. It holds the secret.
func (s *Store) Access() Access {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.access
	a.Epoch, a.Secret, a.Seen = s.secret.epoch, s.secret.raw, s.At.Index
	return a
}
