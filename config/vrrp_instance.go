package config

import (
	"fmt"
	"slices"
	"time"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

func instanceRules() []rule {
	const (
		I = "vrrp_instance"
		A = "vrrp_instance.authentication"
	)
	return []rule{
		{block: "", keyword: I, args: 1, open: openInstance, close: closeInstance},
		{block: I, keyword: "state", args: 1, set: state},
		{block: I, keyword: "interface", args: 1, set: interfaceName(func(d *decoder) *Value[string] { return &d.inst.Interface })},
		{block: I, keyword: "virtual_router_id", args: 1, set: integer(1, 255, func(d *decoder) *Value[int] { return &d.inst.VRID })},
		{block: I, keyword: "priority", args: 1, set: integer(1, 255, func(d *decoder) *Value[int] { return &d.inst.Priority })},
		{block: I, keyword: "version", args: 1, set: integer(2, 3, func(d *decoder) *Value[int] { return &d.inst.Version })},
		{block: I, keyword: "advert_int", args: 1, set: duration(6, 10*time.Millisecond, 255*time.Second, func(d *decoder) *Value[time.Duration] { return &d.inst.AdvertInt })},
		{block: I, keyword: "nopreempt", set: flag(func(d *decoder) *Value[bool] { return &d.inst.NoPreempt })},
		{block: I, keyword: "preempt", set: func(d *decoder, s *syntax.Stmt) { d.inst.NoPreempt = Value[bool]{Set: true, Pos: s.Pos} }},
		{block: I, keyword: "preempt_below", args: 1, note: ours("preempt_below"),
			set: integer(2, 254, func(d *decoder) *Value[int] { return &d.inst.PreemptBelow })},
		{block: I, keyword: "preempt_delay", args: 1, set: duration(6, 0, 1000*time.Second, func(d *decoder) *Value[time.Duration] { return &d.inst.PreemptDelay })},
		{block: I, keyword: "authentication", open: func(*decoder, *syntax.Stmt) bool { return true }, close: closeAuth},
		{block: A, keyword: "auth_type", args: 1, set: choice(func(d *decoder) *Value[string] { return &d.inst.AuthType }, "PASS", "AH")},
		{block: A, keyword: "auth_pass", args: 1, set: authPass},
		{block: I, keyword: "virtual_ipaddress", each: addressList(func(d *decoder) *[]Address { return &d.inst.VIPs }, "virtual_ipaddress")},
		{block: I, keyword: "virtual_ipaddress_excluded",
			each: addressList(func(d *decoder) *[]Address { return &d.inst.ExcludedVIPs },
				"virtual_ipaddress_excluded")},
		{block: I, keyword: "track_script",
			each: trackList("track_script", -253, 253, func(d *decoder) *[]Track { return &d.inst.TrackScripts })},
		{block: I, keyword: "track_interface", each: trackInterface},
		{block: I, keyword: "notify_master", args: anyWords, set: command(func(d *decoder) **Command { return &d.inst.NotifyMaster })},
		{block: I, keyword: "notify_backup", args: anyWords, set: command(func(d *decoder) **Command { return &d.inst.NotifyBackup })},
		{block: I, keyword: "notify_fault", args: anyWords, set: command(func(d *decoder) **Command { return &d.inst.NotifyFault })},
		{block: I, keyword: "notify_stop", args: anyWords, set: command(func(d *decoder) **Command { return &d.inst.NotifyStop })},
		{block: I, keyword: "notify", args: anyWords, set: command(func(d *decoder) **Command { return &d.inst.Notify })},
		{block: I, keyword: "smtp_alert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.SMTPAlert })},
		{block: I, keyword: "garp_master_repeat", args: 1,
			set: atLeastOne(maxInt, func(d *decoder) *Value[int] { return &d.inst.GARPMasterRepeat })},
		{block: I, keyword: "garp_extra_if", args: 2,
			set: extraIf(func(d *decoder) *Value[time.Duration] { return &d.inst.GARPExtra },
				func(d *decoder) *bool { return &d.inst.GARPExtraAll })},
		{block: I, keyword: "vmac_garp_intvl", args: 2,
			set: extraIf(func(d *decoder) *Value[time.Duration] { return &d.inst.GARPExtra },
				func(d *decoder) *bool { return &d.inst.GARPExtraAll })},
		{block: I, keyword: "garp_master_delay", args: 1,
			set: duration(0, 0, garpMax, func(d *decoder) *Value[time.Duration] { return &d.inst.GARPMasterDelay })},
		{block: I, keyword: "garp_master_refresh", args: 1,
			set: duration(0, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.inst.GARPMasterRefresh })},
		{block: I, keyword: "garp_master_refresh_repeat", args: 1,
			set: atLeastOne(maxInt, func(d *decoder) *Value[int] { return &d.inst.GARPMasterRefreshRepeat })},
		{block: I, keyword: "garp_lower_prio_repeat", args: 1,
			set: integer(0, maxInt, func(d *decoder) *Value[int] { return &d.inst.GARPLowerPrioRepeat })},
		{block: I, keyword: "garp_lower_prio_delay", args: 1,
			set: duration(0, 0, garpMax, func(d *decoder) *Value[time.Duration] { return &d.inst.GARPLowerPrioDelay })},
		{block: I, keyword: "lower_prio_no_advert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.LowerPrioNoAdvert })},
		{block: I, keyword: "higher_prio_send_advert", args: 1,
			set: boolean(func(d *decoder) *Value[bool] { return &d.inst.HigherPrioSendAdvert })},
		{block: I, keyword: "down_timer_adverts", args: 1,
			set: integer(1, 100, func(d *decoder) *Value[int] { return &d.inst.DownTimerAdverts })},
	}
}

func openInstance(d *decoder, s *syntax.Stmt) bool {
	w, ok := d.newName(s)
	if !ok {
		return false
	}
	d.inst = &Instance{Name: w.Text, Pos: s.Pos}
	d.cfg.Instances = append(d.cfg.Instances, d.inst)
	return true
}

// state is sticky: once MASTER, a later BACKUP does not count (keepalived 2.2.7, measured).
func state(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "state")
	if !ok || !d.oneOf(w, "state", "MASTER", "BACKUP") {
		return
	}
	if f := &d.inst.State; f.Set && f.V == "MASTER" && w.Text != "MASTER" {
		d.Warnf(s.Pos, "duplicate-keyword", "state", "delete this line",
			`this line is ignored, because "state MASTER" at %s takes precedence`, f.Pos)
		return
	}
	put(d, s, &d.inst.State, w.Text, w.Pos)
}

func trackInterface(d *decoder, item *syntax.Stmt) {
	t, ok := d.trackLine(item, "track_interface", -253, 253, true)
	if !ok || !d.ifname(item.Words[0], "track_interface") {
		return
	}
	d.noteTrack(t, "track_interface")
	if t.Weight.V != 0 {
		d.inst.WeightedIfaces = append(d.inst.WeightedIfaces, t)
		return
	}
	d.inst.TrackIfaces = append(d.inst.TrackIfaces, Value[string]{V: t.Name, Set: true, Pos: t.Pos})
}

// authPassBytes is the size of the password in an advert (RFC 2338 5.3.10).
const authPassBytes = 8

func authPass(d *decoder, s *syntax.Stmt) {
	if len(s.Words) > 2 || len(s.Words) == 2 && len(s.Words[1].Text) >= authPassBytes {
		s.Cut = 0 // a comment takes nothing from the bytes that count
	}
	password(func(d *decoder) *Value[string] { return &d.inst.AuthPass })(d, s)
}

func closeAuth(d *decoder, s *syntax.Stmt) {
	i := d.inst
	switch {
	case !i.AuthType.Set && i.AuthPass.Set:
		d.Warnf(s.Pos, "missing-keyword", "auth_type", "add auth_type PASS on all routers at the same time",
			"authentication has a password but no auth_type, so adverts are not authenticated")
		return
	}
	// told there
	refused := func(child *syntax.Stmt) bool {
		return child.Keyword() == "auth_pass" || d.meant(child) == "auth_pass"
	}
	if !i.AuthPass.Set && i.AuthType.Set && !slices.ContainsFunc(s.Children, refused) {
		d.Skipf(s.Pos, "missing-keyword", "auth_pass", "add: auth_pass PASSWORD (1 to 8 bytes)",
			"authentication has no auth_pass")
	}
	if n := len(i.AuthPass.V); n > authPassBytes {
		d.Warnf(i.AuthPass.Pos, "truncated", "auth_pass", "shorten the password to its first 8 bytes; "+
			"this does not change the adverts",
			"auth_pass has %d bytes, but only the first 8 are sent and compared", n)
		i.AuthPass.V = i.AuthPass.V[:authPassBytes]
	}
}

// closeInstance judges what needs the whole block. What needs the whole file is in decoder.finish.
func closeInstance(d *decoder, s *syntax.Stmt) {
	i := d.inst
	d.closeAddresses(i)
	written := func(kw string) bool {
		return slices.ContainsFunc(s.Children,
			func(child *syntax.Stmt) bool { return child.Keyword() == kw || d.meant(child) == kw })
	}
	missing := func(kw, hint string) {
		if written(kw) {
			return // it is there, with a value that was refused: reported already
		}
		d.Exitf(s.Pos, "missing-keyword", kw, hint, "vrrp_instance %s has no %s", i.Name, kw)
	}
	if !i.VRID.Set {
		missing("virtual_router_id",
			"add: virtual_router_id NUMBER (1 to 255, the same on all directors, unique on this network)")
	}
	if !i.Interface.Set && len(i.UnicastPeers) == 0 && !i.LacksPeers() {
		missing("interface", `add "interface NAME" to set the interface that carries the adverts`)
	}
	if len(i.VIPs)+len(i.ExcludedVIPs) == 0 {
		d.noAddress(i, s)
	} else if len(i.VIPs) == 0 && !i.NoVirtualIPAddress.V {
		d.Warnf(i.ExcludedVIPs[0].Pos, "no-advertised-address", "virtual_ipaddress_excluded",
			"move one address from virtual_ipaddress_excluded to virtual_ipaddress",
			"vrrp_instance %s has VIPs only in virtual_ipaddress_excluded. Like keepalived, quorate puts "+
				"the first one into its adverts", i.Name)
		i.VIPs, i.ExcludedVIPs = i.ExcludedVIPs[:1:1], i.ExcludedVIPs[1:]
	}
	if !i.Priority.Set {
		i.Priority.V = 100
		if !written("priority") { // else it was refused, and what would follow from 255 is not what is meant
			if i.State.V == "MASTER" {
				i.Priority.V = 255
			}
			d.Warnf(s.Pos, "default-priority", "priority", `add a line "@NAME priority NUMBER" for each director`,
				"vrrp_instance %s has no priority; the default of %d is used", i.Name, i.Priority.V)
		}
	}
	if i.State.V == "MASTER" || i.Priority.V == 255 {
		why := "state MASTER"
		if i.State.V != "MASTER" {
			why = "priority 255"
		}
		if i.NoPreempt.V {
			d.Warnf(i.NoPreempt.Pos, "ignored", "nopreempt",
				"use state BACKUP and a priority below 255 on every director",
				"nopreempt is ignored with %s, as in keepalived", why)
			i.NoPreempt.V = false
		}
		if i.PreemptDelay.V != 0 && i.State.V == "MASTER" {
			d.Warnf(i.PreemptDelay.Pos, "ignored", "preempt_delay", "use state BACKUP",
				"preempt_delay is ignored with state MASTER, as in keepalived")
			i.PreemptDelay.V = 0
		}
	}
	if i.PreemptBelow.Set {
		if i.Priority.V == 255 {
			d.Warnf(i.PreemptBelow.Pos, "ignored", "preempt_below", "use a priority below 255",
				"preempt_below has no effect with priority 255: the address owner always takes over")
			i.PreemptBelow.V = 0
		}
		i.NoPreempt = Value[bool]{Set: true, Pos: i.PreemptBelow.Pos} // says less, to a keepalived
	}
	if i.NoPreempt.V && i.PreemptDelay.V != 0 {
		d.Warnf(i.PreemptDelay.Pos, "ignored", "preempt_delay", "delete preempt_delay; it is ignored",
			"preempt_delay is ignored with nopreempt, as in keepalived")
		i.PreemptDelay.V = 0
	}
	if !i.State.Set {
		i.State.V = "BACKUP"
		if i.Priority.V == 255 {
			i.State.V = "MASTER"
		}
	}
}

// noAddress judges an instance that owns nothing. It runs for the sake of its notify scripts: that
// is how the address of a cloud provider is moved.
func (d *decoder) noAddress(i *Instance, s *syntax.Stmt) {
	if len(i.UnicastPeers) > 0 && i.UnicastPeers[0].Addr.Is6() {
		d.Errorf(i.UnicastPeers[0].Pos, "mixed-families", "unicast_peer",
			"add an IPv6 address to virtual_ipaddress, or use IPv4 peers",
			"this peer is IPv6, but vrrp_instance %s defaults to IPv4 because it has no VIP in virtual_ipaddress",
			i.Name)
	}
	if i.NoVirtualIPAddress.V {
		return
	}
	at := s.Pos
	for _, child := range s.Children {
		if child.Keyword() == "virtual_ipaddress" || d.meant(child) == "virtual_ipaddress" {
			if at = child.Pos; len(child.Children) > 0 || !child.IsBlock {
				return // it has addresses, which were refused
			}
		}
	}
	i.NoVirtualIPAddress = Value[bool]{V: true, Pos: at} // nobody wrote it
}

// finishInstance applies what global_defs and the version say.
func (d *decoder) finishInstance(i *Instance) {
	g := &d.cfg.Global
	i.Family.V = 4
	if len(i.VIPs) > 0 && i.VIPs[0].Prefix.Addr().Is6() {
		i.Family.V = 6
	}
	if i.Family.V == 6 {
		if i.Version.Set && i.Version.V == 2 {
			d.Infof(i.Version.Pos, "adjusted", "version", "use: version 3",
				"version 2 does not support IPv6; vrrp_instance %s uses version 3", i.Name)
			i.Version.V = 3
		}
		def(&i.Version, 3)
		if a := i.VIPs[0]; !a.Prefix.Addr().IsLinkLocalUnicast() { // RFC 9568 5.2.9
			d.Warnf(a.Pos, "first-address", "virtual_ipaddress",
				"add a link-local address, such as fe80::51, at the top of virtual_ipaddress",
				"the first IPv6 VIP, %s, is not link-local. This matters only if hosts learn the VIP as "+
					"their gateway from router advertisements", a.Prefix.Addr())
		}
	} else {
		inherit(&i.Version, 2, g.VRRPVersion)
	}
	if no := i.NoVirtualIPAddress; no.V && !no.Set {
		const hint = "add: virtual_ipaddress { ADDRESS/LENGTH }"
		if i.Version.V == 3 { // keepalived 2.2.7, measured
			d.Exitf(no.Pos, "no-address", "virtual_ipaddress", hint+", or use version 2",
				"vrrp_instance %s has no virtual IP address; with VRRP version 3, keepalived does not start", i.Name)
		} else {
			d.Warnf(no.Pos, "no-address", "virtual_ipaddress",
				hint+"; ignore this warning if the notify scripts manage the IP address",
				"vrrp_instance %s has no virtual IP address: it only elects an owner and runs the notify scripts, as in keepalived", i.Name)
		}
	}
	d.finishRouter(i)
	repeat, delay := 5, 5*time.Second
	if g.MinGARP.V {
		repeat, delay = 1, 0
	}
	inherit(&i.GARPMasterRepeat, repeat, g.GARPMasterRepeat)
	inherit(&i.GARPMasterDelay, delay, g.GARPMasterDelay)
	inherit(&i.GARPMasterRefresh, 0, g.GARPMasterRefresh)
	inherit(&i.GARPMasterRefreshRepeat, 1, g.GARPMasterRefreshRepeat)
	inherit(&i.GARPLowerPrioRepeat, i.GARPMasterRepeat.V, g.GARPLowerPrioRepeat)
	inherit(&i.GARPLowerPrioDelay, i.GARPMasterDelay.V, g.GARPLowerPrioDelay)
	if !i.GARPExtra.Set {
		i.GARPExtraAll = g.GARPExtraAll
	}
	inherit(&i.GARPExtra, 0, g.GARPExtra)
	inherit(&i.LowerPrioNoAdvert, false, g.LowerPrioNoAdvert)
	// keepalived's default is false. An owner that yields in silence is never noticed by the one it
	// yields to, which then has no reason to announce itself again, and neighbours that learned the
	// loser stay with it for seconds after a heal.
	inherit(&i.HigherPrioSendAdvert, true, g.HigherPrioSendAdvert)
	inherit(&i.DownTimerAdverts, 3, g.DownTimerAdverts)
	if i.Strict.V {
		d.enforceStrict(i)
	}
	inherit(&i.SMTPAlert, false, g.SMTPAlertVRRP, g.SMTPAlert)
	def(&i.AdvertInt, time.Second)

	d.checkAdvertInt(i)
	if i.Version.V == 3 && i.AuthType.Set {
		// RFC 9568 1.5
		d.Warnf(i.AuthType.Pos, "ignored", "authentication",
			"delete the authentication block, or use version 2 on all routers",
			"VRRP version 3 has no authentication, so the block is ignored")
		i.AuthType, i.AuthPass = Value[string]{}, Value[string]{}
	}
	d.finishHMAC(i)
	d.clusterKeys(i)
	own := func(name string, at Pos) bool { // also with a weight: keepalived 2.2.7, measured
		if name != i.Interface.V || !i.Interface.Set {
			return false
		}
		d.Warnf(at, "ignored", "track_interface", "delete the line; it has no effect",
			"%s is the instance's own interface, which is tracked anyway", name)
		return true
	}
	i.TrackIfaces = slices.DeleteFunc(i.TrackIfaces, func(t Value[string]) bool { return own(t.V, t.Pos) })
	i.WeightedIfaces = slices.DeleteFunc(i.WeightedIfaces, func(t Track) bool { return own(t.Name, t.Pos) })
	if i.PromoteSecondaries.V && i.UseVMAC != nil {
		d.Warnf(i.PromoteSecondaries.Pos, "ignored", "promote_secondaries", "delete it",
			"promote_secondaries has no effect: it is always enabled on a virtual interface")
	}
}

// checkAdvertInt refuses an interval that the instance's adverts cannot carry. keepalived uses the nearest
// one that they can.
func (d *decoder) checkAdvertInt(i *Instance) {
	const unit3, most3 = 10 * time.Millisecond, 40950 * time.Millisecond // RFC 9568 5.2.7
	advert := i.AdvertInt
	refuse := func(used time.Duration, hint, format string) {
		d.Add(Diagnostic{Severity: Error, Code: "out-of-range", Pos: advert.Pos, Keyword: "advert_int", Hint: hint,
			Message:    fmt.Sprintf(format, lex.FormatSeconds(advert.V)),
			Keepalived: diag.Skips, Instead: "advert_int " + lex.FormatSeconds(used)})
		i.AdvertInt = Value[time.Duration]{V: time.Second}
	}
	switch {
	case i.Version.V == 2 && advert.V%time.Second != 0: // RFC 3768 5.3.7: a byte of seconds
		refuse(max(advert.V.Round(time.Second), time.Second), "use whole seconds, or use version 3",
			"advert_int %s: VRRP version 2 supports only whole seconds from 1 to 255")
	case i.Version.V == 3 && advert.V > most3:
		refuse(most3, "use a number of seconds from 0.01 to 40.95",
			"advert_int %s is outside the range that VRRP version 3 supports (0.01..40.95 seconds)")
	case i.Version.V == 3 && advert.V%unit3 != 0:
		refuse(advert.V.Round(unit3), "use at most two decimal places",
			"advert_int %s: VRRP version 3 expresses the interval in whole hundredths of a second")
	}
}

// enforceStrict takes away from an instance what vrrp_strict or strict_mode does not allow, and
// says so where it was asked for (keepalived 2.2.7, measured). What only global_defs asks for goes
// without a word.
func (d *decoder) enforceStrict(i *Instance) {
	drop := func(at Pos, kw, why string) {
		d.Warnf(at, "strict", kw,
			"delete this line, which is ignored. If you need the setting, delete vrrp_strict on all routers instead",
			"%s is not allowed in strict mode: %s", kw, why)
	}
	if i.AuthType.Set {
		d.Warnf(i.AuthType.Pos, "strict", "authentication",
			"delete the block; if you need authentication, delete vrrp_strict on all routers instead",
			"the authentication block is ignored in strict mode, because the RFC defines no authentication")
		i.AuthType, i.AuthPass = Value[string]{}, Value[string]{}
	}
	if len(i.UnicastPeers) > 0 {
		d.Warnf(i.UnicastPeers[0].Pos, "version-dependent", "unicast_peer", "delete vrrp_strict, on all routers",
			"quorate and keepalived 2.2.7 use unicast_peer in strict mode, but keepalived 2.4 does not start")
	}
	if i.PreemptDelay.V != 0 {
		drop(i.PreemptDelay.Pos, "preempt_delay", "the RFC defines no preemption delay")
		i.PreemptDelay.V = 0
	}
	if owner := i.Priority.V == 255; i.State.Set && owner != (i.State.V == "MASTER") {
		why := fmt.Sprintf("only an address owner (priority 255) may start as MASTER, and this instance "+
			"has priority %d", i.Priority.V)
		if owner {
			why = "an address owner (priority 255) must start as MASTER"
		}
		drop(i.State.Pos, "state "+i.State.V, why)
		i.State.V = map[bool]string{true: "MASTER", false: "BACKUP"}[owner]
	}
	if len(i.VIPs) == 0 && i.NoVirtualIPAddress.V {
		d.Exitf(i.NoVirtualIPAddress.Pos, "strict", "virtual_ipaddress",
			"add: virtual_ipaddress { ADDRESS/LENGTH }, or delete vrrp_strict on all routers",
			"vrrp_instance %s has no virtual IP address, which strict mode does not allow; keepalived does not start", i.Name)
	}
	if i.VMACXmitBase.Set {
		drop(i.VMACXmitBase.Pos, "vmac_xmit_base", "adverts must come from the virtual MAC address")
		i.VMACXmitBase = Value[bool]{}
	}
	if i.Version.V == 2 && i.Accept.Set && i.Accept.V && i.Priority.V != 255 { // RFC 3768 6.4.3
		i.Accept, i.AcceptIgnored = Value[bool]{}, i.Accept // see checkStrict
	}
	if i.DownTimerAdverts.V != 3 {
		if i.DownTimerAdverts.Set {
			drop(i.DownTimerAdverts.Pos, "down_timer_adverts", "the RFC requires a takeover after 3 missed adverts")
		}
		i.DownTimerAdverts.V = 3
	}
	if i.GARPLowerPrioRepeat.Set && i.GARPLowerPrioRepeat.V != 0 {
		drop(i.GARPLowerPrioRepeat.Pos, "garp_lower_prio_repeat",
			"the RFC does not call for a gratuitous ARP after a lower-priority advert")
	}
	if i.GARPLowerPrioDelay.Set && i.GARPLowerPrioDelay.V != 0 {
		drop(i.GARPLowerPrioDelay.Pos, "garp_lower_prio_delay",
			"the RFC does not call for a gratuitous ARP after a lower-priority advert")
	}
	i.GARPLowerPrioRepeat.V, i.GARPLowerPrioDelay.V = 0, time.Duration(0)
	if i.LowerPrioNoAdvert.Set && !i.LowerPrioNoAdvert.V {
		drop(i.LowerPrioNoAdvert.Pos, "lower_prio_no_advert off",
			"an owner must not answer a lower-priority advert (RFC 5798 6.4.3)")
	}
	if i.HigherPrioSendAdvert.Set && i.HigherPrioSendAdvert.V {
		drop(i.HigherPrioSendAdvert.Pos, "higher_prio_send_advert", "an owner must not answer a higher-priority advert")
	}
	i.LowerPrioNoAdvert.V, i.HigherPrioSendAdvert.V = true, false
}
