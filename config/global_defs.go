package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// keepalived keeps most times in 32 bits of microseconds (2.2.7, measured).
const (
	garpMax  = 4294 * time.Second
	microMax = (1<<32 - 1) * time.Microsecond
)

func globalRules() []rule {
	const G = "global_defs"
	globalExtraIf := extraIf(func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.GARPExtra },
		func(d *decoder) *bool { return &d.cfg.Global.GARPExtraAll })
	flushOnStop := optionalWord("all", func(d *decoder) *Value[string] { return &d.cfg.Global.LVSFlushOnStop }, "VS")
	rules := []rule{
		{block: "", keyword: G, open: func(*decoder, *syntax.Stmt) bool { return true }},
		{block: G, keyword: "nftables", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if len(s.Words) < 2 {
				put(d, s, &d.cfg.Global.Nftables, "keepalived", s.Pos) // keepalived's own name for it
				return
			}
			if w := s.Words[1]; len(w.Text) > 31 || w.Text == "" {
				d.unusable(w, "nftables", "use a name of 1 to 31 bytes",
					fmt.Errorf("%q is not a valid table name", lex.Shorten(w.Text)))
			} else {
				put(d, s, &d.cfg.Global.Nftables, w.Text, w.Pos)
			}
		}},
		{block: G, keyword: "nftables_priority", args: 1,
			set: integer(-1<<31, maxInt, func(d *decoder) *Value[int] { return &d.cfg.Global.NftablesPriority })},
		{block: G, keyword: "disable_local_igmp", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.DisableLocalIGMP })},
		{block: G, keyword: "nftables_counters", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.NftablesCounters })},
		{block: "", keyword: "net_namespace", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if w, ok := d.arg(s, 1, "name"); ok && d.namespace(w, s.Keyword()) {
				put(d, s, &d.cfg.Global.NetNamespace, w.Text, w.Pos)
			}
		}},
		{block: "", keyword: "net_namespace_ipvs", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			name := ""
			if len(s.Words) > 1 {
				name = s.Words[1].Text
			}
			if name == "" || d.namespace(s.Words[1], s.Keyword()) {
				put(d, s, &d.cfg.Global.NetNamespaceIPVS, name, s.Pos)
			}
		}},
		{block: G, keyword: "router_id", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.cfg.Global.RouterID })},
		{block: G, keyword: "notification_email", open: func(d *decoder, s *syntax.Stmt) bool {
			if len(s.Children) == 0 {
				d.Warnf(s.Pos, "missing-value", "notification_email",
					"list one address per line, or delete the block",
					"notification_email is empty, so no mail is sent")
			}
			return true
		}, each: wordList(func(d *decoder) *[]Value[string] { return &d.cfg.Global.NotificationEmail })},
		{block: G, keyword: "notification_email_from", args: 1,
			set: text("mail address", func(d *decoder) *Value[string] { return &d.cfg.Global.NotificationEmailFrom })},
		{block: G, keyword: "smtp_server", args: 2, set: smtpServer},
		{block: G, keyword: "smtp_connect_timeout", args: 1, set: smtpTimeout},
		{block: G, keyword: "smtp_alert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.SMTPAlert })},
		{block: G, keyword: "script_user", args: 2, set: scriptUser},
		{block: G, keyword: "umask", args: anyWords, set: umask},
		{block: G, keyword: "enable_script_security", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.EnableScriptSecurity })},
		{block: G, keyword: "vrrp_version", args: 1, set: integer(2, 3, func(d *decoder) *Value[int] { return &d.cfg.Global.VRRPVersion })},
		{block: G, keyword: "vrrp_garp_master_repeat", args: 1,
			set: atLeastOne(maxInt, func(d *decoder) *Value[int] { return &d.cfg.Global.GARPMasterRepeat })},
		{block: G, keyword: "vrrp_garp_master_delay", args: 1,
			set: duration(0, 0, garpMax, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.GARPMasterDelay })},
		{block: G, keyword: "vrrp_garp_master_refresh", args: 1,
			set: duration(0, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.GARPMasterRefresh })},
		{block: G, keyword: "vrrp_garp_master_refresh_repeat", args: 1,
			set: atLeastOne(maxInt, func(d *decoder) *Value[int] { return &d.cfg.Global.GARPMasterRefreshRepeat })},
		{block: G, keyword: "vrrp_garp_lower_prio_repeat", args: 1,
			set: integer(0, maxInt, func(d *decoder) *Value[int] { return &d.cfg.Global.GARPLowerPrioRepeat })},
		{block: G, keyword: "vrrp_garp_lower_prio_delay", args: 1,
			set: duration(0, 0, garpMax, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.GARPLowerPrioDelay })},
		{block: G, keyword: "vrrp_lower_prio_no_advert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.LowerPrioNoAdvert })},
		{block: G, keyword: "vrrp_higher_prio_send_advert", args: 1,
			set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.HigherPrioSendAdvert })},
		{block: G, keyword: "vrrp_down_timer_adverts", args: 1,
			set: integer(1, 100, func(d *decoder) *Value[int] { return &d.cfg.Global.DownTimerAdverts })},
		{block: G, keyword: "smtp_helo_name", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.cfg.Global.SMTPHelo })},
		{block: G, keyword: "smtp_auth", args: 2, set: smtpAuth, note: ours("smtp_auth")},
		{block: G, keyword: "smtp_alert_vrrp", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.SMTPAlertVRRP })},
		{block: G, keyword: "smtp_alert_checker", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.SMTPAlertChecker })},
		{block: G, keyword: "no_email_faults", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.NoEmailFaults })},
		{block: G, keyword: "no_checker_emails", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.NoCheckerEmails })},
		{block: G, keyword: "checker_log_all_failures", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.LogAllFailures })},
		{block: G, keyword: "shared_checks", args: 1, note: sharedNote,
			set: integer(2, 100, func(d *decoder) *Value[int] { return &d.cfg.Global.SharedChecks })},
		{block: G, keyword: "lvs_expire_nodest_conn", args: 1, note: ours("lvs_expire_nodest_conn"),
			set: choice(func(d *decoder) *Value[string] { return &d.cfg.Global.LVSExpireNoDest }, "auto", "off", "on")},
		{block: G, keyword: "vrrp_strict", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.VRRPStrict })},
		{block: G, keyword: "vrrp_skip_check_adv_addr", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.SkipCheckAdvAddr })},
		{block: G, keyword: "vrrp_check_unicast_src", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.CheckUnicastSrc })},
		{block: G, keyword: "vrrp_min_garp", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.MinGARP })},
		{block: G, keyword: "vrrp_owner_ignore_adverts", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.OwnerIgnore })},
		{block: G, keyword: "v3_checksum_as_v2", args: anyWords, set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.V3ChecksumAsV2 })},
		{block: G, keyword: "vrrp_mcast_group4", args: 1,
			set: mcast("mcast4", func(d *decoder) *Value[netip.Addr] { return &d.cfg.Global.McastGroup4 })},
		{block: G, keyword: "vrrp_mcast_group6", args: 1,
			set: mcast("mcast6", func(d *decoder) *Value[netip.Addr] { return &d.cfg.Global.McastGroup6 })},
		{block: G, keyword: "vrrp_garp_interval", args: 1,
			set: gap(duration(6, minTimer, microMax, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.GARPInterval }))},
		{block: G, keyword: "vrrp_gna_interval", args: 1,
			set: gap(duration(6, minTimer, microMax, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.GNAInterval }))},
		{block: G, keyword: "vrrp_garp_extra_if", args: 2, set: globalExtraIf},
		{block: G, keyword: "vrrp_vmac_garp_intvl", args: 2, set: globalExtraIf},
		{block: G, keyword: "vrrp_startup_delay", args: 1, set: duration(6, time.Millisecond, microMax, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.StartupDelay })},
		{block: G, keyword: "vrrp_delay_after_boot", args: 1, set: duration(6, time.Millisecond, microMax, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.DelayAfterBoot })},
		{block: G, keyword: "vrrp_notify_priority_changes", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.NotifyPriority })},
		{block: G, keyword: "rs_init_notifies", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.cfg.Global.RSInitNotifies })},
		{block: G, keyword: "dynamic_interfaces", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if len(s.Words) < 2 || d.oneOf(s.Words[1], "dynamic_interfaces", "allow_if_changes") {
				put(d, s, &d.cfg.Global.DynamicInterfaces, true, s.Pos)
			}
		}},
		{block: "", keyword: "interface_up_down_delays", each: linkDelay},
		{block: G, keyword: "startup_script", args: anyWords, set: command(func(d *decoder) **Command { return &d.cfg.Global.StartupScript })},
		{block: G, keyword: "shutdown_script", args: anyWords, set: command(func(d *decoder) **Command { return &d.cfg.Global.ShutdownScript })},
		{block: G, keyword: "startup_script_timeout", args: 1, set: duration(0, time.Second, 1000*time.Second, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.StartupTimeout })},
		{block: G, keyword: "shutdown_script_timeout", args: 1,
			set: duration(0, time.Second, 1000*time.Second, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.ShutdownTimeout })},
		{block: G, keyword: "notify_script_timeout", args: 1, note: ours("notify_script_timeout"),
			set: duration(0, 0, 24*time.Hour, func(d *decoder) *Value[time.Duration] { return &d.cfg.Global.NotifyScriptTimeout })},
		{block: G, keyword: "notify_in_order", note: ours("notify_in_order"),
			set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.NotifyInOrder })},
		{block: G, keyword: "log_unknown_vrids", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.LogUnknownVRIDs })},
		{block: G, keyword: "vmac_prefix", args: 1, set: interfaceName(func(d *decoder) *Value[string] { return &d.cfg.Global.VMACPrefix })},
		{block: G, keyword: "vmac_addr_prefix", args: 1,
			set: interfaceName(func(d *decoder) *Value[string] { return &d.cfg.Global.VMACAddrPrefix })},
		{block: G, keyword: "default_interface", args: 1,
			set: interfaceName(func(d *decoder) *Value[string] { return &d.cfg.Global.DefaultInterface })},
		{block: G, keyword: "notify_fifo", args: 3, set: fifo(func(d *decoder) *Fifo { return &d.cfg.Global.NotifyFifo })},
		{block: G, keyword: "vrrp_notify_fifo", args: 3, set: fifo(func(d *decoder) *Fifo { return &d.cfg.Global.VRRPNotifyFifo })},
		{block: G, keyword: "lvs_notify_fifo", args: 3, set: fifo(func(d *decoder) *Fifo { return &d.cfg.Global.LVSNotifyFifo })},
		{block: G, keyword: "notify_fifo_script", args: anyWords,
			set: command(func(d *decoder) **Command { return &d.cfg.Global.NotifyFifo.Script })},
		{block: G, keyword: "vrrp_notify_fifo_script", args: anyWords,
			set: command(func(d *decoder) **Command { return &d.cfg.Global.VRRPNotifyFifo.Script })},
		{block: G, keyword: "lvs_notify_fifo_script", args: anyWords,
			set: command(func(d *decoder) **Command { return &d.cfg.Global.LVSNotifyFifo.Script })},
		{block: G, keyword: "fifo_write_vrrp_states_on_reload",
			set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.FifoStatesOnReload })},
		{block: G, keyword: "state_dump_file", args: 1,
			set: text("path", func(d *decoder) *Value[string] { return &d.cfg.Global.StateDumpFile })},
		{block: G, keyword: "json_version", args: 1,
			set: integer(1, 2, func(d *decoder) *Value[int] { return &d.cfg.Global.JSONVersion })},
		{block: G, keyword: "lvs_flush", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.LVSFlush })},
		{block: G, keyword: "lvs_flush_on_stop", args: 1, set: flushOnStop},
		{block: G, keyword: "lvs_flush_onstop", args: 1, set: flushOnStop},
		{block: G, keyword: "lvs_sync_daemon", args: anyWords, set: syncDaemon},
		{block: G, keyword: "lvs_timeouts", args: anyWords, set: lvsTimeouts},
		{block: G, keyword: "include_check", args: anyWords, set: includeCheck},
	}
	rules = append(rules, schedulingRules("vrrp",
		func(d *decoder) *Scheduling { return &d.cfg.Global.VRRPSched })...)
	return append(rules, schedulingRules("checker",
		func(d *decoder) *Scheduling { return &d.cfg.Global.CheckerSched })...)
}

