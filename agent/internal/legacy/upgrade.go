package legacy

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"quorate/cluster"
	"quorate/internal/base/durable"
	"quorate/internal/program/memberkey"
)

// SchemaVersion is supported by every release that converts state directories. The cluster can
// switch to it without asking the members that are missing.
const SchemaVersion = 5

// Names in the state directory.
const (
	keptName    = "506b534"        // the old files, and the following ones
	seedName    = "seed"           // exists until the upgrade is complete
	revokedName = "tokens-revoked" // see Upgrade.RevokeOnce; the script in docs/reference/earlier-releases.md tests for it
)

// seed is the secret from which provisional keys are derived. The derivation must never change:
// the directors of one cluster may be converted by different releases.
type seed [sha256.Size]byte

func seedOf(caKeyPEM []byte) seed { return sha256.Sum256(caKeyPEM) }

func (s seed) key(member uint64) ed25519.PrivateKey {
	h := hmac.New(sha256.New, s[:])
	h.Write(binary.BigEndian.AppendUint64([]byte("quorate provisional member key "), member))
	return ed25519.NewKeyFromSeed(h.Sum(nil))
}

func (s seed) public(member uint64) cluster.Key { return memberkey.Public(s.key(member)) }

// Upgrade is an upgrade from 506b534 that is not complete yet.
type Upgrade struct {
	// Kept is the directory with the old files.
	Kept string
	seed seed
}

// unfinished returns the upgrade of a converted state directory, or nil if there is none.
func unfinished(dir string) (*Upgrade, error) {
	u := &Upgrade{Kept: filepath.Join(dir, keptName)}
	path := filepath.Join(u.Kept, seedName)
	b, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case len(b) != len(u.seed):
		return nil, fmt.Errorf("%s has %d bytes, expected %d: delete the file", path, len(b), len(u.seed))
	}
	u.seed = seed(b)
	// An interrupted conversion may have left the empty staging directory.
	return u, os.RemoveAll(filepath.Join(u.Kept, stagedName))
}

// Provisional reports whether the member is still listed with its provisional key.
func (u *Upgrade) Provisional(m cluster.Member) bool { return m.Key == u.seed.public(m.ID) }

// RevokeOnce calls revoke unless an earlier call has succeeded, even before a restart.
func (u *Upgrade) RevokeOnce(revoke func() error) error {
	path := filepath.Join(u.Kept, revokedName)
	if done, err := exists(path); done || err != nil {
		return err
	}
	if err := revoke(); err != nil {
		return err
	}
	return durable.ReplaceFile(path, nil)
}

// Finish deletes the old files, and the CA key with them. The seed is deleted last, so that an
// interrupted call is repeated after a restart.
func (u *Upgrade) Finish() error {
	for _, name := range oldNames {
		if err := os.RemoveAll(filepath.Join(u.Kept, name)); err != nil {
			return err
		}
	}
	if err := syncDirs(u.Kept); err != nil {
		return err
	}
	return os.RemoveAll(u.Kept)
}
