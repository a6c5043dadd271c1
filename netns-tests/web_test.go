package netnstests

import (
	"net/netip"
	"time"

	"quorate/internal/harness/lab"
)

// web answers on a host's port 80 with the host's name. stop closes the port.
func (w *world) web(host string) (stop func()) {
	w.Helper()
	return w.webOn(host, 80)
}

func (w *world) webOn(host string, port uint16) (stop func()) {
	w.Helper()
	stop, err := lab.Serve(w.lab.Host(host), lab.TCP, port)
	w.check(err)
	w.Cleanup(stop)
	return stop
}

// clientOf returns the client of a service.
func (w *world) clientOf(service netip.AddrPort) lab.Client {
	return lab.Client{Host: w.lab.Host("client"), To: service}
}

// ask connects from one of the client's addresses to port 80 of addr, and returns the server's name.
func (w *world) ask(src, addr netip.Addr) (name string, err error) {
	return w.askFor(time.Second, src, addr)
}

// askFor is ask with another timeout.
func (w *world) askFor(timeout time.Duration, src, addr netip.Addr) (name string, err error) {
	client := w.clientOf(netip.AddrPortFrom(addr, 80))
	client.From, client.Timeout = []netip.Addr{src}, timeout
	e := client.Ask(w.ctx)
	return e.Server, e.Err
}
