package invariant

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
)

// S5: whenever a checker worker is idle, the IPVS table matches its configuration and probe results.
// A virtual server has exactly the real servers whose checks are all up, with their weights. A failed
// server is removed or, with inhibit_on_failure, has weight 0. Below its quorum, a virtual server has
// only its sorry server, if it has one. Once the world has been undisturbed for as long as a check
// needs, the table also matches which real servers really answer.
//
// The verdicts are computed here independently of the code under test, by keepalived's rules: the
// first probe decides at once, and later failures count after the configured retries. Unlike there, a server
// that is added to a running service may stay out of the table until its checks have passed.

// Services tracks the verdicts that one checker worker must reach.
type Services struct {
	checker *Checker
	host    *Host
	page    func(node.ServiceQuery) node.ServicePage

	conf     *config.Config
	checks   map[node.ProbeID]*checkState
	byServer map[*config.RealServer][]*checkState
	names    map[*config.VirtualServer]string
	lost     map[*config.VirtualServer]bool // below its service quorum
	down     []node.ProbeID                 // failed checks inherited from the previous worker
	left     []ipvs.Key                     // services inherited from the previous worker
	members  node.Members
	failed   bool   // the kernel has refused an operation
	reported string // the last violation logged
}

type checkState struct {
	service  *config.VirtualServer
	check    *config.Check
	up       bool
	ran      bool
	probing  bool
	untried  bool // its server was added, has not passed, and has not been in the table
	failures int

	shared uint64                // the check's ID among the directors
	peers  map[string]peerResult // by director
	failed bool                  // the last probe failed
}

// WatchServices starts to check a director's new checker worker. page reads the worker's status.
func (j *Checker) WatchServices(h *Host, page func(node.ServiceQuery) node.ServicePage) *Services {
	h.services = &Services{checker: j, host: h, page: page}
	return h.services
}

// Close must be called when the worker ends.
func (o *Services) Close() { o.host.services = nil }

// Saw must be called with each event before the worker gets it.
func (o *Services) Saw(now time.Duration, ev node.Event) {
	switch ev := ev.(type) {
	case node.Members:
		o.members = ev
	case node.Published:
		o.heard(now, ev)
	case node.RecoveredServices:
		o.down, o.left = ev.Down, ev.Keys
	case node.Configure:
		o.configured(ev.Config)
	case node.ProbeResult:
		if p := o.checks[ev.ID]; p != nil && p.probing {
			if p.probing = false; ev.Silent {
				p.failures = 0
				return
			}
			p.untried = p.untried && !ev.OK
			if p.failed = !ev.OK; !o.shared() {
				p.answered(ev.OK)
				o.count(p.service)
			}
		}
	case node.Shutdown:
		o.conf = nil // the worker removes its services
	case node.TableFailed:
		o.failed = true
	case node.TableRead:
		o.failed = false
	}
}

// Probing records that a probe has started, so its result counts.
func (o *Services) Probing(id node.ProbeID) {
	if p := o.checks[id]; p != nil {
		p.probing = true
	}
}

func (p *checkState) answered(ok bool) {
	retries := p.check.Retry.V
	if !p.ran {
		retries = 0
	}
	p.ran = true
	if ok {
		p.up, p.failures = true, 0
		return
	}
	if p.failures++; p.failures > retries {
		p.up, p.failures = false, 0
	}
}

