package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/checker"
	"quorate/cluster/flows"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
)

// worker is the checker worker of a director's daemon: node.Services, the machine that clusterd
// runs, on this host's probes and IPVS. It begins with the first configuration that has a virtual
// server; one without decides nothing.
type worker struct {
	m       *node.Services
	pending []node.Event
	backlog []node.Event // while it is stopped
	feeding bool
	wake    sched.Alarm
	verdict *invariant.Services // what this worker has to find
	vips    []netip.Addr
	uplinks []netip.Addr     // of real servers, see node.WatchUplinks
	here    []netip.Addr     // those of vips that the host had when it was told last
	session announce.Session // as last reported
}

// startWorker begins, or goes on with what is left of the worker before.
func (d *daemon) startWorker() {
	c := &worker{m: node.NewServices()}
	c.verdict = d.w.check.WatchServices(d.view, func(q node.ServiceQuery) node.ServicePage { return c.m.Page(q, nil) })
	d.checks = c
	if len(d.kept.Keys) > 0 || len(d.kept.Down) > 0 {
		if len(d.kept.Down) > 0 {
			d.knew++
		}
		d.feedWorker(node.RecoveredServices{Keys: d.kept.Keys, Down: d.kept.Down})
	}
	d.recoverRoutes()
	d.tellMembers()
}

// configureWorker hands on what the daemon was given.
func (d *daemon) configureWorker(ev node.Configure) {
	if ev.Config == nil || d.w.opt.Programs[d.Name] == FRR || d.proc == nil || d.proc.checkerDown {
		return
	}
	defer d.configurePaths(ev.Config)
	defer d.configureRelease(ev.Config)
	if d.checks == nil {
		if len(ev.Config.VirtualServers) == 0 && len(d.kept.Keys)+len(d.applied.Checkpoint) == 0 && !d.hasBGP() {
			d.proc.unserved = ev
			return
		}
		d.startWorker()
		if was := d.proc.unserved; was.Config != nil { // the services are no part of its first one
			d.feedWorker(was)
		}
	}
	d.w.readyServers(ev.Config)
	d.w.net.Disturbed = d.w.Now()
	d.configureBGP()
	d.feedWorker(ev)
}

// endWorker: the process is gone, and so are its connections; what it put into the kernel stays.
func (d *daemon) endWorker() {
	if d.checks != nil {
		d.checks.wake.Stop()
		d.checks.verdict.Close()
		d.k.DropConns()
	}
	d.checks = nil
	if d.proc != nil {
		d.proc.paths, d.proc.releaser = nil, nil
	}
}

// feedWorker gives the machine an event and carries out its actions until it rests.
func (d *daemon) feedWorker(ev node.Event) {
	c := d.checks
	if c == nil {
		return
	}
	if d.proc.paused {
		if _, tick := ev.(node.Tick); !tick {
			c.backlog = append(c.backlog, ev)
		}
		return
	}
	c.pending = append(c.pending, ev)
	if c.feeding {
		return
	}
	c.feeding = true
	drain(d, "the checker", &c.pending, func(ev node.Event) {
		c.verdict.Saw(d.k.Mono(), ev)
		c.m.Step(d.k.Mono(), ev)
		for acts := c.m.Ready(); len(acts) > 0; acts = c.m.Ready() {
			for _, a := range acts {
				d.actWorker(c, a)
			}
		}
	})
	c.feeding = false
	if d.checks == c {
		c.verdict.Idle()
		d.armWorker(c)
	}
}

// resumeWorker lets it go on after a stop.
func (d *daemon) resumeWorker() {
	c := d.checks
	if c == nil {
		return
	}
	waiting := c.backlog
	c.backlog = nil
	for _, ev := range append(waiting, node.Tick{}) {
		if d.checks == c {
			d.feedWorker(ev)
		}
	}
}

