package pathcheck

import (
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/rules/fitness"
)

var uplink = Route{"eth0", netip.MustParseAddr("192.0.2.1")}

// playGateway plays one observation per character: '.' is answered and 'x' is not, 'a' is answered by ARP alone, '-' has no
// route and 'd' no link either, 'o' has another gateway and 'u' leaves through another interface. 'w' has a gateway
// that cannot be resolved. With 'M' and 'B' the host gets and loses its VIPs, and with '~' a minute passes. From 'S' on,
// scripts may change routes, and from 'N' to 'n' clients need the route. 'R' replaces the process.
func playGateway(steps string) (g Gateway) {
	var (
		now   time.Duration
		needs string
		moves int
	)
	other, wrong := Route{"eth0", netip.MustParseAddr("192.0.2.2")}, Route{"eth0", netip.MustParseAddr("192.0.2.3")}
	observations := map[rune]Observation{'.': {Route: uplink, Pinged: true}, 'd': {Dark: true},
		'x': {Route: uplink, Asked: 1}, 'a': {Route: uplink, Asked: 1, Answered: 1},
		'o': {Route: other, Asked: 1, Answered: 1}, 'w': {Route: wrong, Asked: 1},
		'u': {Route: Route{"mgmt", netip.MustParseAddr("198.51.100.1")}}}
	for _, step := range steps {
		now += time.Second
		switch step {
		case 'M', 'B':
			g.Hold(now, step == 'M', moves == 0)
			moves++
		case 'S':
			g.scripted = true
		case 'N', 'n':
			needs = map[rune]string{'N': "eth0"}[step]
		case 'R':
			old := g
			g = Gateway{surroundings: surroundings{scripted: old.scripted}}
			g.recall(old.memory())
			g.Hold(now, old.holds, true)
		case '~':
			now += time.Minute
		default:
			o := observations[step]
			g.record(now, sighting{Observation: o, began: now, usable: o.Route.Dev == "eth0", needs: needs})
		}
	}
	return g
}

func TestGatewayFaults(t *testing.T) {
	const route, gateway = fitness.NoRoute, fitness.Gateway
	for _, c := range []struct{ name, steps, fault string }{
		{"a lost route", "B.M.----", route},
		{"a route that all have lost before an upgrade", "B.----R----R----", route},
		{"the same on the owner", "M.----R----", route},
		{"a gateway that was silent before an upgrade", "B.xxxxRxxxx", gateway},
		{"a gateway that was replaced during an upgrade", "B.Roooooo", ""},
		{"an upgrade before a slow script removes the route", "SB-M~..B.R------", ""},
		{"a lost route right after an upgrade", "B.----R", route},
		{"a route that was restored during an upgrade", "B.----R.", ""},
		{"the route to an owner's new gateway", "SB.M~oB----", route},
		{"a gateway that a script sets and removes", "SB.Mo~oB------", ""},
		{"a network restart", "B.---.---", ""},
		{"a restored route", "B.----.", ""},
		{"a host without a route", "B--------", ""},
		{"a host without a route that clients need", "BN----", route},
		{"that host once they no longer do", "BN----n-", ""},
		{"a silent gateway", "B.xxxx", gateway},
		{"a gateway that stops answering pings", "B.xaaaaaaaa", ""},
		{"a gateway that never answers pings", "Baaaaaaaa", ""},
		{"the end of such a gateway", "Baxxxx", gateway},
		{"the route of such a gateway", "Ba----", route},
		{"a new gateway that answers no pings", "B.oooooo", ""},
		{"a route through the management network", "Buu------", ""},
		{"a fallback to the management network", "B.uuuu", route},
		{"a pulled cable", "B.dddddd", ""},
		{"a route that does not return with the link", "B.dddd----", route},
		{"a fault that outlasts a failover", "B.M----B-", route},
		{"a route of virtual_routes", "SB-M~..B-------", ""},
		{"a route that a slow script removes", "SB-M~..B...-------", ""},
		{"the loss of such a route on the owner", "SB-M~.----", route},
		{"an owner after an upgrade", "SM.----", route},
		{"a wrong gateway", "B.Mwwww", gateway},
		{"a silent gateway soon after a takeover", "SB-M..xxxx", gateway},
		{"a gateway that has never existed", "Bwwwwww", ""},
		{"such a gateway if clients need it", "BNwwww", gateway},
		{"a gateway that pauses now and then", "B.xx...xx...xx.", ""},
		{"its route after a failover", "SM.B.~------", ""},
	} {
		if g := playGateway(c.steps); g.fault() != c.fault {
			t.Errorf("%s (%s): fault %q", c.name, c.steps, g.fault())
		}
	}
}

// A backup does not wait for the confirmation of a missing route, which takes longer than a preemption.
func TestGatewayDoubtsMissingRoute(t *testing.T) {
	for steps, want := range map[string]bool{"B.M.dBd-": true, "B.M.dBd-.": false, "B.M.dBd": false, "B.M.-": false,
		"B--": false, "BN-": true, "BNw": true, "B.x": false} {
		if g := playGateway(steps); (g.doubt() != "") != want {
			t.Errorf("%s: %q", steps, g.doubt())
		}
	}
}

// link is the path to a gateway.
type link struct {
	Gateway
	rnd         *rand.Rand
	now         time.Duration
	pings, asks int
	loses       float64 // the share of lost packets
	mtu         int
	// A token bucket limits the gateway's replies, unless rate is 0. With a negative rate it answers none.
	rate, tokens float64
}

