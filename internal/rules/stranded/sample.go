package stranded

import "net/netip"

// Each path test has a random source port from a block that is mostly reserved. Two directors that test at once
// would otherwise open the same connection, and only the first one would get its reply.
const FirstTestPort, TestPorts = 224, 32

// IsTestPort reports whether a client's port is that of a path test.
func IsTestPort(port uint16) bool { return port/TestPorts == FirstTestPort/TestPorts }

// Sample is a client and the port to which it is connected. The path test imitates a new connection like that,
// and passes when the reply leaves the owner. So it covers the firewall and the routes. No other address would do,
// because a firewall may admit only known clients. Without a Sample, the test covers only the switch.
type Sample struct {
	Client netip.Addr `json:"client"`
	Port   uint16     `json:"port"`
}

// sampleOf chooses another connection at each beat, so that no single client decides a test.
func (m *Machine) sampleOf(v *vip) Sample {
	sockets, published := v.conns[Sockets], v.conns[Published]
	count := len(sockets) + len(published)
	for k := range count {
		var c Conn
		if at := (int(m.beatAt/beat) + k) % count; at < len(sockets) {
			c = sockets[at]
		} else {
			c = published[at-len(sockets)]
		}
		if isRemote(c) && c.Client().Addr() != v.heirHost {
			return Sample{c.Client().Addr(), c.port}
		}
	}
	return Sample{}
}

// of returns a Sample from a notice if it fits a VIP, or the zero value.
func (s Sample) of(v *vip) Sample {
	if s.Client.BitLen() != v.Addr.BitLen() || !s.Client.IsGlobalUnicast() {
		return Sample{}
	}
	return s
}
