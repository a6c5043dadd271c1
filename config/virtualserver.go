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
)

var schedulers = []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "sh", "mh", "dh", "fo", "ovf", "sed",
	"nq", "twos"}

const (
	maxTimer = maxInt * time.Second
	minTimer = time.Microsecond
)

func virtualServerRules() []rule {
	const V = "virtual_server"
	t := func(f func(*VirtualServer) *Value[time.Duration]) timeOf {
		return func(c *ctx) *Value[time.Duration] { return f(c.vs) }
	}
	kind := method(func(c *ctx) *Value[string] { return &c.vs.LBKind },
		func(c *ctx) **Tunnel { return &c.vs.Tunnel })
	algo := choice(func(c *ctx) *Value[string] { return &c.vs.LBAlgo }, schedulers...)
	return []rule{
		{block: "", keyword: V, args: 2, open: openVirtualServer, close: closeVirtualServer},
		{block: V, keyword: "delay_loop", args: 1, set: delayLoop(
			t(func(v *VirtualServer) *Value[time.Duration] { return &v.DelayLoop }))},
		{block: V, keyword: "lb_algo", args: 1, set: algo},
		{block: V, keyword: "lvs_sched", args: 1, set: algo},
		{block: V, keyword: "lb_kind", args: anyWords, set: kind},
		{block: V, keyword: "lvs_method", args: anyWords, set: kind},
		{block: V, keyword: "persistence_timeout", args: 1, set: persistence},
		{block: V, keyword: "persistence_granularity", args: 1, set: granularity},
		{block: V, keyword: "protocol", args: 1, set: func(c *ctx, s *stmt) {
			if w, ok := c.arg(s, 1, "protocol"); ok {
				w.text = strings.ToUpper(w.text)
				if c.oneOf(w, "protocol", "TCP", "UDP", "SCTP") {
					put(c, s, &c.vs.Protocol, w.text, w.pos)
				}
			}
		}},
		{block: V, keyword: "alpha", set: flag(func(c *ctx) *Value[bool] { return &c.vs.Alpha })},
		{block: V, keyword: "inhibit_on_failure", set: flag(func(c *ctx) *Value[bool] { return &c.vs.InhibitOnFailure })},
		{block: V, keyword: "quorum", args: 1, set: func(c *ctx, s *stmt) {
			atLeastOne(maxUint32, func(c *ctx) *Value[int] { return &c.vs.Quorum })(c, s)
			if q := c.vs.Quorum; q.V > 1 {
				c.need("quorum", q.Pos, "quorum", "")
			}
		}},
		{block: V, keyword: "connect_timeout", args: 1, set: connectTimeout(
			t(func(v *VirtualServer) *Value[time.Duration] { return &v.ConnectTimeout }))},
		{block: V, keyword: "retry", args: 1, set: integer(1, maxUint32, func(c *ctx) *Value[int] { return &c.vs.Retry })},
		{block: V, keyword: "delay_before_retry", args: 1,
			set: duration(6, 0, maxTimer,
				t(func(v *VirtualServer) *Value[time.Duration] { return &v.DelayBeforeRetry }))},
		{block: V, keyword: "warmup", args: 1,
			set: duration(6, 0, maxTimer,
				t(func(v *VirtualServer) *Value[time.Duration] { return &v.Warmup }))},
		{block: V, keyword: "weight", args: 1, set: integer(1, maxInt, func(c *ctx) *Value[int] { return &c.vs.Weight })},
	}
}

// openVirtualServer reads "IP [PORT]", "fwmark N" or "group NAME".
func openVirtualServer(c *ctx, s *stmt) bool {
	kw := s.keyword()
	w, ok := c.arg(s, 1, "address and a port")
	if !ok {
		return false
	}
	v := c.newService(s.pos)
	c.facts.slow, c.facts.unchecked = false, 0
	switch w.text {
	case "fwmark":
		x, ok := c.arg(s, 2, "mark")
		if !ok {
			return false
		}
		n, err := number(x.text, 0, 1<<32-1)
		if err != nil {
			c.bad(x, kw, "write a number from 0 to 4294967295", fmt.Errorf("fwmark %w", err))
			return false
		}
		v.FWMark = Value[int]{V: int(n), Set: true, Pos: x.pos}
		c.need("vs-fwmark", w.pos, kw+" fwmark", "")
	case "group":
		x, ok := c.arg(s, 2, "name of a virtual_server_group")
		if !ok {
			return false
		}
		v.Group = Value[string]{V: x.text, Set: true, Pos: x.pos}
		c.need("vs-group", w.pos, kw+" group", "")
	default:
		addr, ok := c.ip(w, kw)
		if !ok {
			return false
		}
		v.Addr = Value[netip.Addr]{V: addr, Set: true, Pos: w.pos}
		if len(s.words) > 2 && s.words[2].text != "0" {
			port, ok := c.port(s.words[2], kw)
			if !ok {
				return false
			}
			v.Port = Value[int]{V: port, Set: true, Pos: s.words[2].pos}
		} else {
			at := w.pos
			if len(s.words) > 2 {
				at = s.words[2].pos
			}
			v.Port = Value[int]{Set: len(s.words) > 2, Pos: at}
			c.need("vs-anyport", at, kw+" without a port", "")
		}
	}
	return true
}