func (o *Services) configured(c *config.Config) {
	old, lost, alive := o.checks, o.lostNames(), o.alive()
	o.conf, o.checks, o.lost = c, map[node.ProbeID]*checkState{}, map[*config.VirtualServer]bool{}
	o.byServer, o.names = map[*config.RealServer][]*checkState{}, map[*config.VirtualServer]string{}
	for _, v := range c.VirtualServers {
		was, known := lost[fmt.Sprint(v, v.Protocol.V)]
		waits := false
		for _, r := range v.RealServers {
			_, existed := alive[node.CheckID(v, r, 0)]
			for k, cc := range r.Checks {
				id := node.CheckID(v, r, k)
				untried := known && !existed || old[id] != nil && old[id].untried
				waits = waits || untried
				if p := old[id]; p != nil && p.check.SameAs(cc) {
					p.check, p.service = cc, v
					o.checks[id] = p
					continue
				}
				// An edited check starts over. Its verdict is no better than its predecessor's, unless the
				// server was in service.
				up := !cc.Alpha.V && !slices.Contains(o.down, id) && (old[id] == nil || old[id].up)
				in := alive[node.CheckID(v, r, 0)] || o.leftAlive(c, v, r)
				o.checks[id] = &checkState{service: v, check: cc, up: up || in, ran: in, untried: untried}
			}
		}
		o.index(v)
		if live, _ := liveWeight(v, o.up); !known {
			was = live < v.Quorum.V
		}
		o.lost[v] = was
		if !waits { // otherwise admit does
			o.count(v)
		}
	}
	for _, v := range c.VirtualServers {
		o.index(v) // again, because a later block may have replaced a check with the same ID
	}
	o.down, o.left = nil, nil
	if c.Global.SharedChecks.V > 0 {
		for id, p := range o.checks {
			p.shared = node.SharedID(id, p.check)
		}
	}
}

// index caches a service's name and checks, which are needed after every event.
func (o *Services) index(v *config.VirtualServer) {
	o.names[v] = node.ServiceName(v)
	for _, r := range v.RealServers {
		list := make([]*checkState, len(r.Checks))
		for k := range list {
			list[k] = o.checks[node.CheckID(v, r, k)]
		}
		o.byServer[r] = list
	}
}

// alive reports which real servers have passed all their checks, by the ID of their first check.
func (o *Services) alive() map[node.ProbeID]bool {
	m := map[node.ProbeID]bool{}
	if o.conf == nil {
		return m
	}
	for _, v := range o.conf.VirtualServers {
		for _, r := range v.RealServers {
			in := true
			for k := range r.Checks {
				p := o.checks[node.CheckID(v, r, k)]
				in = in && p != nil && p.ran && p.up
			}
			m[node.CheckID(v, r, 0)] = in
		}
	}
	return m
}

// leftAlive reports whether a real server was in service when the previous worker ended.
func (o *Services) leftAlive(c *config.Config, v *config.VirtualServer, r *config.RealServer) bool {
	for _, k := range keysOf(c, v) {
		if !slices.Contains(o.left, k) {
			return false
		}
	}
	for k := range r.Checks {
		if slices.Contains(o.down, node.CheckID(v, r, k)) {
			return false
		}
	}
	return true
}

// lostNames carries the service quorums over a configuration change.
func (o *Services) lostNames() map[string]bool {
	m := map[string]bool{}
	for v, lost := range o.lost {
		m[fmt.Sprint(v, v.Protocol.V)] = lost
	}
	return m
}

// liveWeight returns the total weight of the servers that are up, and whether all are.
func liveWeight(v *config.VirtualServer, up func(*config.RealServer) bool) (sum int, all bool) {
	all = true
	for _, r := range v.RealServers {
		if up(r) {
			sum += r.Weight.V
		} else {
			all = false
		}
	}
	return sum, all
}

// count updates a service's quorum from the verdicts.
func (o *Services) count(v *config.VirtualServer) {
	sum, all := liveWeight(v, o.up)
	if o.lost[v] {
		o.lost[v] = sum < v.Quorum.V+v.Hysteresis.V && !(all && sum >= v.Quorum.V)
	} else {
		o.lost[v] = sum < v.Quorum.V-v.Hysteresis.V
	}
	o.lost[v] = o.lost[v] || sum == 0
}

// up is the verdict on a real server.
func (o *Services) up(r *config.RealServer) bool {
	return !slices.ContainsFunc(o.byServer[r], func(p *checkState) bool { return !p.up || p.untried })
}

// admit ends the wait of the added servers that are in the table, or have failed.
func (o *Services) admit(table ipvs.Table) {
	for _, v := range o.conf.VirtualServers {
		for _, r := range v.RealServers {
			checks := o.byServer[r]
			if !slices.ContainsFunc(checks, func(p *checkState) bool { return p.untried }) {
				continue
			}
			serves := func(d ipvs.Destination) bool {
				isIt := d.Addr == r.Addr.V && (d.Forward != ipvs.NAT || int(d.Port) == r.Port.V)
				return isIt && (d.Weight > 0 || !r.InhibitOnFailure.V)
			}
			over := slices.ContainsFunc(checks, func(p *checkState) bool { return !p.up })
			for _, key := range keysOf(o.conf, v) {
				e, _ := table.Get(key)
				over = over || slices.ContainsFunc(e.Destinations, serves)
			}
			for _, p := range checks {
				p.untried = p.untried && !over
			}
		}
		o.count(v)
	}
}

