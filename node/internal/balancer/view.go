package balancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/internal/event"
)

// The size of a regular status must not grow with the configuration.
const (
	maxStatusServices = 20
	maxStatusServers  = 16 // of each service
	maxUnmanaged      = 20
)

// view is the state that only Status and Page need.
type view struct {
	vips       map[netip.Addr]bool // of all vrrp_instances
	edited     []*check            // checks of live servers that the last generation edited
	newServers []*server           // checked servers that it added to existing services
	sorted     []sortedService     // in page order; nil until a page is requested
}

// configure records what a generation changed, so the health gate of a push can judge it. generation is
// 0 if there is nothing to compare with.
func (w *view) configure(c *config.Config, d *diff, starts []pendingStart, generation int32) {
	w.vips, w.edited, w.newServers = vipSet(c), nil, nil
	if len(d.added)+len(d.removed) > 0 || d.reordered {
		w.sorted = nil
	}
	for _, p := range starts {
		if p.initial.Up && !p.doubted {
			if p.editedIn = generation; generation != 0 {
				w.edited = append(w.edited, p.check)
			}
		}
	}
	for _, a := range d.added {
		if a.old == nil {
			a.addedIn = generation
		}
		for k, r := range each(a.servers) {
			if a.oldServer(k) != nil {
				continue
			}
			r.addedIn = generation
			if a.old != nil && len(r.checks) > 0 {
				w.newServers = append(w.newServers, r)
			}
		}
	}
}

func vipSet(c *config.Config) map[netip.Addr]bool {
	vips := map[netip.Addr]bool{}
	for _, a := range event.Floating(c) {
		vips[a] = true
	}
	return vips
}

