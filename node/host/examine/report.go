package examine

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/node/doctor"
	"quorate/node/host/generations"
	"quorate/node/host/judge"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/statedir"
	"quorate/node/host/stopscan"
)

// ListenFor is how long to listen to other routers: three adverts, usually.
const ListenFor = 3200 * time.Millisecond

// Report judges this host for a configuration; nil: there is none yet. gens is where a director of
// a cluster has its generations; nil: it belongs to none, and
// listens to the routers beside it for a while.
func Report(ctx context.Context, cfg *config.Config, gens *generations.Dir, name string,
	listen time.Duration) doctor.Report {
	c, stateDir := doctor.Case{Config: cfg}, statedir.Default
	if gens == nil {
		c.Listen = listen
	} else {
		stateDir = filepath.Dir(gens.Path)
		c.Self, _ = netip.ParseAddrPort(gens.Self.Address)
		others, _ := gens.Neighbours() // a new director has none
		for _, o := range others {
			if o.Host.IsValid() {
				c.Peers = append(c.Peers, doctor.Peer{Name: o.Name, Addr: o.Host})
			}
		}
	}
	r := doctor.Judge(c, Host(ctx, c, stateDir))
	r.Host, r.For = name, "a director without a cluster"
	if cfg != nil {
		r.Findings = append(r.Findings, lacking(cfg, gens, name)...)
		r.Looked = append(r.Looked, doctor.Lacking)
		r.Sort()
	}
	return r
}

// Witness judges a host that only votes: its cluster port, disk and clock. It needs no root, but sees the
// firewall only with it.
func Witness(ctx context.Context, gens *generations.Dir) doctor.Report {
	r := Report(ctx, nil, gens, gens.Self.Name, 0)
	other := func(check string) bool { return !slices.Contains([]string{"cluster-filter", "disk", "clock"}, check) }
	r.Looked = slices.DeleteFunc(r.Looked, other)
	r.Findings = slices.DeleteFunc(r.Findings, func(f doctor.Finding) bool { return other(f.Check) })
	if r.Unseen = nil; os.Geteuid() != 0 {
		r.Unseen = []string{"the firewall rules; a member that cannot reach the cluster port is reported instead"}
	}
	return r
}

// lacking is what push and clusterd -t find as well: interfaces, addresses, scripts.
func lacking(cfg *config.Config, gens *generations.Dir, name string) (out []doctor.Finding) {
	have, err := rtnetlink.Networks()
	if err != nil {
		return nil
	}
	found := judge.All(cfg, have, name)
	if gens != nil {
		found = append(judge.Networks(cfg, have, name), judge.Lacking(judge.ErrandsOf(cfg), gens.Policy, name)...)
	}
	// doctor may run outside the daemon, which may be called keepalived, or be the real one.
	stopWorks := judge.StopWorks(gens) || gens == nil && len(dropin.List(dropin.RunRoot))+len(proc.Keepaliveds(0)) > 0
	for _, d := range found {
		if d.Severity == config.Info || d.Code == judge.CodeNoSecurity || stopscan.PackageCures(d) && stopWorks ||
			slices.ContainsFunc(out, func(f doctor.Finding) bool { return f.Found == d.Message }) {
			continue
		}
		f := doctor.Finding{Check: doctor.Lacking, Harm: doctor.Warning, Found: d.Message, Note: d.Hint,
			Why: "this affects the configuration at " + d.Pos.String()}
		if d.Severity == config.Error {
			f.Harm = doctor.Critical
		}
		out = append(out, f)
	}
	return out
}
