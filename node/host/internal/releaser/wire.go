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
	sender  *tickle.Sender
	capture *tickle.Capture // nil while the sockets are closed
	until   time.Time
}

func (w *wire) isOpen() bool { return w.capture != nil }

// tickle sends to clients, and listens for what they send to some addresses.
func (w *wire) tickle(addrs []netip.Addr, t stranded.Tickle) (err error) {
	if !w.isOpen() {
		if w.sender, err = tickle.NewSender(); err != nil {
			return err
		}
		if w.capture, err = tickle.Listen(addrs); err != nil {
			w.sender.Close()
			return err
		}
	}
	w.until = time.Now().Add(listenFor)
	w.sender.Tickle(t)
	return nil
}

// reset does nothing after a long scan. The clients are then tickled again.
func (w *wire) reset(r stranded.Reset) {
	if w.isOpen() {
		w.sender.Reset(r.Answers)
	}
}

func (w *wire) read() stranded.Answers {
	if !w.isOpen() {
		return nil
	}
	answers := w.capture.Read()
	if time.Now().After(w.until) {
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
	if w.isOpen() {
		w.capture.Close()
		go w.sender.Close() // it has a packet socket too
		*w = wire{}
	}
}
