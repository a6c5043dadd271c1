package neigh

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"testing"

	"quorate/node/host/hosttest"
)

func TestGratuitousARPOnTheWire(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	wire := hosttest.OpenTap(t, v1)
	at := func(addr string) Target {
		return Target{Address{Dev: "v0", Addr: netip.MustParseAddr(addr)}, "v0", v0.Attrs().Index,
			[6]byte{2, 0, 0, 0, 0, 1}}
	}
	var s Sender
	defer s.Close()
	hosttest.Must(t, s.Announce(at("10.9.0.100")))
	got := wire.Next(0x0806, func([]byte) bool { return true })
	want, err := hex.DecodeString("ffffffffffff" + "020000000001" + "0806" + // 42 octets, nothing after
		"0001" + "0800" + "06" + "04" + "0001" + // Ethernet, IPv4, request
		"020000000001" + "0a090064" + // from: the interface, the VIP
		"ffffffffffff" + "0a090064") // to: everybody, the VIP
	hosttest.Must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("\n got %x\nwant %x", got, want)
	}
	// An IPv6 address is announced by an unsolicited neighbour advertisement, to all nodes, from
	// the address itself.
	hosttest.Must(t, s.Announce(at("2001:db8::1")))
	vip := "20010db8000000000000000000000001"
	got = wire.Next(0x86dd, func(f []byte) bool { return len(f) > 54 && f[54] == 136 })
	want, err = hex.DecodeString("333300000001" + "020000000001" + "86dd" + "60000000" + "0020" + "3aff" + vip +
		"ff020000000000000000000000000001" +
		"8800" + hex.EncodeToString(got[56:58]) + "20000000" + vip + "0201" + "020000000001")
	hosttest.Must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("\n got %x\nwant %x", got, want)
	}
	sum := uint32(32 + 58) // RFC 8200 8.1: the pseudo-header's length and protocol, addresses, message
	for k := 22; k < len(got); k += 2 {
		sum += uint32(got[k])<<8 | uint32(got[k+1])
	}
	if sum = sum>>16 + sum&0xffff; sum>>16+sum&0xffff != 0xffff {
		t.Errorf("checksum % x is wrong: %x", got[56:58], sum)
	}
}
