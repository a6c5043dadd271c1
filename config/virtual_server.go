package config

import (
	"cmp"
	"encoding/binary"
	"fmt"
	mathbits "math/bits"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

var schedulers = []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "sh", "mh", "dh", "fo", "ovf", "sed",
	"nq", "twos"}

const (
	maxTimer = lex.MaxDuration
	minTimer = time.Microsecond
)

func virtualServerRules() []rule {
	const V = "virtual_server"
	kind := method(func(d *decoder) *Value[string] { return &d.vs.LBKind },
		func(d *decoder) **Tunnel { return &d.vs.Tunnel })
	algo := choice(func(d *decoder) *Value[string] { return &d.vs.LBAlgo }, schedulers...)
	return []rule{
		{block: "", keyword: V, args: 2, open: openVirtualServer, close: closeVirtualServer},
		{block: V, keyword: "delay_loop", args: 1, set: delayLoop(
			func(d *decoder) *Value[time.Duration] { return &d.vs.DelayLoop })},
		{block: V, keyword: "lb_algo", args: 1, set: algo},
		{block: V, keyword: "lvs_sched", args: 1, set: algo},
		{block: V, keyword: "lb_kind", args: anyWords, set: kind},
		{block: V, keyword: "lvs_method", args: anyWords, set: kind},
		{block: V, keyword: "persistence_timeout", args: 1, set: persistence},
		{block: V, keyword: "persistence_granularity", args: 1, set: granularity},
		{block: V, keyword: "protocol", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if w, ok := d.arg(s, 1, "protocol"); ok {
				w.Text = strings.ToUpper(w.Text)
				if d.oneOf(w, "protocol", "TCP", "UDP", "SCTP") {
					put(d, s, &d.vs.Protocol, w.Text, w.Pos)
				}
			}
		}},
		{block: V, keyword: "alpha", set: flag(func(d *decoder) *Value[bool] { return &d.vs.Alpha })},
		{block: V, keyword: "inhibit_on_failure", set: flag(func(d *decoder) *Value[bool] { return &d.vs.InhibitOnFailure })},
		{block: V, keyword: "quorum", args: 1, set: atLeastOne(maxUint32, func(d *decoder) *Value[int] { return &d.vs.Quorum })},
		{block: V, keyword: "connect_timeout", args: 1, set: connectTimeout(
			func(d *decoder) *Value[time.Duration] { return &d.vs.ConnectTimeout })},
		{block: V, keyword: "retry", args: 1, set: integer(1, maxUint32, func(d *decoder) *Value[int] { return &d.vs.Retry })},
		{block: V, keyword: "delay_before_retry", args: 1,
			set: duration(6, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.vs.DelayBeforeRetry })},
		{block: V, keyword: "warmup", args: 1,
			set: duration(6, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.vs.Warmup })},
		{block: V, keyword: "weight", args: 1, set: integer(1, maxInt, func(d *decoder) *Value[int] { return &d.vs.Weight })},
	}
}

// openVirtualServer reads "IP [PORT]", "fwmark N" or "group NAME".
func openVirtualServer(d *decoder, s *syntax.Stmt) bool {
	kw := s.Keyword()
	w, ok := d.arg(s, 1, "address and a port")
	if !ok {
		return false
	}
	v := d.newService(s.Pos)
	d.facts.slow, d.facts.unchecked = false, 0
	switch w.Text {
	case "fwmark":
		x, ok := d.arg(s, 2, "mark")
		if !ok {
			return false
		}
		v.FWMark = d.number(x, kw, "fwmark", 0, maxUint32)
		return v.FWMark.Set
	case "group":
		x, ok := d.arg(s, 2, "name of a virtual_server_group")
		if !ok {
			return false
		}
		v.Group = Value[string]{V: x.Text, Set: true, Pos: x.Pos}
	default:
		addr, ok := d.ip(w, kw)
		if !ok {
			return false
		}
		v.Addr = Value[netip.Addr]{V: addr, Set: true, Pos: w.Pos}
		port := Value[int]{Pos: w.Pos}
		if len(s.Words) > 2 {
			port = Value[int]{Set: true, Pos: s.Words[2].Pos}
			if s.Words[2].Text != "0" {
				if port.V, ok = d.port(s.Words[2], kw, 1); !ok {
					return false
				}
			}
		}
		v.Port = port
	}
	return true
}

