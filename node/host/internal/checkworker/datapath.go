package checkworker

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/doctor"
	"quorate/node/host/clock"
	"quorate/node/host/examine"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/query"
	"quorate/node/host/internal/synprobe"
	"quorate/node/internal/pathcheck"
	"quorate/vrrp"
)

const (
	// examineEvery is the shortest pause between two background runs of doctor's data-path checks, and
	// examineAgain the pause while there is a finding.
	examineEvery, examineAgain = 20 * time.Second, 5 * time.Second
	// examineShare lengthens the pause to this multiple of a run's duration, up to examineAtLeast.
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
	tracker            pathcheck.Tracker
	probing            int // probes in progress
	probeAt, examineAt time.Duration
	// reportFrom keeps the findings of a host that is still booting out of the status. They count for its fitness at
	// once, because it would preempt within seconds.
	reportFrom time.Duration
	examining  bool
	// firewall brings the next run forward, so that a planned move meets no old result. hastenFrom limits how often.
	firewall   *nft.Changes
	hastenFrom time.Duration
	took       time.Duration // the last run
	findings   []node.Condition
	blocks     []doctor.Finding // the findings that make this host unfit
}

func (d *dataPath) configure(c *config.Config) {
	d.devices, d.instances = map[netip.Addr]string{}, map[netip.Addr]string{}
	for _, in := range c.Instances {
		for _, a := range in.Addresses() {
			d.devices[a.Prefix.Addr()] = cmp.Or(a.Dev, in.Interface.V)
			d.instances[a.Prefix.Addr()] = in.Name
		}
	}
	if d.reportFrom == 0 {
		d.reportFrom = clock.Instant() + examineEvery
	}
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
			go w.probePath(d.devices[p.Target.Addr()], p)
		}
	}
	if !cfg.Cluster.ChecksPath() || len(cfg.VirtualServers)+len(cfg.Cluster.Probes) == 0 {
		if d.findings = nil; d.blocks != nil {
			d.blocks = nil
			w.tellFitness()
		}
	} else if !d.examining && d.isDue(now) {
		d.examining = true
		go w.examinePath(cfg, d.examineAt == 0 && w.cfg.Clustered())
	}
}

func (d *dataPath) isDue(now time.Duration) bool {
	if now >= d.hastenFrom && d.firewall.Happened() {
		d.hastenFrom = now + max(examineAgain, examineShare*d.took)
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
	for t := range w.machine.Serving {
		if remote(t) && !yield(t, false) {
			return
		}
	}
}

func (w *worker) probePath(dev string, p pathcheck.Probe) {
	r, err := synprobe.Run(dev, p)
	if err != nil {
		w.cfg.Log.Debug("cannot probe a service", "service", p.Target, "error", err)
	}
	w.loop.Do(func() {
		w.path.probing--
		w.path.tracker.Record(clock.Instant(), r)
	})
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
	now, pause := clock.Instant(), examineEvery
	if len(found) > 0 {
		pause = examineAgain
	}
	w.loop.Do(func() {
		d := &w.path
		d.examining, d.took = false, now-began
		d.examineAt = now + min(max(pause, examineShare*d.took), examineAtLeast)
		if len(d.findings) > 0 {
			began = d.findings[0].SinceAt
		}
		d.blocks = slices.DeleteFunc(slices.Clone(found), func(f doctor.Finding) bool { return f.Check == serverFault })
		w.tellFitness()
		if d.findings = nil; now < d.reportFrom {
			return
		}
		for _, f := range found[:min(len(found), maxFindings)] {
			d.findings = append(d.findings, node.Condition{Kind: node.EventPathFinding, Case: vrrp.Case(f.Check), Text: f.Found,
				Todo: "clusterctl doctor shows the fix", SinceAt: began})
		}
	})
}
