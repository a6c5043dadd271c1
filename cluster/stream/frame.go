package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// What travels on a connection, both ways:
//
//	length   4 bytes big endian, of what follows
//	kind     1 byte
//	topic    1 byte length, and so many more                  (kindState)
//	number   4 bytes, of the question                         (kindQuestion, kindAnswer, kindCancel)
//	more     1 byte: 1 if another piece follows               (kindQuestion, kindAnswer)
//	data     the rest
//
// A question begins with the milliseconds that its asker waits, 4 bytes, 0 for no limit; an answer
// with a byte that is 1 for an error, whose text follows. A kind that is not known is skipped.
type frameKind byte

const (
	_            frameKind = iota
	kindState              // replaces what the sender said of the topic
	kindPing               // nothing; shows that the line lives
	kindHello              // the sender answers questions
	kindQuestion           // a piece of one
	kindAnswer             // a piece of one
	kindCancel             // nobody waits for the answer any more
	kindInflates           // the sender understands kindDeflate
	kindDeflate            // the next frames are in a DEFLATE stream (RFC 1951), until its final block
)

// frame is what one holds; each kind has its own fields.
type frame struct {
	kind  frameKind
	topic string
	id    uint32
	more  bool
	data  []byte
}

// Bounds of what a member may publish.
const (
	MaxData  = 40 << 10
	MaxTopic = 64
	maxFrame = 2 + MaxTopic + MaxData
)

func check(topic string, data []byte) error {
	if topic == "" || len(topic) > MaxTopic ||
		strings.ContainsFunc(topic, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fmt.Errorf("invalid topic %.80q", topic)
	}
	if len(data) > MaxData {
		return fmt.Errorf(`state update "%s" is too large (%d bytes); the limit is %d`,
			topic, len(data), MaxData)
	}
	return nil
}

func writeFrame(w io.Writer, f frame) error {
	var head []byte
	switch f.kind {
	case kindState:
		head = append([]byte{byte(len(f.topic))}, f.topic...)
	case kindQuestion, kindAnswer:
		head = append(binary.BigEndian.AppendUint32(nil, f.id), 0)
		if f.more {
			head[4] = 1
		}
	case kindCancel:
		head = binary.BigEndian.AppendUint32(nil, f.id)
	}
	n := binary.BigEndian.AppendUint32(nil, uint32(1+len(head)+len(f.data)))
	for _, b := range [][]byte{append(n, byte(f.kind)), head, f.data} {
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return nil
}

// readFrame reads the next frame. One of a later version has its kind and nothing else.
func readFrame(r io.Reader) (f frame, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return f, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n < 1 || n > maxFrame {
		return f, fmt.Errorf("the member sent a malformed message: its length is %d bytes, expected "+
			"1 to %d", n, maxFrame)
	}
	b := make([]byte, n-1)
	if _, err := io.ReadFull(r, b); err != nil {
		return f, io.ErrUnexpectedEOF
	}
	f.kind = frameKind(head[4])
	switch f.kind {
	case kindState:
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return f, errors.New("the member sent a malformed state update")
		}
		f.topic, f.data = string(b[1:1+b[0]]), b[1+b[0]:]
		return f, check(f.topic, f.data)
	case kindQuestion, kindAnswer:
		if len(b) < 5 || b[4] > 1 {
			return f, errors.New("the member sent a malformed query or reply")
		}
		f.id, f.more, f.data = binary.BigEndian.Uint32(b), b[4] == 1, b[5:]
	case kindCancel:
		if len(b) < 4 {
			return f, errors.New("the member sent a malformed request to cancel a query")
		}
		f.id = binary.BigEndian.Uint32(b)
	}
	return f, nil
}

// What a member may send: a frame costs as if it had frameCost bytes more, and more than
// bytesPerSecond have to wait. Who floods fills its own line.
const (
	bytesPerSecond = 8 << 20
	frameCost      = 4 << 10
	burst          = time.Second
)

// pace says how long to wait after a frame of n bytes.
type pace struct{ paid time.Time }

func (p *pace) after(now time.Time, n int) time.Duration {
	if old := now.Add(-burst); p.paid.Before(old) {
		p.paid = old
	}
	p.paid = p.paid.Add(time.Duration(n+frameCost) * time.Second / bytesPerSecond)
	return p.paid.Sub(now)
}