// newService makes the object of a virtual_server block. Lint does not keep it, so that
// one object serves all.
func (d *decoder) newService(at Pos) *VirtualServer {
	if d.noServices && d.vs != nil {
		old := d.vs.RealServers
		*d.vs = VirtualServer{Pos: at, RealServers: old[:0]}
		return d.vs
	}
	d.vs = &VirtualServer{Pos: at}
	if !d.noServices {
		d.cfg.VirtualServers, d.fresh = append(d.cfg.VirtualServers, d.vs), append(d.fresh, d.vs)
	}
	return d.vs
}

// method reads NAT, DR or TUN [type ipip|gue|gre] [port N] [nocsum|csum|remcsum].
func method(field textOf, tunnel func(*decoder) **Tunnel) setter {
	return func(d *decoder, s *syntax.Stmt) {
		w, ok := d.arg(s, 1, "method")
		if !ok || !d.oneOf(w, s.Keyword(), "NAT", "DR", "TUN") {
			return
		}
		put(d, s, field(d), w.Text, w.Pos)
		if len(s.Words) < 3 {
			return
		}
		if w.Text != "TUN" {
			d.surplus(s, 2)
			return
		}
		t := &Tunnel{Type: "ipip", Pos: s.Words[2].Pos}
		for i := 2; i < len(s.Words); i++ {
			opt := s.Words[i]
			if !d.oneOf(opt, s.Keyword()+" TUN", "type", "port", "nocsum", "csum", "remcsum") {
				return
			}
			if opt.Text != "type" && opt.Text != "port" {
				t.Csum = opt.Text
				continue
			}
			x, ok := d.arg(s, i+1, "value after "+opt.Text)
			if !ok {
				return
			}
			i++
			if opt.Text == "type" {
				if t.Type = x.Text; !d.oneOf(x, s.Keyword()+" TUN type", "ipip", "gue", "gre") {
					return
				}
				continue
			}
			if t.Port, ok = d.port(x, s.Keyword(), 1); !ok {
				return
			}
		}
		bad := func(hint, format string, args ...any) {
			d.Skipf(t.Pos, "bad-value", s.Keyword(), hint, format, args...)
		}
		switch {
		case t.Type == "gue" && t.Port == 0:
			bad("add: port NUMBER", "a gue tunnel needs a port")
		case t.Type != "gue" && t.Port != 0:
			bad("remove the port", "a tunnel port is valid only for a gue tunnel, not for %s", t.Type)
		case t.Type == "ipip" && t.Csum != "":
			bad("remove: "+t.Csum, "an ipip tunnel has no checksum")
		case t.Type != "gue" && t.Csum == "remcsum":
			bad("use csum", "remcsum is valid only for a gue tunnel, not for %s", t.Type)
		}
		*tunnel(d) = t
	}
}

func persistence(d *decoder, s *syntax.Stmt) {
	if len(s.Words) == 1 {
		put(d, s, &d.vs.Persistence, 360, s.Pos)
		return
	}
	if w := s.Words[1]; w.Text == "0" { // the line is left out: keepalived 2.2.7, measured
		now := "the service is not persistent"
		if d.vs.Persistence.Set {
			now = fmt.Sprintf("the earlier value %d (set at "+
				"%s) still applies", d.vs.Persistence.V, d.vs.Persistence.Pos)
		}
		d.WarnSkipf(w.Pos, "out-of-range", s.Keyword(), "delete the line",
			"persistence_timeout 0 has no effect, as in keepalived: %s", now)
		return
	}
	integer(1, 2678400, func(d *decoder) *Value[int] { return &d.vs.Persistence })(d, s)
}