// armWorker schedules the wake-up that the machine wants next.
func (d *daemon) armWorker(c *worker) {
	d.setAlarm(&c.wake, c.m.Deadline, func() { d.feedWorker(node.Tick{}) })
}

func (d *daemon) actWorker(c *worker, a node.Action) {
	switch a := a.(type) {
	case node.RunProbe:
		c.verdict.Probing(a.ID)
		d.probe(c, a)
	case node.ReadTable:
		c.pending = append(c.pending, node.TableRead{Table: d.k.ReadIPVS(), HasConnections: d.k.HasConnections(),
			ExpiryFixed: !d.ours})
	case node.CountTable:
		n, there := d.k.CountIPVS(a.One)
		c.pending = append(c.pending, node.TableCounted{IPv4: n, There: there})
	case node.ShareFlows:
		d.share(a)
	case node.Programmed:
		if d.sharing != nil {
			d.sharing.feed(flows.Programmed{VIPs: a.VIPs, Servers: a.Servers})
		}
	case node.Expired:
		if d.sharing != nil && d.k.ExpiresRemoved() {
			d.sharing.feed(flows.Expired{Destinations: a.Destinations})
		}
	case node.Fitness:
		if d.ours {
			d.proc.surveyed = a.Report
			d.tellFitness(true)
		}
	case node.TuneIPVS:
		d.tune(a)
	case node.RoutingAction:
		d.actRouting(a.Action)
	case node.TableBarrier:
		c.pending = append(c.pending, a)
	case node.OrderDestinations:
		if moves := ipvs.Reorder(a.Table, d.k.MHEntries()); len(moves) > 0 {
			d.actWorker(c, node.ApplyOps{Ops: moves})
		}
	case node.ApplyOps:
		if err := d.k.ApplyIPVS(a.Ops); err != nil {
			c.pending = append(c.pending, node.OpsFailed(err))
		}
		table, _ := d.k.IPVSTable()
		d.w.history.SetTable(d.Name, append(ipvs.Table{}, table...))
	case node.RememberServices:
		d.kept = node.RememberServices{Keys: slices.Clone(a.Keys), Down: slices.Clone(a.Down)}
	case node.WatchAddresses:
		c.vips = a.Addrs
		c.pending = append(c.pending, node.Present{Addrs: d.present(c)})
	case node.WatchUplinks:
		c.uplinks = a.To
		c.pending = append(c.pending, d.waysOf(c))
	case node.Publish:
		d.publish(a)
	case node.WatchTrackers:
		for _, f := range a.Files {
			c.pending = append(c.pending,
				node.FileNumber{File: f.Name, Number: d.tracked["track_file "+f.Name]})
		}
		for _, b := range a.BFDs {
			c.pending = append(c.pending, node.BFDSession{Name: b.Name, Up: true, Why: "up"})
		}
	case node.TellReached:
		d.reached = a.Services
		for _, r := range a.Services {
			d.feed(r)
		}
	case node.Notify:
		d.w.log.Record(Event{Host: d.Name, Kind: EventNotify, Entry: node.Entry{Instance: a.Name, To: a.State},
			Text: "notify " + strings.TrimSpace(a.Line())})
	case node.Report:
		d.w.log.Report(d.Name, a.Entry)
	default:
		d.notSimulated(fmt.Sprintf("%T", a), "")
	}
}

// tune applies the kernel-wide settings. keepalived leaves the sysctls alone.
func (d *daemon) tune(a node.TuneIPVS) {
	if a.KeepConnections {
		d.k.KeepConnections()
		return
	}
	d.k.SetTimeouts(a.Timeouts)
	if !d.ours {
		return
	}
	values := map[string]string{}
	for _, s := range a.Sysctls {
		values[s.Name] = s.Want
	}
	for _, setting := range d.k.SetIPVSSysctls(values) {
		d.notSimulated("net.ipv4.vs."+setting, "")
	}
}

