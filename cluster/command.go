package cluster

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"
)

// RequestID names one proposal so that the member that made it recognises it when it is applied.
// It must be unique among all members and all their restarts.
type RequestID [16]byte

func (id RequestID) String() string { return hex.EncodeToString(id[:]) }

// Command is what the replicated log carries: a transaction or a change of a lease, and who waits
// for it.
type Command struct {
	ID    RequestID
	Txn   Txn
	Lease LeaseChange
}

// CommandVersion is the latest version of an encoded command, its first byte. Members skip a
// command that they cannot read, and would hold other keys than those who can. So nobody may
// propose a version before all members read it. Version 2 has leases; without them a command is of
// version 1.
const CommandVersion = 2

// MaxCommandBytes is more than the encoding of any transaction that Check allows.
const MaxCommandBytes = MaxTxnBytes + 64<<10

// ErrVersion is returned for bytes of a version this program does not know.
var ErrVersion = errors.New("written by a newer release of quorate")

// Version is the one that it is encoded in.
func (c Command) Version() int {
	leased := func(op Op) bool { return op.Lease != 0 }
	if c.Lease.Kind == LeaseNone && !slices.ContainsFunc(c.Txn.Then, leased) &&
		!slices.ContainsFunc(c.Txn.Else, leased) {
		return 1
	}
	return 2
}

// Check reports whether a store may propose c, see Txn.Check.
func (c Command) Check() error {
	if c.Lease.Kind != LeaseNone && len(c.Txn.If)+len(c.Txn.Then)+len(c.Txn.Else) > 0 {
		return errors.New("invalid write to the store: key operations and lease operations must be in " +
			"separate writes")
	}
	return errors.Join(c.Lease.check(), c.Txn.Check())
}

// Encode returns the bytes of the command:
//
//	version  1 byte
//	id       16 bytes
//	compares uvarint count, each: key, uvarint mod_rev
//	then     uvarint count, each: key, 0 (delete), 1 and the value, or 2, the value and uvarint lease
//	else     as then
//	lease    in version 2: 1 byte kind, uvarint id, uvarint nanoseconds
//
// Keys and values are a uvarint length and that many bytes.
func (c Command) Encode() []byte {
	b := make([]byte, 0, 64)
	version := c.Version()
	b = append(b, byte(version))
	b = append(b, c.ID[:]...)
	b = binary.AppendUvarint(b, uint64(len(c.Txn.If)))
	for _, cmp := range c.Txn.If {
		b = appendBytes(b, cmp.Key)
		b = binary.AppendUvarint(b, uint64(cmp.ModRev))
	}
	for _, ops := range [][]Op{c.Txn.Then, c.Txn.Else} {
		b = binary.AppendUvarint(b, uint64(len(ops)))
		for _, op := range ops {
			b = appendBytes(b, op.Key)
			switch {
			case op.Value == nil:
				b = append(b, 0)
			case op.Lease == 0:
				b = append(b, 1)
				b = appendBytes(b, op.Value)
			default:
				b = append(b, 2)
				b = appendBytes(b, op.Value)
				b = binary.AppendUvarint(b, uint64(op.Lease))
			}
		}
	}
	if version > 1 {
		b = append(b, byte(c.Lease.Kind))
		b = binary.AppendUvarint(b, uint64(c.Lease.ID))
		b = binary.AppendUvarint(b, uint64(c.Lease.Time))
	}
	return b
}

// DecodeCommand reads what Encode wrote. The values are copies.
func DecodeCommand(b []byte) (Command, error) {
	var c Command
	r := reader{b: b}
	version := r.byte()
	if r.err == nil && (version < 1 || version > CommandVersion) {
		return c, fmt.Errorf("the data (format version %d) was %w; this release reads up to version %d",
			version, ErrVersion,
			CommandVersion)
	}
	copy(c.ID[:], r.take(len(c.ID)))
	for range r.count() {
		c.Txn.If = append(c.Txn.If, Compare{Key: string(r.bytes()), ModRev: r.number()})
	}
	for _, ops := range []*[]Op{&c.Txn.Then, &c.Txn.Else} {
		for range r.count() {
			op := Op{Key: string(r.bytes())}
			switch kind := r.byte(); {
			case kind == 0:
			case kind <= version:
				op.Value = append([]byte{}, r.bytes()...)
				if kind == 2 {
					op.Lease = LeaseID(r.number())
				}
			default:
				r.fail("unknown operation type %d", kind)
			}
			*ops = append(*ops, op)
		}
	}
	if version > 1 {
		c.Lease = LeaseChange{LeaseKind(r.byte()), LeaseID(r.number()), time.Duration(r.number())}
	}
	if err := r.end(); err != nil {
		return Command{}, fmt.Errorf("malformed command: %w", err)
	}
	return c, nil
}

func appendBytes[T string | []byte](b []byte, s T) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// reader takes values off a byte slice and remembers the first error, after which it returns zero
// values.
type reader struct {
	b   []byte
	off int
	err error
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("byte %d: %s", r.off, fmt.Sprintf(format, args...))
	}
}

func (r *reader) take(n int) []byte {
	if r.err == nil && (n < 0 || n > len(r.b)-r.off) {
		r.fail("truncated data: expected %d bytes, but only %d remain", n, len(r.b)-r.off)
	}
	if r.err != nil {
		return nil
	}
	r.off += n
	return r.b[r.off-n : r.off]
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	if r.err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.b[r.off:])
	if n <= 0 {
		r.fail("invalid number")
		return 0
	}
	r.off += n
	return v
}

// number reads a revision, a lease or a duration.
func (r *reader) number() int64 {
	v := r.uvarint()
	if v > 1<<62 {
		r.fail("number %d is too large", v)
		return 0
	}
	return int64(v)
}

// count reads a number of elements, each of which takes at least two bytes, so that a forged count
// cannot make the caller allocate more than the input is long.
func (r *reader) count() int {
	v := r.uvarint()
	if v > uint64(len(r.b)-r.off)/2 {
		r.fail("corrupt data: it claims to have %d items, but only %d bytes remain", v, len(r.b)-r.off)
		return 0
	}
	return int(v)
}

func (r *reader) bytes() []byte {
	v := r.uvarint()
	if r.err == nil && v > uint64(len(r.b)-r.off) {
		r.fail("corrupt data: a field of %d bytes does not fit into the remaining %d bytes", v, len(r.b)-r.off)
	}
	return r.take(int(v))
}

func (r *reader) end() error {
	if r.err == nil && r.off != len(r.b) {
		r.fail("%d unexpected trailing bytes", len(r.b)-r.off)
	}
	return r.err
}
