package stream

import (
	"bufio"
	"compress/flate"
	"errors"
	"io"
	"time"
)

// compressFor is how long one call of Compress lasts.
const compressFor = time.Minute

// compressLevel keeps the previous report as history. Levels up to 6, including the default, discard their history when
// a short frame such as a heartbeat is flushed.
const compressLevel = 8

// Compress compresses what this member sends in the next minute, except to members of an older release.
//
// On a lossy link, TCP needs seconds for a message of several packets, and the messages behind it wait. A status report
// that is compressed against the previous one fits into one packet. Compression is off at other times, because it needs
// a megabyte for each member.
func (s *Streams) Compress() { s.compressUntil.Store(new(time.Now().Add(compressFor))) }

func (s *Streams) compresses() bool {
	until := s.compressUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// encoder writes the frames of a connection.
type encoder struct {
	plain    *bufio.Writer
	deflated *flate.Writer // nil while compression is off
}

func (e *encoder) write(f frame, compress bool) (err error) {
	switch {
	case compress && e.deflated == nil:
		e.deflated, _ = flate.NewWriter(e.plain, compressLevel) // it fails only for an invalid level
		err = writeFrame(e.plain, frame{kind: kindDeflate})
	case !compress && e.deflated != nil:
		err = e.deflated.Close()
		e.deflated = nil
	}
	if err != nil {
		return err
	}
	if compress {
		return writeFrame(e.deflated, f)
	}
	return writeFrame(e.plain, f)
}

func (e *encoder) flush() error {
	if e.deflated != nil {
		if err := e.deflated.Flush(); err != nil {
			return err
		}
	}
	return e.plain.Flush()
}

// decoder reads the frames of a connection. The limits on their size and rate apply after decompression.
type decoder struct {
	plain    *bufio.Reader // package flate does not read ahead in an io.ByteReader
	inflated io.Reader     // nil while compression is off
}

func (d *decoder) read() (frame, error) {
	if d.inflated != nil {
		if f, err := readFrame(d.inflated); !errors.Is(err, io.EOF) {
			return f, err
		}
		d.inflated = nil
	}
	f, err := readFrame(d.plain)
	if err == nil && f.kind == kindDeflate {
		d.inflated = flate.NewReader(d.plain)
	}
	return f, err
}
