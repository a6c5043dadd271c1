package config

import "time"

// enforceStrict takes away from an instance what vrrp_strict or strict_mode does not allow, and
// says so where it was asked for (keepalived 2.2.7, measured). What only global_defs asks for goes
// without a word.
func (c *ctx) enforceStrict(i *Instance) {
	drop := func(at Pos, kw, why string) {
		c.warnf(at, "strict", kw,
			"delete the line, which has no effect in strict mode; if you need it, delete vrrp_strict on all routers", "%s is not allowed in strict mode: %s", kw, why)
	}
	if i.AuthType.Set {
		drop(i.AuthType.Pos, "authentication", "the RFC defines no authentication, so the block is ignored")
		i.AuthType, i.AuthPass = Value[string]{}, Value[string]{}
	}
	if len(i.UnicastPeers) > 0 {
		c.errorf(i.UnicastPeers[0].Pos, "strict", "unicast_peer", "delete vrrp_strict, on all routers",
			"unicast_peer is not allowed in strict mode: the RFC only defines multicast; keepalived does not start")
	}
	if i.PreemptDelay.V != 0 {
		drop(i.PreemptDelay.Pos, "preempt_delay", "the setting is ignored")
		i.PreemptDelay.V = 0
	}
	if owner := i.Priority.V == 255; i.State.Set && owner != (i.State.V == "MASTER") {
		drop(i.State.Pos, "state "+i.State.V,
			"the address owner (priority 255) must start as MASTER, and all other routers as BACKUP")
		i.State.V = map[bool]string{true: "MASTER", false: "BACKUP"}[owner]
	}
	if len(i.VIPs) == 0 && i.NoVirtualIPAddress.V {
		c.errorf(i.NoVirtualIPAddress.Pos, "strict", "virtual_ipaddress",
			"add: virtual_ipaddress { ADDRESS/LENGTH }, or delete vrrp_strict on all routers",
			"vrrp_instance %s has no virtual IP address, which strict mode does not allow; keepalived does not start", i.Name)
	}
	if i.VMACXmitBase.Set {
		drop(i.VMACXmitBase.Pos, "vmac_xmit_base", "adverts must come from the virtual MAC address")
		i.VMACXmitBase = Value[bool]{}
	}
	if i.Version.V == 2 && i.Accept.Set && i.Accept.V && i.Priority.V != 255 { // RFC 3768 6.4.3
		drop(i.Accept.Pos, "accept",
			"in version 2 only an address owner (priority 255) accepts packets for the VIPs")
		i.Accept.V = false
	}
	if i.DownTimerAdverts.V != 3 {
		if i.DownTimerAdverts.Set {
			drop(i.DownTimerAdverts.Pos, "down_timer_adverts", "the RFC fixes the value at 3")
		}
		i.DownTimerAdverts.V = 3
	}
	if i.GARPLowerPrioRepeat.Set && i.GARPLowerPrioRepeat.V != 0 {
		drop(i.GARPLowerPrioRepeat.Pos, "garp_lower_prio_repeat",
			"a lower-priority advert does not trigger gratuitous ARP")
	}
	if i.GARPLowerPrioDelay.Set && i.GARPLowerPrioDelay.V != 0 {
		drop(i.GARPLowerPrioDelay.Pos, "garp_lower_prio_delay",
			"a lower-priority advert does not trigger gratuitous ARP")
	}
	i.GARPLowerPrioRepeat.V, i.GARPLowerPrioDelay.V = 0, time.Duration(0)
	if i.LowerPrioNoAdvert.Set && !i.LowerPrioNoAdvert.V {
		drop(i.LowerPrioNoAdvert.Pos, "lower_prio_no_advert off",
			"a lower-priority advert is not answered (RFC 5798 6.4.3)")
	}
	if i.HigherPrioSendAdvert.Set && i.HigherPrioSendAdvert.V {
		drop(i.HigherPrioSendAdvert.Pos, "higher_prio_send_advert", "a master that steps down sends no "+
			"further advert")
	}
	i.LowerPrioNoAdvert.V, i.HigherPrioSendAdvert.V = true, false
}
