package sim

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// releaser drives a member's stranded.Machine, as its checker worker does. Its messages, probes and tickles are frames.
// The methods of nil do nothing.
type releaser struct {
	d         *daemon
	m         *stranded.Machine
	site      stranded.Site
	wake      sched.Alarm
	standings stranded.Standings
	changes   int // of standings
	present   stranded.Present
	claims    []stranded.Claim // of the present phase of a Seek
	stopping  bool
	startedAt time.Duration
	listening []stranded.VIP // for test frames
	queued    []func()       // changes of nftables
}

// scanTime is how long reading a table takes.
const scanTime = time.Millisecond

func (d *daemon) releaser() *releaser {
	if d.proc == nil {
		return nil
	}
	return d.proc.releaser
}

// configureRelease starts the machine with the first configuration that needs it.
func (d *daemon) configureRelease(c *config.Config) {
	site := stranded.SiteOf(c)
	if d.proc == nil || d.disk == nil || d.releaser() == nil && len(site.VIPs) == 0 {
		return
	}
	if d.releaser() == nil {
		d.releasers, d.hasStopped = d.releasers+1, false
		life := uint64(slices.Index(d.w.members, d)+1)<<32 | d.releasers
		d.proc.releaser = &releaser{d: d, m: stranded.New(life), startedAt: d.w.Now()}
		d.k.ServeLocally()
	}
	r := d.releaser()
	if r.site = site; len(site.VIPs) == 0 {
		r.standings, r.present = nil, nil
	}
	r.step(stranded.Configure{Site: site, Found: r.adopt(r.inspect())})
	r.look()
}

// look tells the machine of changed states and addresses. Simulated notify scripts take no time.
func (r *releaser) look() {
	if r == nil || len(r.site.VIPs) == 0 {
		return
	}
	standings, present := stranded.Standings{}, stranded.Present{}
	for _, v := range r.site.VIPs {
		standings[v.Addr] = r.standingOf(v)
		if n := r.nicWith(v.Addr); n != nil {
			present[v.Addr] = stranded.MAC(n.MAC)
		}
	}
	if !maps.Equal(standings, r.standings) {
		r.standings = standings
		r.changes++ // they come from another process, so they can arrive before or after the addresses
		r.later(time.Duration(r.changes%3)*time.Millisecond, func() { r.step(r.standings) })
	}
	if r.present == nil || !maps.Equal(present, r.present) {
		r.present = present
		r.post(0, present)
	}
}

func (d *daemon) stateOf(instance string) (state vrrp.State) {
	for _, in := range d.conf.Instances {
		if in.Name == instance && len(in.VIPs) > 0 {
			_, state = d.proc.m.State(in.Interface.V, in.VRID.V, in.VIPs[0].Prefix.Addr().Is6())
		}
	}
	return state
}

func (r *releaser) nicWith(a netip.Addr) *kernel.NIC {
	for _, n := range r.d.k.NICs() {
		if n.Has(a) {
			return n
		}
	}
	return nil
}

func (r *releaser) later(delay time.Duration, f func()) {
	r.d.whenRunning(delay, func() {
		if r.d.releaser() == r {
			f()
		}
	})
}

func (r *releaser) post(delay time.Duration, ev stranded.Event) {
	if r != nil {
		r.later(delay, func() { r.step(ev) })
	}
}

func (r *releaser) shutdown() {
	if r != nil {
		r.stopping, r.d.hasStopped = true, true
		r.step(stranded.Shutdown{})
		for len(r.queued) > 0 {
			r.commit()
		}
	}
}

func (r *releaser) claimed(a netip.Addr, mac wire.MAC) {
	if r != nil && r.claims != nil {
		r.claims = append(r.claims, stranded.Claim{Addr: a, MAC: stranded.MAC(mac)})
	}
}

func (r *releaser) step(ev stranded.Event) {
	r.m.Step(r.d.k.Mono(), ev)
	for _, a := range r.m.Ready() {
		r.act(a)
	}
	r.d.setAlarm(&r.wake, r.m.Deadline, func() { r.post(0, stranded.Tick{}) })
}