// newService makes the object of a virtual_server block. Lint does not keep it, so that
// one object serves all.
func (c *ctx) newService(at Pos) *VirtualServer {
	if c.light && c.vs != nil {
		old := c.vs.RealServers
		*c.vs = VirtualServer{Pos: at, RealServers: old[:0]}
		return c.vs
	}
	c.vs = &VirtualServer{Pos: at}
	if !c.light {
		c.cfg.VirtualServers, c.fresh = append(c.cfg.VirtualServers, c.vs), append(c.fresh, c.vs)
	}
	return c.vs
}

// method reads NAT, DR or TUN [type ipip|gue|gre] [port N] [nocsum|csum|remcsum].
func method(field textOf, tunnel func(*ctx) **Tunnel) setter {
	return func(c *ctx, s *stmt) {
		w, ok := c.arg(s, 1, "method")
		if !ok || !c.oneOf(w, s.keyword(), "NAT", "DR", "TUN") {
			return
		}
		put(c, s, field(c), w.text, w.pos)
		if len(s.words) < 3 {
			return
		}
		if w.text != "TUN" {
			c.surplus(s, 2)
			return
		}
		t := &Tunnel{Type: "ipip", Pos: s.words[2].pos}
		for i := 2; i < len(s.words); i++ {
			opt := s.words[i]
			if !c.oneOf(opt, s.keyword()+" TUN", "type", "port", "nocsum", "csum", "remcsum") {
				return
			}
			if opt.text != "type" && opt.text != "port" {
				t.Csum = opt.text
				continue
			}
			x, ok := c.arg(s, i+1, "value after "+opt.text)
			if !ok {
				return
			}
			i++
			if opt.text == "type" {
				if t.Type = x.text; !c.oneOf(x, s.keyword()+" TUN type", "ipip", "gue", "gre") {
					return
				}
				continue
			}
			if t.Port, ok = c.port(x, s.keyword()); !ok {
				return
			}
		}
		bad := func(hint, format string, args ...any) {
			c.errorf(t.Pos, "bad-value", s.keyword(), hint, format, args...)
		}
		switch {
		case t.Type == "gue" && t.Port == 0:
			bad("add: port NUMBER", "a gue tunnel needs a port")
		case t.Type != "gue" && t.Port != 0:
			bad("remove the port", "a port is valid only for a gue tunnel, not for %s", t.Type)
		case t.Type == "ipip" && t.Csum != "":
			bad("remove: "+t.Csum, "an ipip tunnel has no checksum")
		case t.Type != "gue" && t.Csum == "remcsum":
			bad("write csum", "remcsum is valid only for a gue tunnel, not for %s", t.Type)
		case t.Type != "ipip":
			c.need("tunnel", t.Pos, s.keyword()+" TUN type "+t.Type, "")
		}
		*tunnel(c) = t
	}
}

func persistence(c *ctx, s *stmt) {
	if len(s.words) == 1 {
		put(c, s, &c.vs.Persistence, 360, s.pos)
		return
	}
	if w := s.words[1]; w.text == "0" { // the line is left out: keepalived 2.2.7, measured
		now := "the service is not persistent"
		if c.vs.Persistence.Set {
			now = fmt.Sprintf("the value %d from %s still applies", c.vs.Persistence.V, c.vs.Persistence.Pos)
		}
		c.warnf(w.pos, "out-of-range", s.keyword(), "delete the line",
			"persistence_timeout 0 has no effect, as in keepalived: %s", now)
		return
	}
	integer(1, 2678400, func(c *ctx) *Value[int] { return &c.vs.Persistence })(c, s)
}

func granularity(c *ctx, s *stmt) {
	w, ok := c.arg(s, 1, "netmask")
	if !ok {
		return
	}
	if n, err := number(w.text, 1, 128); err == nil {
		if c.vs.Addr.V.Is4() {
			c.bad(w, s.keyword(), "write a netmask such as 255.255.255.0",
				fmt.Errorf("%q is a prefix length, which is valid only for an IPv6 service", shorten(w.text)))
			return
		}
		c.vs.PersistenceBits = int(n)
		return
	}
	mask, err := netip.ParseAddr(w.text)
	if err != nil || !mask.Is4() || mask.IsUnspecified() {
		c.bad(w, s.keyword(), "write a netmask such as 255.255.255.0",
			fmt.Errorf("%q is not a netmask", shorten(w.text)))
		return
	}
	put(c, s, &c.vs.PersistenceGranularity, mask, w.pos)
	bits := binary.BigEndian.Uint32(mask.AsSlice())
	if n := leadingOnes(bits); bits<<n != 0 {
		c.infof(w.pos, "bad-value", s.keyword(), "write a netmask such as 255.255.255.0",
			"netmask %s is not contiguous", mask)
	} else {
		c.vs.PersistenceBits = n
	}
}

