package synprobe

import (
	"io"
	"net/netip"
	"testing"
)

// datagrams returns one packet for each read.
type datagrams [][]byte

func (d *datagrams) Read(b []byte) (int, error) {
	if len(*d) == 0 {
		return 0, io.EOF
	}
	n := copy(b, (*d)[0])
	*d = (*d)[1:]
	return n, nil
}

func TestFindHandshake(t *testing.T) {
	for _, addrs := range [][3]string{{"192.0.2.1:4000", "192.0.2.80:80", "192.0.2.81:80"}, {"[fd00::1]:4000", "[fd00::80]:80", "[fd00::81]:80"}} {
		client, service, other := netip.MustParseAddrPort(addrs[0]), netip.MustParseAddrPort(addrs[1]), netip.MustParseAddrPort(addrs[2])
		syn, ack := segment(client, service, 7, flagSYN), segment(client, service, 8, flagACK)
		for name, c := range map[string]struct {
			packets datagrams
			found   bool
		}{
			"a client":                 {datagrams{{1, 2}, syn, syn, ack}, true},
			"a probe":                  {datagrams{syn, segment(client, service, 8, flagFIN|flagACK), segment(client, service, 8, flagRST)}, false},
			"an unanswered client":     {datagrams{syn, syn}, false},
			"an old connection":        {datagrams{ack, syn, segment(client, service, 900, flagACK)}, false},
			"a client of another VIP":  {datagrams{segment(client, other, 7, flagSYN), segment(client, other, 8, flagACK)}, false},
			"a truncated last segment": {datagrams{syn, ack[:len(ack)-1]}, false},
		} {
			if found := (Watch{Serves: func(a netip.Addr) bool { return a == service.Addr() }}).findHandshake(&c.packets); found != c.found {
				t.Errorf("%s of %v: found %t", name, service, found)
			}
		}
	}
}
