package sim

import (
	"fmt"
	"time"

	"quorate/sim/scenario"
)

// hostPause is the state of a machine that its hypervisor does not run.
type hostPause struct {
	received, unsent []queuedFrame
	timers           []func() // kernel timers that have expired
	resume           bool     // the daemon continues when the pause ends
}

type queuedFrame struct {
	nic  *nic
	data []byte
}

// receiveQueue is how many frames wait for a paused machine: the default ring size of virtio-net.
const receiveQueue = 256

// HostPause pauses machines, all at the same instant.
func (b backend) HostPause(c scenario.HostPause) error {
	return b.each(c.Hosts, func(h *Host) error {
		if !h.on {
			return fmt.Errorf("%s has crashed: start it first", h.Name)
		}
		if err := h.scheduled(); err != nil {
			return err
		}
		h.freeze(c.For, c.StopClock)
		return nil
	})
}

// scheduled returns an error if the host is paused and therefore cannot run a command.
func (h *Host) scheduled() error {
	if h.frozen != nil {
		return fmt.Errorf("%s is paused by host-pause: wait for the pause to end with run, "+
			"or end it with recover", h.Name)
	}
	return nil
}

func (h *Host) freeze(d time.Duration, stopClock bool) {
	p := &hostPause{resume: h.works()}
	if p.resume {
		h.pause()
	}
	h.frozen = p
	if stopClock {
		h.clock.world, h.clock.mono = h.w.now+d, h.mono()
	}
	h.w.lives(h, "host paused")
	h.w.judge.look()
	h.w.after(d, func() {
		if h.frozen == p {
			h.thaw()
		}
	})
}

// thaw ends a host pause. The kernel works off its queues before the daemon runs.
func (h *Host) thaw() {
	p := h.frozen
	if p == nil {
		return
	}
	h.frozen = nil
	h.setDrift(h.clock.ppm) // restarts a stopped clock and reschedules the timers
	switch {
	case !h.on:
		return
	case h.proc != nil:
		h.w.lives(h, "paused")
	case h.ran:
		h.w.lives(h, "stopped")
	default:
		h.w.lives(h, "")
	}
	for _, f := range p.unsent {
		h.w.transmit(h, f.nic, f.data)
	}
	for _, f := range p.received {
		h.input(f.nic, f.data)
	}
	for _, expire := range p.timers {
		expire()
	}
	h.w.judge.look()
	if p.resume {
		h.resume()
	}
}

// receive hands a frame to the kernel, or queues it while the host is paused.
func (h *Host) receive(n *nic, frame []byte) {
	switch p := h.frozen; {
	case p == nil:
		h.input(n, frame)
	case len(p.received) < receiveQueue:
		p.received = append(p.received, queuedFrame{n, frame})
	default:
		h.drops["receive queue full"]++
	}
}

// kernelTimer calls f after d, or when a host pause that covers that instant ends.
func (h *Host) kernelTimer(d time.Duration, f func()) {
	h.w.after(d, func() {
		if p := h.frozen; p != nil {
			p.timers = append(p.timers, f)
			return
		}
		f()
	})
}
