package node

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
)

// service is one virtual_server: a pool of real servers, and the services of the kernel that lead
// to it. These are several when a virtual_server_group names several addresses.
type service struct {
	cfg       *config.VirtualServer
	name      string
	order     int // in the file
	fronts    []ipvs.Service
	less      bool // another service has a part of its addresses
	pool      *checker.Pool
	servers   []*server
	was       []int // places of the servers in the configuration before; nil: there was none
	dirty     bool  // it is in Services.changed
	waits     bool  // it is in Services.waiting: its pool has a deadline
	unordered bool  // its destinations are due for OrderDestinations
	ticked    time.Duration
	paused    bool // its checks rest, see ha_suspend
	up        int  // servers, as last counted
	ordered   int  // servers that an operator has said something of
	taken     int  // of those that are up: servers that an order keeps new clients from
	place     nameOrder
	added     int32 // the generation that brought it; 0: the first one, or one before the last
}

// server is one real_server of a service.
type server struct {
	cfg     *config.RealServer
	port    uint16 // in the table
	added   int32  // the generation that brought it; 0: the first one, or one before the last
	checks  []*check
	changed time.Duration // when it went up or down
	detail  string
	fails   map[int32]string // of several checks: those that fail, by place, and why
	order   *ServerOrder     // of an operator; nil: none
	drained bool             // and so its line is gone
	failed  bool             // since it has these checks
	took    time.Duration    // the last attempt of a check
	misses  uint32           // attempts that have failed
}

// check is one health check. There may be tens of thousands, so that it is kept small.
type check struct {
	m       checker.Check
	cfg     *config.Check
	service *service
	shared  *shared  // nil: this director alone decides
	skipped *skipped // nil: it is made
	first   *check   // of those that ask for the same; nil: it is the only one
	server  int32    // its place in service.servers
	place   int32    // in server.checks
	heap    int32    // among the deadlines; -1: it has none
	edited  int32    // the generation that changed it, while it has not succeeded since; 0: none
	begun   bool
	passed  bool // the last answer was good
	rests   bool // it is paused, see Services.rest
	silent  bool // who was asked last did not answer, which says nothing of the server
	// it begins DOWN: the check before it, with other parameters or in another process, had failed
	down  bool
	noted bool // it is in Services.downs
}

// explain notes what a check has said. Of several checks the first that fails explains its server.
func (r *server) explain(c *check, detail string, up bool) {
	r.detail = detail
	if len(r.checks) == 1 {
		return
	}
	if delete(r.fails, c.place); !up {
		r.fail(c.place, c.cfg.Kind+" "+detail)
	}
	for k := len(r.checks) - 1; k >= 0; k-- {
		if why, fails := r.fails[int32(k)]; fails {
			r.detail = why
		}
	}
}

func (r *server) fail(place int32, why string) {
	if r.fails == nil {
		r.fails = map[int32]string{}
	}
	r.fails[place] = why
}

// id stays the same across generations.
func (c *check) id() ProbeID {
	return checkID(c.service.name, c.service.servers[c.server].name(), int(c.place))
}

// of finds the check with an ID; nil if there is none.
func (s *Services) of(id ProbeID) *check {
	name, rest, _ := strings.Cut(string(id), idServer)
	at, place, _ := strings.Cut(rest, idPlace)
	v := s.named[name]
	addr, err := netip.ParseAddrPort(at)
	k, no := strconv.Atoi(place)
	if v == nil || err != nil || no != nil {
		return nil
	}
	for _, r := range v.servers {
		if r.port == addr.Port() && r.cfg.Addr.V == addr.Addr() && k >= 0 && k < len(r.checks) {
			return r.checks[k]
		}
	}
	return nil
}

func newService(v *config.VirtualServer) *service {
	s := &service{cfg: v, name: ServiceName(v), pool: checker.NewPool()}
	list := make([]server, len(v.RealServers))
	s.servers = make([]*server, len(list))
	for k, r := range v.RealServers {
		list[k] = server{cfg: r, port: wantedDestination(v, r).Port}
		s.servers[k] = &list[k]
	}
	return s
}

