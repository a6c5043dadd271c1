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
	Match string `json:"match,omitempty"` // see Matches; empty: all
	After string `json:"after,omitempty"` // the last one that is known already
	Down  bool   `json:"down,omitempty"`  // only those that are not well
}

// ServicePage answers a ServiceQuery.
type ServicePage struct {
	Services []ServiceDetail `json:"services"`
	More     bool            `json:"more,omitempty"` // there are more behind the last one
	// Held are the addresses of vrrp_instances that this host has, if only services were asked for
	// that are not well: of its own others are well.
	Held []netip.Addr `json:"held,omitempty"`
}

// ServiceDetail is a virtual server with what the kernel says of it.
type ServiceDetail struct {
	ServiceStatus
	// the services of the kernel that lead to it, the first ones
	Fronts []KernelService `json:"kernel"`
	More   int             `json:"more,omitempty"` // how many there are besides
}

// Names are what an order may call it.
func (d ServiceDetail) Names() []string {
	list := []string{d.Service}
	for _, f := range d.Fronts {
		list = append(list, vserver.FrontName(f.Protocol, f.Address))
	}
	return list
}

// KernelService is a service in the kernel's table, in the words of "ipvsadm -Ln".
type KernelService struct {
	Protocol  string `json:"protocol"`
	Address   string `json:"address"` // or firewall mark
	Scheduler string `json:"scheduler"`
	Flags     string `json:"flags,omitempty"`
	Missing   bool   `json:"missing,omitempty"` // it is not in the table
	ipvs.Stats

	key ipvs.Key
}

// KernelServer is a real server in the kernel's table, of all services together if there are
// several.
type KernelServer struct {
	Forward    string `json:"forward"`
	Weight     int    `json:"weight"`
	Active     uint32 `json:"active_connections"`
	Inactive   uint32 `json:"inactive_connections"`
	Persistent uint32 `json:"persistent_connections,omitempty"`
	ipvs.Stats
}

const (
	pageObjects = 500 // services and servers of a page: so many are listed in well under a millisecond
	frontsShown = 64
)

// Page answers a query, without what the kernel says, see ServicePage.Read.
func (s *Services) Page(q ServiceQuery, here func(netip.Addr) bool) (p ServicePage) {
	if s.sorted == nil {
		s.sorted = slices.Clone(s.services)
		for _, v := range s.sorted {
			v.place = placeOf(v.name)
		}
		slices.SortStableFunc(s.sorted, func(a, b *service) int { return a.place.compare(b.place) })
	}
	first := 0
	if q.After != "" {
		after := placeOf(q.After)
		first, _ = slices.BinarySearchFunc(s.sorted, after,
			func(v *service, a nameOrder) int { return cmp.Or(v.place.compare(a), -1) })
	}
	if q.Down && here != nil {
		for a := range s.floating {
			if here(a) {
				p.Held = append(p.Held, a)
			}
		}
		slices.SortFunc(p.Held, netip.Addr.Compare)
	}
	m := newMatcher(q.Match)
	objects := 0
	for _, v := range s.sorted[first:] {
		if q.Down && v.well() || !m.matches(v) {
			continue
		}
		weight := 1 + len(v.servers) + min(len(v.fronts), frontsShown)
		if p.More = objects > 0 && objects+weight > pageObjects; p.More {
			break
		}
		objects += weight
		p.Services = append(p.Services, s.detail(v, here))
	}
	return p
}

func (s *Services) detail(v *service, here func(netip.Addr) bool) ServiceDetail {
	d := ServiceDetail{ServiceStatus: s.status(v, here), More: max(0, len(v.fronts)-frontsShown)}
	for _, f := range v.fronts[:len(v.fronts)-d.More] {
		k := KernelService{Scheduler: f.Scheduler, Missing: true, key: f.Key}
		k.Protocol, k.Address, k.Flags = f.Listing()
		d.Fronts = append(d.Fronts, k)
	}
	if v.cfg.SorryServer != nil {
		sorry := vserver.SorryDestination(v.cfg, 1)
		d.Servers = append(d.Servers, RealServerStatus{Server: sorry.AddrPort().String(), Sorry: true,
			Up: v.pool.SorryLine().Weight > 0})
	}
	return d
}

// Keys are the services of the kernel that a page is about.
func (p ServicePage) Keys() (keys []ipvs.Key) {
	for _, v := range p.Services {
		for _, f := range v.Fronts {
			keys = append(keys, f.key)
		}
	}
	return keys
}

// Read adds what the kernel says of Keys.
func (p ServicePage) Read(t ipvs.Table) {
	have := make(map[ipvs.Key]ipvs.Entry, len(t))
	for _, e := range t {
		have[e.Service.Key] = e
	}
	for _, v := range p.Services {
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
			e, there := have[f.key]
			if !there {
				continue
			}
			f.Missing, f.Scheduler, f.Stats = false, e.Service.Scheduler, ipvs.Stats{}
			f.Add(e.Service.Stats)
			f.Protocol, f.Address, f.Flags = e.Service.Listing()
			for _, d := range e.Destinations {
				r := servers[d.AddrPort()]
				if r == nil && d.Forward != ipvs.NAT { // it has the port of the service, of which a group may have several
					r = servers[netip.AddrPortFrom(d.Addr, 0)]
				}
				if r == nil {
					continue // somebody else's, which is repaired within seconds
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

// matcher is a pattern for services: the name as status shows it or a part of it that stands for
// itself ("192.0.2.80:80", "192.0.2.80", the name of a group, a firewall mark), with "*" for any
// text; or the address of a real server, with or without its port.
type matcher struct {
	text string
	addr netip.Addr
	port uint16 // 0: any
}

func newMatcher(pattern string) matcher {
	m := matcher{text: pattern}
	m.addr, m.port = vserver.ParseEndpoint(pattern)
	return m
}

func (m matcher) matches(v *service) bool {
	if m.text == "" {
		return true
	}
	if m.addr.IsValid() {
		is := func(a netip.Addr, port uint16) bool { return a == m.addr && (m.port == 0 || m.port == port) }
		return slices.ContainsFunc(v.fronts, func(f ipvs.Service) bool {
			return f.FWMark == 0 && is(f.Addr, f.Port)
		}) ||
			slices.ContainsFunc(v.servers, func(r *server) bool { return is(r.cfg.Addr.V, r.port) })
	}
	return slices.ContainsFunc(vserver.CallNames(v.name), func(name string) bool { return glob(m.text, name) })
}

// glob reports whether a text is as a pattern says, in which "*" is any text.
func glob(pattern, text string) bool {
	parts := strings.Split(pattern, "*")
	if len(parts) == 1 {
		return pattern == text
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

// nameOrder is where the name of a service stands among others: by address, then marks, then
// groups.
type nameOrder struct {
	kind int
	addr netip.AddrPort
	mark uint64
	name string
}

func placeOf(name string) nameOrder {
	word, rest, _ := strings.Cut(name, " ")
	o := nameOrder{kind: 2, name: name}
	if a, err := netip.ParseAddrPort(rest); err == nil {
		o.kind, o.addr = 0, a
	} else if word == "fwmark" {
		number, _, _ := strings.Cut(rest, " ")
		o.kind = 1
		o.mark, _ = strconv.ParseUint(number, 10, 32)
	}
	return o
}

func (a nameOrder) compare(b nameOrder) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), a.addr.Compare(b.addr), cmp.Compare(a.mark, b.mark),
		cmp.Compare(a.name, b.name))
}

// CompareServices orders names of services as pages have them.
func CompareServices(a, b string) int { return placeOf(a).compare(placeOf(b)) }
