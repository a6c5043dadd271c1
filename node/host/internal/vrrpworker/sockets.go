package vrrpworker

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/beside"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/internal/advert"
	"quorate/vrrp"
)

// syncSockets opens and closes the sockets of an interface to match what the machine wants.
func (w *worker) syncSockets(i *iface) {
	w.syncTap(i)
	for kind, s := range i.vrrp {
		if !slices.Contains(i.listen, kind) {
			w.closeSocket(i, s)
		}
	}
	if i.monitor != nil && (len(i.listen) == 0 || i.monitor.MAC != i.state.Link.MAC) {
		_ = i.monitor.Close()
		i.monitor = nil
	}
	if len(i.listen) == 0 || i.state.Index == 0 {
		return
	}
	if i.monitor == nil && i.state.Link.MAC != [6]byte{} {
		var err error
		i.monitor, err = frame.OpenMonitor(i.name, i.state.Index, i.state.Link.MAC, &w.vips, w.loop.Post)
		w.report.SetError("monitor on "+i.name, err)
	}
	for _, kind := range i.listen {
		if i.vrrp[kind] != nil {
			continue
		}
		s, err := advert.Open(i.name, i.state.Index, kind)
		if err == nil {
			i.vrrp[kind] = s
			if err = w.poller.Add(s); err != nil {
				w.closeSocket(i, s)
			}
		}
		if errors.Is(err, os.ErrPermission) {
			err = fmt.Errorf("%w: run clusterd as root, or with CAP_NET_RAW and CAP_NET_ADMIN", err)
		}
		w.report.SetError(socketKey(kind, i.name), err)
		w.noteOpen(i, kind, err)
	}
}

// socketKey is the condition key of a socket's errors.
func socketKey(kind node.Socket, iface string) string {
	return fmt.Sprintf("VRRP socket (%v) on %s", kind, iface)
}

// noteOpen queues an event for the machine when a socket's open error changes.
func (w *worker) noteOpen(i *iface, kind node.Socket, err error) {
	why := ""
	if err != nil {
		why = err.Error()
	}
	if kind.Tap = false; i.unopened[kind] == why {
		return
	}
	i.unopened[kind] = why
	w.notListening = append(w.notListening, node.NotListening{Interface: i.name, Socket: kind, Why: why})
}

func (w *worker) send(a node.SendAdvert) {
	i := w.iface(a.Interface)
	kind := node.SocketOf(a.Packet)
	s := i.vrrp[kind]
	if s == nil {
		kind.Tap = true
		s = i.vrrp[kind]
	}
	if s == nil {
		return // the failure to open it was reported
	}
	if i.tap != nil {
		i.tap.Sending(a.Packet)
	}
	var err error
	if a.MAC == ([6]byte{}) {
		err = s.Send(a.Packet)
	} else {
		err = s.SendFrom(a.MAC, a.Packet)
	}
	if err != nil && i.tap != nil {
		i.tap.Unsent(a.Packet)
	}
	if err != nil && !i.state.Link.Up {
		return // a link event follows
	}
	if advert.Transient(err) || err == nil {
		w.report.SetError("adverts on "+a.Interface, err)
	}
	w.sending.Record(a, err)
}

func (w *worker) closeSockets(i *iface) {
	i.closeTap()
	if i.monitor != nil {
		_ = i.monitor.Close()
		i.monitor = nil
	}
	for _, s := range i.vrrp {
		w.closeSocket(i, s)
	}
}

// syncTap keeps a tap on each VRRP interface while another VRRP daemon runs on this host.
func (w *worker) syncTap(i *iface) {
	if w.others == "" || len(i.listen) == 0 || i.state.Index == 0 {
		i.closeTap()
	} else if i.tap == nil {
		var err error
		i.tap, err = beside.Open(i.name, i.state.Index, w.loop.Post)
		w.report.SetError("monitoring of the other VRRP daemon on "+i.name, err)
	}
}

func (i *iface) closeTap() {
	if i.tap != nil {
		i.tap.Close()
		i.tap = nil
	}
}

// readable lists the descriptors that the poller has signalled.
type readable []int

// BeforeTick reads queued adverts before a master-down timer can expire, since the poller may not
// have signalled them yet.
func (w *worker) BeforeTick() {
	if w.waited(clock.Instant()) {
		w.fetchAll()
	}
}

func (w *worker) fetchAll() {
	for _, i := range w.ifaces {
		for _, s := range i.vrrp {
			w.receive(s)
		}
	}
}

// receive gives the machine each queued packet. It performs the actions of one packet before reading
// the next, because replies share a buffer.
func (w *worker) receive(s *advert.Socket) {
	err := s.Receive(w.buf, func(p vrrp.Packet) { w.loop.Step(node.Received{Interface: s.Interface, Packet: p}) })
	// After ENETDOWN the socket recovers when the interface is up again.
	if err != nil && !errors.Is(err, unix.ENETDOWN) && !errors.Is(err, unix.ENOBUFS) {
		w.dropSocket(s, err)
	}
}

// dropSocket closes a broken socket. Housekeeping reopens it.
func (w *worker) dropSocket(s *advert.Socket, err error) {
	if i := w.iface(s.Interface); i.vrrp[s.Socket] == s {
		w.closeSocket(i, s)
		w.report.SetError(socketKey(s.Socket, i.name), err)
	}
}

func (w *worker) closeSocket(i *iface, s *advert.Socket) {
	w.poller.Remove(s)
	delete(i.vrrp, s.Socket)
	_ = s.Close()
}
