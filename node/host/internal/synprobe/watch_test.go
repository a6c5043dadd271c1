package synprobe

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"

	"quorate/internal/rules/clients"
	"quorate/node/host/internal/rawtcp"
)

var testAddrs = [][3]string{{"192.0.2.1:4000", "192.0.2.80:80", "192.0.2.81:80"},
	{"[fd00::1]:4000", "[fd00::80]:80", "[fd00::81]:80"}}

// clientPacket returns an ACK of number 100 with TCP options and a payload.
func clientPacket(from, to netip.AddrPort, options []byte, payload int) []byte {
	p := slices.Concat(rawtcp.Segment(from, to, 7, 0, rawtcp.ACK), options, make([]byte, payload))
	tcp, length := p[rawtcp.IPv4Len:], p[2:]
	size := len(p)
	if to.Addr().Is6() {
		tcp, length, size = p[rawtcp.IPv6Len:], p[4:], len(p)-rawtcp.IPv6Len
	}
	binary.BigEndian.PutUint16(length, uint16(size))
	binary.BigEndian.PutUint32(tcp[8:], 100)
	tcp[12] = byte((rawtcp.TCPLen+len(options))/4) << 4
	return p
}

func sackFrom(edge byte) []byte { return []byte{1, 1, 5, 10, 0, 0, 0, edge, 0, 0, 1, 0} }

// filtered returns as much of a packet as the kernel would copy.
func filtered(t *testing.T, vip netip.Addr, thin uint8, packet []byte) []byte {
	prog := clientFilter([]netip.Addr{vip}, thin)
	at := slices.Index(prog, rawtcp.ForThisHost()[0]) // the library cannot run this extension
	prog[at] = bpf.LoadConstant{Dst: bpf.RegA}
	vm, err := bpf.NewVM(prog)
	if err != nil {
		t.Fatal(err)
	}
	n, err := vm.Run(packet)
	if err != nil {
		t.Fatal(err)
	}
	return packet[:n]
}

func TestOnlyHeadersAreCaptured(t *testing.T) {
	for _, addrs := range testAddrs {
		client, service := netip.MustParseAddrPort(addrs[0]), netip.MustParseAddrPort(addrs[1])
		for edge, hole := range map[byte]bool{200: true, 50: false} {
			packet := clientPacket(client, service, sackFrom(edge), 500)
			captured := filtered(t, service.Addr(), 0, packet)
			got, valid := parseSegment(captured)
			want := clients.Segment{Client: client, Service: service, Seq: 7, Ack: 100, Len: 500, Flags: clients.ACK, Hole: hole}
			if len(captured) != len(packet)-500 || !valid || got != want {
				t.Errorf("%d of %d bytes: %+v", len(captured), len(packet), got)
			}
		}
		other := clientPacket(client, netip.MustParseAddrPort(addrs[2]), nil, 0)
		if len(filtered(t, service.Addr(), 0, other)) > 0 {
			t.Errorf("a packet to %s is captured", addrs[2])
		}
		if _, valid := parseSegment(rawtcp.Segment(client, service, 7, 0, rawtcp.SYN)); valid {
			t.Errorf("a probe of %v counts as a client", service)
		}
	}
}

// Linux gives outgoing connections even ports.
func TestThinningSamplesEvenly(t *testing.T) {
	client, service := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddrPort("192.0.2.80:80")
	passed := 0
	for k := range uint16(1600) {
		if len(filtered(t, service.Addr(), 4, clientPacket(netip.AddrPortFrom(client, 40000+2*k), service, nil, 0))) > 0 {
			passed++
		}
	}
	if passed < 90 || passed > 110 {
		t.Errorf("%d of 1600 connections", passed)
	}
}

func FuzzParseSegment(f *testing.F) {
	for _, addrs := range testAddrs {
		f.Add(clientPacket(netip.MustParseAddrPort(addrs[0]), netip.MustParseAddrPort(addrs[1]), sackFrom(200), 3))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, valid := parseSegment(b); valid && s.Client.Addr().Is6() != s.Service.Addr().Is6() {
			t.Errorf("%+v", s)
		}
	})
}
