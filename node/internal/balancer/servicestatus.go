package balancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
)

// ServiceStatus is what status shows of a virtual_server.
type ServiceStatus struct {
	Service   string `json:"service"` // "tcp 192.168.2.240:80"
	Scheduler string `json:"scheduler"`
	Forward   string `json:"forward"`
	At        Place  `json:"at,omitempty"`
	Up        int    `json:"up"` // real servers whose checks do not fail
	Total     int    `json:"total"`
	Taken     int    `json:"taken_out,omitempty"` // of those that are up: an order keeps new clients away
	Quorum    int    `json:"quorum"`              // the live weight that it needs
	Lost      bool   `json:"quorum_lost,omitempty"`
	// failed servers that keep their clients, see panic_threshold
	Kept int `json:"kept,omitempty"`
	// not checked here while the address is elsewhere (ha_suspend)
	Suspended bool `json:"suspended,omitempty"`
	// Patience is how much later another director may notice that a server has failed.
	Patience time.Duration      `json:"patience,omitempty"`
	Servers  []RealServerStatus `json:"servers"` // in a regular status of very many the worst
	// the generation that has added it, if this process has run the one before
	Added int64 `json:"added,omitempty"`
}

// RealServerStatus is one real server of a service.
type RealServerStatus struct {
	Server string `json:"server"` // 192.168.2.221:80
	Weight int    `json:"weight"` // of the configuration
	Up     bool   `json:"up"`
	Sorry  bool   `json:"sorry,omitempty"` // it is the sorry server; Up: it answers now
	// Doubted: it is up because nothing has said otherwise for long enough, and not because it has
	// answered.
	Doubted bool `json:"doubted,omitempty"`
	// of an operator: "drain since 2026-12-19 12:00 UTC, by root, kernel update"
	Order     string        `json:"order,omitempty"`
	Taken     bool          `json:"taken_out,omitempty"` // by that order it gets no new clients
	Since     time.Time     `json:"since,omitzero"`      // of Up; stamped by the driver from ChangedAt
	ChangedAt time.Duration `json:"-"`
	Detail    string        `json:"detail"`
	Took      time.Duration `json:"took_ns,omitempty"` // the last attempt of a check
	// attempts that have failed since this process knows it
	Misses uint32 `json:"failures,omitempty"`
	// the generation that has added it, if this process has run the one before
	Added int64 `json:"added,omitempty"`
	// who of the directors says what, if they judge together and differ, or this one does not check
	Judged string `json:"judged,omitempty"`
	// its line in the table, if a ServiceQuery asked for it and there is one
	Kernel *KernelServer `json:"kernel,omitempty"`
}

// Details of a real server that is up because nothing has said otherwise.
const (
	NotChecked = "not checked yet"
	NoCheck    = "no check configured"
)

// wasDown is the detail of one whose check began anew.
const wasDown = "was down and has not been checked again yet"

// Place says where the address of a service is, as seen from one director.
type Place string

// Places.
const (
	Anywhere Place = ""     // no vrrp_instance has it, or it has none: every director serves it
	Here     Place = "here" // on this host
	Away     Place = "away" // another director should have it
)

// ServiceCounts are the numbers of virtual servers behind the few that a regular status names.
type ServiceCounts struct {
	All      int          `json:"all"` // in the configuration
	Here     ServiceTally `json:"here"`
	Anywhere ServiceTally `json:"anywhere"`
	Away     ServiceTally `json:"away"` // without those that are suspended here
	// Of the health checks that the last generation has changed, of servers that were up: those
	// that have not answered yet, and those that have failed. Servers that it has added to a
	// service may fail, and are pending until they have been checked.
	Pending int `json:"pending,omitempty"`
	Broken  int `json:"broken,omitempty"`
}

// ServiceTally counts virtual servers of one Place.
type ServiceTally struct {
	Services int `json:"services"`
	Partly   int `json:"partly"` // some real servers are down
	Dead     int `json:"dead"`   // none is up
}

// Add adds what another director has counted.
func (t *ServiceTally) Add(o ServiceTally) {
	t.Services += o.Services
	t.Partly += o.Partly
	t.Dead += o.Dead
}

const (
	servicesShown = 20 // in a regular status: its size must not grow with the configuration
	serversShown  = 16 // of each
)

// homelessMost bounds Homeless.
const homelessMost = 20

