package syncjournal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
)

const (
	version = 1
	// maxMessage is far more than the master daemon sends, see ipvs.LocalDaemons.
	maxMessage = 4096
	// ringSize holds the reports of one second at 100,000 connections per second. Only the part in use takes memory.
	ringSize = 8 << 20
	// MaxNote bounds the JSON of a note.
	MaxNote = 64<<10 - 16
	// page is a multiple of every architecture's page size.
	page = 64 << 10
)

// header is at the start of the file. Positions count bytes, and grow for ever.
type header struct {
	version, current atomic.Uint64 // current is the index of the valid note
	head             atomic.Uint64 // the position of the next message
	aliveAt          atomic.Int64
}

// note is written beside the valid one, so that a kill never leaves half of it.
type note struct {
	tail, size uint64 // the messages from tail on are needed
	text       [MaxNote]byte
}

type layout struct {
	header
	_     [page - unsafe.Sizeof(header{})]byte
	notes [2]note
	ring  [ringSize + page]byte // a message that starts in the ring may end behind it
}

// Journal is safe for one goroutine that calls Receive, beside one at a time that calls the other methods.
type Journal struct {
	Socket *os.File // nil until the first user has opened it
	File   *os.File

	mapping []byte
	*layout
	read  atomic.Uint64 // the position behind the last message that Receive has returned
	freed uint64
}

// New returns an empty journal. Its positions are greater than those of all earlier ones, if now is the time since boot.
func New(now time.Duration) (*Journal, error) {
	fd, err := unix.MemfdCreate("connection-sync", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	j := &Journal{File: os.NewFile(uintptr(fd), "connection-sync")}
	if err := errors.Join(j.File.Truncate(int64(unsafe.Sizeof(layout{}))), j.attach()); err != nil {
		return nil, errors.Join(err, j.Close())
	}
	start := uint64(now)/page*page + page
	j.version.Store(version)
	j.head.Store(start)
	j.read.Store(start)
	j.freed = start
	return j, nil
}

// Resume continues the journal of a process that has ended, and decodes its last note. It takes the files. It fails if
// the journal lacks a message that is needed, or has had no user since aliveSince.
func Resume(socket, file *os.File, aliveSince time.Duration, last any) (*Journal, error) {
	j := &Journal{Socket: socket, File: file}
	err := j.attach()
	if err == nil {
		err = j.resume(aliveSince, last)
	}
	if err != nil {
		return nil, errors.Join(err, socket.Close(), j.Close())
	}
	return j, nil
}

func (j *Journal) attach() error {
	size := int(unsafe.Sizeof(layout{}))
	if info, err := j.File.Stat(); err != nil || info.Size() != int64(size) {
		return errors.Join(errors.New("the journal has another size"), err)
	}
	b, err := unix.Mmap(int(j.File.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return os.NewSyscallError("mmap", err)
	}
	j.mapping, j.layout = b, (*layout)(unsafe.Pointer(&b[0]))
	return nil
}

func (j *Journal) resume(aliveSince time.Duration, last any) error {
	if v := j.version.Load(); v != version {
		return fmt.Errorf("the journal has version %d", v)
	}
	if head := j.head.Load(); sizeOf(j.at(head)) != 0 { // it was killed right after receiving
		j.advance(head)
	}
	n := &j.notes[j.current.Load()%2]
	switch {
	case n.size == 0:
		return errors.New("the shared table was not known to be complete")
	case time.Duration(j.aliveAt.Load()) < aliveSince:
		return errors.New("the checker worker was down for too long")
	case j.head.Load()-n.tail > ringSize-2*maxMessage:
		return errors.New("too many reports were waiting")
	}
	j.read.Store(n.tail)
	j.freed = n.tail / page * page
	return json.Unmarshal(n.text[:min(n.size, MaxNote)], last)
}

func (j *Journal) at(position uint64) []byte { return j.ring[position%ringSize:][:maxMessage] }

// sizeOf reads the size field of a sync message. It is 0 at the head.
func sizeOf(message []byte) int { return min(int(binary.BigEndian.Uint16(message[2:])), maxMessage) }

// next returns the position behind a message. One that ends behind the ring is followed by the ring's start.
func next(position uint64, size int) uint64 {
	return min(position+uint64(size+7)&^7, (position/ringSize+1)*ringSize)
}

func (j *Journal) advance(head uint64) {
	head = next(head, sizeOf(j.at(head)))
	clear(j.at(head)[:4])
	j.head.Store(head)
}

// Receive returns the next message, which is valid until the next call. It fails with EAGAIN if there is none.
func (j *Journal) Receive(socket int) ([]byte, error) {
	position := j.read.Load()
	b := j.at(position)
	if position == j.head.Load() {
		n, err := nowait.Receive(socket, b, 0)
		if err != nil {
			return nil, err
		}
		if n < 8 || sizeOf(b) != n { // for the caller to count
			garbled := append([]byte(nil), b[:n]...)
			clear(b[:4])
			return garbled, nil
		}
		j.advance(position)
	}
	size := sizeOf(b)
	j.read.Store(next(position, max(size, 8)))
	return b[:size], nil
}

// Position is behind the last message that Receive has returned. It is 0 for a nil Journal.
func (j *Journal) Position() uint64 {
	if j == nil {
		return 0
	}
	return j.read.Load()
}

// Alive records that the journal is in use.
func (j *Journal) Alive(now time.Duration) { j.aliveAt.Store(int64(now)) }

// Note leaves a value for a successor, which will receive the messages from a position on. With nil, or a value that
// is too large, no successor can resume.
func (j *Journal) Note(position uint64, value any) {
	var text []byte
	if value != nil {
		text, _ = json.Marshal(value)
	}
	spare := 1 - j.current.Load()%2
	n := &j.notes[spare]
	if n.tail, n.size = position, 0; len(text) <= MaxNote {
		n.size = uint64(copy(n.text[:], text))
	}
	j.current.Store(spare)
	j.free(position)
}

// free returns the memory of earlier messages. It keeps far away from the head, which may come around meanwhile.
func (j *Journal) free(position uint64) {
	for ; j.freed+page <= position; j.freed += page {
		if j.head.Load()-j.freed < ringSize/2 {
			_ = unix.Madvise(j.ring[j.freed%ringSize:][:page], unix.MADV_REMOVE) // it only saves memory
		}
	}
}

// Close releases the memory, but not the Socket. No other method may be running.
func (j *Journal) Close() error {
	var err error
	if j.mapping != nil {
		err = unix.Munmap(j.mapping)
	}
	return errors.Join(err, j.File.Close())
}
