package pathcheck

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/internal/rules/clients"
)

// slowOwner drives an owner whose host checks take some time. From blockedAt on, the clients of one subnet fail.
type slowOwner struct {
	cost, blockedAt time.Duration
	bans            bool // the owner's firewall is the cause
	// The host checks have the lasting findings from the start, and the causes from blockedAt on.
	lasting, causes []Finding
	idleFor         time.Duration // after blockedAt, no client comes for this long

	m       *Machine
	now     time.Duration
	port    uint16
	answers map[time.Duration][]Event
	runs    int // of the host checks, since blockedAt
}

const ownerStep = 100 * time.Millisecond

var (
	web          = netip.MustParseAddrPort("192.0.2.1:80")
	blockedRange = netip.MustParsePrefix("100.64.0.0/24")
)

// play returns how long after blockedAt the first critical finding came, or 0 if none came in a minute of failures.
func (o *slowOwner) play(t *testing.T) time.Duration {
	o.m, o.now, o.answers = New(noBalancer{}), time.Hour, map[time.Duration][]Event{}
	o.blockedAt += o.now
	o.step(configured(t, probedVIP))
	o.step(Held{map[netip.Addr]bool{web.Addr(): true}})
	for o.now < o.blockedAt+o.idleFor+time.Minute {
		o.advance()
		if _, found := o.critical(); found {
			return o.now - o.blockedAt
		}
	}
	return 0
}

func (o *slowOwner) advance() {
	o.now += ownerStep
	for _, ev := range o.answers[o.now] {
		o.step(ev)
	}
	if o.now == o.blockedAt-time.Second { // an unrelated change uses up the early run
		o.step(FirewallChanged{})
	}
	if o.now%time.Second == 0 {
		o.step(Tick{})
	}
}

// critical returns when a critical finding was last confirmed, which is 0 for an alarm.
func (o *slowOwner) critical() (confirmedAt time.Duration, found bool) {
	for _, c := range o.m.findings() {
		if c.Critical {
			return c.LastAt, true
		}
	}
	return 0, false
}

func (o *slowOwner) step(ev Event) {
	o.m.Step(o.now, ev)
	answer := func(after time.Duration, ev Event) { o.answers[o.now+after] = append(o.answers[o.now+after], ev) }
	for _, a := range o.m.Ready() {
		switch a := a.(type) {
		case Watch:
			answer(a.For, Watched{o.window(a.For)})
		case Examine:
			answer(o.cost, o.examine(a))
		}
	}
}

func (o *slowOwner) isBlocked(a netip.Addr) bool {
	return o.now >= o.blockedAt && blockedRange.Contains(a)
}

func (o *slowOwner) examine(a Examine) (e Examined) {
	e.Findings = o.lasting
	if o.now >= o.blockedAt {
		o.runs++
		e.Findings = slices.Concat(o.lasting, o.causes)
	}
	for _, c := range a.Clients {
		admission := Admission{Client: c}
		if o.bans && o.isBlocked(c.Addr) {
			admission.RefusedBy = "PREROUTING"
		}
		e.Admissions = append(e.Admissions, admission)
	}
	return e
}

func (o *slowOwner) window(length time.Duration) clients.Window {
	w := clients.Window{Began: o.now, Ended: o.now + length}
	w.Links = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	visitors := []string{"100.64.0.1", "100.64.0.2", "100.64.0.3"}
	if o.now < o.blockedAt {
		visitors = append(visitors, "203.0.113.9")
	} else if o.now < o.blockedAt+o.idleFor {
		return w
	}
	request := []clients.Segment{{Flags: clients.SYN}, {Flags: clients.ACK | clients.PSH, Seq: 1, Ack: 1, Len: 80},
		{Flags: clients.ACK | clients.FIN, Seq: 81, Ack: 200}}
	retries := []clients.Segment{{Flags: clients.SYN}, {At: 900 * time.Millisecond, Flags: clients.SYN}}
	for _, visitor := range visitors {
		o.port++
		client, segments := netip.AddrPortFrom(netip.MustParseAddr(visitor), o.port), request
		if o.isBlocked(client.Addr()) {
			segments = retries
		}
		for _, s := range segments {
			s.At, s.Client, s.Service = o.now+s.At, client, web
			w.Segments = append(w.Segments, s)
		}
	}
	return w
}

// eachSlowOwner varies the cost of the host checks, and the instant of the failure in their schedule.
func eachSlowOwner(costs []time.Duration, try func(slowOwner)) {
	for _, cost := range costs {
		for at := 11 * time.Minute; at < 12*time.Minute; at += 7 * time.Second {
			try(slowOwner{cost: cost, blockedAt: at})
		}
	}
}

func TestBanIsNoAlarmOnSlowOwner(t *testing.T) {
	eachSlowOwner([]time.Duration{ownerStep, 300 * time.Millisecond, 2 * time.Second, 8 * time.Second}, func(o slowOwner) {
		o.bans = true
		if after := o.play(t); after != 0 {
			t.Errorf("with checks of %v, a ban was critical after %v", o.cost, after)
		}
	})
}

func TestCrowdIsAlarmOnSlowOwner(t *testing.T) {
	const unwatched = routineEvery + 2*closeFor
	for cost, limit := range map[time.Duration]time.Duration{ownerStep: lasting, 3 * time.Second: lasting, time.Hour: 2 * lasting} {
		eachSlowOwner([]time.Duration{cost}, func(o slowOwner) {
			if after := o.play(t); after == 0 || after > unwatched+limit || o.runs > 3 {
				t.Errorf("with checks of %v, the alarm came after %v and %d runs", cost, after, o.runs)
			}
		})
	}
}