// follow takes over what the pool of an earlier configuration knows.
func (s *service) follow(old *service) {
	places := make(map[netip.AddrPort]int, len(old.servers))
	for k, r := range old.servers {
		places[r.at()] = k
	}
	s.pool = old.pool
	for _, r := range s.servers {
		k, known := places[r.at()]
		if known {
			r.drained, r.changed = old.servers[k].drained, old.servers[k].changed
			r.order = old.servers[k].order
			r.failed, r.took, r.misses = old.servers[k].failed, old.servers[k].took, old.servers[k].misses
		} else {
			k = -1
		}
		s.was = append(s.was, k)
	}
}

// configurePool tells the pool of its servers and of what their checks say.
func (s *service) configurePool(now time.Duration) {
	p := checker.PoolConfig{Quorum: s.cfg.Quorum.V, Hysteresis: s.cfg.Hysteresis.V,
		Sorry: s.cfg.SorryServer != nil, SorryInhibit: s.cfg.SorryServer != nil && s.cfg.SorryServer.Inhibit,
		PanicThreshold: s.cfg.PanicThreshold.V, SlowStart: s.cfg.SlowStart.V, Damping: s.cfg.FlapDamping.V}
	for _, r := range s.servers {
		c := checker.ServerConfig{Weight: r.cfg.Weight.V, Inhibit: r.cfg.InhibitOnFailure.V,
			Backup: r.cfg.Backup, Order: r.order.order()}
		if r.drained {
			c.Order.Mode = checker.Maint
		}
		for _, k := range r.checks {
			c.Checks = append(c.Checks, k.opinion())
		}
		p.Servers = append(p.Servers, c)
	}
	was := make([]bool, len(s.was))
	for k, at := range s.was {
		was[k] = at >= 0 && s.pool.Up(at)
	}
	s.pool.Step(now, checker.Configure{PoolConfig: p, Was: s.was})
	for k, at := range s.was {
		if at >= 0 && s.pool.Up(k) != was[k] {
			s.servers[k].changed = now
		}
	}
}

// wanted is what the kernel's table should have of it.
func (s *service) wanted(now time.Duration) ipvs.Table {
	list := make([]ipvs.Destination, 0, len(s.servers)+1)
	maglev := s.cfg.LBAlgo.V == "mh"
	add := func(d ipvs.Destination, weight int) {
		if maglev { // so that a server at weight 0 has the same slots on every director
			d.ReservedWeight = min(max(d.Weight, 1), ipvs.MaxWeight)
		}
		d.Weight = min(weight, ipvs.MaxWeight)
		list = append(list, d)
	}
	for k, r := range s.servers {
		if l := s.pool.Line(now, k); l.In {
			add(wantedDestination(s.cfg, r.cfg), l.Weight)
		}
	}
	if l := s.pool.SorryLine(); l.In {
		add(sorryDestination(s.cfg, 1), l.Weight)
	}
	if maglev {
		ipvs.BalanceMH(list)
	}
	silent := slices.ContainsFunc(list, func(d ipvs.Destination) bool { return d.Weight == 0 })
	var t ipvs.Table
	for _, f := range s.fronts {
		if silent && (f.Scheduler == "sh" || f.Scheduler == "mh") {
			// or clients whose hash is a server of weight 0 are refused (ip_vs_sh.c, ip_vs_mh.c)
			f.Flags |= ipvs.SchedFallback
		}
		t = append(t, ipvs.Entry{Service: f, Destinations: list})
	}
	return t
}

// fronts are the services of the kernel that a virtual_server stands for.
func fronts(v *config.VirtualServer, groups []*config.ServerGroup) []ipvs.Service {
	base := ipvs.Service{
		Scheduler: v.LBAlgo.V, Persistence: time.Duration(v.Persistence.V) * time.Second,
		Netmask: persistenceMask(v), Flags: flags(v),
		Engine: v.PersistenceEngine.V,
	}
	one := func(k ipvs.Key) ipvs.Service {
		s := base
		s.Key = k
		if k.FWMark == 0 && k.Port == 0 && s.Persistence == 0 {
			s.Persistence = anyPortPersistence // the kernel takes a service on every port only with it
		}
		return s
	}
	switch {
	case v.FWMark.Set:
		return []ipvs.Service{one(markKey(uint32(v.FWMark.V), markFamily(v, v.IPFamily.V)))}
	case !v.Group.Set:
		return []ipvs.Service{one(ipvs.Key{Protocol: protocol(v.Protocol.V), Addr: v.Addr.V,
			Port: uint16(v.Port.V)})}
	}
	at := slices.IndexFunc(groups, func(g *config.ServerGroup) bool { return g.Name == v.Group.V })
	if at < 0 {
		return nil
	}
	var out []ipvs.Service
	for _, e := range groups[at].Entries {
		if e.FWMark != 0 {
			out = append(out, one(markKey(uint32(e.FWMark), markFamily(v, e.Family))))
			continue
		}
		for a := e.First; ; a = a.Next() {
			out = append(out, one(ipvs.Key{Protocol: protocol(v.Protocol.V), Addr: a, Port: uint16(e.Port)}))
			if a == e.Last || !a.IsValid() {
				break
			}
		}
	}
	return out
}

