package ipvs

import (
	"net/netip"
	"slices"
)

// Model is what a kernel's table is believed to be, by service, so that the plan for one service
// costs what that service has and not what the table has. It keeps what is planned with and
// nothing else: there may be tens of thousands of destinations.
type Model struct {
	services map[Key]modelled
	settings map[Service]*Service // without their keys: most services have the same
}

// modelled is an Entry.
type modelled struct {
	settings     *Service
	destinations []destination // sorted by address and port
}

// destination is what of a Destination is planned.
type destination struct {
	addr         [16]byte
	weight       int32
	upper, lower uint32
	port         uint16
	reserved     uint16
	encapPort    uint16
	forward      Forward
	encap        EncapType
	checksum     Checksum
}

// NewModel takes a table that was read from the kernel.
func NewModel(t Table) Model {
	m := Model{make(map[Key]modelled, len(t)), map[Service]*Service{}}
	var list []Destination
	for _, e := range t {
		e.Service = e.Service.normal()
		if _, twice := m.services[e.Service.Key]; twice {
			continue
		}
		list = list[:0]
		for _, d := range e.Destinations {
			list = append(list, d.settings())
		}
		slices.SortStableFunc(list, byAddress)
		m.put(Entry{e.Service, dedup(list)})
	}
	return m
}

// put takes an entry in normal form.
func (m Model) put(e Entry) {
	key := e.Service.Key
	e.Service.Key = Key{}
	s := m.settings[e.Service]
	if s == nil {
		s = new(e.Service) // a copy, so that e stays on the stack
		m.settings[e.Service] = s
	}
	list := make([]destination, len(e.Destinations))
	for k, d := range e.Destinations {
		list[k] = destination{addr: d.Addr.As16(), port: d.Port, weight: int32(d.Weight), forward: d.Forward,
			reserved: uint16(d.ReservedWeight), upper: d.UpperThreshold, lower: d.LowerThreshold,
			encap: d.Encap.Type, encapPort: d.Encap.Port, checksum: d.Encap.Checksum}
	}
	m.services[key] = modelled{s, list}
}

func (m Model) get(k Key) (Entry, bool) {
	in, there := m.services[k]
	if !there {
		return Entry{}, false
	}
	e := Entry{*in.settings, make([]Destination, len(in.destinations))}
	e.Service.Key = k
	for n, d := range in.destinations {
		e.Destinations[n] = d.expand()
	}
	return e, true
}

func (d destination) expand() Destination {
	return Destination{Addr: netip.AddrFrom16(d.addr).Unmap(), Port: d.port,
		Weight: int(d.weight), ReservedWeight: int(d.reserved),
		Forward: d.forward, Encap: Encap{d.encap, d.encapPort, d.checksum},
		UpperThreshold: d.upper, LowerThreshold: d.lower}
}

// Destination returns the model's version of a service's destination.
func (m Model) Destination(s Service, d Destination) (_ Destination, found bool) {
	list := m.services[s.Key.normal()].destinations
	at, found := slices.BinarySearchFunc(list, forService(d, s),
		func(have destination, want Destination) int { return byAddress(have.expand(), want) })
	if !found {
		return Destination{}, false
	}
	return list[at].expand(), true
}

// Reweighs reports whether planning e would edit a destination that has a weight above 0, and leave it with one.
func (m Model) Reweighs(e Entry) bool {
	return slices.ContainsFunc(e.Destinations, func(d Destination) bool {
		have, _ := m.Destination(e.Service, d)
		return have.Weight > 0 && d.Weight > 0 && have != forService(d.settings(), e.Service)
	})
}

// Plan is [Plan] for the desired services and the managed keys alone. The model takes the
// operations as done.
func (m Model) Plan(desired Table, managed []Key) []Op {
	want := index(desired, true)
	have := indexed{index: map[Key]int{}}
	take := func(k Key) {
		if _, twice := have.index[k]; twice {
			return
		}
		if e, there := m.get(k); there {
			have.index[k] = len(have.list)
			have.list = append(have.list, e)
		}
	}
	for _, e := range want.list {
		take(e.Service.Key)
	}
	for _, k := range managed {
		take(k.normal())
	}
	ops := plan(want, have, managed)
	addInOrder(ops, desired)
	for _, o := range ops {
		if o.Kind == DeleteService {
			delete(m.services, o.Service.Key)
		}
	}
	for _, e := range want.list {
		m.put(e)
	}
	return ops
}

// Changed lists those of the keys whose service is another in n: changed, gone or new.
func (m Model) Changed(n Model, keys []Key) []Key {
	var out []Key
	for _, k := range keys {
		k = k.normal()
		a, here := m.services[k]
		b, there := n.services[k]
		if here != there || here && (*a.settings != *b.settings ||
			!slices.Equal(a.destinations, b.destinations)) {
			out = append(out, k)
		}
	}
	return out
}

// Table returns the services with these keys.
func (m Model) Table(keys []Key) Table {
	var t Table
	for _, k := range keys {
		if e, ok := m.get(k.normal()); ok {
			t = append(t, e)
		}
	}
	return t
}
