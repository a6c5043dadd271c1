package vrrp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// DefaultGARP returns keepalived's defaults: 5 announcements per address at once and 5 more
// 5 s later, on becoming MASTER and on hearing a lower priority; no refresh.
func DefaultGARP() GARP {
	return GARP{
		MasterRepeat:        5,
		MasterDelay:         5 * time.Second,
		MasterRefreshRepeat: 1,
		LowerPrioRepeat:     5,
		LowerPrioDelay:      5 * time.Second,
	}
}

// Validate says what is wrong with a configuration, in terms of keepalived.conf and with the
// remedy; several faults are joined. New demands a configuration without faults.
func Validate(cfg Config) error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if cfg.Version != 2 && cfg.Version != 3 {
		bad("version %d: use 2 or 3", cfg.Version)
	}
	if cfg.VRID == 0 {
		bad("virtual_router_id 0 is invalid: use a number from 1 to 255 that is the same on all members " +
			"and unique on this network")
	}
	if cfg.Priority == 0 {
		bad("priority 0 is reserved by VRRP: use 1..254, or 255 for the address owner")
	}
	switch {
	case cfg.Version == 2 && (cfg.AdvertInt < time.Second || cfg.AdvertInt > maxIntervalV2 ||
		cfg.AdvertInt%time.Second != 0):
		bad("advert_int %v: version 2 supports only whole seconds from 1 to 255; use version 3 for "+
			"sub-second intervals",
			cfg.AdvertInt)
	case cfg.Version == 3 && (cfg.AdvertInt < centisecond || cfg.AdvertInt > maxIntervalV3 ||
		cfg.AdvertInt%centisecond != 0):
		bad("advert_int %v: version 3 supports 0.01 to 40.95 seconds in steps of 0.01", cfg.AdvertInt)
	}
	switch {
	case cfg.AuthType > AuthAH:
		bad("auth_type %d: use none, PASS or AH", cfg.AuthType)
	case cfg.AuthType != AuthNone && cfg.Version == 3:
		bad("version 3 does not support authentication; remove the authentication block or use version 2")
	case cfg.AuthType != AuthNone && cfg.AuthPass == "":
		bad("auth_pass is empty: set the same password (at most 8 characters) on all members")
	}
	errs = append(errs, cfg.HMAC.validate(&cfg)...)
	if cfg.NoPreempt && cfg.Priority == PriorityOwner {
		bad("nopreempt cannot be used with priority 255, because the address owner always preempts; " +
			"remove nopreempt or lower the priority")
	}
	if cfg.PreemptDelay < 0 {
		bad("preempt_delay %v: must not be negative", cfg.PreemptDelay)
	}
	if cfg.DownTimerAdverts < 0 || cfg.DownTimerAdverts > 100 {
		bad("down_timer_adverts %d: use 1..100 (the default is 3)", cfg.DownTimerAdverts)
	}
	g := cfg.GARP
	if g.MasterRepeat < 0 || g.MasterRefreshRepeat < 0 || g.LowerPrioRepeat < 0 {
		bad("garp_*_repeat: must not be negative")
	}
	if g.MasterDelay < 0 || g.MasterRefresh < 0 || g.LowerPrioDelay < 0 {
		bad("garp_*_delay and garp_master_refresh: must not be negative")
	}
	errs = append(errs, validateAddrs("virtual_ipaddress", cfg, cfg.Addrs)...)
	errs = append(errs, validatePeers(cfg)...)
	for i, list := range cfg.AltAddrs {
		errs = append(errs, validateAddrs(fmt.Sprintf("alternate address list %d", i+1), cfg, list)...)
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("vrrp_instance %s: %w", cfg.Name, errors.Join(errs...))
}

func validateAddrs(what string, cfg Config, list []netip.Addr) (errs []error) {
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: "+format, append([]any{what}, args...)...))
	}
	if len(list) == 0 && cfg.NoAddrs && what == "virtual_ipaddress" {
		return nil
	}
	if len(list) == 0 {
		bad("an advert needs at least one address")
		return errs
	}
	if len(list) > 255 {
		bad("too many addresses (%d): an advert carries at most 255; move the rest to "+
			"virtual_ipaddress_excluded", len(list))
		return errs
	}
	for _, ip := range list {
		switch {
		case !ip.IsValid() || ip.Is4In6() || ip.Zone() != "":
			bad("%v is not a valid address here; IPv6 zones and IPv4-mapped addresses are not allowed", ip)
		case ip.Is6() && cfg.Version == 2:
			bad("%v: version 2 does not support IPv6; use version 3", ip)
		case len(cfg.Addrs) > 0 && ip.Is4() != cfg.Addrs[0].Is4():
			bad("%v is not in the same address family as %v; use separate instances for IPv4 and IPv6",
				ip, cfg.Addrs[0])
		}
	}
	return errs
}

func validatePeers(cfg Config) (errs []error) {
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	ip4 := !cfg.ip6()
	for i, p := range cfg.Peers {
		switch {
		case !p.Addr.IsValid() || p.Addr.Is4In6() || p.Addr.Zone() != "" || p.Addr.IsMulticast() ||
			p.Addr.IsUnspecified():
			bad("unicast_peer: %v is not a valid unicast address", p.Addr)
		case (len(cfg.Addrs) > 0 || cfg.NoAddrs) && p.Addr.Is4() != ip4:
			bad("unicast_peer: %v is not in the same address family as the VIPs %v", p.Addr, cfg.Addrs)
		case slices.ContainsFunc(cfg.Peers[:i], func(o Peer) bool { return o.Addr == p.Addr }):
			bad("unicast_peer: %v is listed twice", p.Addr)
		case p.MaxTTL != 0 && p.MinTTL > p.MaxTTL:
			bad("unicast_peer: %v: min_ttl %d is above max_ttl %d", p.Addr, p.MinTTL, p.MaxTTL)
		}
	}
	if cfg.OldUnicast > OldUnicastNever {
		bad("old_unicast_checksum %d is invalid: use the keyword alone or with \"never\"",
			cfg.OldUnicast)
	}
	if g := cfg.McastDst; g.IsValid() && (!g.IsMulticast() || g.Is4() != ip4 || g.Zone() != "") {
		bad("mcast_dst_ip %v: use a multicast address in the same address family as the VIPs", g)
	}
	return errs
}

// oneLine joins what Validate found for places that show one line.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// clone gives the configuration slices of its own, so that the caller may go on using his.
func (c Config) clone() Config {
	c.Addrs = slices.Clone(c.Addrs)
	c.AltAddrs = cloneLists(c.AltAddrs)
	c.Peers = slices.Clone(c.Peers)
	c.HMAC.Keys = slices.Clone(c.HMAC.Keys)
	return c
}

func cloneLists(lists [][]netip.Addr) [][]netip.Addr {
	if len(lists) == 0 {
		return nil
	}
	out := make([][]netip.Addr, len(lists))
	for i, l := range lists {
		out[i] = slices.Clone(l)
	}
	return out
}

// ip6 says in which family adverts are sent.
func (c *Config) ip6() bool { return len(c.Addrs) > 0 && c.Addrs[0].Is6() }
