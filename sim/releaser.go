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
	present   stranded.Present
	claims    []stranded.Claim // since the last Seek
	stopping  bool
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
		d.releasers++
		life := uint64(slices.Index(d.w.members, d)+1)<<32 | d.releasers
		d.proc.releaser = &releaser{d: d, m: stranded.New(life)}
		d.k.ServeLocally()
	}
	r := d.releaser()
	r.site = site
	r.step(stranded.Configure{Site: site})
	r.look()
}

// look tells the machine of changed states and addresses. Simulated notify scripts take no time.
func (r *releaser) look() {
	if r == nil {
		return
	}
	standings, present := stranded.Standings{}, stranded.Present{}
	for _, v := range r.site.VIPs {
		standings[v.Addr] = stranded.StandingOf(r.d.stateOf(v.Instance), 0, false)
		if n := r.nicWith(v.Addr); n != nil {
			present[v.Addr] = stranded.MAC(n.MAC)
		}
	}
	if !maps.Equal(standings, r.standings) {
		r.standings = standings
		r.post(0, standings)
	}
	if !maps.Equal(present, r.present) {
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
		r.stopping = true
		r.step(stranded.Shutdown{})
	}
}

func (r *releaser) claimed(a netip.Addr, mac wire.MAC) {
	if r != nil && r.claims != nil {
		r.claims = append(r.claims, stranded.Claim{VIP: a, MAC: stranded.MAC(mac)})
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
				result.Add(stranded.ConnOf(s.Local, s.Remote))
			}
		}
		r.post(scanTime, result)
	case stranded.Seek:
		r.seek(a)
	case stranded.Tickle:
		r.tickle(a)
	case stranded.Reset:
		r.reset(a)
	case stranded.Close:
		r.close(a)
	case stranded.Report:
		r.d.w.log.Report(r.d.Name, a.Entry())
	}
}

func (r *releaser) seek(a stranded.Seek) {
	r.claims = []stranded.Claim{}
	for k := range stranded.SeekProbes {
		r.later(time.Duration(k)*stranded.SeekWait/stranded.SeekProbes, func() {
			for _, vip := range a.VIPs {
				if n := r.nicWith(vip); n != nil {
					r.d.proc.sought = r.d.w.Now()
					r.d.k.Probe(n, vip)
				}
			}
		})
	}
	r.later(stranded.SeekWait, func() {
		claims := r.claims
		r.claims = nil
		r.step(stranded.Sought{VIPs: a.VIPs, Claims: claims})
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
		r.d.k.Destroy(s)
	}
}
