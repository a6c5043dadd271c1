package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// maxPeers limits the unicast peers of one instance.
const maxPeers = 1000

// routerRules are the keywords of vrrp_instance beyond the election itself: how adverts
// travel, what is tracked, what else moves with the addresses.
func routerRules() []rule {
	const I = "vrrp_instance"
	return []rule{
		{block: I, keyword: "unicast_peer", open: func(d *decoder, s *syntax.Stmt) bool {
			if len(s.Children) == 0 {
				d.inst.emptyPeers = s.Pos
			}
			return true
		}, each: peer},
		{block: I, keyword: "unicast_src_ip", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &d.inst.UnicastSrcIP })},
		{block: I, keyword: "mcast_src_ip", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &d.inst.McastSrcIP })},
		{block: I, keyword: "mcast_dst_ip", args: 1, set: mcast("mcast", func(d *decoder) *Value[netip.Addr] { return &d.inst.McastDstIP })},
		{block: I, keyword: "unicast_ttl", args: 1, set: integer(0, 255, func(d *decoder) *Value[int] { return &d.inst.UnicastTTL })},
		{block: I, keyword: "unicast_fault_no_peer", set: flag(func(d *decoder) *Value[bool] { return &d.inst.UnicastFaultNoPeer })},
		{block: I, keyword: "check_unicast_src", set: flag(func(d *decoder) *Value[bool] { return &d.inst.CheckUnicastSrc })},
		{block: I, keyword: "old_unicast_checksum", args: 1,
			set: optionalWord("on", func(d *decoder) *Value[string] { return &d.inst.OldUnicastChecksum }, "never")},
		{block: I, keyword: "track_src_ip", set: flag(func(d *decoder) *Value[bool] { return &d.inst.TrackSrcIP })},
		{block: I, keyword: "use_vmac", args: anyWords, set: vmac},
		{block: I, keyword: "use_vmac_addr", set: flag(func(d *decoder) *Value[bool] { return &d.inst.VMACAddr })},
		{block: I, keyword: "use_ipvlan", args: anyWords, set: ipvlan},
		{block: I, keyword: "vmac_xmit_base", set: flag(func(d *decoder) *Value[bool] { return &d.inst.VMACXmitBase })},
		{block: I, keyword: "accept", set: func(d *decoder, s *syntax.Stmt) { put(d, s, &d.inst.Accept, true, s.Pos) }},
		{block: I, keyword: "no_accept", set: func(d *decoder, s *syntax.Stmt) { put(d, s, &d.inst.Accept, false, s.Pos) }},
		{block: I, keyword: "skip_check_adv_addr", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.SkipCheckAdvAddr })},
		{block: I, keyword: "strict_mode", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.Strict })},
		{block: I, keyword: "v3_checksum_as_v2", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.V3ChecksumAsV2 })},
		{block: I, keyword: "dont_track_primary", set: flag(func(d *decoder) *Value[bool] { return &d.inst.DontTrackPrimary })},
		{block: I, keyword: "promote_secondaries", set: flag(func(d *decoder) *Value[bool] { return &d.inst.PromoteSecondaries })},
		{block: I, keyword: "owner_ignore_adverts", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.OwnerIgnoreAdverts })},
		{block: I, keyword: "no_virtual_ipaddress", set: flag(func(d *decoder) *Value[bool] { return &d.inst.NoVirtualIPAddress })},
		{block: I, keyword: "notify_priority_changes", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.inst.NotifyPriority })},
		{block: I, keyword: "notify_deleted", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			if len(s.Words) > 1 {
				command(func(d *decoder) **Command { return &d.inst.NotifyDeleted })(d, s)
			}
		}},
		{block: I, keyword: "notify_master_rx_lower_pri", args: anyWords,
			set: command(func(d *decoder) **Command { return &d.inst.NotifyMasterRxLowerPri })},
		{block: I, keyword: "lvs_sync_daemon_interface", args: 1,
			set: interfaceName(func(d *decoder) *Value[string] { return &d.inst.LVSSyncInterface })},
		{block: I, keyword: "timer_expired_backup", args: 1, set: timerExpired},
		{block: I, keyword: "thread_timer_expired", args: 1, set: timerExpired},
		{block: I, keyword: "track_file", each: trackList("track_file", -254, 254, func(d *decoder) *[]Track { return &d.inst.TrackFiles })},
		{block: I, keyword: "track_process", each: trackList("track_process", -254, 254, func(d *decoder) *[]Track { return &d.inst.TrackProcesses })},
		{block: I, keyword: "track_service", note: oursBlock("track_service"),
			each: trackList("track_service", -253, 253, func(d *decoder) *[]Track { return &d.inst.TrackServices })},
		{block: I, keyword: "track_bfd", each: trackList("track_bfd", -253, 253, func(d *decoder) *[]Track { return &d.inst.TrackBFDs })},
		{block: I, keyword: "virtual_routes",
			each: listOf((*decoder).routeLine, "virtual_routes", func(d *decoder) *[]Route { return &d.inst.VirtualRoutes })},
		{block: I, keyword: "virtual_rules",
			each: listOf((*decoder).ruleLine, "virtual_rules", func(d *decoder) *[]Rule { return &d.inst.VirtualRules })},
	}
}