func leadingOnes(x uint32) int { return mathbits.LeadingZeros32(^x) }

func closeVirtualServer(c *ctx, s *stmt) {
	v := c.vs
	missing := func(kws [2]string, hint, def string) {
		for _, child := range s.children {
			if slices.Contains(kws[:], child.keyword()) ||
				slices.Contains(kws[:], cmp.Or(c.meant(child), "?")) {
				return
			}
		}
		c.warnf(s.pos, "missing-keyword", kws[0], hint,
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
		"add: lb_kind NAT (the default), or the method that the real servers are set up for (DR, TUN)", "NAT")
	if v.FWMark.Set {
		for _, r := range v.RealServers {
			if kind := cmp.Or(r.LBKind.V, v.LBKind.V); r.Port.V != 0 && kind != "NAT" {
				c.warnf(r.Port.Pos, "adjusted", "real_server",
					"set the real_server's port to 0, and set connect_port in its health checks",
					"a fwmark service covers every port, and %s does not change ports: %d is used only for "+
						"health checks", kind, r.Port.V)
				break
			}
		}
		if v.Protocol.Set {
			c.warnf(v.Protocol.Pos, "ignored", "protocol", "delete the line; it has no effect",
				"a fwmark service matches any protocol; protocol is ignored, as in keepalived")
			v.Protocol = Value[string]{V: "UDP"}
		}
	} else {
		missing([2]string{"protocol", ""}, "add: protocol TCP (or UDP)", "UDP")
	}
	c.finishService(v)
	if (v.PersistenceGranularity.Set || v.PersistenceBits > 0) && !v.Persistence.Set {
		v.Persistence.V = 360
	}
	if v.Addr.Set && v.Port.V == 0 && v.Persistence.V == 0 {
		c.warnf(v.Port.Pos, "adjusted", "virtual_server", "add: persistence_timeout 360",
			"a service on all ports must be persistent: persistence_timeout 360 is used, as in keepalived")
	}
	if len(v.RealServers) == 0 {
		c.warnf(s.pos, "no-real-server", "real_server", "add: real_server IP PORT { ... }",
			"virtual_server %s has no real_server and cannot serve clients", v)
	}
	for _, rs := range v.RealServers {
		c.finishRealServer(v, rs)
	}
	c.keep(s, v)
	c.rememberService(v, nil, shift{})
	c.cfg.services.addService(v, shift{})
}

// String names a virtual server as the file does: IP PORT, fwmark N or group NAME.
func (v *VirtualServer) String() string {
	switch {
	case v.FWMark.Set:
		return fmt.Sprintf("fwmark %d", v.FWMark.V)
	case v.Group.Set:
		return "group " + v.Group.V
	}
	return fmt.Sprintf("%s %d", v.Addr.V, v.Port.V)
}

// Short is the same in one word: 192.0.2.80:443, the name of the group, or fwmark-7.
func (v *VirtualServer) Short() string {
	switch {
	case v.FWMark.Set:
		return fmt.Sprintf("fwmark-%d", v.FWMark.V)
	case v.Group.Set:
		return v.Group.V
	}
	return netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)).String()
}

// String names a real server as the file does: IP PORT.
func (r *RealServer) String() string { return fmt.Sprintf("%s %d", r.Addr.V, r.Port.V) }

// Servers are where clients of the service may be sent to, the sorry server last.
func (v *VirtualServer) Servers() []netip.AddrPort {
	var list []netip.AddrPort
	for _, r := range v.RealServers {
		list = append(list, netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)))
	}
	if s := v.SorryServer; s != nil {
		port := s.Port.V
		if s.LBKind.V != "NAT" {
			port = v.Port.V // the packet is not rewritten
		}
		list = append(list, netip.AddrPortFrom(s.Addr.V, uint16(port)))
	}
	return list
}

// Name is what a service is called in findings: no other one has the same.
func (v *VirtualServer) Name() string {
	name := "virtual_server " + v.String()
	switch {
	case v.FWMark.Set && v.IPFamily.Set:
		return name + " " + v.IPFamily.V // the same mark may stand for both families
	case v.FWMark.Set:
		return name
	}
	return name + " " + v.Protocol.V
}