// ours is the remark about a keyword that keepalived does not have.
func ours(kw string) note { return oursOn(kw, "this line") }

// oursBlock is ours for a keyword that opens a block.
func oursBlock(kw string) note { return oursOn(kw, "each line of this block") }

func oursOn(kw, lines string) note {
	return note{Info, "not-in-keepalived", kw + " is supported by quorate, but not by keepalived",
		"if a keepalived host also reads this file, prefix " + lines + ` with "@^NAME", where NAME is ` +
			`that host's name`}
}

// sharedNote says where shared_checks does nothing: two directors that disagree have no majority.
var sharedNote = note{Info, "not-in-keepalived",
	"shared_checks is supported by quorate, but not by keepalived. It takes effect only in a cluster of " +
		"three or more directors",
	ours("shared_checks").hint}

func schedulingRules(worker string, of func(*decoder) *Scheduling) []rule {
	const G = "global_defs"
	return []rule{
		{block: G, keyword: worker + "_priority", args: 1, set: integer(-20, 19, func(d *decoder) *Value[int] { return &of(d).Nice })},
		{block: G, keyword: worker + "_rt_priority", args: 1, set: integer(1, 99, func(d *decoder) *Value[int] { return &of(d).RTPriority })},
		{block: G, keyword: worker + "_rlimit_rttime", args: 1, set: rtTime(of)},
		{block: G, keyword: worker + "_rlimit_rtime", args: 1, set: rtTime(of)},
		{block: G, keyword: worker + "_no_swap", set: flag(func(d *decoder) *Value[bool] { return &of(d).NoSwap })},
		{block: G, keyword: worker + "_cpu_affinity", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			var cpus []int
			if _, ok := d.arg(s, 1, "CPU"); !ok {
				return
			}
			for _, w := range s.Words[1:] {
				n, err := lex.ParseInt(w.Text, 0, maxCPU)
				if err != nil {
					d.unusable(w, s.Keyword(), "use CPU numbers as listed in /proc/cpuinfo", err)
					return
				}
				cpus = append(cpus, int(n))
			}
			put(d, s, &of(d).CPUs, cpus, s.Words[1].Pos)
		}},
	}
}