func trackList(kw string, lo, hi int64, list func(*decoder) *[]Track) setter {
	return func(d *decoder, item *syntax.Stmt) {
		if t, ok := d.trackLine(item, kw, lo, hi, kw == "track_interface"); ok {
			*list(d) = append(*list(d), t)
			d.noteTrack(t, kw)
		}
	}
}

// noteTrack reports a tracker that the open block lists again. checkTracks does that for scripts.
func (d *decoder) noteTrack(t Track, kw string) {
	if !lex.HasField("track_interface track_file track_process", kw) {
		return
	}
	key := kw + " " + t.Name
	if first, again := d.tracked[key]; again {
		d.WarnSkipf(t.Pos, "duplicate-keyword", kw, "delete one of the two lines",
			"%s is already tracked at %s; keepalived ignores this line, but quorate does not", t.Name, first)
		return
	}
	if d.tracked == nil {
		d.tracked = map[string]Pos{}
	}
	d.tracked[key] = t.Pos
}

func timerExpired(d *decoder, s *syntax.Stmt) {
	if len(s.Words) == 1 {
		put(d, s, &d.inst.TimerExpiredBackup, 254, s.Pos)
		return
	}
	integer(1, 254, func(d *decoder) *Value[int] { return &d.inst.TimerExpiredBackup })(d, s)
}

// peer reads IP [min_ttl N] [max_ttl N].
func peer(d *decoder, item *syntax.Stmt) {
	const kw = "unicast_peer"
	w := d.bare(item.Words[0], kw)
	a, err := netip.ParseAddr(w.Text)
	if err != nil || a.Is4In6() {
		d.badValue(reactionToAddress(w.Text), w, kw, "use the IP address of another director or VRRP router",
			fmt.Errorf("%q is not an IP address", lex.Shorten(w.Text)))
		return
	}
	i := d.inst
	switch {
	case len(i.UnicastPeers) > 0 && i.UnicastPeers[0].Addr.Is4() != a.Is4():
		d.bad(w, kw, "use addresses of one family",
			fmt.Errorf("%s does not match the address family of the first peer, %s", a, i.UnicastPeers[0].Addr))
		return
	case a.IsMulticast():
		d.unusable(w, kw, "use the peer's unicast address", fmt.Errorf("%s is a multicast address", a))
		return
	}
	if len(i.UnicastPeers) == maxPeers {
		d.Errorf(w.Pos, "out-of-range", kw, "list the directors only",
			"unicast_peer has more than %d entries", maxPeers)
		return
	}
	for _, old := range i.UnicastPeers {
		if old.Addr == a {
			d.Warnf(w.Pos, "duplicate-address", kw, "delete this line",
				"%s is already listed at %s; this line is ignored", a, old.Pos)
			return
		}
	}
	p := Peer{Addr: a, Pos: w.Pos, MaxTTL: Value[int]{V: 255}}
	for k := 1; k < len(item.Words); k += 2 {
		opt := item.Words[k]
		if !d.oneOf(opt, kw, "min_ttl", "max_ttl") {
			return
		}
		if k+1 == len(item.Words) {
			d.Errorf(opt.Pos, "missing-value", kw, "use: "+opt.Text+" NUMBER",
				"%s needs a number from 0 to 255", opt.Text)
			return
		}
		v := d.number(item.Words[k+1], kw, opt.Text, 0, 255)
		if !v.Set {
			return
		}
		if opt.Text == "min_ttl" {
			p.MinTTL = v
		} else {
			p.MaxTTL = v
		}
	}
	if p.MinTTL.V > p.MaxTTL.V {
		d.unusable(syntax.Word{Pos: p.MinTTL.Pos}, kw, "set min_ttl no higher than max_ttl",
			fmt.Errorf("min_ttl %d is above max_ttl %d", p.MinTTL.V, p.MaxTTL.V))
	}
	i.UnicastPeers = append(i.UnicastPeers, p)
}

