package balancer

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorate/ipvs"
	"quorate/node/internal/vserver"
)

// ServiceQuery asks for virtual servers in the order of their addresses, a page at a time.
type ServiceQuery struct {
	Match string `json:"match,omitempty"` // see matcher; empty: all
	After string `json:"after,omitempty"` // the last service of the previous page
	Down  bool   `json:"down,omitempty"`  // only those that need attention
}

// ServicePage answers a ServiceQuery.
type ServicePage struct {
	Services []ServiceDetail `json:"services"`
	More     bool            `json:"more,omitempty"` // another page follows
	// Held lists the VIPs on this host. It is set only for a query with Down, where it shows that the unlisted
	// services on those VIPs are well.
	Held []netip.Addr `json:"held,omitempty"`
}

// ServiceDetail is a virtual server's status with its entries in the IPVS table.
type ServiceDetail struct {
	ServiceStatus
	// Fronts lists its first IPVS services.
	Fronts []KernelService `json:"kernel"`
	More   int             `json:"more,omitempty"` // how many more it has
	// Left means that a keepalived on this host maintains it, so clusterd does not program it yet.
	Left bool `json:"left_to_keepalived,omitempty"`
	// Differences then says how clusterd would balance it differently.
	Differences []string `json:"differences,omitempty"`

	want ipvs.Table // if Left
}

// Names returns the names by which an override may refer to the service.
func (d ServiceDetail) Names() []string {
	list := []string{d.Service}
	for _, f := range d.Fronts {
		list = append(list, vserver.FrontendName(f.Protocol, f.Address))
	}
	return list
}

// KernelService is a service in the IPVS table, formatted as by "ipvsadm -Ln".
type KernelService struct {
	Protocol  string `json:"protocol"`
	Address   string `json:"address"` // or firewall mark
	Scheduler string `json:"scheduler"`
	Flags     string `json:"flags,omitempty"`
	Missing   bool   `json:"missing,omitempty"` // it is not in the table
	ipvs.Stats

	key ipvs.Key
}

// KernelServer is a destination in the IPVS table, summed over the services of a group.
type KernelServer struct {
	Forward    string `json:"forward"`
	Weight     int    `json:"weight"`
	Active     uint32 `json:"active_connections"`
	Inactive   uint32 `json:"inactive_connections"`
	Persistent uint32 `json:"persistent_connections,omitempty"`
	ipvs.Stats
}

const (
	maxPageObjects   = 500 // services and servers; listing them takes well under a millisecond
	maxPageFrontends = 64
)

// Page answers a query. ServicePage.Read adds the kernel's data to the result. here is as for Status.
func (s *Services) Page(q ServiceQuery, here func(netip.Addr) bool) (p ServicePage) {
	var sorted []sortedService // sorting is skipped in the usual case that nothing is down
	if !q.Down || slices.ContainsFunc(s.services, func(v *service) bool { return !v.well() }) {
		sorted = s.view.sort(s.services)
	}
	if q.After != "" {
		first, _ := slices.BinarySearchFunc(sorted, sortKeyOf(q.After),
			func(v sortedService, after sortKey) int { return cmp.Or(v.key.compare(after), -1) })
		sorted = sorted[first:]
	}
	if q.Down && here != nil {
		for a := range s.view.vips {
			if here(a) {
				p.Held = append(p.Held, a)
			}
		}
		slices.SortFunc(p.Held, netip.Addr.Compare)
	}
	m := newMatcher(q.Match)
	objects := 0
	for _, v := range sorted {
		if q.Down && v.well() || !m.matches(v.service) {
			continue
		}
		size := 1 + len(v.servers) + min(len(v.frontends), maxPageFrontends)
		if p.More = objects > 0 && objects+size > maxPageObjects; p.More {
			break
		}
		objects += size
		p.Services = append(p.Services, s.detail(v.service, here))
	}
	return p
}

func (v *service) well() bool {
	return int(v.up) == len(v.servers) && v.pool.Held() && v.overridden == 0
}

func (s *Services) detail(v *service, here func(netip.Addr) bool) ServiceDetail {
	d := ServiceDetail{ServiceStatus: s.status(v, here), More: max(0, len(v.frontends)-maxPageFrontends)}
	for _, f := range v.frontends[:len(v.frontends)-d.More] {
		k := KernelService{Scheduler: f.Scheduler, Missing: true, key: f.Key}
		k.Protocol, k.Address, k.Flags = f.Listing()
		d.Fronts = append(d.Fronts, k)
	}
	if d.Left = v.left; d.Left {
		d.want = v.appendEntries(nil, s.out.now, &s.vips)
	}
	for k, r := range each(v.servers) {
		d.Servers[k].CheckedAt = r.checkedAt
	}
	if v.cfg.SorryServer != nil {
		sorry := vserver.SorryDestination(v.cfg)
		d.Servers = append(d.Servers, RealServerStatus{Server: sorry.AddrPort().String(), Sorry: true,
			Up: v.pool.SorryLine().Weight > 0})
	}
	return d
}

// Keys returns the IPVS services on the page.
func (p ServicePage) Keys() (keys []ipvs.Key) {
	for _, v := range p.Services {
		for _, f := range v.Fronts {
			keys = append(keys, f.key)
		}
	}
	return keys
}

