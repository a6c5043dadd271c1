package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// serviceRules are the keywords of virtual_server beyond scheduling and checking, and
// virtual_server_group.
func serviceRules() []rule {
	const V = "virtual_server"
	on := func(f func(*VirtualServer) *bool) setter { return func(d *decoder, _ *syntax.Stmt) { *f(d.vs) = true } }
	out := []rule{
		{block: "", keyword: "virtual_server_group", args: 1, open: openServerGroup, each: groupEntry},
		{block: V, keyword: "ip_family", args: 1, set: choice(func(d *decoder) *Value[string] { return &d.vs.IPFamily }, "inet", "inet6")},
		{block: V, keyword: "ops", set: on(func(v *VirtualServer) *bool { return &v.OPS })},
		{block: V, keyword: "persistence_engine", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.vs.PersistenceEngine })},
		{block: V, keyword: "flows", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.vs.Flows })},
		{block: V, keyword: "ha_suspend", set: on(func(v *VirtualServer) *bool { return &v.HASuspend })},
		{block: V, keyword: "omega", set: on(func(v *VirtualServer) *bool { return &v.Omega })},
		{block: V, keyword: "hysteresis", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.vs.Hysteresis })},
		{block: V, keyword: "quorum_up", args: anyWords, set: command(func(d *decoder) **Command { return &d.vs.QuorumUp })},
		{block: V, keyword: "quorum_down", args: anyWords, set: command(func(d *decoder) **Command { return &d.vs.QuorumDown })},
		{block: V, keyword: "virtualhost", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.vs.VirtualHost })},
		{block: V, keyword: "smtp_alert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.vs.SMTPAlert })},
		{block: V, keyword: "panic_threshold", args: 1, note: ours("panic_threshold"),
			set: integer(1, 100, func(d *decoder) *Value[int] { return &d.vs.PanicThreshold })},
		{block: V, keyword: "slow_start", args: 1, note: ours("slow_start"),
			set: duration(6, time.Second, time.Hour, func(d *decoder) *Value[time.Duration] { return &d.vs.SlowStart })},
		{block: V, keyword: "flap_damping", args: 1, note: ours("flap_damping"),
			set: duration(6, time.Second, time.Hour, func(d *decoder) *Value[time.Duration] { return &d.vs.FlapDamping })},
		{block: V, keyword: "owner_only", note: ours("owner_only"), set: on(func(v *VirtualServer) *bool { return &v.OwnerOnly })},
		{block: V, keyword: "sorry_server", args: 2, set: sorryServer},
		{block: V, keyword: "sorry_server_inhibit", set: func(d *decoder, s *syntax.Stmt) {
			if d.afterSorry(s) {
				d.vs.SorryServer.Inhibit = true
			}
		}},
		{block: V, keyword: "sorry_server_lvs_method", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			if d.afterSorry(s) {
				method(func(d *decoder) *Value[string] { return &d.vs.SorryServer.LBKind },
					func(d *decoder) **Tunnel { return &d.vs.SorryServer.Tunnel })(d, s)
			}
		}},
	}
	for _, flag := range []string{"flag-1", "flag-2", "flag-3", "sh-port", "sh-fallback", "mh-port",
		"mh-fallback"} {
		out = append(out, rule{block: V, keyword: flag, set: schedFlag})
	}
	return out
}

func schedFlag(d *decoder, s *syntax.Stmt) {
	kw := s.Keyword()
	d.vs.SchedFlags = append(d.vs.SchedFlags, kw)
	if algo, _, ok := strings.Cut(kw, "-"); ok && algo != "flag" && d.vs.LBAlgo.V != algo {
		d.Skipf(s.Pos, "ignored", kw, `add "lb_algo `+algo+`" above this line`,
			`%s needs "lb_algo %s" earlier in the block`, kw, algo)
	}
}

func (d *decoder) afterSorry(s *syntax.Stmt) bool {
	if d.vs.SorryServer == nil {
		d.Skipf(s.Pos, "ignored", s.Keyword(), "put sorry_server above this line",
			"%s needs a sorry_server above it", s.Keyword())
		return false
	}
	return true
}

