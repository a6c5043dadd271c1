package kernel

import (
	"fmt"
	"net/netip"
	"time"
)

// Keep puts a VIP on lo with a lifetime, as package keptaddr does. The host then takes packets for it, but
// a rule keeps it out of ARP. The kernel removes it when the lifetime ends.
func (k *Kernel) Keep(vip netip.Addr, lifetime time.Duration) {
	left := k.KeptFor(vip)
	if left > 0 && (left-lifetime).Abs() <= 2*time.Second {
		return
	}
	if k.kept == nil {
		k.kept = map[netip.Addr]time.Duration{}
	}
	lifetime = lifetime.Round(time.Second)
	k.kept[vip] = k.Mono() + lifetime
	k.log(fmt.Sprintf("ip addr replace %v dev lo valid_lft %d", netip.PrefixFrom(vip, vip.BitLen()),
		lifetime/time.Second))
}

// Unkeep removes a kept address.
func (k *Kernel) Unkeep(vip netip.Addr) {
	if k.Keeps(vip) {
		k.log(fmt.Sprintf("ip addr del %v dev lo", netip.PrefixFrom(vip, vip.BitLen())))
	}
	delete(k.kept, vip)
}

// KeptFor returns the remaining lifetime of a kept address, or 0.
func (v View) KeptFor(a netip.Addr) time.Duration {
	until, isKept := v.k.kept[a]
	if !isKept || !v.k.on {
		return 0
	}
	return max(until-v.Mono(), 0)
}

// Keeps reports whether an address is kept on lo. Local, Holds and AnswersFor ignore such an address.
func (v View) Keeps(a netip.Addr) bool { return v.KeptFor(a) > 0 }
