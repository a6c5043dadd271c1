package conntable

import (
	"encoding/binary"
	"slices"
	"testing"

	"quorate/internal/rules/stranded"
)

func TestParseCounters(t *testing.T) {
	got := parseCounters("Ip: Forwarding ForwDatagrams\nIp: 1 5\nIcmp: InMsgs\nIcmp: 9\n"+
		"Tcp: MaxConn ActiveOpens PassiveOpens CurrEstab\nTcp: -1 2 3 4\n", "Ip6InReceives \t7\nIp6OutForwDatagrams \t6\n")
	if want := (stranded.Counters{Dialled: 2, Accepted: 3, Established: 4, Forwarded: 11}); got != want {
		t.Errorf("got %+v", got)
	}
}

func FuzzParseTranslated(f *testing.F) {
	attr := func(kind uint16, parts ...[]byte) []byte { return appendAttribute(nil, kind, slices.Concat(parts...)) }
	tuple := func(from, to byte) []byte {
		return slices.Concat(attr(tupleIP, attr(ipSource4, []byte{10, 0, 0, from}), attr(ipDest4, []byte{10, 0, 0, to})),
			attr(tupleProto, attr(portSource, []byte{0, from}), attr(portDest, []byte{0, to})))
	}
	entry := func(status uint32, state byte) []byte {
		return slices.Concat(make([]byte, familyHead), attr(attrOriginal, tuple(1, 2)), attr(attrReply, tuple(3, 1)),
			attr(attrStatus, binary.BigEndian.AppendUint32(nil, status)), attr(attrProtoInfo, attr(infoTCP, attr(tcpState, []byte{state}))))
	}
	const established, timeWait, seenReply = 3, 7, 1 << 1
	if t, is := parseTranslated(entry(wantedStatus, established)); !is || t.Service.String() != "10.0.0.2:2" || t.Target.Port() != 3 {
		f.Errorf("got %+v", t)
	}
	for _, other := range [][]byte{entry(wantedStatus, timeWait), entry(seenReply, established)} { // an old kernel sends all
		if t, is := parseTranslated(other); is {
			f.Errorf("%+v counts", t)
		}
	}
	f.Add(entry(wantedStatus, established))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, is := parseTranslated(b); is && (!c.Service.IsValid() || !c.Peer.IsValid()) {
			t.Errorf("got %+v", c)
		}
	})
}