// vmac reads [[name] IF] [MAC] [netlink_notify_msg] [group G].
func vmac(d *decoder, s *syntax.Stmt) {
	const kw = "use_vmac"
	v := &VMAC{Pos: s.Pos}
	words := s.Words[1:]
	for len(words) > 0 {
		w := words[0]
		words = words[1:]
		switch {
		case w.Text == "netlink_notify_msg":
			v.Netlink = true
			d.need("vmac-notify", w.Pos, w.Text, "delete the option")
		case w.Text == "name" || w.Text == "group":
			if len(words) == 0 {
				d.Errorf(w.Pos, "missing-value", kw, "use: "+w.Text+" NAME", "%s needs a name", w.Text)
				return
			}
			if w.Text == "group" {
				v.Group = words[0].Text
			} else if v.Name = words[0].Text; !d.ifname(words[0], kw) {
				return
			}
			words = words[1:]
		case strings.Count(w.Text, ":") >= 4:
			if v.MAC = w.Text; !isMAC(w.Text) {
				d.bad(w, kw, "use an address such as 02:00:5e:00:01:33; if you omit the last byte, the "+
					"VRID is used for it",
					fmt.Errorf("%q is not a unicast MAC address", lex.Shorten(w.Text)))
				return
			}
		case v.Name == "" && d.ifname(w, kw):
			v.Name = w.Text
			if strings.Contains(w.Text, ":") {
				d.unusable(w, kw, "use a name without a colon, or a complete MAC address",
					fmt.Errorf("%q is not a valid interface name", lex.Shorten(w.Text)))
				return
			}
		case v.Name == "":
			return
		default:
			d.bad(w, kw, "syntax: use_vmac [NAME] [MAC] [group GROUP]", fmt.Errorf("does not accept %q",
				lex.Shorten(w.Text)))
			return
		}
	}
	d.setVirtualInterface(s, v, true)
}

// setVirtualInterface stores a use_vmac or use_ipvlan. Only a use_vmac may replace another one.
func (d *decoder) setVirtualInterface(s *syntax.Stmt, v *VMAC, isVMAC bool) {
	if old := d.inst.UseVMAC; old != nil && (!isVMAC || old.IPVLAN != "") {
		d.Errorf(s.Pos, "duplicate-keyword", s.Keyword(), "choose either use_vmac or use_ipvlan, and use "+
			"it on all directors",
			"vrrp_instance %s already has a virtual interface, defined at %s; use_vmac and use_ipvlan "+
				"are mutually exclusive", d.inst.Name, old.Pos)
		return
	}
	d.inst.UseVMAC = v
}

// isMAC accepts five bytes (the VRID is added) or six, not a group address.
func isMAC(s string) bool {
	parts := strings.Split(s, ":")
	if len(parts) != 5 && len(parts) != 6 {
		return false
	}
	for _, p := range parts {
		if len(p) < 1 || len(p) > 2 || strings.Trim(p, "0123456789abcdefABCDEF") != "" {
			return false
		}
	}
	last := parts[0][len(parts[0])-1]
	return strings.IndexByte("13579bdfBDF", last) < 0 // the group bit
}

// ipvlan reads [[name] IF] [IP] [bridge|private|vepa] [group G].
func ipvlan(d *decoder, s *syntax.Stmt) {
	const kw = "use_ipvlan"
	v := &VMAC{IPVLAN: "bridge", Pos: s.Pos}
	mode := false
	for k := 1; k < len(s.Words); k++ {
		w := s.Words[k]
		switch w.Text {
		case "bridge", "private", "vepa":
			if mode {
				d.unusable(w, kw, `use only one mode: "bridge", "private" or "vepa"`, fmt.Errorf("already "+
					"has the mode %s",
					v.IPVLAN))
				return
			}
			v.IPVLAN, mode = w.Text, true
			continue
		case "name", "group":
			if k++; k == len(s.Words) {
				d.Errorf(w.Pos, "missing-value", kw, "use: "+w.Text+" NAME", "%s needs a name", w.Text)
				return
			}
			if w.Text == "group" {
				v.Group = s.Words[k].Text
				continue
			}
			w = s.Words[k]
		default:
			if addr, _, _ := strings.Cut(w.Text, "/"); lex.IsAddr(addr) {
				p, ok := d.prefix(w, kw)
				if !ok {
					return
				}
				if v.Addr.IsValid() {
					d.unusable(w, kw, "use one address", fmt.Errorf("already has the address %s", v.Addr))
					return
				}
				v.Addr = p
				continue
			}
		}
		if v.Name != "" {
			d.unusable(w, kw, "syntax: use_ipvlan [NAME] [ADDRESS/LENGTH] [bridge|private|vepa]",
				fmt.Errorf("does not accept %q", lex.Shorten(w.Text)))
			return
		}
		if v.Name = w.Text; !d.ifname(w, kw) {
			return
		}
	}
	d.setVirtualInterface(s, v, false)
}

