package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// serviceRules are the keywords of virtual_server beyond scheduling and checking, and
// virtual_server_group.
func serviceRules() []rule {
	const V = "virtual_server"
	cmd := func(f func(*VirtualServer) **Command) setter {
		return command(func(c *ctx) **Command { return f(c.vs) })
	}
	on := func(f func(*VirtualServer) *bool) setter { return func(c *ctx, _ *stmt) { *f(c.vs) = true } }
	out := []rule{
		{block: "", keyword: "virtual_server_group", args: 1, open: openServerGroup, each: groupEntry},
		{block: V, keyword: "ip_family", args: 1, set: choice(func(c *ctx) *Value[string] { return &c.vs.IPFamily }, "inet", "inet6")},
		{block: V, keyword: "ops", set: on(func(v *VirtualServer) *bool { return &v.OPS })},
		{block: V, keyword: "persistence_engine", args: 1, set: text("name", func(c *ctx) *Value[string] { return &c.vs.PersistenceEngine })},
		{block: V, keyword: "ha_suspend", set: on(func(v *VirtualServer) *bool { return &v.HASuspend })},
		{block: V, keyword: "omega", set: on(func(v *VirtualServer) *bool { return &v.Omega })},
		{block: V, keyword: "hysteresis", args: 1, set: integer(0, maxUint32, func(c *ctx) *Value[int] { return &c.vs.Hysteresis })},
		{block: V, keyword: "quorum_up", args: anyWords, set: cmd(func(v *VirtualServer) **Command { return &v.QuorumUp })},
		{block: V, keyword: "quorum_down", args: anyWords, set: cmd(func(v *VirtualServer) **Command { return &v.QuorumDown })},
		{block: V, keyword: "virtualhost", args: 1, set: text("name", func(c *ctx) *Value[string] { return &c.vs.VirtualHost })},
		{block: V, keyword: "smtp_alert", args: 1, set: boolean(func(c *ctx) *Value[bool] { return &c.vs.SMTPAlert })},
		{block: V, keyword: "panic_threshold", args: 1, note: ours("panic_threshold"),
			set: integer(1, 100, func(c *ctx) *Value[int] { return &c.vs.PanicThreshold })},
		{block: V, keyword: "slow_start", args: 1, note: ours("slow_start"),
			set: duration(6, time.Second, time.Hour,
				func(c *ctx) *Value[time.Duration] { return &c.vs.SlowStart })},
		{block: V, keyword: "flap_damping", args: 1, note: ours("flap_damping"),
			set: duration(6, time.Second, time.Hour,
				func(c *ctx) *Value[time.Duration] { return &c.vs.FlapDamping })},
		{block: V, keyword: "owner_only", note: ours("owner_only"), set: on(func(v *VirtualServer) *bool { return &v.OwnerOnly })},
		{block: V, keyword: "sorry_server", args: 2, set: sorryServer},
		{block: V, keyword: "sorry_server_inhibit", set: func(c *ctx, s *stmt) {
			if c.afterSorry(s) {
				c.vs.SorryServer.Inhibit = true
			}
		}},
		{block: V, keyword: "sorry_server_lvs_method", args: anyWords, set: func(c *ctx, s *stmt) {
			if c.afterSorry(s) {
				method(func(c *ctx) *Value[string] { return &c.vs.SorryServer.LBKind },
					func(c *ctx) **Tunnel { return &c.vs.SorryServer.Tunnel })(c, s)
			}
		}},
	}
	for _, flag := range []string{"flag-1", "flag-2", "flag-3", "sh-port", "sh-fallback", "mh-port",
		"mh-fallback"} {
		out = append(out, rule{block: V, keyword: flag, set: schedFlag})
	}
	return out
}

func schedFlag(c *ctx, s *stmt) {
	kw := s.keyword()
	c.vs.SchedFlags = append(c.vs.SchedFlags, kw)
	if algo, _, ok := strings.Cut(kw, "-"); ok && algo != "flag" && c.vs.LBAlgo.V != algo {
		c.errorf(s.pos, "ignored", kw, "write: lb_algo "+algo+" above this line",
			"%s is an option of the %s scheduler, which must be selected earlier in the block", kw, algo)
	}
}

func (c *ctx) afterSorry(s *stmt) bool {
	if c.vs.SorryServer == nil {
		c.errorf(s.pos, "ignored", s.keyword(), "write sorry_server above this line",
			"%s needs a sorry_server above it", s.keyword())
		return false
	}
	return true
}

