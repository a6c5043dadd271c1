package balancer

import (
	"cmp"
	"fmt"
	"iter"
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

// service is one virtual_server.
type service struct {
	cfg       *config.VirtualServer
	name      string
	frontends []ipvs.Service // more than one with a virtual_server_group
	pool      *checker.Pool
	servers   []server
	sorry     doubt
	checks    []check       // of all servers
	steppedAt time.Duration // the pool's last step
	index     int32         // in the file
	addedIn   int32         // the generation that added it; 0 if it was there at startup

	// Server counts as of the pool's last step, so a status need not visit every server.
	up         int32
	overridden int32
	takenOut   int32 // up, but an override keeps new clients away

	shadowed  bool // an earlier virtual_server has some of its addresses
	suspended bool // ha_suspend, and the VIP is elsewhere
	left      bool // keepalived maintains it; see joined
	checksAll bool // see checks.coverReach
	changed   bool // listed in pools.changed
	timed     bool // listed in pools.timed
	doubted   bool // listed in doubts.services
	unordered bool // due for an OrderDestinations
}

// server is one real_server of a service.
type server struct {
	doubt
	cfg       *config.RealServer
	checks    []check            // a part of service.checks
	detail    string             // explains its state
	failures  map[int32]string   // with several checks: why each failing one fails, by index
	override  *event.ServerOrder // nil: none
	lowered   *int               // its weight, if that was lowered in the kernel
	reclaimed uint32             // see lowered.reclaim
	changedAt time.Duration      // when it went up or down
	took      time.Duration      // the last probe
	checkedAt time.Duration      // when it ended
	misses    uint32             // failed probes
	addedIn   int32              // as service.addedIn
	port      uint16             // in the IPVS table
	drained   bool               // its drain has ended and it has left the table
	unsure    bool               // it starts as down, but keepalived may have notified that it is up
	hasFailed bool               // since its checks last changed
}

// doubt is the state of one real or sorry server; see doubt.go.
type doubt struct {
	inTable   bool // as of the last doubts.update
	inDoubt   bool
	doubtEnds time.Duration
}

// check is one health check. There may be tens of thousands, so it is kept small.
type check struct {
	m           checker.Check
	cfg         *config.Check // may lack the address; see complete
	service     *service
	shared      *sharedCheck // nil: this director decides alone
	skipped     *skip        // nil: the probe can be run
	leader      *check       // of its twins; nil: it has none
	serverIndex int32        // in service.servers
	index       int32        // in server.checks
	timer       int32        // index in checks.timers; -1: not waiting
	editedIn    int32        // the generation that changed it, until it succeeds; else 0
	started     bool
	passed      bool // the last probe succeeded
	paused      bool
	silent      bool // the last probe got no reply, which says nothing about the server
	startedDown bool // it had failed with its previous parameters, or in the previous worker
	listedDown  bool // in checks.down
}

func newService(cfg *config.VirtualServer) *service {
	n := 0
	for _, r := range cfg.RealServers {
		n += len(r.Checks)
	}
	v := &service{cfg: cfg, name: vserver.ServiceName(cfg), pool: checker.NewPool(),
		servers: make([]server, len(cfg.RealServers)), checks: make([]check, 0, n)}
	for k, r := range cfg.RealServers {
		first := len(v.checks)
		for i, c := range r.Checks {
			v.checks = append(v.checks, check{cfg: c, service: v, serverIndex: int32(k), index: int32(i), timer: -1})
		}
		v.servers[k] = server{cfg: r, port: vserver.Endpoint(cfg, r).Port(), checks: v.checks[first:]}
	}
	return v
}

// each iterates over pointers to the elements of a slice.
func each[T any](list []T) iter.Seq2[int, *T] {
	return func(yield func(int, *T) bool) {
		for k := range list {
			if !yield(k, &list[k]) {
				return
			}
		}
	}
}

// checksOf iterates over the checks of some services.
func checksOf(services ...*service) iter.Seq[*check] {
	return func(yield func(*check) bool) {
		for _, v := range services {
			for k := range v.checks {
				if !yield(&v.checks[k]) {
					return
				}
			}
		}
	}
}

func fileOrder(a, b *service) int { return cmp.Compare(a.index, b.index) }

// appendEntries appends the service's desired entries to t.
func (v *service) appendEntries(t ipvs.Table, now time.Duration, vips *localVIPs) ipvs.Table {
	list := make([]ipvs.Destination, 0, len(v.servers))
	maglev := v.cfg.LBAlgo.V == "mh"
	add := func(d ipvs.Destination, weight int) {
		if maglev { // so a server at weight 0 has the same slots on every director
			d.ReservedWeight = min(max(d.Weight, 1), ipvs.MaxWeight)
		}
		d.Weight = min(weight, ipvs.MaxWeight)
		list = append(list, d)
	}
	sorry := v.pool.SorryLine()
	for k, r := range each(v.servers) {
		l := v.pool.Line(now, k)
		if sorry.In && l.In && r.is(vserver.SorryDestination(v.cfg)) { // the table has one entry for both
			l.In, sorry.In = sorry.Weight == 0, sorry.Weight > 0
		}
		if l.In {
			add(vserver.Destination(v.cfg, r.cfg), l.Weight)
		}
	}
	if sorry.In {
		add(vserver.SorryDestination(v.cfg), sorry.Weight)
	}
	if maglev {
		ipvs.BalanceMH(list)
	}
	for _, f := range v.frontends {
		if v.cfg.OwnerOnly && f.FWMark == 0 && !vips.present[f.Addr] {
			continue
		}
		t = append(t, ipvs.Entry{Service: f, Destinations: list})
	}
	return t
}

// addFallback keeps the kernel from refusing the clients that hash to a server of weight 0 (ip_vs_sh.c, ip_vs_mh.c).
func addFallback(e *ipvs.Entry) {
	canFallBack := e.Service.Scheduler == "sh" || e.Service.Scheduler == "mh"
	if canFallBack && slices.ContainsFunc(e.Destinations, func(d ipvs.Destination) bool { return d.Weight == 0 }) {
		e.Service.Flags |= ipvs.SchedFallback
	}
}

// isTakenOut reports whether an override or a lowered weight keeps new clients away.
func (r *server) isTakenOut() bool {
	return r.override.TakesOut() || r.lowered != nil && *r.lowered == 0
}

// is reports whether a destination of the server's service is the server. Without NAT, the table has the port of the
// service instead of the server's.
func (r *server) is(d ipvs.Destination) bool {
	return d.Addr == r.cfg.Addr.V && (d.Port == r.port || d.Forward != ipvs.NAT)
}

func (r *server) endpoint() netip.AddrPort { return netip.AddrPortFrom(r.cfg.Addr.V, r.port) }

func (r *server) name() string { return r.endpoint().String() }

// explain records a check's result. With several checks, the first that fails explains the server.
func (r *server) explain(c *check, detail string, up bool) {
	r.detail = detail
	if len(r.checks) == 1 {
		return
	}
	if delete(r.failures, c.index); !up {
		r.setFailure(c.index, c.cfg.Kind+" "+detail)
	}
	for k := range r.checks {
		if why, fails := r.failures[int32(k)]; fails {
			r.detail = why
			return
		}
	}
}

func (r *server) setFailure(check int32, why string) {
	if r.failures == nil {
		r.failures = map[int32]string{}
	}
	r.failures[check] = why
}

func (c *check) server() *server { return &c.service.servers[c.serverIndex] }

// complete returns the check's settings with its address, which cfg lacks if real servers share it.
func (c *check) complete() *config.Check { return c.cfg.For(c.server().cfg.Addr.V) }

func (c *check) target() netip.AddrPort { return c.complete().Target() }

func (c *check) sameAs(o *check) bool { return c.complete().SameAs(o.complete()) }

// opinion is the verdict that counts: the cluster's if the check is shared, else this director's.
func (c *check) opinion() checker.Opinion {
	if c.shared != nil {
		return c.shared.verdict
	}
	return c.m.Opinion()
}

// provenUp reports whether the check is up because of a result, and not only as its initial state.
func (c *check) provenUp() bool {
	return c.opinion().Up && (c.startedDown || c.m.Ran() || c.shared != nil && len(c.shared.panel.Reports()) > 0)
}

// hasPassed reports whether the last result was good, here or on a director that shares the check.
func (c *check) hasPassed() bool {
	if c.shared != nil && slices.ContainsFunc(c.shared.panel.Reports(), func(r checker.Report) bool { return r.Up }) {
		return true
	}
	return c.passed || c.cfg.Told() && c.m.Ran() && c.m.Up()
}

// label names a check and its target: "TCP_CHECK to 192.168.2.11:80".
func (c *check) label() string {
	if !c.cfg.Asks() {
		return c.cfg.Kind
	}
	return c.cfg.Kind + " to " + c.target().String()
}

// entry returns a journal entry about a result of the check.
func (c *check) entry(kind event.EventKind, detail string) event.Entry {
	label := c.label()
	if c.cfg.Asks() { // the label ends in an address
		label += ":"
	}
	return event.Entry{Instance: c.service.name, Event: kind, Facts: event.Facts{Name: c.server().name()},
		Detail: fmt.Sprintf("%s: %s %s", c.server().name(), label, detail)}
}

// A ProbeID is SERVICE > SERVER #INDEX, and stays the same across generations.
const (
	serverSeparator = " > "
	indexSeparator  = " #"
)

// CheckID returns the ProbeID of a real server's k-th check.
func CheckID(v *config.VirtualServer, r *config.RealServer, k int) event.ProbeID {
	return probeID(vserver.ServiceName(v), vserver.Endpoint(v, r), k)
}

// id is built for each probe, because storing it would make a check half as large again.
func (c *check) id() event.ProbeID {
	return probeID(c.service.name, c.server().endpoint(), int(c.index))
}

func probeID(service string, server netip.AddrPort, k int) event.ProbeID {
	b := append(append(make([]byte, 0, 128), service...), serverSeparator...)
	b = append(server.AppendTo(b), indexSeparator...)
	return event.ProbeID(strconv.AppendInt(b, int64(k), 10))
}

// findCheck returns the check with an ID, or nil. Without NAT, real servers that differ only in their
// port have the same endpoint and so the same IDs. A check whose probe is running is then preferred.
func findCheck(byName map[string]*service, id event.ProbeID) (first *check) {
	name, rest, _ := strings.Cut(string(id), serverSeparator)
	endpoint, index, _ := strings.Cut(rest, indexSeparator)
	v := byName[name]
	at, addrErr := netip.ParseAddrPort(endpoint)
	k, indexErr := strconv.Atoi(index)
	if v == nil || addrErr != nil || indexErr != nil || k < 0 {
		return nil
	}
	for _, r := range each(v.servers) {
		if r.port != at.Port() || r.cfg.Addr.V != at.Addr() || k >= len(r.checks) {
			continue
		}
		c := &r.checks[k]
		if c.timer < 0 && !c.paused && !c.cfg.Told() {
			return c
		}
		first = cmp.Or(first, c)
	}
	return first
}

// claimFrontends gives the service those of its addresses that are not taken: if two blocks have the
// same address, the first wins. It reports whether the frontends changed.
func (v *service) claimFrontends(groups []*config.ServerGroup, taken map[ipvs.Key]bool) bool {
	list := v.frontends
	if list == nil || v.shadowed || v.cfg.Group.Set {
		list, v.shadowed = vserver.Frontends(v.cfg, groups), false
	}
	isTaken := func(f ipvs.Service) bool {
		was := taken[f.Key]
		taken[f.Key] = true
		return was
	}
	if at := slices.IndexFunc(list, isTaken); at >= 0 {
		v.shadowed = true
		list = append(slices.Clone(list[:at]), slices.DeleteFunc(slices.Clone(list[at+1:]), isTaken)...)
	}
	if slices.Equal(list, v.frontends) {
		return false
	}
	v.frontends = list
	return true
}