// rtTime reads microseconds.
func rtTime(of func(*decoder) *Scheduling) setter {
	return func(d *decoder, s *syntax.Stmt) {
		var n Value[int]
		if integer(1, maxUint32, func(*decoder) *Value[int] { return &n })(d, s); n.Set {
			put(d, s, &of(d).RTTime, time.Duration(n.V)*time.Microsecond, n.Pos)
		}
	}
}

// maxCPU is the last one that fits the kernel's cpu_set_t.
const maxCPU = 1023

func smtpServer(d *decoder, s *syntax.Stmt) {
	host, ok := d.arg(s, 1, "host")
	if !ok {
		return
	}
	v := host.Text
	if strings.Contains(v, "/") {
		d.bad(host, s.Keyword(), "use an IP address or a host name, then a space and the port",
			fmt.Errorf("%q is neither an IP address nor a host name", lex.Shorten(v)))
		return
	}
	if len(s.Words) > 2 {
		if _, ok := d.port(s.Words[2], s.Keyword(), 1); !ok {
			return
		}
		v += ":" + s.Words[2].Text
	}
	put(d, s, &d.cfg.Global.SMTPServer, v, host.Pos)
}

// smtpAuth reads USER PASSWORD (RFC 4954).
func smtpAuth(d *decoder, s *syntax.Stmt) {
	user, ok := d.arg(s, 1, "user name")
	if !ok {
		return
	}
	pass, ok := d.arg(s, 2, "password")
	if !ok {
		return
	}
	d.secret(s)
	if isMask(pass.Text) {
		d.masked(pass.Pos, s.Keyword())
	}
	put(d, s, &d.cfg.Global.SMTPUser, user.Text, user.Pos)
	put(d, s, &d.cfg.Global.SMTPPassword, pass.Text, pass.Pos)
}