func sorryServer(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "address and a port")
	if !ok {
		return
	}
	a, ok := d.ip(w, s.Keyword())
	if !ok {
		return
	}
	sorry := &SorryServer{Addr: Value[netip.Addr]{V: a, Set: true, Pos: w.Pos},
		Port: Value[int]{V: d.vs.Port.V, Pos: w.Pos}}
	if len(s.Words) > 2 {
		n, ok := d.port(s.Words[2], s.Keyword(), 0)
		if !ok {
			return
		}
		sorry.Port = Value[int]{V: n, Set: true, Pos: s.Words[2].Pos}
	}
	if d.vs.SorryServer != nil {
		d.Warnf(s.Pos, "duplicate-keyword", s.Keyword(), "delete the line at "+
			d.vs.SorryServer.Addr.Pos.String()+", which is ignored",
			"this line overrides the sorry_server set at %s", d.vs.SorryServer.Addr.Pos)
	}
	d.vs.SorryServer = sorry
}

// groupEntry reads "IP [PORT]", "A.B.C.D-N [PORT]", "A-B [PORT]", "NET/LEN [PORT]" or
// "fwmark N [inet|inet6]".
func groupEntry(d *decoder, item *syntax.Stmt) {
	const kw = "virtual_server_group"
	g := d.vsg
	w := item.Words[0]
	e := GroupEntry{Pos: w.Pos}
	if w.Text == "fwmark" {
		x, ok := d.arg(item, 1, "mark")
		if !ok {
			return
		}
		n, err := lex.ParseInt(x.Text, 0, maxUint32)
		if err != nil {
			d.bad(x, kw, "use a number from 0 to 4294967295", fmt.Errorf("fwmark %w", err))
			return
		}
		e.FWMark = n
		if len(item.Words) > 2 {
			if e.Family = item.Words[2].Text; !d.oneOf(item.Words[2], kw, "inet", "inet6") {
				return
			}
		}
		g.Entries = append(g.Entries, e)
		return
	}
	var ok bool
	if e.First, e.Last, ok = d.addrRange(w, kw); !ok {
		return
	}
	if len(item.Words) > 1 {
		if e.Port, ok = d.port(item.Words[1], kw, 0); !ok {
			return
		}
	}
	if len(item.Words) > 2 {
		d.surplus(item, 2)
	}
	g.Entries = append(g.Entries, e)
}

// addrRange reads an address, FIRST-LAST (LAST may be the last byte or group alone) or a network.
func (d *decoder) addrRange(w syntax.Word, kw string) (first, last netip.Addr, ok bool) {
	bad := func(hint, format string, args ...any) (netip.Addr, netip.Addr, bool) {
		d.bad(w, kw, hint, fmt.Errorf(format, args...))
		return netip.Addr{}, netip.Addr{}, false
	}
	if p, err := netip.ParsePrefix(w.Text); err == nil {
		if p.Masked() != p {
			return bad("write "+p.Masked().String(), "entry %q has host bits set", lex.Shorten(w.Text))
		}
		if p.Addr().BitLen()-p.Bits() > 16 {
			return bad("use a smaller network, or a fwmark", "entry %q has more than 65536 addresses",
				lex.Shorten(w.Text))
		}
		last := p.Addr().AsSlice()
		for i := p.Bits(); i < len(last)*8; i++ {
			last[i/8] |= 0x80 >> (i % 8)
		}
		end, _ := netip.AddrFromSlice(last)
		return p.Addr(), end, true
	}
	a, b, isRange := strings.Cut(w.Text, "-")
	first, err := netip.ParseAddr(a)
	if err != nil || first.Zone() != "" {
		return bad("use an address, a range such as 10.0.0.1-9, or a network",
			"entry %q is not an IP address", lex.Shorten(a))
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
		return bad("use a range such as 10.0.0.1-9",
			"range %q does not end in a valid address of the same family", lex.Shorten(w.Text))
	case !first.Less(last):
		return bad("put the lower address first", "range %q ends before it begins", lex.Shorten(w.Text))
	}
	return first, last, true
}

// movedService is a service that is in the tree.
type movedService struct {
	*VirtualServer
	cached *cachedService // may be nil
	shift
}

type serviceKey struct {
	addr     netip.Addr
	port     uint16
	protocol byte // T, U or S
}

func (v *VirtualServer) key() serviceKey {
	return serviceKey{v.Addr.V, uint16(v.Port.V), v.Protocol.V[0]}
}

type addrFact struct {
	addr netip.Addr
	pos  Pos
}

