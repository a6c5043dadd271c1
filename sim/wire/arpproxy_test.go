package wire

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func threePorts() (*LAN, [3]MAC) {
	l := NewLAN("lan", 1, Range{Min: time.Millisecond})
	macs := [3]MAC{{2, 0, 0, 0, 0, 1}, {2, 0, 0, 0, 0, 2}, {2, 0, 0, 0, 0, 3}}
	for i, mac := range macs {
		l.AddPort(string(rune('a'+i)), mac)
	}
	return l, macs
}

func TestARPProxy(t *testing.T) {
	b := NewBuilder()
	for _, addrs := range [][2]string{{"10.0.0.100", "10.0.0.3"}, {"2001:db8::100", "2001:db8::3"}} {
		vip, client := netip.MustParseAddr(addrs[0]), netip.MustParseAddr(addrs[1])
		l, macs := threePorts()
		l.SetARPProxy(true)
		var request []byte
		var reply func(owner MAC) []byte
		if vip.Is4() {
			request = b.ARP(Broadcast, macs[2], ARP{Op: ARPRequest, SenderMAC: macs[2], SenderIP: client,
				TargetIP: vip})
			reply = func(owner MAC) []byte {
				return b.ARP(macs[2], owner, ARP{Op: ARPReply, SenderMAC: owner, SenderIP: vip,
					TargetMAC: macs[2], TargetIP: client})
			}
		} else {
			group := SolicitedNode(vip)
			request = b.ND(MulticastMAC(group), macs[2], client, group, ND{Target: vip, MAC: macs[2]})
			reply = func(owner MAC) []byte {
				return b.ND(macs[2], owner, vip, client,
					ND{Advertise: true, Solicited: true, Override: true, Target: vip, MAC: owner})
			}
		}
		if out := l.Send(0, 2, request); len(out) != 2 {
			t.Errorf("%v: a request for an unknown address is not flooded: %v", vip, out)
		}
		for owner := range 2 {
			if out := l.Send(0, owner, b.Announcement(macs[owner], vip)); len(out) != 2-owner {
				t.Errorf("%v: an announcement is not flooded: %v", vip, out)
			}
			l.SetUp(owner, false)
			out := l.Send(0, 2, request)
			if len(out) != 1 || out[0].Port != 2 || !bytes.Equal(out[0].Content(request), reply(macs[owner])) {
				t.Errorf("%v: no reply on behalf of port %d: %v", vip, owner, out)
			}
		}
		l.SetARPProxy(false)
		if out := l.Send(0, 2, request); len(out) != 0 {
			t.Errorf("%v: the switch still answers: %v", vip, out)
		}
	}
}

func TestTimedLossIgnoresOtherTraffic(t *testing.T) {
	b := NewBuilder()
	addr := netip.MustParseAddr("10.0.0.1")
	lost := func(extra int) (list []int) {
		l, macs := threePorts()
		l.SetUp(2, false)
		l.Path(0, 1).Loss, l.Path(0, 1).LossTimed = Ratio{1, 4}, true
		for i := range 1000 {
			now := time.Duration(i) * time.Millisecond
			for range extra {
				l.Send(now, 0, b.Echo(macs[1], macs[0], IP{Src: addr, Dst: addr}, Echo{Type: EchoRequest}))
			}
			for k := range 2 {
				if len(l.Send(now, 0, b.Announcement(macs[0], addr))) == 0 {
					list = append(list, 2*i+k)
				}
			}
		}
		return list
	}
	quiet, busy := lost(0), lost(3)
	if !slices.Equal(quiet, busy) || len(quiet) < 430 || len(quiet) > 570 {
		t.Errorf("of 2000 frames %d are lost on a quiet path and %d on a busy one, want the same 500 or so",
			len(quiet), len(busy))
	}
}
