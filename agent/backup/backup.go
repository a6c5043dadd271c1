package backup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/userfile"
)

// format is that of the lines. A program reads those that are not newer than it is.
const format = 1

// Head says what a backup is of.
type Head struct {
	Format  int              `json:"format"`
	Cluster api.ClusterInfo  `json:"cluster"`
	Members []cluster.Member `json:"members"`
	By      string           `json:"by"` // the director whose copy it is
	Version string           `json:"version"`
	Time    time.Time        `json:"time"`
	Rev     int64            `json:"revision"`
	// Confirmed: a majority had nothing newer. Without a quorum nobody can say.
	Confirmed bool `json:"confirmed"`
	Keys      int  `json:"keys"`
}

// Backup is the whole content.
type Backup struct {
	Head
	KVs []cluster.KV
}

// Write writes the lines.
func (b *Backup) Write(w io.Writer) error {
	b.Format, b.Keys = format, len(b.KVs)
	enc := json.NewEncoder(w)
	if err := enc.Encode(b.Head); err != nil {
		return err
	}
	for _, kv := range b.KVs {
		if err := enc.Encode(kv); err != nil {
			return err
		}
	}
	return nil
}

// read reads the lines, which must be whole, and hands each key to take.
func read(r io.Reader, take func(cluster.KV)) (h Head, err error) {
	record := userfile.BackupRecord.Limit(userfile.Backup.Limit(r))
	dec := json.NewDecoder(record)
	if err := dec.Decode(&h); err != nil {
		return h, err
	}
	if h.Format > format || h.Format < 1 {
		return h, api.Errorf(api.CodeInvalid, "the backup was made by a newer version (%s)", h.Version).
			WithHint("use the clusterctl of that version")
	}
	last := ""
	for n := range h.Keys {
		record.Restart()
		var kv cluster.KV
		if err := dec.Decode(&kv); err != nil {
			return h, fmt.Errorf("key %d of %d: %w", n+1, h.Keys, err)
		}
		if kv.Key <= last {
			return h, fmt.Errorf("keys are out of order: %q follows %q", kv.Key, last)
		}
		last = kv.Key
		take(kv)
	}
	if _, err := dec.Token(); err != io.EOF { // which only an intact end gives
		return h, fmt.Errorf("after the last key: %w", cmp.Or(err, errors.New("unexpected data")))
	}
	return h, nil
}

// workFactor has scrypt take 64 MB: age's own 18 takes 256, which a small director may not have.
const workFactor = 16

// Seal writes the file. lines are what Write has made.
func Seal(w io.Writer, lines io.Reader, passphrase string) (Head, error) {
	to, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return Head{}, err
	}
	to.SetWorkFactor(workFactor)
	sealed, err := age.Encrypt(w, to)
	if err != nil {
		return Head{}, err
	}
	packed, err := zstd.NewWriter(sealed)
	if err != nil {
		return Head{}, err
	}
	h, err := read(io.TeeReader(lines, packed), func(cluster.KV) {})
	return h, errors.Join(err, packed.Close(), sealed.Close())
}

// maxWindow limits the memory of decompression. Seal needs 8 MiB.
const maxWindow = 128 << 20

// Open reads a file, whole: what was changed or cut short anywhere is refused.
func Open(r io.Reader, passphrase string) (*Backup, error) {
	with, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return nil, err
	}
	with.SetMaxWorkFactor(userfile.MaxWorkFactor)
	plain, err := age.Decrypt(r, with)
	if wrong := (*age.NoIdentityMatchError)(nil); errors.As(err, &wrong) {
		return nil, api.Errorf(api.CodeDenied, "wrong passphrase for this backup")
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "this file is not a backup, or its header is damaged: %v", err)
	}
	b := &Backup{}
	unpacked, err := zstd.NewReader(plain, zstd.WithDecoderMaxWindow(maxWindow))
	if err == nil {
		defer unpacked.Close()
		b.Head, err = read(unpacked, func(kv cluster.KV) { b.KVs = append(b.KVs, kv) })
	}
	if e := (*api.Error)(nil); errors.As(err, &e) {
		return nil, e
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the backup is damaged or truncated: %v", err).
			WithHint("nothing was changed; use another backup")
	}
	return b, nil
}
