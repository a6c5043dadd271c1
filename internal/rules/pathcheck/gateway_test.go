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

// watch plays one observation per character: '.' is answered and 'x' is not, '-' has no route and 'd' no link either,
// 'o' has another gateway and 'u' an unrelated one. With 'M' and 'B' the host gets and loses its VIPs, and with '~'
// a minute passes. 'w' has a gateway that cannot be resolved, and 'c' no reply but a client. From 'P' to 'p', another
// director has the route; likewise from 'S', but notify scripts may change routes. 'R' replaces the process.
func watch(steps string) (g Gateway) {
	var now time.Duration
	for k, step := range steps {
		switch now += time.Second; step {
		case 'M', 'B':
			g.Hold(now, step == 'M', k == 0)
		case 'P':
			g.Expect("eth0", Baseline{Gateway: uplink.Gateway, Static: true, Answers: true})
		case 'S':
			g.Expect("eth0", Baseline{Gateway: uplink.Gateway, ForOwners: true, Answers: true})
		case 'R':
			old := g
			g = Gateway{}
			g.Recall(old.Memory())
			g.Hold(now, old.holds, true)
		case 'p':
			g.Expect("", Baseline{})
		case '~':
			now += time.Minute
		default:
			g.Record(now, map[rune]Observation{'.': {Route: uplink, Pings: 1, Replies: 1}, 'x': {Route: uplink, Pings: 1}, 'd': {Dark: true},
				'o': {Route: Route{"eth0", netip.MustParseAddr("192.0.2.2")}}, 'u': {Route: uplink, Unrelated: true},
				'w': {Route: Route{"eth0", netip.MustParseAddr("192.0.2.3")}, Pings: 1, Unresolved: true},
				'c': {Route: uplink, Pings: 1, Served: true}}[step])
		}
	}
	return g
}

func TestGatewayFaults(t *testing.T) {
	for _, c := range []struct {
		name, steps string
		fault       bool
	}{
		{"a lost route", "B.M.----", true},
		{"an owner with scripts, upgraded without its route", "MS----", true},
		{"a new owner with scripts", "BSM------", false},
		{"that owner a minute later", "BSM--~----", true},
		{"a backup with scripts", "BS~------", false},
		{"that owner once it is a backup", "MS----B~----", true},
		{"an owner with scripts that has lost its route and then its VIP", "MS.----B-", true},
		{"that owner if no backup has had the route", "M.----B~----", false},
		{"a route that all have lost before an upgrade", "B.----R----R----", true},
		{"the same on the owner", "M.----R----", true},
		{"a gateway that was silent before an upgrade", "B.xxxxRxxxx", true},
		{"a gateway that was replaced during an upgrade", "B.Roooooo", false},
		{"an upgrade before a slow script removes the route", "B-M~..B.R------", false},
		{"a lost route right after an upgrade", "B.----R", true},
		{"a route that was restored during an upgrade", "B.----R.", false},
		{"the route to an owner's new gateway", "B.M~oB----", true},
		{"a gateway that a script sets and removes", "B.Mo~oB------", false},
		{"a network restart", "B.---.---", false},
		{"a restored route", "B.----.", false},
		{"a host without a route", "B--------", false},
		{"a silent gateway", "B.xxxx", true},
		{"a gateway that never answers pings", "Bxxxxxxxx", false},
		{"the route of such a gateway", "Bx----", true},
		{"a new gateway that answers no pings", "B.oooooo", false},
		{"a route through the management network", "Buu------", false},
		{"a pulled cable", "B.dddddd", false},
		{"a route that does not return with the link", "B.dddd----", true},
		{"a fault that outlasts a failover", "B.M----B-", true},
		{"a route of virtual_routes", "B-M~..B-------", false},
		{"a route that a slow script removes", "B-M~..B...-------", false},
		{"the loss of such a route on the owner", "B-M~.----", true},
		{"an owner after an upgrade", "M.----", true},
		{"a wrong gateway", "B.Mwwww", true},
		{"a silent gateway soon after a takeover", "B-M..xxxx", true},
		{"a wrong gateway without scripts", "B.PMwwww", true},
		{"a gateway that has never existed", "Bwwwwww", false},
		{"a wrong gateway since boot", "BPwwww", true},
		{"no route since boot", "BP----", true},
		{"once the other director has none either", "BP----p-", false},
		{"a silent gateway after an upgrade", "MPxxxx", true},
		{"blocked pings while clients connect", "M.Pxxcxxxxxx", false},
		{"a gateway that flaps", "B.xx...xx...xx.", true},
		{"the same, a minute later", "B.xx...xx...xx.~.", false},
		{"its route after a failover", "M.B.~------", false},
	} {
		g := watch(c.steps)
		if _, is := g.Fault(); is != c.fault {
			t.Errorf("%s (%s): fault %t", c.name, c.steps, is)
		}
	}
}

// A backup does not wait for the confirmation of a missing route, which takes longer than a preemption.
func TestGatewayDoubtsMissingRoute(t *testing.T) {
	for steps, want := range map[string]bool{"B.M.dBd-": true, "B.M.dBd-.": false, "B.M.dBd": false, "B.M.-": false,
		"B--": false} {
		g := watch(steps)
		if fault, route := g.Doubt(); (fault != "") != want || want && route != uplink {
			t.Errorf("%s: %q for %v", steps, fault, route)
		}
	}
}

// link is the path to a gateway.
type link struct {
	Gateway
	rnd   *rand.Rand
	now   time.Duration
	pings int
	// loses is the share of lost pings, mtu the largest size that passes, and limit the replies per observation.
	loses      float64
	mtu, limit int
}

func newLink(seed uint64) *link {
	return &link{rnd: rand.New(rand.NewPCG(seed, 0)), mtu: 1500, limit: sample}
}

// run observes for a while, or until there is a fault. It returns the fault's text.
func (l *link) run(d time.Duration) string {
	for end := l.now + d; l.now < end; {
		p := l.Next()
		o := Observation{Route: uplink, Pings: p.Pings}
		for range p.Pings {
			if l.rnd.Float64() >= l.loses && o.Replies < l.limit {
				o.Replies++
			}
		}
		if l.now, l.pings = l.now+p.Pause, l.pings+p.Pings; p.Large {
			o.Size, o.LargePassed, l.pings = 1500, l.mtu >= 1500 && l.rnd.Float64() >= l.loses, l.pings+1
		}
		l.Record(l.now, o)
		if c, is := l.Fault(); is {
			return c.Text
		}
	}
	return ""
}

// In a day with 1 % loss in each direction and a short pause every ten minutes, there is no fault.
func TestGatewayToleratesLoss(t *testing.T) {
	for name, change := range map[string]func(*link){"plain": func(*link) {}, "small MTU": func(l *link) { l.mtu = 1400 },
		"limited replies": func(l *link) { l.limit = 1 }} {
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
		{"are lost", func(l *link) { l.loses = 0.3 }, 30 * time.Second, 10},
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

// A backup needs some seconds to test itself, so a suspicion precedes the finding.
func TestLossIsSuspectedFirst(t *testing.T) {
	for seed := range uint64(100) {
		l, suspected := newLink(seed), false
		l.run(time.Minute)
		for l.loses = 0.3; l.run(time.Second) == ""; {
			suspected = suspected || l.Suspect() == fitness.Loss
		}
		l.loses = 0
		for range 20 {
			l.run(time.Second)
		}
		if !suspected || l.Suspect() != "" {
			t.Errorf("seed %d: suspected before: %t, after the repair: %q", seed, suspected, l.Suspect())
		}
	}
}