// present are the addresses that the worker asks for and this host has.
func (d *daemon) present(c *worker) []netip.Addr {
	c.here = slices.DeleteFunc(slices.Clone(c.vips), func(a netip.Addr) bool { return !d.k.Local(a) })
	return c.here
}

// tellPresent tells the worker when an address that it asks for has come or gone.
func (d *daemon) tellPresent() {
	if p := d.paths(); p != nil {
		p.later(0, p.tellHeld)
	}
	if c := d.checks; c != nil && len(c.vips) > 0 {
		if old := c.here; !slices.Equal(old, d.present(c)) {
			d.feedWorker(node.Present{Addrs: c.here})
		}
	}
}

// scriptProbe is how long a probe lasts that is no connection.
const scriptProbe = time.Millisecond

// probe runs one attempt of a check. Every exchange is carried by simulated TCP. Checks that are not simulated pass,
// which is logged once.
func (d *daemon) probe(c *worker, a node.RunProbe) {
	done := func(r checker.Result) {
		if d.checks == c {
			d.feedWorker(node.ProbeResult{ID: a.ID, Result: r})
		}
	}
	if need := invariant.NeedOf(a.Check); need != invariant.NeedsNothing {
		dialer := kernel.Dialer{Remote: a.Check.Target(), Source: a.Check.BindTo.V, Timeout: a.Check.ConnectTimeout.V,
			Request: need != invariant.NeedsConnection, RetrySYN: invariant.OverTCP(a.Check.Kind),
			Done: func(r kernel.Result) { done(probeResult(a.Check, need, r)) }}
		if need == invariant.NeedsHost {
			dialer.Remote = netip.AddrPortFrom(dialer.Remote.Addr(), 0) // which every host refuses
		}
		d.k.Dial(dialer)
		return
	}
	if d.k.Drops()["not simulated: "+a.Check.Kind] == 0 {
		d.notSimulated(a.Check.Kind, ", it always succeeds")
	}
	d.w.after(scriptProbe, func() { done(checker.Result{OK: true, Detail: "not simulated"}) })
}

// probeResult is what package probe makes of such an exchange.
func probeResult(c *config.Check, need invariant.Need, r kernel.Result) checker.Result {
	switch {
	case need == invariant.NeedsHost && r.Cause == kernel.Refused:
		return checker.Result{OK: true, Detail: "answered"}
	case need == invariant.NeedsNoError && r.Cause == kernel.TimedOut:
		return checker.Result{OK: true, Detail: "no ICMP error within " + c.ConnectTimeout.V.String()}
	case r.Cause == kernel.NoSource && c.Kind != "UDP_CHECK":
		return checker.Result{Detail: r.Detail, Skipped: true, Silent: true}
	}
	return checker.Result{OK: r.OK, Detail: r.Detail}
}

// waysOf are the cards that lead to real servers. Those behind a router are on none of them.
func (d *daemon) waysOf(c *worker) (ev node.Uplinks) {
	for _, n := range d.k.NICs() {
		u := node.Uplink{Interface: n.Name, Up: n.Up()}
		for _, a := range c.uplinks {
			if slices.ContainsFunc(d.k.Addrs(n.Segment), func(p netip.Prefix) bool { return p.Contains(a) }) {
				u.To = append(u.To, a)
			}
		}
		if len(u.To) > 0 {
			ev.List = append(ev.List, u)
		}
	}
	return ev
}

// readyServers does on real servers what their administrator has done before a service can work
// with direct routing: its address is on lo, and nobody is told by ARP (arp_ignore 1, arp_announce
// 2).
func (w *World) readyServers(c *config.Config) {
	for _, v := range c.VirtualServers {
		if !v.Addr.V.Is4() {
			continue
		}
		for _, a := range v.Servers() {
			if i := slices.IndexFunc(w.hosts, func(h *Host) bool { return h.server && h.k.BootsWith(a.Addr()) }); i >= 0 {
				w.hosts[i].k.AddLoopback(v.Addr.V)
			}
		}
	}
}
