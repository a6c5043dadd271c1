package isolation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

var (
	director = netip.MustParseAddr("10.0.0.2")
	gateway  = netip.MustParseAddr("10.0.0.254")
)

// bench is a Monitor on a network whose only known host is the gateway.
type bench struct {
	Monitor
	now     time.Duration
	answers func(Ask, netip.Addr) bool
	sent    []time.Duration
}

func (b *bench) run(d time.Duration) {
	for end := b.now + d; b.now < end; b.now += 10 * time.Millisecond {
		a, due := b.Next(b.now)
		if !due {
			continue
		}
		b.sent = append(b.sent, b.now)
		host := a.Addr
		if !host.IsValid() {
			host = gateway
		}
		if b.answers(a, host) {
			b.Answered(b.now, a.Interface, host)
		}
	}
}

func only(hosts ...netip.Addr) func(Ask, netip.Addr) bool {
	return func(_ Ask, a netip.Addr) bool {
		for _, h := range hosts {
			if h == a {
				return true
			}
		}
		return false
	}
}

func TestStates(t *testing.T) {
	type phase struct {
		answers func(Ask, netip.Addr) bool
		lasts   time.Duration
		want    State
	}
	blocked := phase{only(), 1500 * time.Millisecond, Silent}
	for name, phases := range map[string][]phase{
		"a gateway is enough": {{only(gateway), 300 * time.Millisecond, Connected}},
		"a short gap": {{only(), time.Second, Doubted},
			{only(director), 500 * time.Millisecond, Connected}},
		"a lone survivor": {blocked, {only(gateway), 2 * time.Second, Connected}},
		"another owner may be": {blocked, {only(director, gateway), returnLimit, Meeting},
			{only(), 2 * time.Second, Connected}},
		"its port opens later": {{only(), time.Minute, Silent}, {only(gateway), 5 * time.Second, Returning},
			{only(director), returnLimit, Meeting}},
		"it stays away": {{only(), time.Minute, Silent},
			{only(gateway), returnLimit + 2*time.Second, Connected}},
	} {
		b := &bench{now: time.Minute}
		b.Check(b.now, "eth0", []netip.Addr{director})
		for k, p := range phases {
			b.answers = p.answers
			b.run(p.lasts)
			if got, _ := b.State("eth0"); got != p.want {
				t.Errorf("%s: the state after phase %d is %d, want %d", name, k, got, p.want)
			}
		}
	}
}

func TestDriverCannotAsk(t *testing.T) {
	b := &bench{now: time.Minute, answers: only()}
	b.Check(b.now, "tun0", nil)
	b.run(time.Minute)
	b.Answered(b.now, "tun0", netip.Addr{})
	if _, busy := b.Deadline(); busy {
		t.Error("an interface without ARP counts as isolated")
	}
}

// However many interfaces fail, a switch sees at most five requests a second, and none once all hosts answer.
func TestRate(t *testing.T) {
	for seed := range uint64(50) {
		dice := rand.New(rand.NewPCG(seed, 0))
		b := &bench{now: time.Minute, answers: func(Ask, netip.Addr) bool { return dice.IntN(20) == 0 }}
		for range 30 {
			b.Check(b.now, fmt.Sprint("eth", dice.IntN(10)), []netip.Addr{director})
			if gone := fmt.Sprint("eth", dice.IntN(10)); dice.IntN(4) == 0 {
				b.Keep(func(name string) bool { return name != gone })
			}
			b.run(time.Duration(dice.IntN(2000)) * time.Millisecond)
		}
		b.answers = only(director, gateway)
		b.run(2*returnLimit + 10*time.Second)
		for k := 1; k < len(b.sent); k++ {
			if pause := b.sent[k] - b.sent[k-1]; pause < askEvery {
				t.Fatalf("seed %d: two requests within %v", seed, pause)
			}
		}
		if _, busy := b.Deadline(); busy {
			t.Fatalf("seed %d: it still asks", seed)
		}
	}
}

func TestImmediate(t *testing.T) {
	for _, tt := range []struct {
		all  []Stance
		want bool
	}{
		{[]Stance{{Priority: 150}, {Priority: 100}}, true},
		{[]Stance{{Priority: 150, Waits: true}, {Priority: 100}}, false},
		{[]Stance{{Priority: 100}, {Priority: 50}, {Priority: 100}}, false},
	} {
		if got := Immediate(tt.all); got != tt.want {
			t.Errorf("Immediate(%v) = %v", tt.all, got)
		}
	}
}