// anyPortPersistence is what keepalived uses for a service without a port whose file has no
// persistence_timeout.
const anyPortPersistence = 360 * time.Second

// markFamily: a mark has no address, so that the file or its real servers say which traffic is
// meant.
func markFamily(v *config.VirtualServer, says string) (six bool) {
	switch {
	case says != "":
		return says == "inet6"
	case v.IPFamily.Set:
		return v.IPFamily.V == "inet6"
	}
	return len(v.RealServers) > 0 && v.RealServers[0].Addr.V.Is6()
}

func markKey(mark uint32, six bool) ipvs.Key {
	k := ipvs.Key{FWMark: mark}
	if six {
		k.Addr = netip.IPv6Unspecified()
	}
	return k
}

func flags(v *config.VirtualServer) (f ipvs.Flags) {
	if v.OPS {
		f |= ipvs.OnePacket
	}
	for _, word := range v.SchedFlags {
		switch word {
		case "flag-1", "sh-fallback", "mh-fallback":
			f |= ipvs.SchedFallback
		case "flag-2", "sh-port", "mh-port":
			f |= ipvs.SchedPort
		case "flag-3":
			f |= ipvs.Sched3
		}
	}
	return f
}

// persistenceMask is persistence_granularity, of an IPv6 service a prefix length; not valid: the
// whole address.
func persistenceMask(v *config.VirtualServer) netip.Addr {
	if v.Addr.V.Is6() && v.PersistenceBits > 0 {
		return ipvs.Mask(v.PersistenceBits, true)
	}
	return v.PersistenceGranularity.V
}

func wantedDestination(v *config.VirtualServer, r *config.RealServer) ipvs.Destination {
	kind, tunnel := v.LBKind.V, v.Tunnel
	if r.LBKind.Set {
		kind, tunnel = r.LBKind.V, r.Tunnel
	}
	d := destination(v, r.Addr.V, r.Port.V, kind, tunnel)
	d.Weight, d.UpperThreshold, d.LowerThreshold = r.Weight.V, uint32(r.UThreshold.V), uint32(r.LThreshold.V)
	return d
}

func sorryDestination(v *config.VirtualServer, weight int) ipvs.Destination {
	s := v.SorryServer
	tunnel := s.Tunnel
	if !s.LBKind.Set {
		tunnel = v.Tunnel
	}
	d := destination(v, s.Addr.V, s.Port.V, s.LBKind.V, tunnel)
	d.Weight = weight
	return d
}

func destination(v *config.VirtualServer, addr netip.Addr, port int, kind string,
	t *config.Tunnel) ipvs.Destination {
	d := ipvs.Destination{Addr: addr, Port: uint16(port), Forward: forward(kind)}
	if d.Forward == ipvs.Tunnel && t != nil {
		d.Encap = ipvs.Encap{Type: encapTypes[t.Type], Port: uint16(t.Port), Checksum: checksums[t.Csum]}
	}
	if d.Forward != ipvs.NAT && v.Addr.Set {
		// the packet is not rewritten, so it arrives at the service's port (keepalived corrects it
		// too)
		d.Port = uint16(v.Port.V)
	}
	return d
}

var (
	encapTypes = map[string]ipvs.EncapType{"ipip": ipvs.IPIP, "gue": ipvs.GUE, "gre": ipvs.GRE}
	checksums  = map[string]ipvs.Checksum{"": ipvs.NoChecksum, "nocsum": ipvs.NoChecksum,
		"csum": ipvs.FullChecksum, "remcsum": ipvs.RemoteChecksum}
)

