package speaker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

const (
	// writeTimeout ends a session whose router has stopped reading. GoBGP would queue without limit.
	writeTimeout = 30 * time.Second
	// finishTimeout bounds the wait for the router to close the connection after a Cease.
	finishTimeout = 500 * time.Millisecond
	// refreshPause limits how often a router can ask for all routes again.
	refreshPause = 50 * time.Millisecond

	restartStateBit, forwardingStateBit = 0x08, 0x80 // RFC 4724, section 3
)

var keepalive, _ = bgp.NewBGPKeepAliveMessage().Serialize()

// wire is the connection that GoBGP uses. It discards received routes, and records why the session ended.
type wire struct {
	*net.TCPConn
	restarted bool
	alive     context.Context // its cause is the first failure
	fail      context.CancelCauseFunc
	offer     atomic.Pointer[offer]
	ignored   atomic.Uint64

	in     *bufio.Reader
	unread []byte // the rest of the message that GoBGP is reading

	writing sync.Mutex
}

// offer is the content of the router's OPEN message.
type offer struct {
	as              uint32
	families        []bgp.Family
	gracefulRestart bool
}

func newWire(conn *net.TCPConn, restarted bool) *wire {
	w := &wire{TCPConn: conn, restarted: restarted, in: bufio.NewReaderSize(conn, bgp.BGP_MAX_EXTENDED_MESSAGE_LENGTH)}
	w.alive, w.fail = context.WithCancelCause(context.Background())
	return w
}

func (w *wire) Read(p []byte) (n int, err error) {
	if len(w.unread) == 0 {
		w.unread, err = w.next()
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) { // GoBGP interrupts reads with a deadline
		w.fail(err)
	}
	n = copy(p, w.unread)
	w.unread = w.unread[n:]
	return n, err
}

// next returns the next message for GoBGP. It consumes nothing until a whole message has arrived.
func (w *wire) next() ([]byte, error) {
	raw, err := w.in.Peek(bgp.BGP_HEADER_LENGTH)
	if err != nil {
		return nil, err
	}
	var header bgp.BGPHeader
	if !bytes.HasPrefix(raw, keepalive[:16]) || header.DecodeFromBytes(raw) != nil || int(header.Len) < len(raw) {
		return nil, errNotBGP
	}
	if raw, err = w.in.Peek(int(header.Len)); err != nil {
		return nil, err
	}
	_, _ = w.in.Discard(len(raw)) // raw stays valid until the next Peek
	switch header.Type {
	case bgp.BGP_MSG_UPDATE:
		if !endOfRIB(raw) {
			w.ignored.Add(1)
		}
		return keepalive, nil // it must still restart the hold timer
	case bgp.BGP_MSG_ROUTE_REFRESH:
		time.Sleep(refreshPause)
	case bgp.BGP_MSG_OPEN:
		if open, ok := parse(raw).(*bgp.BGPOpen); ok {
			w.offer.CompareAndSwap(nil, newOffer(open))
		} else {
			return nil, errNotBGP
		}
	case bgp.BGP_MSG_NOTIFICATION:
		if n, ok := parse(raw).(*bgp.BGPNotification); ok {
			w.fail(notification{BGPNotification: n})
		}
	}
	return raw, nil
}

// parse returns nil for a malformed message.
func parse(raw []byte) bgp.BGPBody {
	if m, err := bgp.ParseBGPMessage(bytes.Clone(raw)); err == nil {
		return m.Body
	}
	return nil
}

// endOfRIB reports whether an UPDATE withdraws no IPv4 route and is too short for any other route.
func endOfRIB(raw []byte) bool {
	const longest = 11 // two lengths and an empty MP_UNREACH_NLRI
	body := raw[bgp.BGP_HEADER_LENGTH:]
	return len(body) <= longest && bytes.HasPrefix(body, []byte{0, 0})
}

func capabilities(open *bgp.BGPOpen) (list []bgp.ParameterCapabilityInterface) {
	for _, p := range open.OptParams {
		if p, ok := p.(*bgp.OptionParameterCapability); ok {
			list = append(list, p.Capability...)
		}
	}
	return list
}

func newOffer(open *bgp.BGPOpen) *offer {
	o := &offer{as: uint32(open.MyAS)}
	for _, c := range capabilities(open) {
		switch c := c.(type) {
		case *bgp.CapFourOctetASNumber:
			o.as = c.CapValue
		case *bgp.CapMultiProtocol:
			o.families = append(o.families, c.CapValue)
		case *bgp.CapGracefulRestart:
			o.gracefulRestart = true
		}
	}
	if o.families == nil {
		o.families = []bgp.Family{bgp.RF_IPv4_UC}
	}
	return o
}

// Write sends one whole message.
func (w *wire) Write(raw []byte) (n int, err error) {
	var cause error
	switch m := parse(raw).(type) {
	case *bgp.BGPOpen:
		if raw, err = w.claimForwarding(m); err != nil {
			return 0, err
		}
	case *bgp.BGPNotification:
		cause = notification{BGPNotification: m, sent: true, router: w.offer.Load()}
	}
	stuck := time.AfterFunc(writeTimeout, func() { w.fail(errNotReading) })
	defer stuck.Stop()
	w.writing.Lock()
	defer w.writing.Unlock()
	n, err = w.TCPConn.Write(raw)
	if cause != nil {
		w.fail(cause)
	} else if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		return len(raw), nil // Read fails next, but may first find a notification that says why
	}
	return n, err
}

// claimForwarding sets the graceful restart flags. The kernel keeps forwarding whatever happens to a session.
// GoBGP can only say so if it also holds back its routes until the router has sent a whole table.
func (w *wire) claimForwarding(open *bgp.BGPOpen) ([]byte, error) {
	for _, c := range capabilities(open) {
		if c, ok := c.(*bgp.CapGracefulRestart); ok {
			if w.restarted {
				c.Flags |= restartStateBit
			}
			for _, family := range c.Tuples {
				family.Flags |= forwardingStateBit
			}
		}
	}
	return (&bgp.BGPMessage{Header: bgp.BGPHeader{Type: bgp.BGP_MSG_OPEN}, Body: open}).Serialize()
}

// finish sends the last messages and lets the router close first. A router that notices the closed connection
// before it has processed them would begin a graceful restart.
func (w *wire) finish(messages []*bgp.BGPMessage) {
	limit := time.AfterFunc(finishTimeout, func() { _ = w.Close() })
	defer limit.Stop()
	w.writing.Lock()
	defer w.writing.Unlock()
	for _, m := range messages {
		if raw, err := m.Serialize(); err == nil {
			_, _ = w.TCPConn.Write(raw) // the session ends either way
		}
	}
	<-w.alive.Done()
}

func (w *wire) Close() error {
	w.fail(errProtocol) // GoBGP closes without a notification after an unexpected message
	return w.TCPConn.Close()
}
