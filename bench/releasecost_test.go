package bench

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func releasePacketCost(b *testing.B) {
	keywordPacketCost(b, "release_clients on beside off",
		[2]string{"release_clients on", "release_clients off"}, nil)
}

// drainPacketCost measures outside a drain. A move at the end proves that the keyword has had an effect in
// this kernel.
func drainPacketCost(b *testing.B) {
	keywordPacketCost(b, "with drain_connections beside without", [2]string{"drain_connections 300", ""},
		func(m *members) { m.ctl("d1", "failover", "V", "--to", "d2", "--yes") })
}

// keywordPacketCost compares one pair with itself: with the first line of the cluster block in the place of
// ours, and the second in the place of the peer. The connections stay the same, because their hash chains
// differ. The path checks are off, because one of their windows would fall into only one of the samples. With
// the first line, the local service's connection must survive move, unless that is nil.
func keywordPacketCost(b *testing.B, what string, lines [2]string, move func(m *members)) {
	rows := []row{
		{what: "one forwarded packet, " + what, unit: instructions, most: 1.02},
		{what: "a local service's packet, " + what, unit: instructions, most: 1.02},
	}
	file := func(who int) string {
		return costFile + "cluster {\n    path_checks off\n    " + lines[who] + "\n}\n"
	}
	m := newDirectors(b, 2, labFor(costFile))
	m.push(file(1))
	f := newBalancing(m.pair)
	defer f.close()
	const packets = 30_000
	local, forwarded := f.converse(), f.establish(80, f.sendIPv4)
	for _, who := range []int{0, 1, 0, 1, 0, 1} {
		m.push(file(who))
		time.Sleep(settle)
		before := f.passed(vipAddr, 80)
		rows[0].got[who] = append(rows[0].got[who], f.cost(packets, forwarded))
		if got := f.passed(vipAddr, 80) - before; got < packets*passes {
			b.Fatalf("the owner has forwarded %d packets", got)
		}
		rows[1].got[who] = append(rows[1].got[who], f.cost(packets, local))
	}
	judge(b, rows)
	if move != nil {
		m.push(file(0))
		time.Sleep(settle)
		move(m)
		local(0)
		local(1)
	}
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
