package flows

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

// roamer is a client whose packets move between directors.
type roamer struct {
	conn     connsync.Conn // with its real server
	via      *director
	open     bool
	since    time.Duration // when open changed
	logged   bool          // the table has had the current value of open
	loggedAt time.Duration
	seen     int64 // by via at the close
	// undecided: the close is two sweeps late, and another director saw traffic at about the same time.
	// That looks like port reuse, so the entry may be left to time out.
	undecided bool
}

// activeModel sends packets through any director, while directors freeze, restart and are cut off, and
// proposals are lost, delayed and duplicated. A kernel that lacks a logged connection misplaces it.
type activeModel struct {
	*ecmp
	clients []*roamer
	healthy map[*director]time.Duration // from when
	stopped bool
}

// TestActiveModel: once a connection is in the table, it keeps its server and stays open until the
// client closes it. Then it stays closed until the client reuses the port. All kernels agree in the end.
func TestActiveModel(t *testing.T) {
	testenv.Heavy(t)
	first, last := uint64(1), *seeds
	if round, err := strconv.ParseUint(os.Getenv("QUORATE_SOAK"), 10, 32); err == nil {
		first, last = 1000*round, 1000*round+1000
	}
	if *seed != 0 {
		first, last = *seed, *seed
	}
	for s := first; s <= last; s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) { playActive(t, s) })
	}
	t.Run("a restarted worker replays a close and a reuse", func(t *testing.T) { playActive(t, 592) })
	t.Run("a director rejoins with an old close of a reused port", func(t *testing.T) { playActive(t, 63030663317) })
	t.Run("a worker overwrites a close and then restarts", func(t *testing.T) { playActive(t, 63030665241) })
}

func playActive(t *testing.T, seed uint64) {
	m := &activeModel{ecmp: newECMP(t, rand.New(rand.NewPCG(seed, 32))), healthy: map[*director]time.Duration{}}
	if *traced {
		m.trace = func(format string, args ...any) { fmt.Printf("%v: %s\n", m.now, fmt.Sprintf(format, args...)) }
	}
	m.committed = m.checkTable
	for k := range 12 {
		c := &roamer{conn: conn(k, []netip.Addr{vip, vip6}[k%2], established), via: m.a, logged: true}
		m.clients = append(m.clients, c)
		m.act(c)
	}
	m.disturb()
	m.run(time.Minute)
	m.stopped = true
	m.run(15 * time.Second)
	m.quiet()
	m.equal()
	for _, c := range m.clients {
		if c.undecided {
			continue
		}
		if c.open {
			m.expect(c.conn, established, m.directors...)
			continue
		}
		for _, d := range m.directors {
			if got, ok := d.has(m.key(c.conn)); ok && got.State == established && got.Server == c.conn.Server {
				t.Errorf("kernel %s has the closed connection %+v", d.name, got)
			}
		}
	}
}

func (m *activeModel) checkTable() {
	for _, c := range m.clients {
		row, s := m.table.lookUp(entry(m, c.conn))
		open := row != nil && !row.Closes()
		if open && !c.open && !c.logged && c.seen < min(s.foreign(writerOf(c.via.name)), m.table.history.sweeps[0]) {
			c.undecided = true
		}
		if c.undecided {
			continue
		}
		agrees := open == c.open && (!open || row.Server() == c.conn.Server)
		if !agrees && (c.logged || m.now > max(c.since, m.healthy[c.via])+5*time.Second) {
			m.Fatalf("%v: %v is open: %v since %v on %v, logged: %v, but the table has %x", m.now, c.conn.Client,
				c.open, c.since, c.conn.Server, c.logged, row)
		}
		if agrees && !c.logged {
			c.logged, c.loggedAt = true, m.now
		}
	}
}

func (m *activeModel) act(c *roamer) {
	if m.stopped {
		return
	}
	m.after(m.upTo([]time.Duration{100 * time.Millisecond, 2 * time.Second}[m.rng.IntN(2)]), func() { m.act(c) })
	if !c.logged {
		return
	}
	d := m.directors[m.rng.IntN(len(m.directors))]
	hashed := on(c.conn, uint16(1+m.rng.IntN(3)))
	age := m.now - c.since
	switch current := m.now > m.healthy[d] && m.now > c.loggedAt+2*reportTakes; {
	case current && !c.open && m.one(2):
		*c = roamer{conn: on(c.conn, d.forward(hashed, handshake)), via: d, open: true, since: m.now}
		if d.saidAt[m.key(c.conn)] != m.now { // a misplaced entry was still open, so only its refresh is reported
			c.since += 10 * time.Second
			m.after(10*time.Second, func() { d.forward(hashed, ack) })
		}
	case current && c.open && m.one(5):
		d.forward(hashed, []packet{fin, rst}[m.rng.IntN(2)])
		d.forward(hashed, ack)
		*c = roamer{conn: c.conn, via: d, since: m.now, seen: d.relay.active.progress.Seen(m.now)}
	case c.open:
		if got := d.forward(hashed, ack); current && got != c.conn.Server.Port() {
			m.Fatalf("%v: %s sends %v to server %d, want %v", m.now, d.name, c.conn.Client, got, c.conn.Server)
		}
	case age < time.Second:
		d.forward(c.conn, ack) // stray
	}
}

func (m *activeModel) disturb() {
	if m.stopped {
		return
	}
	d, lasts := m.directors[m.rng.IntN(len(m.directors))], m.upTo(8*time.Second)
	m.after(lasts+3*time.Second+m.upTo(5*time.Second), m.disturb)
	switch m.rng.IntN(5) {
	case 0:
		m.after(lasts, d.freeze())
	case 1:
		d.cut()
		m.after(lasts, d.join)
	case 2:
		lasts /= 4
		d.trace("%s's cluster worker restarts", d.name)
		d.stop()
		m.after(lasts, func() { d.start(true) })
	default:
		d.trace("%s gets a real server back", d.name)
		d.step(Programmed{})
		return
	}
	m.healthy[d] = m.now + lasts + 3*time.Second
}
