package balancer

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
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
	fails   map[int32]string   // of several checks: those that fail, by place, and why
	order   *event.ServerOrder // of an operator; nil: none
	drained bool               // and so its line is gone
	failed  bool               // since it has these checks
	took    time.Duration      // the last attempt of a check
	misses  uint32             // attempts that have failed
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
func (c *check) id() event.ProbeID {
	return checkID(c.service.name, c.service.servers[c.server].name(), int(c.place))
}

// of finds the check with an ID; nil if there is none.
func (s *Services) of(id event.ProbeID) *check {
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
	s := &service{cfg: v, name: vserver.ServiceName(v), pool: checker.NewPool()}
	list := make([]server, len(v.RealServers))
	s.servers = make([]*server, len(list))
	for k, r := range v.RealServers {
		list[k] = server{cfg: r, port: vserver.Destination(v, r).Port}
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
			Backup: r.cfg.Backup, Order: r.order.PoolOrder()}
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
			add(vserver.Destination(s.cfg, r.cfg), l.Weight)
		}
	}
	if l := s.pool.SorryLine(); l.In {
		add(vserver.SorryDestination(s.cfg, 1), l.Weight)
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

// ordered is what an operator has said about it, for status.
func (r *server) ordered() string {
	if !r.order.Active() {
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

// CheckID is the ID of the probes of a real server's k-th check.
func CheckID(v *config.VirtualServer, r *config.RealServer, k int) event.ProbeID {
	d := vserver.Destination(v, r)
	return checkID(vserver.ServiceName(v), netip.AddrPortFrom(d.Addr, d.Port).String(), k)
}

func checkID(service, server string, k int) event.ProbeID {
	return event.ProbeID(service + idServer + server + idPlace + strconv.Itoa(k))
}

// What is in an ID before the server and before the place of its check.
const (
	idServer = " > "
	idPlace  = " #"
)