// keysOf returns the IPVS keys of a virtual server.
func keysOf(c *config.Config, v *config.VirtualServer) (keys []ipvs.Key) {
	p := ipvs.TCP
	switch strings.ToUpper(v.Protocol.V) {
	case "UDP":
		p = ipvs.UDP
	case "SCTP":
		p = ipvs.SCTP
	}
	mark := func(n int64, family string) ipvs.Key {
		k := ipvs.Key{FWMark: uint32(n)}
		if family == "inet6" || family == "" && len(v.RealServers) > 0 && v.RealServers[0].Addr.V.Is6() {
			k.Addr = netip.IPv6Unspecified()
		}
		return k
	}
	switch {
	case v.FWMark.Set:
		return []ipvs.Key{mark(int64(v.FWMark.V), v.IPFamily.V)}
	case !v.Group.Set:
		return []ipvs.Key{{Protocol: p, Addr: v.Addr.V, Port: uint16(v.Port.V)}}
	}
	for _, g := range c.ServerGroups {
		for _, e := range g.Entries {
			switch {
			case g.Name != v.Group.V:
			case e.FWMark != 0:
				keys = append(keys, mark(e.FWMark, e.Family))
			default:
				for a := e.First; a.Compare(e.Last) <= 0; a = a.Next() {
					keys = append(keys, ipvs.Key{Protocol: p, Addr: a, Port: uint16(e.Port)})
				}
			}
		}
	}
	return keys
}

// verdicts is the expected state that a table is compared with.
type verdicts struct {
	up   func(*config.RealServer) bool
	lost func(*config.VirtualServer) (lost, known bool)
	here func(netip.Addr) bool // the director has the address
}

// differs describes how a table deviates from a configuration, or returns "".
func differs(c *config.Config, table ipvs.Table, is verdicts) string {
	known := map[ipvs.Key]bool{}
	for _, v := range c.VirtualServers {
		lost, sure := is.lost(v)
		for _, key := range keysOf(c, v) {
			if known[key] {
				continue // the first of two blocks with this key counts
			}
			known[key] = true
			e, ok := table.Get(key)
			if v.OwnerOnly && key.FWMark == 0 && !is.here(key.Addr) {
				if ok {
					return fmt.Sprintf("contains service %s, whose address is not on this director", key)
				}
				continue
			}
			if !ok {
				return fmt.Sprintf("is missing service %s", key)
			}
			if v.SorryServer == nil || sure {
				if wrong := wrongServers(v, e, is, lost && v.SorryServer != nil); wrong != "" {
					return wrong
				}
			}
		}
	}
	for _, e := range table {
		if !known[e.Service.Key] {
			return fmt.Sprintf("contains service %s, which is not configured", e.Service.Key)
		}
	}
	return ""
}