// Homeless are addresses of services that move with no vrrp_instance: the host must have them
// otherwise. Without any instance that is no business of ours.
func Homeless(c *config.Config) (out []netip.Addr) {
	floats := map[netip.Addr]bool{}
	for _, a := range event.Floating(c) {
		floats[a] = true
	}
	add := func(a netip.Addr) {
		if len(floats) > 0 && a.IsValid() && !floats[a] && len(out) < homelessMost &&
			!slices.Contains(out, a) {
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

// place is where the address of a service is; here says what this host has, nil: that is not known.
func (s *Services) place(v *service, here func(netip.Addr) bool) Place {
	if here == nil || len(v.fronts) == 0 || !s.floating[v.fronts[0].Addr] {
		return Anywhere
	}
	if slices.ContainsFunc(v.fronts, func(f ipvs.Service) bool { return here(f.Addr) }) {
		return Here
	}
	return Away
}

// count keeps what a status needs of every service, so that it costs one look at each.
func (v *service) count() {
	v.up, v.ordered, v.taken = 0, 0, 0
	for k, r := range v.servers {
		if v.pool.Up(k) {
			v.up++
		}
		if r.order.Active() {
			v.ordered++
		}
		if r.order.TakesOut() && v.pool.Up(k) {
			v.taken++
		}
	}
}

// well: an operator finds nothing to look at.
func (v *service) well() bool { return v.up == len(v.servers) && v.pool.Held() && v.ordered == 0 }

// worse orders services by how much they need somebody: none up, lost quorum, share of servers that
// are up, orders of operators.
func worse(a, b *service) int {
	flag := func(is bool) int {
		if is {
			return 0
		}
		return 1
	}
	return cmp.Or(
		cmp.Compare(flag(a.up == 0), flag(b.up == 0)),
		cmp.Compare(flag(!a.pool.Held()), flag(!b.pool.Held())),
		cmp.Compare(a.up*len(b.servers), b.up*len(a.servers)),
		cmp.Compare(b.ordered, a.ordered),
	)
}

// Status returns the worst services and the numbers of all. Of few services it returns every one,
// in file order; of many only those that this director serves. here says which addresses this host
// has.
func (s *Services) Status(here func(netip.Addr) bool) ([]ServiceStatus, ServiceCounts) {
	counts := ServiceCounts{All: len(s.services)}
	for _, c := range s.edited {
		switch {
		case c.edited == 0 || c.rests:
		case c.m.Up():
			counts.Pending++
		default:
			counts.Broken++
		}
	}
	for _, r := range s.newcomers {
		if r.detail == NotChecked && !r.checks[0].rests {
			counts.Pending++
		}
	}
	list := s.services
	if len(list) > servicesShown {
		list = make([]*service, 0, servicesShown+1)
	}
	for _, v := range s.services {
		t := &counts.Anywhere
		switch s.place(v, here) {
		case Away:
			if t = &counts.Away; v.paused {
				continue
			}
		case Here:
			t = &counts.Here
		}
		t.Services++
		switch {
		case v.up == 0 && len(v.servers) > 0:
			t.Dead++
		case v.up < len(v.servers):
			t.Partly++
		}
		if t == &counts.Away {
			continue
		}
		if len(s.services) <= servicesShown || len(list) == servicesShown &&
			worse(v, list[servicesShown-1]) >= 0 {
			continue
		}
		// behind its equals
		at, _ := slices.BinarySearchFunc(list, v,
			func(in, v *service) int { return cmp.Or(worse(in, v), -1) })
		list = slices.Insert(list, at, v)
		list = list[:min(len(list), servicesShown)]
	}
	rows := make([]ServiceStatus, 0, len(list))
	for _, v := range list {
		row := s.status(v, here)
		if len(row.Servers) > serversShown {
			slices.SortStableFunc(row.Servers, func(a, b RealServerStatus) int {
				if !a.Up && !b.Up { // the latest failures first: a push is judged by them
					return cmp.Compare(b.ChangedAt, a.ChangedAt)
				}
				return cmp.Compare(rank(a), rank(b))
			})
			row.Servers = row.Servers[:serversShown:serversShown]
		}
		rows = append(rows, row)
	}
	return rows, counts
}

func rank(r RealServerStatus) int {
	switch {
	case !r.Up:
		return 0
	case r.Order != "":
		return 1
	}
	return 2
}

func (s *Services) status(v *service, here func(netip.Addr) bool) ServiceStatus {
	row := ServiceStatus{Service: v.name, Scheduler: v.cfg.LBAlgo.V, Forward: v.cfg.LBKind.V,
		At: s.place(v, here), Up: v.up, Total: len(v.servers), Taken: v.taken,
		Quorum: v.cfg.Quorum.V, Lost: !v.pool.Held(), Kept: v.pool.Kept(), Suspended: v.paused,
		Added:   int64(v.added),
		Servers: make([]RealServerStatus, 0, len(v.servers))}
	for k, r := range v.servers {
		doubted := false
		for _, c := range r.checks {
			row.Patience = max(row.Patience, patience(c.cfg))
			doubted = doubted || !c.passed && c.skipped == nil && c.shared == nil && v.pool.Up(k)
		}
		row.Servers = append(row.Servers, RealServerStatus{Server: r.name(), Weight: r.cfg.Weight.V,
			Up: v.pool.Up(k), Doubted: doubted,
			ChangedAt: r.changed, Detail: r.detail, Added: int64(r.added), Order: r.ordered(),
			Taken: r.order.TakesOut(), Took: r.took, Misses: r.misses,
			Judged: r.split(s.sharing.members.Self)})
	}
	return row
}

// Well reports whether an operator finds nothing to look at.
func (v ServiceStatus) Well() bool {
	return v.Up == v.Total && !v.Lost && v.Kept == 0 && !slices.ContainsFunc(v.Servers,
		func(r RealServerStatus) bool { return r.Order != "" })
}

// Share is how many of the real servers are up: "3/4 up, 1 taken out".
func (v ServiceStatus) Share() string {
	text := fmt.Sprintf("%d/%d up", v.Up, v.Total)
	if v.Taken > 0 {
		text += fmt.Sprintf(", %d taken out", v.Taken)
	}
	return text
}

// String says how a service is, for the line that its name is in.
func (v ServiceStatus) String() string {
	text := v.Share()
	if v.Lost {
		text += fmt.Sprintf(", quorum %d lost", v.Quorum)
	}
	if v.Kept > 0 {
		text += fmt.Sprintf(", %d failed servers kept in service (panic_threshold)", v.Kept)
	}
	return text
}