func protocol(s string) ipvs.Protocol {
	switch strings.ToUpper(s) {
	case "UDP":
		return ipvs.UDP
	case "SCTP":
		return ipvs.SCTP
	}
	return ipvs.TCP
}

func forward(s string) ipvs.Forward {
	switch s {
	case "DR":
		return ipvs.Direct
	case "TUN":
		return ipvs.Tunnel
	}
	return ipvs.NAT
}

// ordered is what an operator has said about it, for status.
func (r *server) ordered() string {
	if !r.order.says() {
		return ""
	}
	what, rest, _ := strings.Cut(r.order.String(), ", ")
	if !r.order.Time.IsZero() {
		what += " since " + r.order.Time.UTC().Format("2006-01-02 15:04 UTC")
	}
	if r.drained {
		what = "drained: " + what
	}
	return what + ", " + rest
}

func (r *server) at() netip.AddrPort { return netip.AddrPortFrom(r.cfg.Addr.V, r.port) }

func (r *server) name() string { return r.at().String() }

// ServiceName is what logs and status call a virtual_server: "tcp 192.168.2.240:80", "fwmark 7",
// "group web tcp".
func ServiceName(v *config.VirtualServer) string {
	switch {
	case v.FWMark.Set && v.IPFamily.Set: // the same mark may stand for both families
		return fmt.Sprintf("fwmark %d %s", v.FWMark.V, v.IPFamily.V)
	case v.Group.Set:
		return "group " + shellescape.Quote(v.Group.V) + " " + protocol(v.Protocol.V).String()
	}
	return keyName(ipvs.Key{FWMark: uint32(v.FWMark.V), Protocol: protocol(v.Protocol.V), Addr: v.Addr.V,
		Port: uint16(v.Port.V)})
}

// callNames are all that a service may be called: "tcp 192.0.2.80:443" and "192.0.2.80:443" (of
// both protocols), "group web tcp", "web tcp" and "web", "fwmark 7", "7" and "fwmark-7".
func callNames(service string) []string {
	kind, plain, _ := strings.Cut(service, " ")
	short, _, _ := strings.Cut(plain, " ")
	if kind == "fwmark" {
		short = "fwmark-" + short
	}
	return []string{service, plain, short}
}

// allNames are what status calls a service and, if that is another name, each address or mark that
// it has: "group web tcp", "tcp 192.0.2.80:443", "fwm 7".
func allNames(name string, fronts []ipvs.Service) []string {
	list := []string{name}
	for _, f := range fronts {
		protocol, address, _ := f.Listing()
		if at := frontName(protocol, address); at != name {
			list = append(list, at)
		}
	}
	return list
}

func frontName(protocol, address string) string { return strings.ToLower(protocol) + " " + address }

// About reports whether an entry is about an instance, a service by any of its names, or a real
// server by its address, with or without its port.
func (e Entry) About(name string) bool {
	if slices.Contains(callNames(e.Instance), name) {
		return true
	}
	m := newMatcher(name)
	return m.addr.IsValid() && slices.ContainsFunc(strings.Fields(e.Detail), func(word string) bool {
		word = strings.Trim(word, ":,;()")
		a, err := netip.ParseAddrPort(word)
		return word == name || err == nil && m.port == 0 && a.Addr() == m.addr
	})
}

// keyName is the same of a service in the kernel.
func keyName(k ipvs.Key) string {
	if k.FWMark != 0 {
		return fmt.Sprintf("fwmark %d", k.FWMark)
	}
	return k.Protocol.String() + " " + netip.AddrPortFrom(k.Addr, k.Port).String()
}

// CheckID is the ID of the probes of a real server's k-th check.
func CheckID(v *config.VirtualServer, r *config.RealServer, k int) ProbeID {
	d := wantedDestination(v, r)
	return checkID(ServiceName(v), netip.AddrPortFrom(d.Addr, d.Port).String(), k)
}

func checkID(service, server string, k int) ProbeID {
	return ProbeID(service + idServer + server + idPlace + strconv.Itoa(k))
}

// What is in an ID before the server and before the place of its check.
const (
	idServer = " > "
	idPlace  = " #"
)