// rememberService judges a service against those before it, and keeps what checkServices needs.
func (d *decoder) rememberService(v *VirtualServer, move shift) {
	f, here := &d.facts, move.of(v.Pos)
	d.uses.add(v, !d.noServices)
	if d.noServices {
		f.short = append(f.short, v.Short())
	}
	if v.Flows.Set {
		f.flows = append(f.flows, Value[bool]{V: v.Flows.V, Set: true, Pos: move.of(v.Flows.Pos)})
	}
	if v.HASuspend {
		f.suspended = append(f.suspended, v.Short())
	}
	var at Pos
	again := false
	if v.Addr.Set {
		k := v.key()
		if f.seen == nil {
			f.seen = map[serviceKey]Pos{}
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
		d.Errorf(here, "duplicate-name", "virtual_server", "merge the two virtual_server blocks",
			"virtual_server %s is already defined at %s", name, at)
		return
	}
	if v.Group.Set {
		g := v.Group
		g.Pos = move.of(g.Pos)
		f.groups = append(f.groups, g)
	}
	if !d.noServices {
		f.kept = append(f.kept, movedService{v, nil, move})
		return
	}
	f.addresses(v, move)
	if d.active != nil {
		d.Statement, d.Line = nil, "" // the block has ended
		d.checkActiveService(movedService{v, nil, move})
	}
}

// shorts are the names that track_service knows.
func (d *decoder) shorts() []string {
	if d.facts.short == nil {
		for _, v := range d.cfg.VirtualServers {
			d.facts.short = append(d.facts.short, v.Short())
		}
	}
	return d.facts.short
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

func openServerGroup(d *decoder, s *syntax.Stmt) bool {
	w, ok := d.newName(s)
	if !ok {
		return false
	}
	d.vsg = &ServerGroup{Name: w.Text, Pos: s.Pos}
	d.cfg.ServerGroups = append(d.cfg.ServerGroups, d.vsg)
	return true
}

// hasServerGroup reports whether a virtual_server_group has this name (taken keeps them).
func (d *decoder) hasServerGroup(name string) bool {
	_, ok := d.facts.names["virtual_server_group "+name]
	return ok
}

// checkServices judges virtual and real servers against each other and against the
// addresses of the instances.
func (d *decoder) checkServices() {
	f := &d.facts
	for _, g := range f.groups {
		if !d.hasServerGroup(g.V) {
			d.Skipf(g.Pos, "unknown-group", "virtual_server", "define virtual_server_group "+g.V,
				"there is no virtual_server_group %q; keepalived would ignore this service", lex.Shorten(g.V))
		}
	}
	if len(d.cfg.Instances) == 0 {
		return // health checks alone: somebody else owns the addresses
	}
	vips := map[netip.Addr]Pos{}
	var filter [1 << 12]bool // avoids most map lookups
	slot := func(a netip.Addr) *bool { b := a.As16(); return &filter[int(b[14]&15)<<8|int(b[15]^b[13])] }
	for _, i := range d.cfg.Instances {
		for a := range i.eachAddress {
			vips[a.Prefix.Addr()], *slot(a.Prefix.Addr()) = a.Pos, true
		}
	}
	if b := d.cfg.Cluster.BGP; b != nil {
		for _, a := range b.ActiveActive {
			vips[a.V], *slot(a.V) = a.Pos, true
		}
	}
	isVIP := func(a netip.Addr) (ok bool) {
		if *slot(a) {
			_, ok = vips[a]
		}
		return ok
	}
	for _, k := range f.kept {
		if c := k.cached; c == nil || !isVIP(c.key.addr) || slices.ContainsFunc(c.servers, isVIP) {
			f.addresses(k.VirtualServer, k.shift)
		}
	}
	for _, v := range f.services {
		if _, ok := vips[v.addr]; !ok {
			d.Warnf(v.pos, "address-not-owned", "virtual_server", "add it to virtual_ipaddress",
				"%s is not in any virtual_ipaddress block, so no director answers for it", v.addr)
		}
	}
	for _, piece := range f.backends {
		for _, b := range piece {
			if at, ok := vips[b.addr]; ok {
				d.Warnf(b.pos, "server-is-vip", "real_server", "use the real server's own address",
					"real_server %s is also a VIP (defined at %s), so its address moves to another host on failover",
					b.addr, at)
			}
		}
	}
}