func sorryServer(c *ctx, s *stmt) {
	w, ok := c.arg(s, 1, "address and a port")
	if !ok {
		return
	}
	a, ok := c.ip(w, s.keyword())
	if !ok {
		return
	}
	sorry := &SorryServer{Addr: Value[netip.Addr]{V: a, Set: true, Pos: w.pos},
		Port: Value[int]{V: c.vs.Port.V, Pos: w.pos}}
	if len(s.words) > 2 {
		n, err := number(s.words[2].text, 0, 65535)
		if err != nil {
			c.bad(s.words[2], s.keyword(), "write a port from 1 to 65535", fmt.Errorf("port %w", err))
			return
		}
		sorry.Port = Value[int]{V: int(n), Set: true, Pos: s.words[2].pos}
	}
	if c.vs.SorryServer != nil {
		c.warnf(s.pos, "duplicate-keyword", s.keyword(), "delete the line at "+
			c.vs.SorryServer.Addr.Pos.String()+", which is ignored",
			"sorry_server is already set at %s; this line replaces it", c.vs.SorryServer.Addr.Pos)
	}
	c.vs.SorryServer = sorry
}

// groupEntry reads "IP [PORT]", "A.B.C.D-N [PORT]", "A-B [PORT]", "NET/LEN [PORT]" or
// "fwmark N [inet|inet6]".
func groupEntry(c *ctx, item *stmt) {
	const kw = "virtual_server_group"
	g := c.vsg
	w := item.words[0]
	e := GroupEntry{Pos: w.pos}
	if w.text == "fwmark" {
		x, ok := c.arg(item, 1, "mark")
		if !ok {
			return
		}
		n, err := number(x.text, 0, maxUint32)
		if err != nil {
			c.bad(x, kw, "write a number from 0 to 4294967295", fmt.Errorf("fwmark %w", err))
			return
		}
		e.FWMark = n
		if len(item.words) > 2 {
			if e.Family = item.words[2].text; !c.oneOf(item.words[2], kw, "inet", "inet6") {
				return
			}
		}
		g.Entries = append(g.Entries, e)
		return
	}
	var ok bool
	if e.First, e.Last, ok = c.addrRange(w, kw); !ok {
		return
	}
	if len(item.words) > 1 {
		n, err := number(item.words[1].text, 0, 65535)
		if err != nil {
			c.bad(item.words[1], kw, "write a port from 1 to 65535", fmt.Errorf("port %w", err))
			return
		}
		e.Port = int(n)
	}
	if len(item.words) > 2 {
		c.surplus(item, 2)
	}
	g.Entries = append(g.Entries, e)
}

// addrRange reads an address, FIRST-LAST (LAST may be the last byte or group alone) or a network.
func (c *ctx) addrRange(w word, kw string) (first, last netip.Addr, ok bool) {
	bad := func(hint, format string, args ...any) (netip.Addr, netip.Addr, bool) {
		c.bad(w, kw, hint, fmt.Errorf(format, args...))
		return netip.Addr{}, netip.Addr{}, false
	}
	if p, err := netip.ParsePrefix(w.text); err == nil {
		if p.Masked() != p {
			return bad("write "+p.Masked().String(), "%q has host bits set", shorten(w.text))
		}
		if p.Addr().BitLen()-p.Bits() > 16 {
			return bad("write a smaller network, or a fwmark", "%q has more than 65536 addresses",
				shorten(w.text))
		}
		last := p.Addr().AsSlice()
		for i := p.Bits(); i < len(last)*8; i++ {
			last[i/8] |= 0x80 >> (i % 8)
		}
		end, _ := netip.AddrFromSlice(last)
		return p.Addr(), end, true
	}
	a, b, isRange := strings.Cut(w.text, "-")
	first, err := netip.ParseAddr(a)
	if err != nil || first.Zone() != "" {
		return bad("write an address, a range such as 10.0.0.1-9, or a network", "%q is not an IP address",
			shorten(a))
	}
	if !isRange {
		return first, first, true
	}
	sep := "."
	if first.Is6() {
		sep = ":"
	}
	if !strings.Contains(b, sep) {
		b = a[:strings.LastIndex(a, sep)+1] + b
	}
	last, err = netip.ParseAddr(b)
	switch {
	case err != nil || last.Is4() != first.Is4():
		return bad("write a range such as 10.0.0.1-9", "%q does not end in an address of the same family",
			shorten(w.text))
	case !first.Less(last):
		return bad("write the lower address first", "range %q ends before it begins", shorten(w.text))
	}
	return first, last, true
}

