package lenienttls

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Record types.
const (
	recordChangeCipher = 20
	recordAlert        = 21
	recordHandshake    = 22
	recordData         = 23
)

// Limits on what a server may send. The caller limits the time.
const (
	maxRecord         = 1<<14 + 2048 // RFC 5246, section 6.2.3
	maxMessage        = 256 << 10    // one handshake message
	maxRenegotiations = 4
	maxIdle           = 32 // empty records, warnings, session tickets and the like between two records of data
)

var errIdle = fmt.Errorf("the server sent more than %d TLS records without data", maxIdle)

// Config is what the client tells the server.
type Config struct {
	// ServerName is sent as is, even if it is an IP address. If it is empty, SNI is not used.
	ServerName string
	// Certificate is called if the server requests a client certificate. It may return one with an empty chain.
	Certificate func() (*tls.Certificate, error)
}

// Conn is a TLS connection. It is not safe for concurrent use.
type Conn struct {
	raw      io.ReadWriteCloser
	config   Config
	version  uint16
	suite    suite
	in, out  protection
	unsent   []byte // records of the current flight
	messages []byte // handshake bytes that were received but not yet consumed
	data     []byte // application data that was received but not yet read
	finished []byte // our last Finished value, for renegotiation (RFC 5746)

	established    bool // the first handshake is complete
	idle           int  // see maxIdle
	renegotiations int
	err            error // ends reading
}

// Client performs a handshake on raw. If the server sends a fatal alert, the error wraps a [tls.AlertError].
func Client(raw io.ReadWriteCloser, config Config) (*Conn, error) {
	c := &Conn{raw: raw, config: config, version: tls.VersionTLS10}
	if err := c.handshake(); err != nil {
		return nil, err
	}
	c.established = true
	return c, nil
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// queue adds records to the current flight.
func (c *Conn) queue(kind byte, data []byte) {
	for part := range slices.Chunk(data, 1<<14) {
		outer, payload := c.out.seal(kind, part)
		c.unsent = slices.Concat(c.unsent, header(outer, min(c.version, tls.VersionTLS12), len(payload)), payload)
	}
}

func (c *Conn) flush() error {
	_, err := c.raw.Write(c.unsent)
	c.unsent = nil
	return err
}

// readRecord reads one record, and stores its content in c.messages or c.data. It returns the record's type.
func (c *Conn) readRecord() (byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(c.raw, head[:]); err != nil {
		return 0, err
	}
	kind, length := head[0], binary.BigEndian.Uint16(head[3:])
	if kind < recordChangeCipher || kind > recordData || length > maxRecord {
		return 0, errors.New("the server sent data that is not a TLS record")
	}
	payload := make([]byte, length)
	if _, err := io.ReadFull(c.raw, payload); err != nil {
		return 0, err
	}
	if kind == recordChangeCipher && c.version == tls.VersionTLS13 {
		return kind, c.countIdle() // sent only for middleboxes, and never encrypted
	}
	kind, content, err := c.in.open(kind, payload)
	switch {
	case err != nil:
		return 0, err
	case kind == recordHandshake && len(content) > 0:
		c.messages = append(c.messages, content...)
	case kind == recordData && len(content) > 0 && c.established:
		c.data, c.idle = append(c.data, content...), 0
	case kind == recordChangeCipher || len(content) == 0:
		return kind, c.countIdle()
	case kind != recordAlert || len(content) != 2:
		return 0, errors.New("the server sent an unexpected TLS record")
	case content[1] == 0: // close_notify
		return 0, io.EOF
	case content[0] != 1: // not a warning
		return 0, fmt.Errorf("remote error: %w", tls.AlertError(content[1]))
	default:
		return kind, c.countIdle()
	}
	if len(c.messages)+len(c.data) > maxMessage+maxRecord {
		return 0, fmt.Errorf("the server sent a handshake message of more than %d KiB", maxMessage>>10)
	}
	return kind, nil
}

func (c *Conn) countIdle() error {
	if c.idle++; c.idle > maxIdle {
		return errIdle
	}
	return nil
}

// readMessage returns the next handshake message, with its four-byte header.
func (c *Conn) readMessage() ([]byte, error) {
	for {
		if len(c.messages) >= 4 {
			if n := 4 + int(binary.BigEndian.Uint32(c.messages)&0xffffff); len(c.messages) >= n {
				message := c.messages[:n:n]
				c.messages = c.messages[n:]
				return message, nil
			}
		}
		if _, err := c.readRecord(); err != nil {
			return nil, err
		}
	}
}

// Read reads application data. It follows the server's requests for renegotiation and key updates.
func (c *Conn) Read(b []byte) (int, error) {
	for len(c.data) == 0 { // data that arrived during a failed renegotiation comes before the error
		switch {
		case c.err != nil:
			return 0, c.err
		case len(c.messages) > 0:
			c.err = c.afterHandshake()
		default:
			_, c.err = c.readRecord()
		}
	}
	n := copy(b, c.data)
	c.data = c.data[n:]
	return n, nil
}

func (c *Conn) afterHandshake() error {
	message, err := c.readMessage()
	if err == nil {
		err = c.countIdle()
	}
	switch {
	case err != nil:
	case message[0] == typeHelloRequest && c.version < tls.VersionTLS13:
		if c.renegotiations++; c.renegotiations > maxRenegotiations {
			return errors.New("the server renegotiates too often")
		}
		err = c.handshake()
	case message[0] == typeKeyUpdate && c.version == tls.VersionTLS13:
		// Our own keys need no update, because the request has already been sent.
		c.in, err = c.trafficKeys(c.expand(c.in.secret, "traffic upd", nil, len(c.in.secret)))
	}
	return err // session tickets are ignored
}

// Write sends application data.
func (c *Conn) Write(b []byte) (int, error) {
	c.queue(recordData, b)
	if err := c.flush(); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Close sends close_notify and closes the underlying connection.
func (c *Conn) Close() error {
	c.queue(recordAlert, []byte{1, 0})
	return errors.Join(c.flush(), c.raw.Close())
}