func (r *releaser) act(a stranded.Action) {
	switch a := a.(type) {
	case stranded.Publish:
		r.d.publish(node.Publish{Topic: a.Topic, Data: a.Data})
	case stranded.ReadCounters:
		r.post(0, stranded.Counters{})
	case stranded.Scan:
		result := stranded.Scanned{Source: a.Source, Cost: scanTime}
		for _, s := range r.d.k.Sockets() {
			if a.Source == stranded.Sockets && a.Services.Has(s.Local) {
				c := stranded.ConnOf(s.Local, s.Remote)
				result.Add(c)
				result.Count(c, 0, r.d.k.Quiet(s)) // the simulated service never retransmits
			}
		}
		r.post(scanTime, result)
	case stranded.Seek:
		r.claims = []stranded.Claim{}
		r.seekHops(a, 0)
	case stranded.Locate:
		r.locate(a)
	case stranded.Tickle:
		r.tickle(a)
	case stranded.Reset:
		r.reset(a)
	case stranded.Close:
		r.close(a)
	case stranded.Report:
		r.d.w.log.Report(r.d.Name, a.Entry())
	default:
		r.actForDrain(a)
	}
}

func (r *releaser) locate(a stranded.Locate) {
	hosts := stranded.Located{}
	for _, name := range a.Interfaces {
		if n := r.nicNamed(name); n != nil {
			hosts[name] = stranded.Host{Addr: n.Base.Addr(), MAC: n.MAC[:]}
		}
	}
	r.post(0, hosts)
}

func (r *releaser) nicNamed(name string) *kernel.NIC {
	if segment, is := r.d.k.SegmentOf(name); is {
		return r.d.k.NICs()[segment]
	}
	return nil
}

const (
	probeEvery = stranded.SeekWait / stranded.SeekProbes
	// hopLook is how often the first phase of a Seek looks for its end.
	hopLook = 10 * time.Millisecond
)

func (r *releaser) probe(n *kernel.NIC, a netip.Addr) {
	if n != nil {
		r.d.w.watchWaiters()
		r.d.proc.sought = r.d.w.Now()
		r.d.k.Probe(n, a)
	}
}

// seekHops is the first phase of a Seek, which has lasted for some time.
func (r *releaser) seekHops(a stranded.Seek, lasted time.Duration) {
	var reached []stranded.Route
	for _, route := range a.Routes {
		n, hop := r.d.k.NextHop(route.Client)
		if slices.ContainsFunc(r.claims, func(c stranded.Claim) bool { return c.Addr == hop }) {
			reached = append(reached, route)
		} else if lasted%probeEvery == 0 && lasted < stranded.SeekWait {
			r.probe(n, hop)
		}
	}
	if len(reached) < len(a.Routes) && lasted < stranded.SeekWait {
		r.later(hopLook, func() { r.seekHops(a, lasted+hopLook) })
		return
	}
	r.seekDirectors(a, reached)
}

func (r *releaser) seekDirectors(a stranded.Seek, reached []stranded.Route) {
	r.claims = []stranded.Claim{}
	for k := range stranded.SeekProbes {
		r.later(time.Duration(k)*probeEvery, func() {
			for _, vip := range a.VIPs {
				r.probe(r.nicWith(vip), vip)
			}
			for _, h := range a.Hosts {
				r.probe(r.nicNamed(h.Interface), h.Addr)
			}
		})
	}
	r.later(stranded.SeekWait, func() {
		claims := r.claims
		r.claims = nil
		r.step(stranded.Sought{Reached: reached, VIPs: a.VIPs, Hosts: a.Hosts, Claims: claims})
	})
}

func (r *releaser) close(a stranded.Close) {
	for _, s := range r.d.k.Sockets() {
		if !a.Services.Has(s.Local) || r.d.k.Local(s.Local.Addr()) {
			continue
		}
		if !r.stopping {
			r.d.w.judgeClose(r.d, s)
		}
		r.d.k.Abort(s)
	}
}