// finishService judges what needs the whole block.
func (c *ctx) finishService(v *VirtualServer) {
	total := 0
	for _, r := range v.RealServers {
		w := r.Weight
		inherit(&w, 1, v.Weight)
		total += w.V
	}
	switch {
	case total == 0 && len(v.RealServers) > 0:
		c.warnf(v.Pos, "out-of-range", "quorum", "give a real server a weight above 0",
			"all real servers of virtual_server %s have weight 0, so it accepts no new connections", v)
	case v.Quorum.Set && v.Quorum.V > total && len(v.RealServers) > 0:
		c.warnf(v.Quorum.Pos, "out-of-range", "quorum", fmt.Sprintf("write a quorum of at most %d", total),
			"quorum %d exceeds the total weight of the real servers (%d) and can never be reached; keepalived lowers it", v.Quorum.V, total)
		v.Quorum.V = max(1, total)
	case v.Quorum.V > 1 && v.SorryServer == nil && v.QuorumDown == nil && v.QuorumUp == nil:
		c.warnf(v.Quorum.Pos, "quorum-without-sorry", "quorum",
			"add: sorry_server IP PORT, or quorum_up and quorum_down",
			"virtual_server %s sets \"quorum\", but falling below that value has no effect: the remaining "+
				"servers stay in service", v)
	}
	c.checkSourceHash(v)
	if n := c.facts.unchecked; n > 0 {
		check := "TCP_CHECK"
		if v.Protocol.Set && v.Protocol.V == "UDP" { // a server that has UDP alone would be taken out
			check = "UDP_CHECK"
		}
		c.warnf(c.facts.uncheckedAt, "no-check", "real_server", "add: "+check+" { ... }",
			"%d of %d real servers of virtual_server %s have no health check: they stay in service even when they are down", n, len(v.RealServers), v)
	}
	if v.Hysteresis.V >= v.Quorum.V && v.Hysteresis.V > 0 {
		c.warnf(v.Hysteresis.Pos, "out-of-range", "hysteresis", "set hysteresis lower than quorum",
			"hysteresis %d must be below quorum %d; keepalived lowers it", v.Hysteresis.V, v.Quorum.V)
		v.Hysteresis.V = v.Quorum.V - 1
	}
	if v.OPS && v.Protocol.V != "UDP" {
		c.warnf(v.Pos, "ignored", "ops", "delete ops, or add: protocol UDP",
			"\"ops\" works with UDP only, so it is ignored here, as in keepalived")
		v.OPS = false
	}
	if e := v.PersistenceEngine; e.Set && v.Persistence.V == 0 {
		c.warnf(e.Pos, "ignored", "persistence_engine", "add: persistence_timeout",
			"persistence_engine %s works with persistence_timeout only", shorten(e.V))
	}
	if v.HASuspend && !v.Addr.Set {
		c.warnf(v.Pos, "ignored", "ha_suspend", "delete ha_suspend",
			"ha_suspend needs a virtual_server with an IP address, so it is ignored for %s, as in "+
				"keepalived", v)
		v.HASuspend = false
	}
	if v.OwnerOnly && v.FWMark.Set {
		c.warnf(v.Pos, "ignored", "owner_only", "delete owner_only",
			"owner_only needs a virtual_server with an IP address, so it is ignored for %s", v)
		v.OwnerOnly = false
	}
	if sorry := v.SorryServer; sorry != nil {
		inherit(&sorry.LBKind, v.LBKind.V)
		c.family(v, sorry.Addr, sorry.LBKind.V, "sorry_server")
		if sorry.LBKind.V != "NAT" && sorry.Port.Set && sorry.Port.V != v.Port.V && v.Addr.Set {
			c.otherPort(sorry.Port, v, sorry.LBKind.V, "sorry_server")
		}
	}
	for _, r := range v.RealServers {
		kind := r.LBKind
		inherit(&kind, v.LBKind.V)
		c.family(v, r.Addr, kind.V, "real_server")
		if r.Addr.V == v.Addr.V {
			// The kernel hands such packets to a process of its own when the address is there, and
			// sends them round in circles when not.
			c.warnf(r.Addr.Pos, "server-is-service", "real_server", "use the real server's own address",
				"real_server %s has the same address as virtual_server %s: the VIP's owner would answer instead of a real server", r.Addr.V, v)
		}
	}
}

// family: only a tunnel can lead from a service of one family to a server of the other (Linux
// 3.18).
func (c *ctx) family(v *VirtualServer, a Value[netip.Addr], kind, kw string) {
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
		c.errorf(a.Pos, "mixed-families", kw, "use an address of the same family, or lvs_method TUN",
			"%s %s does not match the address family of virtual_server %s, and %s cannot translate between "+
				"families", kw, a.V, v, kind)
		return
	}
	c.marks++
	if c.facts.mixed.Line == 0 {
		c.facts.mixed = a.Pos
	}
}