// UnmanagedAddresses lists some service addresses that belong to no vrrp_instance, so the host must get
// them in another way. It is empty for a configuration without VIPs.
func UnmanagedAddresses(c *config.Config) (out []netip.Addr) {
	vips := vipSet(c)
	for _, a := range c.Cluster.ActiveVIPs() {
		vips[a] = true
	}
	add := func(a netip.Addr) {
		if len(vips) > 0 && a.IsValid() && !vips[a] && len(out) < maxUnmanaged && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	for _, v := range c.VirtualServers {
		add(v.Addr.V)
	}
	for _, g := range c.ServerGroups {
		for _, e := range g.Entries {
			add(e.First)
		}
	}
	return out
}

func (w *view) place(v *service, here func(netip.Addr) bool) Place {
	if here == nil || len(v.frontends) == 0 || !w.vips[v.frontends[0].Addr] {
		return Anywhere
	}
	for _, f := range each(v.frontends) {
		if here(f.Addr) {
			return Here
		}
	}
	return Away
}

func (w *view) countChanges() (pending, broken int) {
	for _, c := range w.edited {
		switch {
		case c.editedIn == 0 || c.paused:
		case c.m.Up():
			pending++
		default:
			broken++
		}
	}
	for _, r := range w.newServers {
		if r.detail == NotChecked && !r.checks[0].paused {
			pending++
		}
	}
	return pending, broken
}

// Status returns the worst services and the counts of all. If there are few services it returns every
// one, in file order, and otherwise only some that this director serves. here reports whether this host
// has an address, and is nil if that is unknown.
func (s *Services) Status(here func(netip.Addr) bool) ([]ServiceStatus, ServiceCounts) {
	counts := ServiceCounts{All: len(s.services)}
	counts.Pending, counts.Broken = s.view.countChanges()
	list, many := s.services, len(s.services) > maxStatusServices
	if many {
		list = make([]*service, 0, maxStatusServices+1)
	}
	for _, v := range s.services {
		place := s.view.place(v, here)
		switch {
		case place == Anywhere:
			counts.Anywhere.count(v)
		case place == Here:
			counts.Here.count(v)
		case !v.suspended:
			counts.Away.count(v)
		}
		if !many || place == Away || len(list) == maxStatusServices && worseService(v, list[len(list)-1]) >= 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(list, v, func(listed, v *service) int {
			return cmp.Or(worseService(listed, v), -1) // after its equals
		})
		list = slices.Insert(list, at, v)
		list = list[:min(len(list), maxStatusServices)]
	}
	rows := make([]ServiceStatus, len(list))
	for k, v := range list {
		rows[k] = s.status(v, here)
		if servers := rows[k].Servers; len(servers) > maxStatusServers {
			slices.SortStableFunc(servers, worseServer)
			rows[k].Servers = slices.Clip(servers[:maxStatusServers])
		}
	}
	return rows, counts
}

func (t *ServiceTally) count(v *service) {
	t.Services++
	switch {
	case v.up == 0 && len(v.servers) > 0:
		t.Dead++
	case int(v.up) < len(v.servers):
		t.Partly++
	}
}

// trueFirst orders true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// worseService orders by urgency: no server up, quorum lost, share of servers up, number of overrides.
func worseService(a, b *service) int {
	return cmp.Or(
		trueFirst(a.up == 0, b.up == 0),
		trueFirst(!a.pool.Held(), !b.pool.Held()),
		cmp.Compare(int(a.up)*len(b.servers), int(b.up)*len(a.servers)),
		cmp.Compare(b.overridden, a.overridden))
}

// worseServer puts the latest failures first, because a push is judged by them, and then overrides.
func worseServer(a, b RealServerStatus) int {
	if !a.Up && !b.Up {
		return cmp.Compare(b.ChangedAt, a.ChangedAt)
	}
	return cmp.Or(trueFirst(!a.Up, !b.Up), trueFirst(a.Order != "", b.Order != ""))
}

func (s *Services) status(v *service, here func(netip.Addr) bool) ServiceStatus {
	row := ServiceStatus{Service: v.name, Scheduler: v.cfg.LBAlgo.V, Forward: v.cfg.LBKind.V,
		At: s.view.place(v, here), Up: int(v.up), Total: len(v.servers), Taken: int(v.takenOut),
		Quorum: v.cfg.Quorum.V, Lost: !v.pool.Held(), Kept: v.pool.Kept(), Suspended: v.suspended,
		Added: int64(v.addedIn), Servers: make([]RealServerStatus, len(v.servers))}
	for k, r := range each(v.servers) {
		st := RealServerStatus{Server: r.name(), Weight: r.cfg.Weight.V, Up: v.pool.Up(k),
			ChangedAt: r.changedAt, Detail: s.describe(v, k), Added: int64(r.addedIn), Order: r.describeOverride(),
			Taken: r.isTakenOut(), Lowered: r.lowered, Took: r.took, Misses: r.misses}
		for _, c := range each(r.checks) {
			row.Patience = max(row.Patience, detectionTime(c.cfg))
			if c.shared == nil {
				st.Doubted = st.Doubted || st.Up && !c.passed && c.skipped == nil
			} else if st.Judged == "" {
				st.Judged = c.shared.votes(s.checks.peers.members.Self)
			}
		}
		row.Servers[k] = st
	}
	return row
}

// describe returns the detail of a server's status. For a failed server, it says if the connections are waiting.
func (s *Services) describe(v *service, k int) string {
	r := &v.servers[k]
	switch {
	case v.pool.Up(k) || !s.expiry.followsDoubts():
	case r.inDoubt && len(s.checks.peers.members.Names) > 1:
		return r.detail + "; its connections wait up to 4 minutes for its return, or for clusterctl rs maint"
	case r.inDoubt:
		return r.detail + "; its connections wait up to 4 minutes for its return"
	case s.expiry.stalls && slices.ContainsFunc(v.syncedDestinations(k), s.expiry.isRemoved):
		return r.detail + "; its connections stall while those of another server wait"
	}
	return r.detail
}

func (r *server) describeOverride() string {
	if r.lowered != nil {
		return fmt.Sprintf("weight %d, set with ipvsadm", *r.lowered)
	}
	if !hasEffect(r.override) {
		return ""
	}
	what, rest, _ := strings.Cut(r.override.String(), ", ")
	if !r.override.Time.IsZero() {
		what += " since " + r.override.Time.UTC().Format("2006-01-02 15:04 UTC")
	}
	if r.drained {
		what = "drained: " + what
	}
	return what + ", " + rest
}
