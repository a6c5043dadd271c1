package kernel

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node"
)

// fence models the nftables tables that silence a host for its VIPs, either on evidence of a
// successor (node.ArmFence) or when a lease runs out (node.Fence). As in Linux, no timer is involved:
// each packet is checked against the clock. All times are by the host's clock.
type fence struct {
	held    []netip.Addr
	taken   []netip.Addr  // held VIPs that another host has announced
	running time.Duration // when the daemon's last heartbeat expires

	alive []node.HeldUntil // leases; the address of an expired one is fenced
	wait  uint64           // generation of the timer in WatchLeases
}

// ArmFence sets the VIPs that are fenced when another host announces them after the heartbeat has
// expired. It lifts the current fences of this kind.
func (k *Kernel) ArmFence(vips []netip.Addr) {
	if !k.nftables {
		return
	}
	lifted := len(k.fence.taken) > 0
	if k.fence.held, k.fence.taken = vips, nil; lifted {
		k.net.changed()
	}
}

// Heartbeat marks the daemon as alive for d.
func (k *Kernel) Heartbeat(d time.Duration) {
	if k.fence.running = k.Mono() + d; len(k.fence.taken) > 0 {
		k.net.changed()
	}
}

// inputAnnouncement handles another host's gratuitous ARP or unsolicited neighbour advertisement.
func (k *Kernel) inputAnnouncement(vip netip.Addr) {
	k.user.Announced(vip)
	f := &k.fence
	if k.Mono() < f.running || !slices.Contains(f.held, vip) || slices.Contains(f.taken, vip) {
		return
	}
	f.taken = append(f.taken, vip)
	if k.Local(vip) {
		k.log(vip.String() + " is fenced: another director has announced the VIP")
		k.net.changed()
	}
}

// SetLeases updates the VIPs that are fenced when their lease expires.
func (k *Kernel) SetLeases(a node.Fence) {
	if !k.HasNftables() {
		return
	}
	f := &k.fence
	now, was := k.Mono(), len(f.alive)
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
		k.pruneFence()
		k.net.changed()
	}
}

// pruneFence forgets expired leases of addresses that were removed. The host may get such an
// address again, as a real server of the new owner.
func (k *Kernel) pruneFence() {
	k.fence.alive = slices.DeleteFunc(k.fence.alive,
		func(o node.HeldUntil) bool { return o.Until <= k.Mono() && !k.Local(o.Addr) })
}

// WatchLeases logs the leases that expire while the daemon is dead or stalled, and reports the
// change of ownership at that instant. It stops once renewing returns true.
func (k *Kernel) WatchLeases(renewing func() bool) {
	f := &k.fence
	f.wait++
	wait, next := f.wait, time.Duration(0)
	for _, o := range f.alive {
		if o.Until > k.Mono() && !k.Fenced(o.Addr) && k.Local(o.Addr) && (next == 0 || o.Until < next) {
			next = o.Until
		}
	}
	if next == 0 || !k.on {
		return
	}
	k.net.sched.After(k.When(next)-k.now(), func() {
		if f.wait != wait || renewing() {
			return
		}
		for _, o := range f.alive {
			if o.Until == next && k.Local(o.Addr) {
				k.log(o.Addr.String() + " is fenced: its lease was not renewed")
			}
		}
		k.net.changed()
		k.WatchLeases(renewing)
	})
}
