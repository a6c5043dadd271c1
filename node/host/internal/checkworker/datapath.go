package checkworker

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/node/doctor"
	"quorate/node/host/clock"
	"quorate/node/host/examine"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/query"
	"quorate/node/host/internal/synprobe"
	"quorate/vrrp"
)

const (
	// examineEvery is the shortest pause between two background runs of doctor's data-path checks, and
	// examineAgain the pause while there is a finding.
	examineEvery, examineAgain = 20 * time.Second, 5 * time.Second
	// examineShare lengthens the pause to this multiple of a run's cost, up to examineAtLeast.
	// Large firewalls and connection tables are expensive to read.
	examineShare, examineAtLeast = 100, 5 * time.Minute
	maxFindings                  = 10
	// serverFault is the check whose findings are about a real server, and not about this host.
	serverFault = "unanswered"
)

// dataPath watches the path of client traffic.
type dataPath struct {
	devices            map[netip.Addr]string // the interface of each VIP
	instances          map[netip.Addr]string // of each VIP
	families           map[bool]bool         // those of the VIPs, by Is6
	checked            []netip.AddrPort      // see config.Config.CheckedPorts
	tracker            pathcheck.Tracker
	reported           []fitness.Probe
	probing            int // probes in progress
	probeAt, examineAt time.Duration
	// reportFrom keeps the findings of a host that is still booting out of the status. They count for its fitness at
	// once, because it would preempt within seconds.
	reportFrom time.Duration
	examining  bool
	// firewall brings the next run forward, so that a planned move meets no old result. hastenFrom limits how often.
	firewall   *nft.Changes
	hastenFrom time.Duration
	testFrom   time.Duration // see testShare
	runs       runTimes
	findings   []node.Condition
	unserved   []netip.AddrPort // see fitness.Facts.Ports
	blocks     []doctor.Finding // the findings that make this host unfit
}

// runTimes has the durations of the last runs of the host checks.
type runTimes [3]time.Duration

func (r *runTimes) add(took time.Duration) { *r = runTimes{r[1], r[2], took} }

// cost returns the shortest. A run that was slow because the host was busy must not suspend the checks for minutes.
func (r *runTimes) cost() time.Duration { return slices.Min(r[:]) }

func (d *dataPath) configure(c *config.Config) {
	d.devices, d.instances = map[netip.Addr]string{}, map[netip.Addr]string{}
	d.families, d.checked = map[bool]bool{}, c.CheckedPorts()
	for _, in := range c.Instances {
		for _, a := range in.Addresses() {
			d.families[a.Prefix.Addr().Is6()] = true
			d.devices[a.Prefix.Addr()] = cmp.Or(a.Dev, in.Interface.V)
			d.instances[a.Prefix.Addr()] = in.Name
		}
	}
	if d.reportFrom == 0 {
		d.reportFrom = clock.Instant() + examineEvery
	}
}

// probeConditions omits the remarks about checked ports, which may well listen on the loopback address only.
func (d *dataPath) probeConditions() []node.Condition {
	return slices.DeleteFunc(d.tracker.Conditions(), func(c node.Condition) bool {
		return c.Remark && slices.ContainsFunc(d.checked, func(t netip.AddrPort) bool { return t.String() == c.Subject })
	})
}

// watchDataPath starts the probes and checks that are due.
func (w *worker) watchDataPath() {
	d, now, cfg := &w.path, clock.Instant(), w.loop.Current()
	if !w.loop.Observed() {
		return
	}
	if now >= d.probeAt && d.probing == 0 && (w.vips.here != nil || !w.vips.watched) {
		d.probeAt = now + pathcheck.Round*3/4 // housekeeping may come slightly early
		for _, p := range d.tracker.Pick(now, w.probeTargets) {
			d.probing++
			go w.probePath(cfg, d.devices[p.Target.Addr()], p)
		}
		w.reportProbes()
	}
	if !d.examines(cfg) {
		if d.findings = nil; d.blocks != nil || d.unserved != nil {
			d.blocks, d.unserved = nil, nil
			w.tellFitness()
		}
	} else if !d.examining && d.isDue(now) {
		d.examining = true
		go w.examinePath(cfg, d.examineAt == 0 && w.cfg.Clustered())
	}
}

// examines reports whether the host checks run, which need to know the ports of the VIPs.
func (d *dataPath) examines(c *config.Config) bool {
	return c.Cluster.ChecksPath() && len(c.VirtualServers)+len(c.Cluster.Probes) > 0
}

func (d *dataPath) isDue(now time.Duration) bool {
	if now >= d.hastenFrom && d.firewall.Happened() {
		d.hastenFrom = now + max(examineAgain, examineShare*d.runs.cost())
		return true
	}
	return now >= d.examineAt
}

