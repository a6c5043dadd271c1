package flows

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// One client port on two real servers.
var right, wrong = on(conn(1, vip, established), 1), on(conn(1, vip, established), 2)

// opened returns a world in which all directors have a connection that began on a.
func opened(t *testing.T) *ecmp {
	w := newECMP(t, nil)
	w.a.forward(right, handshake)
	w.settles(right, established)
	return w
}

func TestActiveCarrierRefreshes(t *testing.T) {
	w := opened(t)
	for _, d := range []*director{w.b, w.c, w.a, w.b} {
		for range 20 { // longer than the timeout
			d.forward(wrong, ack)
			w.run(time.Minute)
		}
		w.settles(right, established)
	}
	w.quiet()
}

func TestActiveVIPThatHadAnOwner(t *testing.T) {
	w := newECMP(t, nil)
	w.commit(logged{data: claim{from: "c", vips: []claimed{{vip, 0}}}.encode()})
	w.a.forward(right, handshake)
	w.settles(right, established)
}

func TestActiveLateUpdate(t *testing.T) {
	for _, late := range []time.Duration{time.Second, time.Minute, 5 * time.Minute} {
		w := opened(t)
		w.c.cut()
		w.c.forward(right, ack)
		w.b.forward(right, rst)
		w.run(late)
		w.c.join()
		w.run(time.Second)
		if row := w.table.row(entry(t, right)); row != nil && !row.Closes() || w.c.relay.Drops().Superseded != 1 {
			t.Errorf("%v late: row %x, drops %+v", late, row, w.c.relay.Drops())
		}
	}
}

func TestActiveStrayACK(t *testing.T) {
	w := opened(t)
	w.a.forward(right, fin)
	w.b.forward(right, ack) // before the close arrives
	w.settles(right, finWait)
	w.c.forward(wrong, ack)
	w.settles(right, finWait)
}

func TestActiveInjectionCrossesClose(t *testing.T) {
	w := opened(t)
	w.b.forward(right, ack)
	w.a.heardAt = w.now + 100*time.Millisecond
	w.a.forward(right, fin)
	w.run(50 * time.Millisecond)
	w.expect(right, established, w.a)
	w.a.says(right) // the client's last ACK
	w.settles(right, finWait)
}

func TestActivePortReuse(t *testing.T) {
	w := opened(t)
	w.a.forward(right, rst)
	w.settles(right, closed)
	w.b.forward(wrong, handshake)
	w.settles(wrong, established)
	w.b.cut() // the close and the next connection meet in the queue, and the table is injected again
	w.b.forward(wrong, rst)
	w.b.forward(right, handshake)
	w.run(time.Second)
	w.b.join()
	w.settles(right, established)
}

func TestActivePortReuseAfterLostClose(t *testing.T) {
	w := opened(t)
	clear(w.a.kernel)
	w.a.forward(wrong, handshake)
	w.run(5 * time.Second)
	w.a.step(Programmed{})
	w.run(5 * time.Second)
	w.a.forward(wrong, ack)
	w.settles(wrong, established)
}

func TestActiveMisplacedPacket(t *testing.T) {
	for _, packets := range [][]packet{{ack}, {fin}, {ack, fin}, {ack, rst}} {
		w := newECMP(t, nil)
		thaw := w.b.freeze()
		w.a.forward(right, handshake)
		w.run(5 * time.Second)
		for _, p := range packets {
			w.b.forward(wrong, p)
		}
		w.run(time.Second)
		thaw()
		w.settles(right, established)
	}
}

func TestActiveMisplacedFINArrivesFirst(t *testing.T) {
	w := newECMP(t, nil)
	w.a.heardAt = w.now + 100*time.Millisecond
	w.a.forward(right, handshake)
	w.b.forward(wrong, fin)
	w.settles(right, established)
}

func TestActiveOneDirectorLosesTheServer(t *testing.T) {
	w := opened(t)
	clear(w.b.kernel)
	w.b.forward(wrong, ack)
	w.run(10 * time.Second)
	w.expect(right, established, w.a, w.c)
	w.a.forward(right, ack)
	w.settles(right, established)
}