// defaultUnicastTTL is keepalived's: 255 for IPv4, and the kernel's usual hop limit for IPv6, on which a peer's max_ttl
// may rely. A min_ttl above that hop limit would make the directors reject each other.
func defaultUnicastTTL(peers []Peer) int {
	const hopLimit = 64
	if slices.ContainsFunc(peers, func(p Peer) bool { return p.Addr.Is4() || p.MinTTL.V > hopLimit }) {
		return 255
	}
	return hopLimit
}

// finishRouter applies defaults to what routerRules read and judges what does not go together.
func (d *decoder) finishRouter(i *Instance) {
	g := &d.cfg.Global
	inherit(&i.Strict, false, g.VRRPStrict)
	inherit(&i.SkipCheckAdvAddr, false, g.SkipCheckAdvAddr)
	inherit(&i.CheckUnicastSrc, false, g.CheckUnicastSrc)
	if slices.ContainsFunc(i.UnicastPeers, func(p Peer) bool { return p.MinTTL.Set || p.MaxTTL.Set }) {
		i.CheckUnicastSrc.V = true // as in keepalived
	}
	inherit(&i.V3ChecksumAsV2, false, g.V3ChecksumAsV2)
	group := &SyncGroup{}
	for _, s := range d.cfg.SyncGroups {
		if s.NotifyPriority.Set && slices.ContainsFunc(s.Members, func(m Value[string]) bool { return m.V == i.Name }) {
			group = s
		}
	}
	inherit(&i.NotifyPriority, false, group.NotifyPriority, g.NotifyPriority)
	inherit(&i.OwnerIgnoreAdverts, false, g.OwnerIgnore)
	if len(i.UnicastPeers) > 0 {
		def(&i.UnicastTTL, defaultUnicastTTL(i.UnicastPeers))
	}
	def(&i.Accept, !i.Strict.V || i.Priority.V == 255)

	if i.TimerExpiredBackup.Set && !i.NoPreempt.V {
		d.Warnf(i.TimerExpiredBackup.Pos, "ignored", "timer_expired_backup", "add nopreempt, with state BACKUP",
			"timer_expired_backup is ignored without nopreempt, as in keepalived")
		i.TimerExpiredBackup.V = 0
	}
	if i.LacksPeers() {
		d.Warnf(i.UnicastFaultNoPeer.Pos, "fault-no-peer", "unicast_fault_no_peer",
			"list the other directors' addresses in unicast_peer",
			"vrrp_instance %s has no unicast peer, so it stays in FAULT, as in keepalived", i.Name)
	} else if at := i.emptyPeers; at.Line > 0 && len(i.UnicastPeers) == 0 {
		d.Warnf(at, "no-unicast-peer", "unicast_peer",
			"list the other directors' addresses; delete the block only if all directors use multicast",
			"unicast_peer is empty, so vrrp_instance %s uses multicast and ignores unicast adverts "+
				"(keepalived does the same)", i.Name)
	} else if len(i.UnicastPeers) == 0 {
		// keepalived, measured: it goes on with multicast and reports it.
		for _, v := range []struct {
			kw  string
			set bool
			pos Pos
		}{{"unicast_src_ip", i.UnicastSrcIP.Set, i.UnicastSrcIP.Pos},
			{"unicast_ttl", i.UnicastTTL.Set, i.UnicastTTL.Pos}, {"check_unicast_src", i.CheckUnicastSrc.Set, i.CheckUnicastSrc.Pos}} {
			if v.set {
				d.Warnf(v.pos, "no-unicast-peer", v.kw,
					"add: unicast_peer { ADDRESS of each other director }",
					"%s is set, but vrrp_instance %s has no unicast_peer, so it uses multicast, as in "+
						"keepalived", v.kw, i.Name)
			}
		}
	}
	for _, src := range []struct {
		kw string
		v  Value[netip.Addr]
	}{{"unicast_src_ip", i.UnicastSrcIP}, {"mcast_src_ip", i.McastSrcIP}, {"mcast_dst_ip", i.McastDstIP}} {
		if src.v.Set && len(i.VIPs) > 0 && src.v.V.Is4() != (i.Family.V == 4) {
			d.Errorf(src.v.Pos, "mixed-families", src.kw,
				"use the same address family as virtual_ipaddress",
				"%s %s does not match the address family of the VIPs (IPv%d)", src.kw, src.v.V, i.Family.V)
		}
	}
	for _, p := range i.UnicastPeers {
		if p.Addr == i.UnicastSrcIP.V && i.UnicastSrcIP.Set {
			d.Warnf(p.Pos, "own-address", "unicast_peer", "prefix the line with @^"+cmp.Or(d.id, "NAME")+
				" so that this director skips it, or correct unicast_src_ip",
				"unicast_peer lists %s, which is this director's own address (unicast_src_ip)", p.Addr)
		}
	}
	if i.UseVMAC != nil && !i.Interface.Set && len(i.UnicastPeers) > 0 {
		d.Warnf(i.UseVMAC.Pos, "ignored", "use_vmac", "add: interface NAME",
			"vrrp_instance %s has no interface line, so its virtual interface is not created", i.Name)
		i.UseVMAC = nil
	}
	if v := i.UseVMAC; v != nil && v.IPVLAN != "" {
		d.finishIPVLAN(i, v)
	}
	if len(i.UnicastPeers) > 0 && i.UseVMAC != nil && i.UseVMAC.IPVLAN == "" && !i.VMACXmitBase.Set {
		d.Warnf(i.UseVMAC.Pos, "adjusted", "use_vmac", "add: vmac_xmit_base",
			"unicast_peer implies vmac_xmit_base: adverts are sent from the base interface")
		i.VMACXmitBase.V = true
	}
	if i.VMACXmitBase.Set && i.UseVMAC == nil {
		d.Warnf(i.VMACXmitBase.Pos, "ignored", "vmac_xmit_base", "add: use_vmac",
			"vmac_xmit_base has no effect without use_vmac")
	}
	if i.AuthType.V == "AH" {
		d.ah(i)
	}
	if i.TrackSrcIP.V && !i.McastSrcIP.Set && !i.UnicastSrcIP.Set {
		d.Infof(i.TrackSrcIP.Pos, "ignored", "track_src_ip",
			"add: mcast_src_ip ADDRESS or unicast_src_ip ADDRESS",
			"track_src_ip needs an explicitly configured source address")
	}
	d.weights(i)
}