func smtpTimeout(d *decoder, s *syntax.Stmt) {
	f := &d.cfg.Global.SMTPConnectTimeout
	duration(0, 0, garpMax, func(*decoder) *Value[time.Duration] { return f })(d, s)
	if f.Set && f.V == 0 {
		f.V = time.Second
		d.Warnf(f.Pos, "adjusted", s.Keyword(), "use 1", "%s 0 is treated as 1 second", s.Keyword())
	}
}

func scriptUser(d *decoder, s *syntax.Stmt) {
	user, ok := d.arg(s, 1, "user")
	if !ok {
		return
	}
	put(d, s, &d.cfg.Global.ScriptUser, user.Text, user.Pos)
	if group, ok := d.groupName(s, 2); ok {
		put(d, s, &d.cfg.Global.ScriptGroup, group.Text, group.Pos)
	}
}

// permissionBits are the symbols of open(2) without their S_.
var permissionBits = []struct {
	name string
	bits int
}{{"IRUSR", 0o400}, {"IWUSR", 0o200}, {"IXUSR", 0o100}, {"IRGRP", 0o40}, {"IWGRP", 0o20}, {"IXGRP", 0o10},
	{"IROTH", 4}, {"IWOTH", 2}, {"IXOTH", 1},
	{"IRWXU", 0o700}, {"IRWXG", 0o70}, {"IRWXO", 7}}