func TestActiveStaleClose(t *testing.T) {
	for _, othersSawClose := range []bool{false, true} {
		w := opened(t)
		thaw, frozen := w.a.freeze(), 15*time.Second
		if w.a.forward(right, fin); othersSawClose {
			w.b.forward(right, fin)
			frozen = time.Second
		}
		w.run(time.Second)
		w.b.forward(right, handshake)
		w.run(frozen)
		thaw()
		w.settles(right, established)
	}
}

func TestActiveStallAfterInjection(t *testing.T) {
	w := opened(t)
	w.b.heardAt = w.now + 100*time.Millisecond
	w.b.forward(right, ack)
	w.a.forward(right, fin)
	w.run(50 * time.Millisecond) // b has injected the close, but has not read its own report
	thaw := w.b.freeze()
	w.run(3 * time.Second)
	thaw()
	w.settles(right, finWait)
}

func TestActiveOnlyWriterRestarts(t *testing.T) {
	w := opened(t)
	w.b.forward(right, ack)
	w.settles(right, established)
	w.a.forward(right, fin)
	w.run(3 * time.Minute)
	w.a.stop()
	w.a.forward(wrong, handshake)
	w.a.start(true)
	w.settles(wrong, established)
}

func TestActiveCloseSoonAfterRejoining(t *testing.T) {
	w := opened(t)
	w.a.cut()
	w.b.forward(right, ack)
	w.run(15 * time.Second)
	w.a.join()
	w.run(200 * time.Millisecond)
	w.a.forward(right, fin)
	w.settles(right, finWait)
}

func TestActiveServersReturnOneByOne(t *testing.T) {
	w := opened(t)
	for range 2 {
		clear(w.b.kernel)
		w.b.step(Programmed{VIPs: []netip.Addr{vip}})
		w.settles(right, established)
	}
}

func TestActiveUDP(t *testing.T) {
	w, flow := newECMP(t, nil), right
	flow.Protocol, flow.State, flow.Flags = protocolUDP, 0, connsync.Inactive
	w.a.says(flow)
	w.b.says(on(flow, 2))
	w.c.heardAt = w.now + 100*time.Millisecond
	w.c.says(on(flow, 3))
	w.settles(flow, 0)
}

func TestActiveTemplates(t *testing.T) {
	w, first := newECMP(t, nil), right
	first.Flags, first.Client = connsync.Template|connsync.Inactive, netip.AddrPortFrom(first.Client.Addr(), 0)
	w.a.says(first)
	w.b.says(on(first, 2))
	w.settles(first, 1)
	w.run(5 * time.Second)
	w.c.says(on(first, 3)) // the server was drained
	w.run(time.Second)
	for range 5 { // connections keep a's template alive
		w.a.says(first)
		w.run(10 * time.Second)
	}
	w.settles(on(first, 3), 1)
	w.quiet()
}

// Older releases must be able to read the snapshots again once active-active VIPs are no longer used.
func TestActiveHistoryEnds(t *testing.T) {
	w := opened(t)
	snapshot, want := w.table.Freeze(), w.table.Freeze()()
	w.b.forward(right, rst)
	w.run(keepHistory + 3*time.Minute)
	if !bytes.Equal(snapshot(), want) {
		t.Error("later writes changed a snapshot")
	}
	if w.table.Bytes() != 0 || w.table.Elapsed(time.Second) != nil || w.table.history.stamps[0].chunks != nil {
		t.Errorf("left over: %+v", w.table.history)
	}
}

func TestActiveOverload(t *testing.T) {
	w := opened(t)
	w.a.cut()
	const excess = 1000
	for k := range maxQueued + excess {
		w.a.step(Heard{Entries: entry(t, conn(2+k, vip, established)), Count: 1})
	}
	w.a.forward(right, fin)
	w.run(time.Second)
	if n, d := w.a.relay.Waiting(netip.Addr{}), w.a.relay.Drops(); n != maxQueued+1 || d != (Drops{New: excess}) {
		t.Errorf("%d updates wait; drops: %+v", n, d)
	}
}