func granularity(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "netmask")
	if !ok {
		return
	}
	if n, err := lex.ParseInt(w.Text, 1, 128); err == nil {
		if d.vs.Addr.V.Is4() {
			d.unusable(w, s.Keyword(), "use a netmask such as 255.255.255.0",
				fmt.Errorf("%q is a prefix length, which is valid only for an IPv6 service", lex.Shorten(w.Text)))
			return
		}
		d.vs.PersistenceBits = int(n)
		return
	}
	mask, err := netip.ParseAddr(w.Text)
	if err != nil || !mask.Is4() || mask.IsUnspecified() {
		d.bad(w, s.Keyword(), "use a netmask such as 255.255.255.0",
			fmt.Errorf("%q is not a netmask", lex.Shorten(w.Text)))
		return
	}
	put(d, s, &d.vs.PersistenceGranularity, mask, w.Pos)
	bits := binary.BigEndian.Uint32(mask.AsSlice())
	if n := mathbits.LeadingZeros32(^bits); bits<<n != 0 {
		d.Infof(w.Pos, "bad-value", s.Keyword(), "use a netmask such as 255.255.255.0",
			"netmask %s is not contiguous", mask)
	} else {
		d.vs.PersistenceBits = n
	}
}

func closeVirtualServer(d *decoder, s *syntax.Stmt) {
	v := d.vs
	missing := func(kws [2]string, hint, def string) {
		for _, child := range s.Children {
			if slices.Contains(kws[:], child.Keyword()) ||
				slices.Contains(kws[:], cmp.Or(d.meant(child), "?")) {
				return
			}
		}
		d.Warnf(s.Pos, "missing-keyword", kws[0], hint,
			"virtual_server %s has no %s; %s is used", v, kws[0], def)
	}
	def(&v.LBAlgo, "wlc")
	def(&v.LBKind, "NAT")
	def(&v.Protocol, "UDP")
	def(&v.DelayLoop, time.Minute)
	def(&v.ConnectTimeout, 5*time.Second)
	def(&v.Quorum, 1)
	def(&v.Weight, 1)
	missing([2]string{"lb_algo", "lvs_sched"}, "add: lb_algo wlc", "wlc")
	missing([2]string{"lb_kind", "lvs_method"},
		"add \"lb_kind NAT\" (the default), \"lb_kind DR\" or \"lb_kind TUN\", to match the real servers' setup", "NAT")
	if v.FWMark.Set {
		for _, r := range v.RealServers {
			if kind := cmp.Or(r.LBKind.V, v.LBKind.V); r.Port.V != 0 && kind != "NAT" {
				d.Warnf(r.Port.Pos, "adjusted", "real_server",
					"to check this port without the warning, set it as connect_port in the health checks, "+
						"and change the real_server's port to 0",
					"port %[2]d is used only for health checks, because %[1]s forwarding does not change "+
						"the port of client traffic", kind, r.Port.V)
				break
			}
		}
		if v.Protocol.Set {
			d.Warnf(v.Protocol.Pos, "ignored", "protocol", "delete the line; it has no effect",
				`"protocol" is ignored, because a fwmark service matches every protocol (keepalived ignores it too)`)
			v.Protocol = Value[string]{V: "UDP"}
		}
	} else {
		missing([2]string{"protocol", ""}, "add: protocol TCP (or UDP)", "UDP")
	}
	d.finishService(v)
	if (v.PersistenceGranularity.Set || v.PersistenceBits > 0) && !v.Persistence.Set {
		v.Persistence.V = 360
	}
	if v.Addr.Set && v.Port.V == 0 && v.Persistence.V == 0 {
		d.Warnf(v.Port.Pos, "adjusted", "virtual_server", "add: persistence_timeout 360",
			"a service on port 0 (all ports) must be persistent, so quorate uses persistence_timeout 360, "+
				"as keepalived does")
	}
	if len(v.RealServers) == 0 {
		d.Warnf(s.Pos, "no-real-server", "real_server", "add: real_server IP PORT { ... }",
			"virtual_server %s has no real_server and cannot serve clients", v)
	}
	for _, rs := range v.RealServers {
		d.finishRealServer(v, rs)
	}
	d.checkSelfServing(v)
	d.shareChecks(v)
	d.cacheService(s, v)
	d.rememberService(v, shift{})
	d.cfg.services.addService(v, shift{})
}