// wrongServers compares the real servers of one service. With sorry, only the sorry server may be
// in service.
func wrongServers(v *config.VirtualServer, e ipvs.Entry, is verdicts, sorry bool) string {
	configured := make([]netip.AddrPort, 0, 8)
	compare := func(at netip.AddrPort, up, inhibit bool, weight int) string {
		if !up {
			weight = 0
		}
		i := slices.IndexFunc(e.Destinations, func(d ipvs.Destination) bool { return d.AddrPort() == at })
		there := i >= 0
		configured = append(configured, at)
		switch {
		case up && !there:
			return fmt.Sprintf("is missing real server %v (service %s), although the server is up",
				at, e.Service.Key)
		case !up && !inhibit && there:
			return fmt.Sprintf("contains real server %v (service %s), although the server is down",
				at, e.Service.Key)
		case there && e.Destinations[i].Weight != weight:
			return fmt.Sprintf("contains real server %v (service %s) with weight %d, expected %d",
				at, e.Service.Key, e.Destinations[i].Weight,
				weight)
		}
		return ""
	}
	port := func(kind string, own int) uint16 {
		if kind == "NAT" {
			return uint16(own)
		}
		return e.Service.Port // only NAT changes the port
	}
	for _, r := range v.RealServers {
		if wrong := compare(netip.AddrPortFrom(r.Addr.V, port(r.LBKind.V, r.Port.V)), is.up(r) && !sorry,
			r.InhibitOnFailure.V, r.Weight.V); wrong != "" {
			return wrong
		}
	}
	if s := v.SorryServer; s != nil {
		if wrong := compare(netip.AddrPortFrom(s.Addr.V, port(s.LBKind.V, s.Port.V)), sorry, s.Inhibit,
			1); wrong != "" {
			return wrong
		}
	}
	for _, d := range e.Destinations {
		if !slices.Contains(configured, d.AddrPort()) {
			return fmt.Sprintf("contains real server %v (service %s), which is not configured",
				d.AddrPort(), e.Service.Key)
		}
	}
	return ""
}

// Idle checks the table after the worker has run out of actions.
func (o *Services) Idle() {
	h := o.host
	table, ok := h.IPVSTable()
	if o.conf == nil || o.failed || !ok {
		return
	}
	o.admit(table)
	if o.shared() {
		if wrong := o.adopt(h.Mono()); wrong != "" {
			o.checker.violate(balanced, "%s %s", h.Name(), wrong)
		}
	}
	wrong := differs(o.conf, table,
		verdicts{o.up, func(v *config.VirtualServer) (bool, bool) { return o.lost[v], true }, h.Local})
	if wrong != o.reported && wrong != "" {
		o.checker.violate(balanced, "the IPVS table on %s %s", h.Name(), wrong)
	}
	o.reported = wrong
}

// checkServices adds nothing in a world without virtual servers.
func (j *Checker) checkServices(r *Report) {
	some, ok := false, true
	for _, h := range j.hosts {
		table, used := h.IPVSTable()
		if h.services == nil || !h.Active() || h.services.conf == nil || !used {
			continue
		}
		some = true
		if wrong := j.compareWithServers(h, table); wrong != "" {
			ok = false
			r.add(fmt.Sprintf("S5 VIOLATED: the IPVS table on %s %s", h.Name(), wrong), false)
		}
	}
	if j.violations[balanced] > 0 || some && ok {
		j.tally(r, balanced, "services")
	}
}

// compareWithServers compares a director's table with the real servers that really answer it, if
// the checks have had time to notice the last change.
func (j *Checker) compareWithServers(h *Host, table ipvs.Table) string {
	c := h.services.conf
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				wait := CheckTime(k)
				if h.services.shared() {
					wait += sharedTime(k)
				}
				if j.world.Now()-j.world.Disturbed() < wait {
					return ""
				}
			}
		}
	}
	unknown := false
	answers := func(r *config.RealServer) bool {
		for _, k := range r.Checks {
			good, known := j.passes(h, k)
			if h.services.shared() {
				good, known = j.passesShared(h, k, c.Global.SharedChecks.V)
			}
			unknown = unknown || !known
			if !good {
				return false
			}
		}
		return true
	}
	wrong := differs(c, table, verdicts{answers, func(v *config.VirtualServer) (lost, known bool) {
		sum, all := liveWeight(v, answers)
		lost = sum == 0 || sum < v.Quorum.V-v.Hysteresis.V
		// Within the hysteresis, the result depends on the history.
		return lost, lost || all || sum >= v.Quorum.V+v.Hysteresis.V
	}, h.Local})
	if unknown {
		return ""
	}
	return wrong
}

// CheckTime is the longest time that a check needs to notice a change: a round that has just
// started, a failing round, and a second for the network.
func CheckTime(c *config.Check) time.Duration {
	round := time.Duration(c.Retry.V+1) * (c.ConnectTimeout.V + c.DelayBeforeRetry.V)
	return max(c.DelayLoop.V, c.Warmup.V) + c.DelayLoop.V + 2*round + c.ConnectTimeout.V + time.Second
}
