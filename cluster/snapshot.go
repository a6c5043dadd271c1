package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"
)

// snapshotMagic opens a snapshot. The byte after it is the version: 2 once there has been a lease,
// so that no member joins that cannot read the log from there.
const (
	snapshotMagic   = "quorateKV"
	snapshotVersion = 2
)

// Piece is how much of a state is copied or summed up in one go. The runtime cannot interrupt
// either, so that with half a gigabyte the whole process would stand still.
const Piece = 1 << 20

// Checksum adds b to a CRC-32C, which begins with 0.
func Checksum(crc uint32, b []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	for part := range slices.Chunk(b, Piece) {
		crc = crc32.Update(crc, table, part)
	}
	return crc
}

// ErrCorrupt is returned for a snapshot whose checksum or structure is wrong.
var ErrCorrupt = errors.New("snapshot is corrupt")

// Snapshot returns the whole state as bytes: magic, version, revision, the keys in order, in
// version 2 the leases, and CRC-32C over all of it. Members with equal state return equal bytes.
// The history for watches is not part of it.
func (m *Machine) Snapshot() []byte {
	version := m.Version()
	const around = 64 // bytes of numbers for each key, at most
	b := append(make([]byte, 0, m.size+around*(len(m.keys)+len(m.leases)+1)), snapshotMagic...)
	b = append(b, byte(version))
	b = binary.AppendUvarint(b, uint64(m.rev))
	b = binary.AppendUvarint(b, uint64(len(m.keys)))
	for _, k := range m.keys {
		kv := m.vals[k]
		b = appendBytes(b, kv.Key)
		b = binary.AppendUvarint(b, uint64(kv.CreateRev))
		b = binary.AppendUvarint(b, uint64(kv.ModRev))
		b = appendBytes(b, kv.Value)
		if version > 1 {
			b = binary.AppendUvarint(b, uint64(kv.Lease))
		}
	}
	if version > 1 {
		b = binary.AppendUvarint(b, uint64(m.lastLease))
		b = binary.AppendUvarint(b, uint64(len(m.leases)))
		for _, l := range m.leases {
			b = binary.AppendUvarint(b, uint64(l.id))
			b = binary.AppendUvarint(b, uint64(l.ttl))
			b = binary.AppendUvarint(b, uint64(l.left))
		}
	}
	return binary.BigEndian.AppendUint32(b, Checksum(0, b))
}

// Freeze implements StateMachine. Values are never written to, so the list of them is enough.
func (m *Machine) Freeze() (snapshot func() []byte) {
	now := &Machine{rev: m.rev, keys: slices.Clone(m.keys), vals: maps.Clone(m.vals), size: m.size,
		leases: slices.Clone(m.leases), lastLease: m.lastLease}
	return now.Snapshot
}

// Restore replaces the state by that of a snapshot. On an error the machine is unchanged. Watches
// that need revisions up to the snapshot's get ErrCompacted from then on.
func (m *Machine) Restore(b []byte) error {
	head := len(snapshotMagic) + 1
	if len(b) < head+4 {
		return fmt.Errorf("%w: it is only %d bytes long", ErrCorrupt, len(b))
	}
	version := b[head-1]
	if string(b[:head-1]) != snapshotMagic || version == 0 {
		return fmt.Errorf("%w: it does not begin with %q and a version", ErrCorrupt, snapshotMagic)
	}
	if version > snapshotVersion {
		return fmt.Errorf("the snapshot (version %d) was %w; this release reads up to version %d",
			version, ErrVersion, snapshotVersion)
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if got := Checksum(0, body); got != sum {
		return fmt.Errorf("%w: checksum is %08x, expected %08x", ErrCorrupt, got, sum)
	}
	r := reader{b: body, off: head}
	rev := r.number()
	n := r.count()
	keys, vals := make([]string, 0, n), make(map[string]KV, n)
	prev := ""
	for range n {
		kv := KV{Key: string(r.bytes()), CreateRev: r.number(), ModRev: r.number()}
		kv.Value = append([]byte{}, r.bytes()...)
		if version > 1 {
			kv.Lease = LeaseID(r.number())
		}
		switch {
		case kv.Key <= prev:
			r.fail("keys are out of order: %q follows %q", kv.Key, prev)
		case kv.CreateRev < 1 || kv.CreateRev > kv.ModRev || kv.ModRev > rev:
			r.fail("key %q has invalid revisions (created at %d, modified at %d) in a snapshot of revision "+
				"%d", kv.Key, kv.CreateRev,
				kv.ModRev, rev)
		}
		if r.err != nil {
			break
		}
		prev = kv.Key
		keys = append(keys, kv.Key)
		vals[kv.Key] = kv
	}
	var last LeaseID
	var leases []lease
	if version > 1 {
		last, leases = r.leases()
		for _, k := range keys {
			if _, found := findLease(leases, vals[k].Lease); !found && vals[k].Lease != 0 {
				r.fail("key %q has lease %d, which no longer exists", k, vals[k].Lease)
			}
		}
	}
	if err := r.end(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	m.rev, m.keys, m.vals, m.lastLease, m.leases = rev, keys, vals, last, leases
	m.size = 0
	for _, kv := range vals {
		m.size += kv.bytes()
	}
	m.hist.reset(rev)
	return nil
}

// leases reads the last id that was given, and the leases that have not ended.
func (r *reader) leases() (last LeaseID, ls []lease) {
	last = LeaseID(r.number())
	prev := LeaseID(0)
	for range r.count() {
		l := lease{LeaseID(r.number()), time.Duration(r.number()), time.Duration(r.number())}
		switch {
		case l.id <= prev || l.id > last:
			r.fail("the snapshot has an invalid lease ID (%d)", l.id)
		case l.ttl <= 0:
			r.fail("lease %d has an invalid TTL of %v", l.id, l.ttl)
		case l.left > l.ttl:
			r.fail("lease %d has %v left, which exceeds its TTL of %v", l.id, l.left, l.ttl)
		}
		if r.err != nil {
			break
		}
		prev = l.id
		ls = append(ls, l)
	}
	if r.err == nil && last == 0 {
		r.fail("the snapshot's highest lease ID is 0, which is invalid")
	}
	return last, ls
}