// finishService judges what needs the whole block.
func (d *decoder) finishService(v *VirtualServer) {
	total := 0
	for _, r := range v.RealServers {
		w := r.Weight
		inherit(&w, 1, v.Weight)
		total += w.V
	}
	switch {
	case total == 0 && len(v.RealServers) > 0:
		d.Warnf(v.Pos, "out-of-range", "quorum", "give a real server a weight above 0",
			"all real servers of virtual_server %s have weight 0, so it accepts no new connections", v)
	case v.Quorum.Set && v.Quorum.V > total && len(v.RealServers) > 0:
		d.Warnf(v.Quorum.Pos, "out-of-range", "quorum", fmt.Sprintf("use a quorum of at most %d", total),
			"quorum %d can never be reached, because the real servers' weights add up to only %d. Like "+
				"keepalived, quorate lowers the quorum to that total", v.Quorum.V, total)
		v.Quorum.V = max(1, total)
	case v.Quorum.V > 1 && v.SorryServer == nil && v.QuorumDown == nil && v.QuorumUp == nil:
		d.Warnf(v.Quorum.Pos, "quorum-without-sorry", "quorum",
			`add "sorry_server IP PORT", or add quorum_up and quorum_down scripts`,
			`virtual_server %s: "quorum" has no effect without a sorry_server or quorum scripts. Healthy `+
				`real servers keep receiving traffic even when the quorum is lost`, v)
	}
	d.checkSourceHash(v)
	d.checkDestinations(v)
	if n := d.facts.unchecked; n > 0 {
		check := "TCP_CHECK"
		if v.Protocol.Set && v.Protocol.V == "UDP" { // a server that has UDP alone would be taken out
			check = "UDP_CHECK"
		}
		which := fmt.Sprintf("%d of %d real servers", n, len(v.RealServers))
		if len(v.RealServers) == 1 {
			which = "the only real server"
		}
		problem := "have no health check: they stay in service even when they are down"
		if n == 1 {
			problem = "has no health check: it stays in service even when it is down"
		}
		d.Warnf(d.facts.uncheckedAt, "no-check", "real_server", "add: "+check+" { ... }",
			"%s of virtual_server %s %s", which, v, problem)
	}
	if v.Hysteresis.V >= v.Quorum.V && v.Hysteresis.V > 0 {
		d.Warnf(v.Hysteresis.Pos, "out-of-range", "hysteresis", "set \"hysteresis\" lower than \"quorum\"",
			`"hysteresis %d" must be lower than "quorum %d". Like keepalived, quorate lowers the `+
				`hysteresis to the quorum minus 1`, v.Hysteresis.V, v.Quorum.V)
		v.Hysteresis.V = v.Quorum.V - 1
	}
	if v.OPS && v.Protocol.V != "UDP" {
		d.Warnf(v.Pos, "ignored", "ops", "delete \"ops\", or add \"protocol UDP\"",
			"\"ops\" works with UDP only, so it is ignored here, as in keepalived")
		v.OPS = false
	}
	if e := v.PersistenceEngine; e.Set && v.Persistence.V == 0 {
		d.Warnf(e.Pos, "ignored", "persistence_engine", "add: persistence_timeout",
			"persistence_engine %s has no effect without persistence_timeout", lex.Shorten(e.V))
	}
	if v.HASuspend && !v.Addr.Set {
		d.Warnf(v.Pos, "ignored", "ha_suspend", "delete ha_suspend",
			"ha_suspend is ignored, because virtual_server %s has no IP address (keepalived ignores it too)", v)
		v.HASuspend = false
	}
	if v.OwnerOnly && v.FWMark.Set {
		d.Warnf(v.Pos, "ignored", "owner_only", "delete owner_only",
			"owner_only is ignored because virtual_server %s has no IP address", v)
		v.OwnerOnly = false
	}
	if sorry := v.SorryServer; sorry != nil {
		inherit(&sorry.LBKind, v.LBKind.V)
		d.family(v, sorry.Addr, sorry.LBKind.V, "sorry_server")
		if sorry.LBKind.V != "NAT" && sorry.Port.Set && sorry.Port.V != v.Port.V && v.Addr.Set {
			d.otherPort(sorry.Port, v, sorry.LBKind.V, "sorry_server")
		}
	}
	for _, r := range v.RealServers {
		kind := r.LBKind
		inherit(&kind, v.LBKind.V)
		d.family(v, r.Addr, kind.V, "real_server")
		if r.Addr.V == v.Addr.V {
			// The kernel hands such packets to a process of its own when the address is there, and
			// sends them round in circles when not.
			d.Warnf(r.Addr.Pos, "server-is-service", "real_server", "use the real server's own address",
				"real_server %s has the same address as virtual_server %s: the VIP's owner would answer instead of a real server", r.Addr.V, v)
		}
	}
}

