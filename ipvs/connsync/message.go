package connsync

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Sizes of messages in bytes.
const (
	HeaderSize = 8
	MaxConns   = 255   // in a message
	MaxMessage = 65507 // in a UDP datagram over IPv4

	version = 1
)

// ErrVersion means a message of version 0, which older kernels send, or net.ipv4.vs.sync_version=0.
var ErrVersion = errors.New("received a version 0 sync message: set net.ipv4.vs.sync_version to 1")

// Message is a datagram of a sync daemon that is being read.
type Message struct {
	ID    byte // syncid
	rest  []byte
	left  int
	count int // of all connections
	err   error
}

// Open checks the header of a datagram:
//
//	0     0; a message of version 0 has the number of connections here
//	1     syncid
//	2..3  size of the whole message
//	4     number of connections
//	5     version
//	6..7  0
func Open(b []byte) (Message, error) {
	switch {
	case len(b) < HeaderSize:
		return Message{}, fmt.Errorf("sync message too short: %d bytes", len(b))
	case b[0] != 0 || b[5] != version || b[6]|b[7] != 0:
		return Message{}, ErrVersion
	case int(binary.BigEndian.Uint16(b[2:])) != len(b):
		return Message{}, fmt.Errorf("sync message has %d bytes, but its header says %d", len(b),
			binary.BigEndian.Uint16(b[2:]))
	}
	return Message{ID: b[1], rest: b[HeaderSize:], left: int(b[4]), count: int(b[4])}, nil
}

// Entries reads count connections that follow each other as in a message, without a header.
func Entries(b []byte, count int) Message { return Message{rest: b, left: count, count: count} }

// Next returns the next connection, nil after the last one or when the rest is of no use.
func (m *Message) Next() Entry {
	// Nearly all entries are TCP over IPv4 without options, and each is read several times on its way.
	if b := m.rest; m.left > 0 && len(b) >= Size4 && isPlainTCP(b) {
		m.left, m.rest = m.left-1, b[Size4:]
		return b[:Size4:Size4]
	}
	return m.cutNext()
}

func isPlainTCP(e Entry) bool {
	return binary.BigEndian.Uint32(e) == protocolTCP<<16|Size4 && e.State() < statesTCP && e.Flags()&Template == 0
}

func (m *Message) cutNext() Entry {
	if m.left == 0 || m.err != nil {
		return nil
	}
	e, err := cut(m.rest)
	if err != nil {
		m.err = fmt.Errorf("connection %d of %d: %w", m.count-m.left+1, m.count, err)
		return nil
	}
	m.left--
	m.rest = m.rest[min(align(len(e)), len(m.rest)):] // there is no padding after the last one
	return e
}

// Err says why Next has ended early, nil: it has not.
func (m *Message) Err() error {
	if m.err == nil && m.left == 0 && len(m.rest) > 0 {
		return fmt.Errorf("malformed sync data: %d extra bytes follow the last connection", len(m.rest))
	}
	return m.err
}

func align(n int) int { return (n + 3) &^ 3 }

// AppendEntry adds a connection to others, aligned as in a message.
func AppendEntry(b []byte, e Entry) []byte {
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return append(b, e...)
}

// Empty returns a message without connections.
func Empty(id byte) []byte { return []byte{0, id, 0, HeaderSize, 0, version, 0, 0} }

// Writer puts connections into messages. Its zero value needs an ID.
type Writer struct {
	ID  byte
	Max int // bytes in a message; 0: MaxMessage
	buf []byte
}

// Add adds a connection, unless there is no room for it.
func (w *Writer) Add(e Entry) bool {
	if len(w.buf) == 0 {
		w.buf = append(w.buf, Empty(w.ID)...)
	}
	most := w.Max
	if most == 0 {
		most = MaxMessage
	}
	if w.buf[4] == MaxConns || align(len(w.buf))+len(e) > most {
		return false
	}
	w.buf = AppendEntry(w.buf, e)
	w.buf[4]++
	return true
}

// Message returns what was added, nil if that is nothing. It is valid until the next Add, which
// begins a new one.
func (w *Writer) Message() []byte {
	b := w.buf
	w.buf = w.buf[:0]
	if len(b) == 0 {
		return nil
	}
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	return b
}
