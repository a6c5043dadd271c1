package releaser

import (
	"net/netip"
	"time"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/tickle"
)

const (
	// listenFor is how long after a tickle its answer is expected.
	listenFor = time.Second
	readEvery = 10 * time.Millisecond
)

// wire has the sockets for tickles and their answers, for as long as they are in use.
type wire struct {
	sender  *tickle.Sender  // nil while the sockets are closed
	capture *tickle.Capture // nil while no answer is expected
	until   time.Time
}

func (w *wire) isOpen() bool { return w.sender != nil }

func (w *wire) open() (err error) {
	if w.until = time.Now().Add(listenFor); !w.isOpen() {
		w.sender, err = tickle.NewSender()
	}
	return err
}

// tickle sends to clients, and listens for what they send to some addresses.
func (w *wire) tickle(addrs []netip.Addr, t stranded.Tickle) (err error) {
	if err = w.open(); err == nil && w.capture == nil && len(t.Narrow)+len(t.Broad) > 0 {
		w.capture, err = tickle.Listen(addrs)
	}
	if err == nil {
		w.sender.Tickle(t)
	}
	return err
}

// reset leaves it to the tickle that follows to report a failure.
func (w *wire) reset(r stranded.Reset) {
	if w.open() == nil {
		w.sender.Reset(r.Answers)
	}
}

func (w *wire) read() (answers stranded.Answers) {
	if w.capture != nil {
		answers = append(w.capture.Read(), w.sender.Read()...)
	}
	if w.isOpen() && time.Now().After(w.until) {
		w.close()
	}
	return answers
}

// nextRead shortens a wait if answers may arrive meanwhile.
func (w *wire) nextRead(wait time.Duration) time.Duration {
	if w.isOpen() && wait > readEvery {
		return readEvery
	}
	return wait
}

func (w *wire) close() {
	if w.capture != nil {
		w.capture.Close()
	}
	if w.isOpen() {
		go w.sender.Close() // it has a packet socket too
	}
	*w = wire{}
}