// family: only a tunnel can lead from a service of one family to a server of the other (Linux
// 3.18).
func (d *decoder) family(v *VirtualServer, a Value[netip.Addr], kind, kw string) {
	is4 := v.Addr.V.Is4()
	switch {
	case v.Group.Set: // may have addresses of both
		return
	case v.FWMark.Set && v.IPFamily.Set:
		is4 = v.IPFamily.V == "inet"
	case v.FWMark.Set && len(v.RealServers) > 0:
		is4 = v.RealServers[0].Addr.V.Is4()
	case v.FWMark.Set:
		return
	}
	if is4 == a.V.Is4() {
		return
	}
	if kind != "TUN" {
		d.Skipf(a.Pos, "mixed-families", kw, "use an address of the same family, or lvs_method TUN",
			"%s %s does not match the address family of virtual_server %s, and lvs_method %s cannot "+
				"translate between families", kw, a.V, v, kind)
		return
	}
	d.Mark()
	if d.facts.mixed.Line == 0 {
		d.facts.mixed = a.Pos
	}
}

// shSlots is the size of the sh scheduler's lookup table as distributions build it
// (CONFIG_IP_VS_SH_TAB_BITS=8).
const shSlots = 256

// checkSourceHash warns if sh gives a real server less than half of its share. The kernel gives each
// server as many slots as its weight, starting with the last one in the file, until the table is full.
// The first server with a weight therefore loses most.
func (d *decoder) checkSourceHash(v *VirtualServer) {
	if v.LBAlgo.V != "sh" {
		return
	}
	var first *RealServer
	var weight, total, taken int64 // taken: slots of the servers after first
	for _, r := range v.RealServers {
		w := r.Weight
		inherit(&w, 1, v.Weight)
		total += int64(w.V)
		if first != nil {
			taken += int64(max(w.V, 1))
		} else if w.V > 0 {
			first, weight = r, int64(w.V)
		}
	}
	if slots := max(0, shSlots-taken); first != nil && slots < weight && 2*slots*total < weight*shSlots {
		d.Warnf(v.LBAlgo.Pos, "out-of-range", "lb_algo",
			fmt.Sprintf("lower the weights so that they add up to at most %d, or use lb_algo mh", shSlots),
			"lb_algo sh has %[3]d hash slots, one per unit of weight, but the weights in virtual_server "+
				"%[4]s add up to %[5]d. Real server %[1]s is left with only %[2]d of the slots, so it "+
				"gets too little traffic", first, slots, shSlots, v, total)
	}
}
