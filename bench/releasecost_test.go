package bench

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

// releasePacketCost compares one pair with itself: with release_clients on in the place of ours, and off in
// the place of the peer. The connections stay the same, because their hash chains differ. The path checks are
// off, because one of their windows would fall into only one of the samples.
func releasePacketCost(b *testing.B) {
	rows := []row{
		{what: "one forwarded packet, release_clients on beside off", unit: instructions, most: 1.02},
		{what: "a local service's packet, release_clients on beside off", unit: instructions, most: 1.02},
	}
	file := func(setting string) string {
		return costFile + "cluster {\n    path_checks off\n    release_clients " + setting + "\n}\n"
	}
	m := newDirectors(b, 2, labFor(costFile))
	m.push(file("off"))
	f := newBalancing(m.pair)
	defer f.close()
	const packets = 30_000
	local, forwarded := f.converse(), f.establish(80, f.sendIPv4)
	for _, who := range []int{0, 1, 0, 1, 0, 1} {
		m.push(file([]string{"on", "off"}[who]))
		time.Sleep(settle)
		before := f.passed(vipAddr, 80)
		rows[0].got[who] = append(rows[0].got[who], f.cost(packets, forwarded))
		if got := f.passed(vipAddr, 80) - before; got < packets*passes {
			b.Fatalf("the owner has forwarded %d packets", got)
		}
		rows[1].got[who] = append(rows[1].got[who], f.cost(packets, local))
	}
	judge(b, rows)
}

// converse connects the client to a service on the owner. It returns a function that passes the kth packet
// from one program to the other, in each direction by turns.
func (f *balancing) converse() func(k int) {
	ln, err := f.lab.Host("d1").Listen("tcp", ":443")
	f.try(err)
	var ends [2]net.Conn
	f.try(f.lab.Host("client").Do(func() (err error) {
		ends[0], err = net.DialTimeout("tcp", vip+":443", time.Minute)
		return err
	}))
	ends[1], err = ln.Accept()
	f.try(err)
	f.closers = append(f.closers, ln, ends[0], ends[1])
	data := make([]byte, 1)
	return func(k int) {
		_, writeErr := ends[k%2].Write(data)
		_, readErr := io.ReadFull(ends[1-k%2], data)
		f.try(errors.Join(writeErr, readErr))
	}
}