// facts is what the checks of the whole file need about objects that Lint does not keep.
type facts struct {
	told    map[*feature]bool
	mixed   Pos            // the first real server behind a tunnel of the other family
	weights map[string]int // of scripts
	slow    bool           // the open virtual_server was told that its checks are slow
	// real servers of the open virtual_server without a check, and where the first of them is
	unchecked   int
	uncheckedAt Pos
	exposed     map[FileName]bool // files whose permissions were looked at
	names       map[string]Pos    // "keyword name" of named blocks
	vips        map[netip.Addr]Pos
	servers     map[netip.AddrPort]Pos // of the open virtual_server, when it has many
	seen        map[serviceKey]Pos
	named       map[string]Pos  // services by mark or group
	short       []string        // VirtualServer.Short of services that are not in the tree
	suspended   []string        // of those with ha_suspend
	kept        []movedService  // whose addresses are noted when they are asked for
	services    []addrFact      // addresses of services
	backends    [][]addrFact    // addresses of real servers, in pieces that are never moved
	groups      []Value[string] // virtual_server group NAME
	// what FILE_CHECK and BFD_CHECK refer to
	fileChecks, bfdChecks []Track
	rules4, rules6        int64 // rules without a preference
}

// movedService is a service that is in the tree.
type movedService struct {
	*VirtualServer
	servers []netip.Addr // see known; nil: not known
	shift
}

type serviceKey struct {
	addr     netip.AddrPort
	protocol byte // T, U or S
}

type addrFact struct {
	addr netip.Addr
	pos  Pos
}

// rememberService judges a service against those before it, and keeps what checkServices needs.
func (c *ctx) rememberService(v *VirtualServer, servers []netip.Addr, move shift) {
	f, here := &c.facts, move.of(v.Pos)
	c.uses.add(v, !c.light)
	if c.light {
		f.short = append(f.short, v.Short())
	}
	if v.HASuspend {
		f.suspended = append(f.suspended, v.Short())
	}
	var at Pos
	again := false
	if v.Addr.Set {
		k := serviceKey{netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)), v.Protocol.V[0]}
		if f.seen == nil {
			f.seen = make(map[serviceKey]Pos, c.memo.expected())
		}
		if at, again = f.seen[k]; !again {
			f.seen[k] = here
		}
	} else {
		if f.named == nil {
			f.named = map[string]Pos{}
		}
		name := fmt.Sprint(v, " ", v.Protocol.V, " ", v.IPFamily.V)
		if at, again = f.named[name]; !again {
			f.named[name] = here
		}
	}
	if again {
		name := v.String()
		if !v.FWMark.Set { // a mark stands for packets of any protocol
			name += " " + v.Protocol.V
		}
		c.errorf(here, "duplicate-name", "virtual_server", "put the real servers into one block",
			"virtual_server %s is already defined at %s", name, at)
		return
	}
	if v.Group.Set {
		g := v.Group
		g.Pos = move.of(g.Pos)
		f.groups = append(f.groups, g)
	}
	if !c.light {
		f.kept = append(f.kept, movedService{v, servers, move})
		return
	}
	f.addresses(v, move)
}

// shorts are the names that track_service knows.
func (c *ctx) shorts() []string {
	if c.facts.short == nil {
		for _, v := range c.cfg.VirtualServers {
			c.facts.short = append(c.facts.short, v.Short())
		}
	}
	return c.facts.short
}

// addresses notes those of a service and of its real servers.
func (f *facts) addresses(v *VirtualServer, move shift) {
	if v.Addr.Set {
		f.services = append(f.services, addrFact{v.Addr.V, move.of(v.Addr.Pos)})
	}
	for _, r := range v.RealServers {
		if r.Addr.V == v.Addr.V {
			continue // see finishService
		}
		if n := len(f.backends); n == 0 || len(f.backends[n-1]) == cap(f.backends[n-1]) {
			f.backends = append(f.backends, make([]addrFact, 0, 512))
		}
		last := &f.backends[len(f.backends)-1]
		*last = append(*last, addrFact{r.Addr.V, move.of(r.Addr.Pos)})
	}
}

func openServerGroup(c *ctx, s *stmt) bool {
	w, ok := c.name(s)
	if !ok || c.taken(s, w) {
		return false
	}
	c.vsg = &ServerGroup{Name: w.text, Pos: s.pos}
	c.cfg.ServerGroups = append(c.cfg.ServerGroups, c.vsg)
	return true
}

// hasServerGroup reports whether a virtual_server_group has this name (taken keeps them).
func (c *ctx) hasServerGroup(name string) bool {
	_, ok := c.facts.names["virtual_server_group "+name]
	return ok
}