// ah names the traps of the authentication header (RFC 2338 5.3.6.3, dropped in RFC 3768).
func (d *decoder) ah(i *Instance) {
	at := i.AuthType.Pos
	if i.Version.V == 3 {
		return // there is none in version 3, which is said elsewhere
	}
	switch {
	case i.State.V == "MASTER" && i.State.Set:
		d.Warnf(i.State.Pos, "ah-master", "state",
			`use "state BACKUP"; the priority decides who becomes owner`,
			"state MASTER is ignored with auth_type AH: as in keepalived, a director must start as BACKUP "+
				"to learn the AH sequence number")
	case len(i.UnicastPeers) > 0:
		d.Warnf(at, "ah-trap", "auth_type", "use auth_type PASS on all routers",
			"AH authenticates the packet's IP addresses, so it fails through NAT; many clouds also drop it")
	default:
		d.Warnf(at, "ah-trap", "auth_type", "on all routers, either use auth_type PASS or delete the "+
			"authentication block",
			"AH was removed from VRRP (RFC 3768). AH only protects against misconfiguration, and most VRRP "+
				"implementations do not support it")
	}
}

// finishIPVLAN judges use_ipvlan.
func (d *decoder) finishIPVLAN(i *Instance, v *VMAC) {
	const kw = "use_ipvlan"
	switch six := i.Family.V == 6; {
	case !v.Addr.IsValid() && !six:
		d.Errorf(v.Pos, "missing-value", kw,
			"syntax: use_ipvlan ADDRESS/LENGTH, with an address unique to this director",
			"vrrp_instance %s has no source address for its adverts: an IPv4 ipvlan needs an address of "+
				"its own", i.Name)
	case v.Addr.IsValid() && v.Addr.Addr().Is6() != six:
		d.Errorf(v.Pos, "mixed-families", kw, "use the same address family as virtual_ipaddress",
			"%s does not match the address family of the VIPs (IPv%d)", v.Addr, i.Family.V)
	}
	for _, o := range d.cfg.Instances {
		if w := o.UseVMAC; o != i && w != nil && w.IPVLAN != "" && o.Interface.V == i.Interface.V &&
			w.IPVLAN != v.IPVLAN && i.Name > o.Name {
			d.Errorf(v.Pos, "bad-value", kw, "use the same ipvlan mode in both instances",
				`all ipvlans on %s must use the same mode, but this one differs from vrrp_instance %s, `+
					`which uses mode "%s"`, i.Interface.V, o.Name,
				w.IPVLAN)
		}
	}
}
