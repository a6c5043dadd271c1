package sim

import (
	"slices"
	"time"

	"quorate/node"
	"quorate/vrrp"
)

// sharedHost is the Machine of a host on which clusterd and keepalived run side by side, as during a takeover or
// its reverse. Both use one kernel, and neither receives the other's adverts. clusterd gets the events that its
// driver would send: Shared, KeepalivedRuns and OwnHostAdvert.
type sharedHost struct {
	Machine // the one that was started last

	ours, theirs Machine // nil while they do not run
	now          time.Duration
	before       []node.Event // what a starting daemon is told before its configuration
	conf         node.Configure
	out          []node.Action
	scripts      int // runs of a vrrp_script by clusterd
}

const keepalivedProcess = "keepalived (pid 7)"

func (h *sharedHost) Step(now time.Duration, ev node.Event) {
	h.now = now
	switch ev := ev.(type) {
	case node.Can, node.Unfenced, node.WallClock, node.Neighbours:
		h.before = append(h.before, ev)
	case node.Configure:
		if h.conf = ev; h.Machine == nil {
			h.startKeepalived()
			return
		}
	}
	h.step(h.theirs, ev)
	h.step(h.ours, ev)
}

// step steps one of the daemons, if it runs, and collects its actions.
func (h *sharedHost) step(m Machine, ev node.Event) {
	if m == nil {
		return
	}
	m.Step(h.now, ev)
	for _, a := range m.Ready() {
		switch a := a.(type) {
		case node.Listen:
			if a.Close { // the other daemon has its own socket
				continue
			}
		case node.RunScript:
			if m == h.ours {
				h.scripts++
			}
		case node.SendAdvert:
			if m == h.theirs {
				defer h.step(h.ours, ownHostAdvert(a))
			}
		}
		h.out = append(h.out, a)
	}
}

func ownHostAdvert(a node.SendAdvert) node.OwnHostAdvert {
	var advert vrrp.Advert
	_ = advert.Decode(message(a.Packet), a.Packet.Src, a.Packet.Dst) // the model's adverts are valid
	return node.OwnHostAdvert{Interface: a.Interface, VRID: advert.VRID, Priority: advert.Priority,
		Interval: advert.Interval, VIPs: slices.Clone(advert.Addrs), Packet: a.Packet, MAC: a.MAC}
}

func (h *sharedHost) Ready() (out []node.Action) {
	out, h.out = h.out, nil
	return out
}

func (h *sharedHost) Deadline() (at time.Duration, ok bool) {
	for _, m := range []Machine{h.ours, h.theirs} {
		if m == nil {
			continue
		}
		if due, has := m.Deadline(); has && (!ok || due < at) {
			at, ok = due, true
		}
	}
	return at, ok
}

func (h *sharedHost) tellOfKeepalived() {
	h.step(h.ours, node.Shared{With: keepalivedProcess})
	h.step(h.ours, node.KeepalivedRuns{Instances: h.conf.Config.Instances})
}

func (h *sharedHost) startKeepalived() {
	h.theirs = &keepalived{Machine: node.NewElector()}
	h.Machine = h.theirs
	h.tellOfKeepalived()
	h.step(h.theirs, h.conf)
}

func (h *sharedHost) startClusterd() {
	h.ours = node.NewElector()
	h.Machine = h.ours
	for _, ev := range h.before {
		h.step(h.ours, ev)
	}
	h.tellOfKeepalived()
	h.step(h.ours, h.conf)
}

// killKeepalived is the last step of a takeover.
func (h *sharedHost) killKeepalived() {
	h.theirs, h.Machine = nil, h.ours
	h.step(h.ours, node.Shared{})
}

// stopClusterd is the last step of the way back.
func (h *sharedHost) stopClusterd() {
	h.step(h.ours, node.Shutdown{})
	h.ours, h.Machine = nil, h.theirs
}