// umask takes an octal number, or symbols joined by |.
func umask(d *decoder, s *syntax.Stmt) {
	first, ok := d.arg(s, 1, "mask")
	if !ok {
		return
	}
	if n, err := strconv.ParseUint(first.Text, 8, 32); err == nil && n <= 0o777 {
		if len(s.Words) > 2 {
			d.surplus(s, 2)
		}
		put(d, s, &d.cfg.Global.Umask, int(n), first.Pos)
		return
	}
	var names []string
	for _, b := range permissionBits {
		names = append(names, b.name)
	}
	mask := 0
	for name := range strings.SplitSeq(strings.Join(syntax.Texts(s.Words[1:]), ""), "|") {
		name = strings.Trim(name, lex.Blanks)
		if !d.oneOf(syntax.Word{Text: name, Pos: first.Pos}, "umask", names...) {
			return
		}
		mask |= permissionBits[slices.Index(names, name)].bits
	}
	put(d, s, &d.cfg.Global.Umask, mask, first.Pos)
}

// group reads an optional [:]GROUP.
func (d *decoder) groupName(s *syntax.Stmt, i int) (syntax.Word, bool) {
	if i >= len(s.Words) {
		return syntax.Word{}, false
	}
	w := s.Words[i]
	if strings.HasPrefix(w.Text, ":") {
		d.Warnf(w.Pos, "no-effect-yet", s.Keyword(), "write the group without the colon",
			"a colon before the group name asks for supplementary groups, which quorate does not support; "+
				"the colon is ignored")
		w.Text = w.Text[1:]
	}
	return w, w.Text != ""
}

func interfaceName(field textOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "name"); ok && d.ifname(w, s.Keyword()) {
			put(d, s, field(d), w.Text, w.Pos)
		}
	}
}

// mcast reads a multicast address. name is its type in values.tsv.
func mcast(name string, field ipOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "multicast address"); ok && d.wordValue(schema.Spec{Name: name}, s.Keyword(), w) {
			put(d, s, field(d), netip.MustParseAddr(w.Text), w.Pos)
		}
	}
}

// fifo reads PATH [user [group]].
func fifo(field func(*decoder) *Fifo) setter {
	return func(d *decoder, s *syntax.Stmt) {
		w, ok := d.arg(s, 1, "path")
		if !ok {
			return
		}
		f := field(d)
		put(d, s, &f.Path, w.Text, w.Pos)
		if len(s.Words) > 2 {
			f.User = s.Words[2].Text
		}
		if len(s.Words) > 3 {
			f.Group = s.Words[3].Text
		}
		for _, g := range []*Fifo{&d.cfg.Global.NotifyFifo, &d.cfg.Global.VRRPNotifyFifo,
			&d.cfg.Global.LVSNotifyFifo} {
			if g != f && g.Path.Set && g.Path.V == w.Text {
				d.Errorf(w.Pos, "duplicate-name", s.Keyword(), "use a separate path for each FIFO",
					"%s is already used by the FIFO defined at %s", lex.Shorten(w.Text), g.Path.Pos)
			}
		}
	}
}

// lvsTimeouts reads [tcp S] [tcpfin S] [udp S].
func lvsTimeouts(d *decoder, s *syntax.Stmt) {
	if len(s.Words) == 1 {
		d.arg(s, 1, "timeout")
		return
	}
	if !d.pairs("global_defs.lvs_timeouts", s.Keyword(), s.Words[1:]) {
		return
	}
	g := &d.cfg.Global
	for i := 1; i+1 < len(s.Words); i += 2 {
		n, _ := lex.ParseInt(s.Words[i+1].Text, 0, 2678400)
		v := Value[time.Duration]{V: time.Duration(n) * time.Second, Set: true, Pos: s.Words[i+1].Pos}
		switch s.Words[i].Text {
		case "tcp":
			g.LVSTimeoutTCP = v
		case "tcpfin":
			g.LVSTimeoutTCPFin = v
		case "udp":
			g.LVSTimeoutUDP = v
		}
	}
}

