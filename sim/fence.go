package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node"
)

// fence models the nftables tables that silence a host for its VIPs: on evidence (node.ArmFence) and
// on time (node.Fence). As in the kernel, no timer is involved: each packet looks at the clock.
type fence struct {
	held, lost []netip.Addr
	told       []netip.Addr  // for the judge: announced since the daemon should have counted as dead
	running    time.Duration // the end of the daemon's last heartbeat, by the host's clock

	alive []node.HeldUntil // by the host's clock; those that have ended are silent
	wait  uint64           // generation of the timer in lapses
}

// ours reports whether a director runs our daemon, whose driver has the kernel fence addresses and
// asks other directors. keepalived and FRR do neither.
func (h *Host) ours() bool { return h.director && h.w.opt.Programs[h.Name] == "" }

// fences reports whether the kernel has nftables.
func (h *Host) fences() bool { return !slices.Contains(h.w.opt.Unfenced, h.Name) }

func (h *Host) armFence(a node.ArmFence) {
	if !h.fences() {
		return
	}
	lifted := len(h.fence.lost) > 0
	h.fence.told = nil
	if h.fence.held, h.fence.lost = a.VIPs, nil; lifted {
		h.w.judge.look()
	}
}

func (h *Host) heartbeat() {
	if h.fence.running = h.mono() + node.HeartbeatLife(h.conf); len(h.fence.lost) > 0 {
		h.w.judge.look()
	}
}

// announced handles another host's gratuitous ARP or unsolicited neighbour advertisement.
func (h *Host) announced(vip netip.Addr) {
	f := &h.fence
	if h.ours() && !h.works() && h.conf != nil && h.mono()-h.alive >= node.HeartbeatLife(h.conf) &&
		!slices.Contains(f.told, vip) {
		f.told = append(f.told, vip)
	}
	if h.mono() < f.running || !slices.Contains(f.held, vip) || slices.Contains(f.lost, vip) {
		return
	}
	f.lost = append(f.lost, vip)
	if h.local(vip) {
		h.w.note(h.Name, EventKernel, vip.String()+" is fenced: another director has announced the VIP")
		h.w.judge.look()
	}
}

// missedSuccessor reports whether the daemon is dead or hung and no announcement of a VIP has reached
// the host since. The fence has no evidence then.
func (h *Host) missedSuccessor(vip netip.Addr) bool {
	return h.ours() && h.fences() && !h.works() && !slices.Contains(h.fence.told, vip)
}

// refence carries out what the daemon wants.
func (h *Host) refence(a node.Fence) {
	if !h.fences() {
		return
	}
	f := &h.fence
	now, was := h.mono(), len(f.alive)
	f.alive = slices.DeleteFunc(f.alive, func(o node.HeldUntil) bool {
		return !slices.Contains(a.Addrs, o.Addr)
	})
	changed := len(f.alive) != was
	for _, held := range a.Held {
		i := slices.IndexFunc(f.alive, func(o node.HeldUntil) bool { return o.Addr == held.Addr })
		if i < 0 {
			f.alive = append(f.alive, held)
			changed = true
			continue
		}
		changed = changed || f.alive[i].Until > now != (held.Until > now)
		f.alive[i].Until = held.Until
	}
	if changed {
		h.settle()
		h.w.judge.look()
	}
}

// settle forgets silent addresses that have been removed. This host may get them for another
// reason: as a real server of the new owner's.
func (h *Host) settle() {
	h.fence.alive = slices.DeleteFunc(h.fence.alive,
		func(o node.HeldUntil) bool { return o.Until <= h.mono() && !h.local(o.Addr) })
}

// silent reports whether the kernel answers nobody for an address, though it may hold it.
func (h *Host) silent(a netip.Addr) bool {
	if slices.Contains(h.fence.lost, a) && h.mono() >= h.fence.running {
		return true
	}
	for _, o := range h.fence.alive {
		if o.Addr == a {
			return o.Until <= h.mono()
		}
	}
	return false
}

// answersFor reports whether others who look for an address find this host.
func (h *Host) answersFor(a netip.Addr) bool { return h.local(a) && !h.silent(a) }

// lapses waits until the addresses of a daemon that is dead or stands still fall silent, so that
// the judge looks then.
func (h *Host) lapses() {
	f := &h.fence
	f.wait++
	wait, next := f.wait, time.Duration(0)
	for _, o := range f.alive {
		if o.Until > h.mono() && !h.silent(o.Addr) && h.local(o.Addr) && (next == 0 || o.Until < next) {
			next = o.Until
		}
	}
	if next == 0 || !h.on {
		return
	}
	h.w.after(h.clock.when(next)-h.w.now, func() {
		if f.wait != wait || h.works() {
			return
		}
		for _, o := range f.alive {
			if o.Until == next && h.local(o.Addr) {
				h.w.note(h.Name, EventKernel, o.Addr.String()+" is fenced: its lease was not renewed")
			}
		}
		h.w.judge.look()
		h.lapses()
	})
}
