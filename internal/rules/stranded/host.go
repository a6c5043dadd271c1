package stranded

import (
	"net/netip"
	"slices"
)

// Host is a director's own address on the interface of an instance. The others ask for it when the director
// falls silent, to tell a host without power from one whose messages do not arrive.
type Host struct {
	Addr netip.Addr `json:"addr"`
	MAC  []byte     `json:"mac"`
}

func (h Host) equals(o Host) bool { return h.Addr == o.Addr && slices.Equal(h.MAC, o.MAC) }

// Locate asks for this director's Host on some interfaces. Located answers.
type Locate struct{ Interfaces []string }

// Located has the Hosts by interface. It lacks an interface without Ethernet or without an address of its
// own.
type Located map[string]Host

func (Locate) action() {}
func (Located) event() {}

// locate runs at each beat, because a bond can change its MAC address. An owner is known by its VIP, unless
// it is a primary, may go on to finish its connections, or has the VIP on an interface without a MAC address.
func (m *Machine) locate() {
	var names []string
	for _, v := range m.vips {
		isPrimary, isFormerOwner := v.byDefault && v.role() != away, v.lists() && !v.present
		mayFinish := v.DrainTime > 0 && v.isLocal()
		isOnLoopback := v.present && v.mac == MAC{}
		isNeeded := isPrimary || isFormerOwner || mayFinish || isOnLoopback
		if isNeeded && !slices.Contains(names, v.Interface) {
			names = append(names, v.Interface)
		}
	}
	if len(names) > 0 {
		m.emit(Locate{names})
	}
}

func (m *Machine) located(ev Located) {
	for _, v := range m.vips {
		host := ev[v.Interface]
		m.changed = m.changed || !host.equals(v.host)
		v.host = host
	}
}