// syncDaemon reads IF [[inst] INSTANCE] [id N] [maxlen N] [port N] [ttl N] [group IP]. The
// first definition counts, as in keepalived.
func syncDaemon(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "interface")
	if !ok || !d.ifname(w, s.Keyword()) {
		return
	}
	const P = "global_defs.lvs_sync_daemon"
	daemon := &SyncDaemon{Iface: w.Text, Pos: s.Pos}
	words := s.Words[2:]
	if len(words) > 0 && d.schema.Option(P, words[0].Text) == nil {
		daemon.Inst = words[0].Text // the positional form: INSTANCE [ID]
		words = words[1:]
		if len(words) > 0 && d.schema.Option(P, words[0].Text) == nil {
			d.Warnf(words[0].Pos, "obsolete", s.Keyword(), "use: id "+words[0].Text,
				`the sync daemon's ID %q needs the keyword "id" in front of it`, lex.Shorten(words[0].Text))
			if daemon.ID = d.number(words[0], s.Keyword(), "", 0, 255); !daemon.ID.Set {
				return
			}
			words = words[1:]
		}
	}
	if !d.pairs(P, s.Keyword(), words) {
		return
	}
	for i := 0; i+1 < len(words); i += 2 {
		v, at := words[i+1].Text, words[i+1].Pos
		n, _ := lex.ParseInt(v, 0, maxInt)
		switch num := (Value[int]{V: int(n), Set: true, Pos: at}); words[i].Text {
		case "inst":
			daemon.Inst = v
		case "id":
			daemon.ID = num
		case "maxlen":
			daemon.MaxLen = num
		case "port":
			daemon.Port = num
		case "ttl":
			daemon.TTL = num
		case "group":
			daemon.Group = Value[netip.Addr]{V: netip.MustParseAddr(v), Set: true, Pos: at}
		}
	}
	if old := d.cfg.Global.LVSSyncDaemon; old != nil {
		d.Warnf(s.Pos, "duplicate-keyword", s.Keyword(), "delete this line",
			"%s is already set at %s; this line is ignored", s.Keyword(), old.Pos)
		return
	}
	d.cfg.Global.LVSSyncDaemon = daemon
}

// gap takes a 0, which the file that many distributions install has, for what it is: no gap.
func gap(set setter) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if len(s.Words) != 2 || s.Words[1].Text != "0" {
			set(d, s)
		}
	}
}

// linkDelay reads IF DOWN [UP]; without UP it is as long as DOWN.
func linkDelay(d *decoder, item *syntax.Stmt) {
	const kw = "interface_up_down_delays"
	if !d.linkDelays(kw, item) {
		return
	}
	delay := LinkDelay{Iface: item.Words[0].Text, Pos: item.Pos}
	delay.Down, _ = lex.ParseSeconds(item.Words[1].Text, 6, 0, 255*time.Second)
	if delay.Up = delay.Down; len(item.Words) > 2 {
		delay.Up, _ = lex.ParseSeconds(item.Words[2].Text, 6, 0, 255*time.Second)
	}
	for _, old := range d.cfg.Global.LinkDelays {
		if old.Iface == delay.Iface {
			d.WarnSkipf(item.Pos, "duplicate-name", kw, "delete this line",
				"the up and down delays of %s are already set at %s; this line is ignored", delay.Iface, old.Pos)
			return
		}
	}
	d.cfg.Global.LinkDelays = append(d.cfg.Global.LinkDelays, delay)
}

// checkLinkDelays finds links that may be down for so long that the others take over before this
// director gives up.
func (d *decoder) checkLinkDelays() {
	for _, delay := range d.cfg.Global.LinkDelays {
		for _, i := range d.cfg.Instances {
			limit := time.Duration(i.DownTimerAdverts.V-1) * i.AdvertInt.V
			if i.Interface.V == delay.Iface && delay.Down >= limit && limit > 0 {
				d.Warnf(delay.Pos, "long-delay", "interface_up_down_delays", "use less than "+
					lex.FormatSeconds(limit)+" seconds",
					"when %s goes down, vrrp_instance %s waits %v before entering FAULT; a backup may "+
						"take over sooner, and both directors would then "+
						"have the VIPs", delay.Iface, i.Name, delay.Down)
			}
		}
	}
}

func snmpRules() []rule {
	const G = "global_defs"
	vrrp := flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.SNMP.VRRP })
	return []rule{
		{block: G, keyword: "snmp_socket", args: 1,
			set: text("address", func(d *decoder) *Value[string] { return &d.cfg.Global.SNMP.Socket })},
		{block: G, keyword: "enable_traps", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.SNMP.Traps })},
		{block: G, keyword: "enable_snmp_vrrp", set: vrrp},
		{block: G, keyword: "enable_snmp_keepalived", set: vrrp},
		{block: G, keyword: "enable_snmp_checker", set: flag(func(d *decoder) *Value[bool] { return &d.cfg.Global.SNMP.Checker })},
	}
}
