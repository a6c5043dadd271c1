package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/sim/wire"
)

// S5, services: whenever a checker worker rests, its kernel's table is what its configuration and
// the answers of its probes ask for: a virtual server has just those real servers, with their
// weights, of which no check is down; one that is down is gone, or with inhibit_on_failure has
// weight 0. Below its quorum a virtual server with a sorry server has that one instead. And once
// nothing has been done to the world for as long as a check needs, that agrees with which real
// servers really answer.
//
// The verdicts are drawn here a second time, independently of the machines that are judged
// (keepalived's rules: the first attempt decides at once, later ones after retry more).

// oracle is what the answers so far say about each check of one worker.
type oracle struct {
	conf     *config.Config
	opinions map[node.ProbeID]*opinion
	lost     map[*config.VirtualServer]bool // has no quorum
	down     []node.ProbeID                 // left by the worker before this one
	left     []ipvs.Key                     // the same: what it had in the kernel
	members  node.Members
	failed   bool   // the kernel has refused an operation
	said     string // the violation that was written last
}

type opinion struct {
	service  *config.VirtualServer
	check    *config.Check
	up       bool
	ran      bool
	probing  bool
	failures int

	shared uint64             // what the directors call it
	said   map[string]hearsay // by director
	failed bool               // the last answer was no
}

// saw takes note of an event before the machine gets it.
func (o *oracle) saw(now time.Duration, ev node.Event) {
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
		if p := o.opinions[ev.ID]; p != nil && p.probing {
			p.probing, p.failed = false, !ev.OK
			if !o.together() {
				p.answered(ev.OK)
				o.count(p.service)
			}
		}
	case node.Shutdown:
		o.conf = nil // it takes everything away
	case node.TableFailed:
		o.failed = true
	case node.TableRead:
		o.failed = false
	}
}

// asked: a probe is under way, and its answer will count.
func (o *oracle) asked(id node.ProbeID) {
	if p := o.opinions[id]; p != nil {
		p.probing = true
	}
}

func (p *opinion) answered(ok bool) {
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

func (o *oracle) configured(c *config.Config) {
	old, lost, alive := o.opinions, o.lostNames(), o.alive()
	o.conf, o.opinions, o.lost = c, map[node.ProbeID]*opinion{}, map[*config.VirtualServer]bool{}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for k, cc := range r.Checks {
				id := node.CheckID(v, r, k)
				if p := old[id]; p != nil && p.check.SameAs(cc) {
					p.check, p.service = cc, v
					o.opinions[id] = p
					continue
				}
				// An edited check starts anew, but with no better verdict than the one before it,
				// and no worse one of a server that was in service.
				up := !cc.Alpha.V && !slices.Contains(o.down, id) && (old[id] == nil || old[id].up)
				in := alive[node.CheckID(v, r, 0)] || o.leftAlive(c, v, r)
				o.opinions[id] = &opinion{service: v, check: cc, up: up || in, ran: in}
			}
		}
		was, known := lost[fmt.Sprint(v, v.Protocol.V)]
		if live, _ := o.live(v); !known {
			was = live < v.Quorum.V
		}
		o.lost[v] = was
		o.count(v)
	}
	o.down, o.left = nil, nil
	if c.Global.SharedChecks.V > 0 {
		for id, p := range o.opinions {
			p.shared = node.SharedID(id, p.check)
		}
	}
}

// alive are the real servers, by their first check, that have answered all their checks.
func (o *oracle) alive() map[node.ProbeID]bool {
	m := map[node.ProbeID]bool{}
	if o.conf == nil {
		return m
	}
	for _, v := range o.conf.VirtualServers {
		for _, r := range v.RealServers {
			in := true
			for k := range r.Checks {
				p := o.opinions[node.CheckID(v, r, k)]
				in = in && p != nil && p.ran && p.up
			}
			m[node.CheckID(v, r, 0)] = in
		}
	}
	return m
}