// probeTargets yields the services on VIPs that this host does not hold.
func (w *worker) probeTargets(yield func(target netip.AddrPort, named bool) bool) {
	remote := func(t netip.AddrPort) bool { return w.path.devices[t.Addr()] != "" && !w.vips.here[t.Addr()] }
	c := &w.loop.Current().Cluster
	for _, p := range c.Probes {
		if remote(p.V) && !yield(p.V, true) {
			return
		}
	}
	if !c.ChecksPath() || !w.cfg.Clustered() {
		return
	}
	for _, t := range w.path.checked {
		if remote(t) && !yield(t, false) {
			return
		}
	}
	for t := range w.machine.Serving {
		if remote(t) && !yield(t, false) {
			return
		}
	}
}

func (w *worker) probePath(cfg *config.Config, dev string, p pathcheck.Probe) {
	r, err := synprobe.Run(dev, p)
	if err != nil && !errors.Is(err, synprobe.ErrNoTarget) {
		r.Unsent = err.Error()
	}
	if r.Returned > 0 && isRealServer(cfg) { // the owner has chosen this host
		r.Accepted, r.Returned = r.Accepted+r.Returned, 0
	}
	w.loop.Do(func() {
		w.path.probing--
		w.path.tracker.Record(clock.Instant(), r)
		w.reportProbes()
	})
}

// reportProbes sends the status early if a probe has a new result, or has failed again.
func (w *worker) reportProbes() {
	now := w.path.tracker.Probes()
	if !slices.EqualFunc(now, w.path.reported, func(a, b fitness.Probe) bool {
		return a == b || a.Result == fitness.Passed && b.Result == fitness.Passed
	}) {
		w.loop.StatusChanged()
	}
	w.path.reported = now
}

// isRealServer reports whether a virtual server has this host among its servers.
func isRealServer(c *config.Config) bool {
	own := map[netip.Addr]bool{}
	addrs, err := net.InterfaceAddrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own[p.Addr()] = true
		}
	}
	return err != nil || slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool {
		return v.SorryServer != nil && own[v.SorryServer.Addr.V] ||
			slices.ContainsFunc(v.RealServers, func(r *config.RealServer) bool { return own[r.Addr.V] })
	})
}

// unservedPorts returns the ports of vip_probe lines without a listener, unless a notify script may start one.
func unservedPorts(c *config.Config) (list []netip.AddrPort) {
	if len(c.Cluster.Probes) == 0 || slices.ContainsFunc(c.Instances, c.NotifiesMaster) {
		return nil
	}
	sockets := examine.Listening()
	for _, p := range c.Cluster.Probes {
		if !listens(sockets, p.V) {
			list = append(list, p.V)
		}
	}
	return list
}

func (w *worker) examinePath(cfg *config.Config, watchFirewall bool) {
	if watchFirewall {
		changes := nft.WatchChanges(w.loop.Context())
		w.loop.Do(func() { w.path.firewall = changes })
	}
	began := clock.Instant()
	found, _ := query.Guard(w.cfg.Log, func() ([]doctor.Finding, error) {
		return examine.DataPath(w.loop.Context(), cfg), nil
	})
	unserved := unservedPorts(cfg)
	now, pause := clock.Instant(), examineEvery
	if len(found)+len(unserved) > 0 {
		pause = examineAgain
	}
	w.loop.Do(func() {
		d := &w.path
		d.examining = false
		d.runs.add(now - began)
		d.examineAt = now + min(max(pause, examineShare*d.runs.cost()), examineAtLeast)
		d.testFrom = began + testShare*d.runs.cost()
		since := began
		if len(d.findings) > 0 {
			since = d.findings[0].SinceAt
		}
		if len(found) > 0 && now-since < examineEvery { // an automatic failover waits for a confirmation
			d.examineAt = now + examineAgain
		}
		if len(found)+len(d.findings) > 0 {
			w.loop.StatusChanged()
		}
		d.blocks = slices.DeleteFunc(slices.Clone(found), func(f doctor.Finding) bool { return f.Check == serverFault })
		d.unserved = slices.DeleteFunc(unserved, func(t netip.AddrPort) bool {
			_, balanced := w.machine.WouldServe(t, 0)
			return balanced
		})
		w.tellFitness()
		if d.findings = nil; now < d.reportFrom {
			return
		}
		for _, f := range found[:min(len(found), maxFindings)] {
			d.findings = append(d.findings, node.Condition{Kind: node.EventPathFinding, Case: vrrp.Case(f.Check), Text: f.Found,
				Todo: "clusterctl doctor shows the fix", SinceAt: since, LastAt: began})
		}
	})
}
