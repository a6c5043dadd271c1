package flows

import (
	"flag"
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

var (
	seeds  = flag.Uint64("seeds", 60, "how many worlds TestModel plays")
	traced = flag.Bool("tell", false, "TestModel tells what happens")
	seed   = flag.Uint64("seed", 0, "the only one that it plays")
)

// client opens connections to an address, one after the other.
type client struct {
	conn connsync.Conn
	key  string
	v    netip.Addr
	open bool
	at   time.Duration // of the last word about it
	// persistent clients get another real server now and then, and never close
	persistent bool
}

// is says whether a kernel has the latest of it.
func (c *client) is(had connsync.Conn) bool {
	if c.persistent {
		return had.Server == c.conn.Server
	}
	return had.State == 1 && had.Mark == c.conn.Mark
}

// model has clients, addresses that move, and everything that can go wrong. Each state of a
// connection has a mark of its own, so that an old word is known by it.
type model struct {
	*world
	clients []*client
	owner   map[netip.Addr]*director // nil: nobody has the address
	since   map[netip.Addr]time.Duration
	moved   time.Duration // the last address
	mark    uint32
	calm    bool // nothing goes wrong any more
	lost    int
}

// TestModel: whatever is late, lost, doubled or restarted, no closed connection comes back, no
// open one is lost that the others could know of, and all have the same in the end.
func TestModel(t *testing.T) {
	testenv.Heavy(t)
	first, last := uint64(1), *seeds
	if round, err := strconv.ParseUint(os.Getenv("QUORATE_SOAK"), 10, 32); err == nil {
		first, last = 1000*round, 1000*round+1000
	}
	if *seed != 0 {
		first, last = *seed, *seed
	}
	lost := 0
	for s := first; s <= last && !t.Failed(); s++ {
		if !t.Run("", func(t *testing.T) { lost += play(t, s) }) {
			t.Fatalf("play it again: go test ./cluster/flows -run TestModel -seed %d", s)
		}
	}
	for _, s := range []uint64{
		186, 1392, // a former owner rejoins with outdated reports
		668,        // a port is reused just before a restarted worker learns of its VIP
		3175,       // a director holds a VIP too briefly to notice, and gets it again
		2872, 4759, // a template is rerouted while a worker is down, and the VIP arrives before it rejoins
		5901, // a VIP leaves and returns while a batch is unanswered
		6700, // in a split brain, a director loses the VIP before it wins the claim
		269,  // a brief owner claims late, after an earlier owner has rebooted and taken the VIP back
		468,  // a template is rerouted while its former owner is cut off with a refresh in its queue
		3557, // a VIP leaves a cut-off owner briefly, and the other owner closes a connection
		7902, // a close is lost, and the port is reused just before the VIP moves

		63030664591, // a template is rerouted on a new owner, whose worker restarts before the claim
		63030670533, // a VIP leaves a cut-off owner briefly, and the port of an unconfirmed close is reused
		63030672163, // during a scan, the former owner claims the VIP to report a reuse of a port
		63030672575, // the entries of a peek arrive after a scan has replaced it
	} {
		t.Run("", func(t *testing.T) { play(t, s) })
	}
	t.Logf("%d connections ended with their director before it could tell", lost)
}

func play(t *testing.T, seed uint64) int {
	rng := rand.New(rand.NewPCG(seed, 14))
	m := &model{world: newWorld(t, rng, "d1", "d2", "d3"), owner: map[netip.Addr]*director{},
		since: map[netip.Addr]time.Duration{}}
	if *traced {
		m.trace = func(format string, args ...any) {
			fmt.Printf("%v: "+format+"\n", append([]any{m.now}, args...)...)
		}
	}
	for k := range 40 {
		c := &client{v: vip}
		if k%3 == 0 {
			c.v = vip6
		}
		c.conn = conn(k, c.v, 1)
		if c.persistent = k%5 == 0; c.persistent { // its template stands for it
			c.conn.Flags, c.conn.Client = connsync.Template, netip.AddrPortFrom(c.conn.Client.Addr(), 0)
		}
		c.key = string(appendKey(nil, entry(t, c.conn)))
		m.clients = append(m.clients, c)
	}
	m.rivals = seed%10 == 0
	m.move(vip)
	m.move(vip6)
	for range 40 {
		m.after(m.upTo(time.Second), m.act)
	}
	m.after(m.upTo(10*time.Second), m.spoil)
	m.run(time.Minute)

	m.calm = true
	m.run(30 * time.Second)
	m.check()
	return m.lost
}

// act has a client do something.
func (m *model) act() {
	m.after(m.upTo(time.Second), m.act)
	c := m.clients[m.rng.IntN(len(m.clients))]
	d := m.owner[c.v]
	if d == nil {
		return
	}
	if !c.open {
		if !m.calm && c.at < m.now-3*time.Second { // a port is used again, but not at once
			c.open = true
			m.word(d, c, 1, 900)
		}
		return
	}
	if had, ok := d.has(c.key); !ok || !c.is(had) {
		takes := 2 * time.Second
		if c.persistent {
			takes += endTakes
		}
		if m.lost++; d.caught && !m.rivals && !m.loose[c.key] && c.at < m.now-takes {
			m.Fatalf("%v: %s does not know the connection of %v, last told of at %v: %v %+v", m.now, d.name,
				c.conn.Client, c.at, ok, had)
		}
		c.open, m.loose[c.key] = false, true
	} else if m.one(3) && !m.calm {
		if c.persistent {
			c.conn.Server = netip.AddrPortFrom(c.conn.Server.Addr().Next(), 80)
			m.word(d, c, 1, 900)
			return
		}
		c.open = false
		m.word(d, c, 5, 5+uint32(m.rng.IntN(100)))
	} else {
		c.at, m.loose[c.key] = m.now, m.loose[c.key] && m.trouble > m.now-3*time.Second
		d.says(c.conn)
	}
}

// word has the kernel tell of a new state.
func (m *model) word(d *director, c *client, state uint16, timeout uint32) {
	m.mark++
	c.conn.Mark, c.conn.State, c.conn.Timeout = m.mark, state, timeout
	c.at, m.loose[c.key] = m.now, m.loose[c.key] && m.trouble > m.now-3*time.Second
	d.says(c.conn)
}

// loosen notes that what was said lately may be lost.
func (m *model) loosen() {
	m.trouble = m.now
	for _, c := range m.clients {
		m.loose[c.key] = m.loose[c.key] || c.at > m.now-6*time.Second
	}
}

// loosenVIP notes that the reports for a VIP since its last move may be lost.
func (m *model) loosenVIP(v netip.Addr) {
	for _, c := range m.clients {
		m.loose[c.key] = m.loose[c.key] || c.v == v && c.at >= m.since[v]
	}
}

// move gives an address to another director.
func (m *model) move(v netip.Addr) {
	old, d := m.owner[v], m.directors[m.rng.IntN(len(m.directors))]
	if d == old || d.relay == nil {
		return
	}
	m.owner[v], m.moved = nil, m.now
	if old != nil && (old.relay == nil || max(old.begunAt, m.since[v]) > m.now-2*time.Second) {
		m.loosen() // it may not come to tell all
	}
	if old != nil && m.rivals && m.table.VIP(v).Owner != old.name {
		m.loosenVIP(v) // only the director with the claim may report, and a rival has it
	}
	if old != nil && (!m.rivals || m.one(2)) {
		old.takes(v, false)
	} else if old != nil {
		m.after(m.upTo(10*time.Second), func() {
			if m.owner[v] != old {
				old.takes(v, false)
			}
		})
	}
	m.after(m.upTo(200*time.Millisecond), func() {
		if m.owner[v] == nil && d.relay != nil {
			m.owner[v], m.since[v] = d, m.now
			d.takes(v, true)
		}
	})
}

// spoil has something go wrong.
func (m *model) spoil() {
	if m.calm {
		for _, v := range []netip.Addr{vip, vip6} {
			if m.owner[v] == nil {
				m.move(v)
			}
		}
		m.after(time.Second, m.spoil)
		return
	}
	m.after(m.upTo(5*time.Second), m.spoil)
	d := m.directors[m.rng.IntN(len(m.directors))]
	switch m.rng.IntN(9) {
	case 0, 1, 2:
		m.move(vip)
	case 3:
		m.move(vip6)
	case 4: // a host ends
		if d.relay == nil {
			return
		}
		m.loosen()
		d.crash()
		for _, v := range []netip.Addr{vip, vip6} {
			if m.owner[v] == d {
				m.owner[v] = nil
				m.after(time.Second, func() { m.move(v) })
			}
		}
		m.after(time.Second+m.upTo(10*time.Second), d.boot)
	case 7: // it does not reach the others
		if d.relay == nil {
			return
		}
		m.loosen()
		d.cut()
		work := d.work
		m.after(m.upTo(5*time.Second), func() {
			if d.work == work {
				m.loosen()
				d.join()
			}
		})
	case 8: // most were down, and one goes on with what it has
		if d.relay != nil && d.group == m.group {
			m.loosen()
			m.found(d)
		}
	case 5: // the worker that speaks with the kernel is restarted
		d.trace("%s's checker worker restarts", d.name)
		d.pending = 0
		d.step(d.host(true, true))
		d.step(Programmed{})
	case 6: // the cluster worker is restarted
		if d.relay == nil {
			return
		}
		d.trace("%s's cluster worker restarts", d.name)
		if m.moved > m.now-time.Second {
			m.loosen() // the last words about it may not get through
		}
		d.stop()
		work := d.work
		m.after(m.upTo(3*time.Second), func() {
			if d.work == work {
				d.start(true)
			}
		})
	}
}

// check compares everybody with the clients.
func (m *model) check() {
	m.equal()
	for _, c := range m.clients {
		e, known := entry(m, c.conn), false
		s := m.table.storeOf(e)
		if place := s.find(e, s.hash(e)); place >= 0 {
			row := s.at(place)
			known = row.State() == 1 && (!c.open || row.Mark() == e.Mark())
		}
		if known != c.open && !m.loose[c.key] {
			m.Fatalf("the connection of %v is open: %v, and in the table: %v", c.conn.Client, c.open, known)
		}
		for _, d := range m.directors {
			if m.rivals && (!c.open || c.persistent) {
				continue // who had the address too may have missed the end, or have chosen another server
			}
			had, ok := d.has(c.key)
			if known := ok && had.State == 1 && (!c.open || c.is(had)); d.caught &&
				known != c.open && !m.loose[c.key] {
				m.Fatalf("the connection of %v is open: %v; the kernel of %s has %v %+v", c.conn.Client,
					c.open, d.name, ok, had)
			}
		}
	}
}
