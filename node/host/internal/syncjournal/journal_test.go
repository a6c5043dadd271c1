package syncjournal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

type rig struct {
	*testing.T
	*Journal
	kernel, socket int
	sent, next     uint32 // the numbers of messages
}

func newRig(t *testing.T) *rig {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
	j, failed := New(time.Hour)
	if err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	r := &rig{T: t, Journal: j, kernel: fds[0], socket: fds[1]}
	t.Cleanup(func() { _, _ = unix.Close(fds[0]), unix.Close(fds[1]) })
	return r
}

func message(number uint32) []byte {
	b := bytes.Repeat([]byte{0xff}, 12+int(number*2654435761%2000))
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	binary.BigEndian.PutUint32(b[8:], number)
	return b
}

func (r *rig) send() {
	if _, err := unix.Write(r.kernel, message(r.sent)); err != nil {
		r.Fatal(err)
	}
	r.sent++
}

func (r *rig) receiveAll() {
	r.Helper()
	for ; r.next < r.sent; r.next++ {
		if got, err := r.Receive(r.socket); err != nil || !bytes.Equal(got, message(r.next)) {
			r.Fatalf("message %d: %v, %d bytes", r.next, err, len(got))
		}
	}
	if _, err := r.Receive(r.socket); !errors.Is(err, unix.EAGAIN) {
		r.Fatalf("after the last message: %v", err)
	}
}

// restart replaces the journal by its successor, which continues with the message that the note names.
func (r *rig) restart(aliveSince time.Duration) error {
	fd, err := unix.Dup(int(r.File.Fd()))
	if err := errors.Join(err, r.Close()); err != nil {
		r.Fatal(err)
	}
	r.Journal, err = Resume(nil, os.NewFile(uintptr(fd), "journal"), aliveSince, &r.next)
	return err
}

// Over several turns of the ring, each successor receives exactly the messages behind the last note.
func TestSuccessorLosesNothing(t *testing.T) {
	r, rng := newRig(t), rand.New(rand.NewPCG(1, 2))
	r.Note(r.Position(), r.next)
	for start := r.Position(); r.Position() < start+3*ringSize; r.receiveAll() {
		switch r.send(); rng.IntN(200) {
		case 0, 1, 2:
			r.Note(r.Position(), r.next)
		case 3: // killed between the system call and the bookkeeping
			if _, err := unix.Read(r.socket, r.at(r.head.Load())); err != nil {
				t.Fatal(err)
			}
			fallthrough
		case 4:
			if err := r.restart(0); err != nil {
				t.Fatal(err)
			}
		}
	}
	var st unix.Stat_t
	if r.Note(r.Position(), r.next); unix.Fstat(int(r.File.Fd()), &st) != nil || st.Blocks*512 > ringSize/2 {
		t.Errorf("the journal takes %d bytes", st.Blocks*512)
	}
}

func TestIncompleteJournalIsRefused(t *testing.T) {
	for name, spoil := range map[string]func(*rig){
		"withdrawn":       func(r *rig) { r.Note(r.Position(), nil) },
		"note too large":  func(r *rig) { r.Note(r.Position(), make([]byte, MaxNote)) },
		"abandoned":       func(r *rig) { r.Alive(time.Second) },
		"another version": func(r *rig) { r.version.Add(1) },
		"overwritten": func(r *rig) {
			for start := r.Position(); r.Position() < start+ringSize; r.receiveAll() {
				r.send()
			}
		},
	} {
		r := newRig(t)
		r.Alive(time.Hour)
		r.Note(r.Position(), r.next)
		if err := r.restart(time.Minute); err != nil {
			t.Fatal(err)
		}
		if spoil(r); r.restart(time.Minute) == nil {
			t.Errorf("%s: it was resumed", name)
		}
	}
}
