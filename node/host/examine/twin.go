package examine

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"quorate/node/doctor"
	"quorate/node/host/internal/neighbour"
)

// twin looks for another host that has this director's own address: it asks the segment, and this
// host does not hear itself.
func twin(f *doctor.Facts, self netip.Addr) {
	own := func(mac net.HardwareAddr) bool { // a host may answer by another of its interfaces
		list, err := net.Interfaces()
		return err != nil || slices.ContainsFunc(list,
			func(i net.Interface) bool { return slices.Equal(i.HardwareAddr, mac) })
	}
	for name, x := range f.Interfaces {
		if !self.Is4() || !slices.ContainsFunc(x.Addrs, func(a netip.Prefix) bool { return a.Addr() == self }) {
			continue
		}
		card, err := net.InterfaceByName(name)
		if err != nil || len(card.HardwareAddr) != 6 {
			return
		}
		const questions, pause = 3, 100 * time.Millisecond
		others, _ := neighbour.Solicit(neighbour.Question{Link: card, To: self, MACs: make([][6]byte, questions),
			Every: pause, Timeout: pause, Ignores: own}) // it needs root
		if len(others) > 0 {
			f.Twin = others[0].String()
		}
		return
	}
}