// leftAlive reports whether a real server was in service when the worker before this one ended.
func (o *oracle) leftAlive(c *config.Config, v *config.VirtualServer, r *config.RealServer) bool {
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

// lostNames keeps the quorums across a change of the configuration.
func (o *oracle) lostNames() map[string]bool {
	m := map[string]bool{}
	for v, lost := range o.lost {
		m[fmt.Sprint(v, v.Protocol.V)] = lost
	}
	return m
}

// live is the weight of the servers that are up, and whether all are.
func (o *oracle) live(v *config.VirtualServer) (sum int, all bool) {
	all = true
	for _, r := range v.RealServers {
		if o.up(v, r) {
			sum += r.Weight.V
		} else {
			all = false
		}
	}
	return sum, all
}

// count draws the quorum from the verdicts.
func (o *oracle) count(v *config.VirtualServer) {
	sum, all := o.live(v)
	if o.lost[v] {
		o.lost[v] = sum < v.Quorum.V+v.Hysteresis.V && !(all && sum >= v.Quorum.V)
	} else {
		o.lost[v] = sum < v.Quorum.V-v.Hysteresis.V
	}
	o.lost[v] = o.lost[v] || sum == 0
}

// up is the verdict on a real server.
func (o *oracle) up(v *config.VirtualServer, r *config.RealServer) bool {
	for k := range r.Checks {
		if p := o.opinions[node.CheckID(v, r, k)]; p != nil && !p.up {
			return false
		}
	}
	return true
}

// keysOf are the kernel's names of a virtual server.
func keysOf(c *config.Config, v *config.VirtualServer) (keys []ipvs.Key) {
	p := map[string]ipvs.Protocol{"UDP": ipvs.UDP, "SCTP": ipvs.SCTP}[strings.ToUpper(v.Protocol.V)]
	if p == 0 {
		p = ipvs.TCP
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

// verdicts are what a table is compared with.
type verdicts struct {
	up   func(*config.VirtualServer, *config.RealServer) bool
	lost func(*config.VirtualServer) (lost, known bool)
	here func(netip.Addr) bool // the director has the address
}

func (o *oracle) verdicts(h *Host) verdicts {
	return verdicts{o.up, func(v *config.VirtualServer) (bool, bool) { return o.lost[v], true }, h.local}
}

// differs says in which way a table is not what a configuration wants; empty if it is.
func differs(c *config.Config, table ipvs.Table, is verdicts) string {
	known := map[ipvs.Key]bool{}
	for _, v := range c.VirtualServers {
		lost, sure := is.lost(v)
		for _, key := range keysOf(c, v) {
			if known[key] {
				continue // two blocks have it, and the first counts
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

// wrongServers compares the real servers of one service. sorry: the sorry server has to answer
// alone.
func wrongServers(v *config.VirtualServer, e ipvs.Entry, is verdicts, sorry bool) string {
	extra := slices.Clone(e.Destinations)
	judge := func(at netip.AddrPort, up, line bool, weight int) string {
		if !up {
			weight = 0
		}
		d, there := destination(e, at)
		extra = slices.DeleteFunc(extra, func(d ipvs.Destination) bool { return d.AddrPort() == at })
		switch {
		case up && !there:
			return fmt.Sprintf("is missing real server %v (service %s), although the server is up",
				at, e.Service.Key)
		case !up && !line && there:
			return fmt.Sprintf("contains real server %v (service %s), although the server is down",
				at, e.Service.Key)
		case there && d.Weight != weight:
			return fmt.Sprintf("contains real server %v (service %s) with weight %d, expected %d",
				at, e.Service.Key, d.Weight,
				weight)
		}
		return ""
	}
	port := func(kind string, own int) uint16 {
		if kind == "NAT" {
			return uint16(own)
		}
		return e.Service.Port // without NAT packets arrive at the service's
	}
	for _, r := range v.RealServers {
		if wrong := judge(netip.AddrPortFrom(r.Addr.V, port(r.LBKind.V, r.Port.V)), is.up(v, r) && !sorry,
			r.InhibitOnFailure.V, r.Weight.V); wrong != "" {
			return wrong
		}
	}
	if s := v.SorryServer; s != nil {
		if wrong := judge(netip.AddrPortFrom(s.Addr.V, port(s.LBKind.V, s.Port.V)), sorry, s.Inhibit,
			1); wrong != "" {
			return wrong
		}
	}
	if len(extra) > 0 {
		return fmt.Sprintf("contains real server %v (service %s), which is not configured",
			extra[0].AddrPort(), e.Service.Key)
	}
	return ""
}

// services judges S5 whenever a worker rests.
func (j *judge) services(h *Host, c *worker) {
	o := &c.verdict
	if o.conf == nil || o.failed || h.lvs == nil {
		return
	}
	if o.together() {
		if wrong := o.ruled(h.mono(), everyServer(c.m)); wrong != "" {
			j.misserved++
			j.w.note("", EventViolation, "S5 VIOLATED: "+h.Name+" "+wrong)
		}
	}
	wrong := differs(o.conf, h.lvs.table, o.verdicts(h))
	if wrong == o.said {
		return
	}
	if o.said = wrong; wrong != "" {
		j.misserved++
		j.w.note("", EventViolation, fmt.Sprintf("S5 VIOLATED: the IPVS table on %s %s", h.Name, wrong))
	}
}

// balanced sums up S5; nothing is said of a world without virtual servers.
func (j *judge) balanced() (lines []string, ok bool) {
	ok = j.misserved == 0
	some := false
	for _, h := range j.w.hosts {
		if h.checks == nil || h.proc == nil || h.proc.paused || h.checks.verdict.conf == nil || h.lvs == nil {
			continue
		}
		some = true
		if wrong := j.untrue(h); wrong != "" {
			ok = false
			lines = append(lines, fmt.Sprintf("S5 VIOLATED: the IPVS table on %s %s", h.Name, wrong))
		}
	}
	switch {
	case j.misserved > 0:
		lines = append(lines, fmt.Sprintf("S5 services: VIOLATED %d times", j.misserved))
	case some && ok:
		lines = append(lines, "S5 services: ok")
	}
	return lines, ok
}

// untrue compares a director's table with which real servers really answer it, if both have had the
// time to agree.
func (j *judge) untrue(h *Host) string {
	c := h.checks.verdict.conf
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				wait := CheckTime(k)
				if h.checks.verdict.together() {
					wait += sharedTime(k)
				}
				if j.w.now-j.w.disturbed < wait {
					return ""
				}
			}
		}
	}
	unknown := false
	answers := func(_ *config.VirtualServer, r *config.RealServer) bool {
		for _, k := range r.Checks {
			good, known := h.answers(k)
			if h.checks.verdict.together() {
				good, known = h.answersAll(k, c.Global.SharedChecks.V)
			}
			unknown = unknown || !known
			if !good {
				return false
			}
		}
		return true
	}
	wrong := differs(c, h.lvs.table, verdicts{answers, func(v *config.VirtualServer) (lost, known bool) {
		sum, all := 0, true
		for _, r := range v.RealServers {
			if answers(v, r) {
				sum += r.Weight.V
			} else {
				all = false
			}
		}
		lost = sum == 0 || sum < v.Quorum.V-v.Hysteresis.V
		// in between it depends on what was before
		return lost, lost || all || sum >= v.Quorum.V+v.Hysteresis.V
	}, h.local})
	if unknown {
		return ""
	}
	return wrong
}

// CheckTime is the longest that a check needs to find out what is so: a round that has just begun,
// one that fails, and a second for the network.
func CheckTime(c *config.Check) time.Duration {
	round := time.Duration(c.Retry.V+1) * (c.ConnectTimeout.V + c.DelayBeforeRetry.V)
	return max(c.DelayLoop.V, c.Warmup.V) + c.DelayLoop.V + 2*round + c.ConnectTimeout.V + time.Second
}

// answers reports whether a check of this director succeeds in the present world, and whether that
// can be known.
func (h *Host) answers(c *config.Check) (good, known bool) {
	const class = wire.ClassTCP | wire.ClassARP
	to := h.w.serverOf(c.ConnectIP.V)
	if !OverTCP(c.Kind) {
		return true, true // see Host.probe
	}
	if to == nil || !to.on {
		return false, to != nil ||
			!slices.ContainsFunc(h.w.hosts, func(x *Host) bool { return x.local(c.ConnectIP.V) })
	}
	for _, n := range h.nics {
		if !n.source(c.ConnectIP.V).IsValid() {
			continue
		}
		m := to.nics[n.index()]
		if n.lan.Lossy(n.port, m.port, class) || n.lan.Lossy(m.port, n.port, class) {
			return false, false
		}
		port := uint16(c.ConnectPort.V)
		state := to.serves(port)
		good = n.lan.Reaches(n.port, m.port, class) && n.lan.Reaches(m.port, n.port, class) &&
			(state == serverUp || state == serverHang && c.Kind == "TCP_CHECK")
		return good, to.steady(port)
	}
	return false, true
}