func newLink(seed uint64) *link { return &link{rnd: rand.New(rand.NewPCG(seed, 0)), mtu: 1500} }

func (l *link) passes() bool { return l.rnd.Float64() >= l.loses }

func (l *link) ping() bool {
	l.pings++
	if l.rate > 0 {
		l.tokens += l.rate * l.rnd.Float64() / 10 // since the last ping
	}
	if !l.passes() || l.rate != 0 && l.tokens < 1 {
		return false
	}
	l.tokens--
	return true
}

// run observes for a while, or until there is a fault. It returns the fault's text.
func (l *link) run(d time.Duration) string {
	for end := l.now + d; l.now < end; {
		p := l.Next()
		l.now, l.tokens = l.now+p.Pause, min(max(l.tokens, 0)+l.rate*p.Pause.Seconds(), 5)
		o := Observation{Route: uplink, Asked: p.Asks}
		if fits := l.mtu >= 1500; p.Large {
			o.Size, o.LargePinged, o.LargeAnswered = 1500, fits && l.ping(), fits && p.Asks > 0 && l.passes()
		}
		o.Pinged, l.asks = l.ping(), l.asks+p.Asks
		for range p.Asks {
			if l.passes() {
				o.Answered++
			}
		}
		l.record(l.now, sighting{Observation: o, began: l.now, usable: true})
		if fault := l.fault(); fault != "" {
			text, _ := l.describe(fault, netip.Addr{})
			return text
		}
	}
	return ""
}

// A limit on pings is no loss, whenever it begins, and also after an outage has raised their rate.
func TestPingLimitIsNoLoss(t *testing.T) {
	for _, rate := range []float64{-1, 0.05, 0.25, 0.5, 0.7, 1, 1.5, 2, 3, 5} {
		for _, from := range []time.Duration{0, time.Minute} {
			l := newLink(1)
			l.run(from)
			l.rate = rate
			fault := l.run(time.Minute)
			l.loses = 1
			fault += l.run(2 * time.Second)
			l.loses = 0
			fault += l.run(10 * time.Minute)
			if fault != "" || l.asks > int(l.now/time.Second) {
				t.Errorf("%v a second from %v: %q, %d requests", rate, from, fault, l.asks)
			}
		}
	}
}

// In a day with 1 % loss in each direction and a short pause every ten minutes, there is no fault.
func TestGatewayToleratesLoss(t *testing.T) {
	for name, change := range map[string]func(*link){"plain": func(*link) {}, "small MTU": func(l *link) { l.mtu = 1400 },
		"limited replies": func(l *link) { l.rate = 1 }} {
		l := newLink(1)
		for change(l); l.now < 24*time.Hour; {
			l.loses = 0.02
			fault := l.run(10 * time.Minute)
			l.loses = 1
			if fault += l.run(time.Second); fault != "" {
				t.Fatalf("%s, after %v: %s", name, l.now, fault)
			}
		}
		if l.pings > int(l.now/time.Second) {
			t.Errorf("%s: %d pings in %v", name, l.pings, l.now)
		}
	}
}

func TestGatewayFindsFaults(t *testing.T) {
	for _, c := range []struct {
		text   string
		begin  func(*link)
		within time.Duration
		misses int // of 1,000; a loss is found only once a ping is lost
	}{
		{"stopped answering", func(l *link) { l.loses = 1 }, 6 * time.Second, 0},
		{"no longer pass", func(l *link) { l.mtu = 1400 }, 15 * time.Second, 0},
		{"no longer pass", func(l *link) { l.mtu, l.rate = 1400, 2 }, 15 * time.Second, 0},
		{"are lost", func(l *link) { l.loses = 0.3 }, 50 * time.Second, 10},
		{"are lost", func(l *link) { l.loses = 0.3 }, 90 * time.Second, 0},
	} {
		misses := 0
		for seed := range uint64(1000) {
			l := newLink(seed)
			l.run(time.Minute + time.Duration(seed)*time.Second/50)
			if c.begin(l); !strings.Contains(l.run(c.within), c.text) {
				misses++
			}
			l.loses, l.mtu = 0, 1500
			for began := l.now; l.run(time.Second) != ""; {
				if l.now-began > 15*time.Second {
					t.Fatalf("%s, seed %d: the fault outlasts its repair", c.text, seed)
				}
			}
		}
		if t.Logf("%s: %d later than %v", c.text, misses, c.within); misses > c.misses {
			t.Fail()
		}
	}
}

// A gateway that ignores pings shows a wrong MTU by the padded requests that it used to answer.
func TestMTUWithoutPings(t *testing.T) {
	l := newLink(1)
	l.rate = -1
	fault := l.run(time.Minute)
	if l.mtu = 1400; fault != "" || !strings.Contains(l.run(15*time.Second), "no longer pass") {
		t.Errorf("%q, then %+v", fault, l.Gateway)
	}
}

// A backup needs some seconds to test itself, so a suspicion precedes the finding.
func TestLossIsSuspectedFirst(t *testing.T) {
	for seed := range uint64(100) {
		l, suspected := newLink(seed), false
		l.run(time.Minute)
		for l.loses = 0.3; l.run(time.Second) == ""; {
			suspected = suspected || l.suspect() == fitness.Loss
		}
		l.loses = 0
		for range 20 {
			l.run(time.Second)
		}
		if !suspected || l.suspect() != "" {
			t.Errorf("seed %d: suspected before: %t, after the repair: %q", seed, suspected, l.suspect())
		}
	}
}
