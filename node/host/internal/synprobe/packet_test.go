package synprobe

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"golang.org/x/net/bpf"

	"quorate/node/host/internal/rawtcp"
)

// FuzzParseReply checks that the socket filter passes every packet that counts as a reply.
func FuzzParseReply(f *testing.F) {
	const seq = 41
	for _, addr := range []string{"192.0.2.1:80", "[2001:db8::1]:80"} {
		a := netip.MustParseAddrPort(addr)
		reply := rawtcp.Segment(a, a, 7, 0, rawtcp.SYN|rawtcp.ACK)
		if _, kind := parseReply(reply, seq); kind != noReply {
			f.Errorf("%s: a reply to another SYN counts", addr)
		}
		binary.BigEndian.PutUint32(reply[len(reply)-rawtcp.TCPLen+8:], seq+1)
		if port, kind := parseReply(reply, seq); port != 80 || kind != accepted {
			f.Errorf("%s: got port %d, kind %d", addr, port, kind)
		}
		f.Add(reply)
		f.Add(rawtcp.Segment(a, a, seq, 0, rawtcp.SYN))
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		if _, kind := parseReply(packet, seq); kind == noReply {
			return
		}
		vm, err := bpf.NewVM(replyFilter(packet[0]>>4 == 6, seq))
		if err != nil {
			t.Fatal(err)
		}
		if n, err := vm.Run(packet); n == 0 {
			t.Errorf("the filter drops %x: %v", packet, err)
		}
	})
}