// Read adds the kernel's entries for Keys to the page.
func (p ServicePage) Read(t ipvs.Table) {
	have := make(map[ipvs.Key]ipvs.Entry, len(t))
	for _, e := range t {
		have[e.Service.Key] = e
	}
	for _, v := range each(p.Services) {
		for _, want := range v.want {
			if e, found := have[want.Service.Key]; found && v.Differences == nil {
				v.Differences = differences(want, e)
			}
		}
		servers := make(map[netip.AddrPort]*RealServerStatus, 2*len(v.Servers))
		for k := range v.Servers {
			r := &v.Servers[k]
			at, _ := netip.ParseAddrPort(r.Server)
			for _, a := range []netip.AddrPort{at, netip.AddrPortFrom(at.Addr(), 0)} {
				if servers[a] == nil {
					servers[a] = r
				}
			}
		}
		for k := range v.Fronts {
			f := &v.Fronts[k]
			e, found := have[f.key]
			if !found {
				continue
			}
			f.Missing, f.Scheduler, f.Stats = false, e.Service.Scheduler, ipvs.Stats{}
			f.Add(e.Service.Stats)
			f.Protocol, f.Address, f.Flags = e.Service.Listing()
			for _, d := range e.Destinations {
				r := servers[d.AddrPort()]
				if r == nil && d.Forward != ipvs.NAT {
					// The destination has the service's port, and a group may have several.
					r = servers[netip.AddrPortFrom(d.Addr, 0)]
				}
				if r == nil {
					continue // added by another program; the next read removes it
				}
				if r.Kernel == nil {
					r.Kernel = &KernelServer{Forward: d.Forward.Listing(), Weight: d.Weight}
				}
				r.Kernel.Active += d.ActiveConns
				r.Kernel.Inactive += d.InactiveConns
				r.Kernel.Persistent += d.PersistentConns
				r.Kernel.Add(d.Stats)
			}
		}
	}
}

// matcher selects services by name or alias ("tcp 192.0.2.80:80", "192.0.2.80:80", a group, a firewall
// mark), in which "*" matches any text, or by the address of the service or of a real server, with an
// optional port.
type matcher struct {
	text  string
	parts []string // of text, split at "*"
	addr  netip.Addr
	port  uint16 // 0: any
}

func newMatcher(pattern string) matcher {
	m := matcher{text: pattern, parts: strings.Split(pattern, "*")}
	m.addr, m.port = vserver.ParseEndpoint(pattern)
	return m
}

func (m matcher) matches(v *service) bool {
	if m.text == "" {
		return true
	}
	if m.addr.IsValid() {
		is := func(a netip.Addr, port uint16) bool { return a == m.addr && (m.port == 0 || m.port == port) }
		return slices.ContainsFunc(v.frontends, func(f ipvs.Service) bool {
			return f.FWMark == 0 && is(f.Addr, f.Port)
		}) ||
			slices.ContainsFunc(v.servers, func(r server) bool { return is(r.cfg.Addr.V, r.port) })
	}
	return slices.ContainsFunc(vserver.Aliases(v.name), func(name string) bool { return glob(m.parts, name) })
}

// glob reports whether text consists of the parts, in order, with any text between them.
func glob(parts []string, text string) bool {
	if len(parts) == 1 {
		return parts[0] == text
	}
	rest, ok := strings.CutPrefix(text, parts[0])
	if !ok {
		return false
	}
	for _, p := range parts[1 : len(parts)-1] {
		at := strings.Index(rest, p)
		if at < 0 {
			return false
		}
		rest = rest[at+len(p):]
	}
	return strings.HasSuffix(rest, parts[len(parts)-1])
}

// sortKey orders service names: addresses first, then firewall marks, then groups.
type sortKey struct {
	kind int
	addr netip.AddrPort
	mark uint64
	name string
}

type sortedService struct {
	*service
	key sortKey
}

func (w *view) sort(services []*service) []sortedService {
	if w.sorted == nil {
		w.sorted = make([]sortedService, len(services))
		for k, v := range services {
			w.sorted[k] = sortedService{v, sortKeyOf(v.name)}
		}
		slices.SortStableFunc(w.sorted, func(a, b sortedService) int { return a.key.compare(b.key) })
	}
	return w.sorted
}

func sortKeyOf(name string) sortKey {
	word, rest, _ := strings.Cut(name, " ")
	o := sortKey{kind: 2, name: name}
	if a, err := netip.ParseAddrPort(rest); err == nil {
		o.kind, o.addr = 0, a
	} else if word == "fwmark" {
		number, _, _ := strings.Cut(rest, " ")
		o.kind = 1
		o.mark, _ = strconv.ParseUint(number, 10, 32)
	}
	return o
}

func (a sortKey) compare(b sortKey) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), a.addr.Compare(b.addr), cmp.Compare(a.mark, b.mark),
		cmp.Compare(a.name, b.name))
}

// CompareServices orders service names as pages do.
func CompareServices(a, b string) int { return sortKeyOf(a).compare(sortKeyOf(b)) }
