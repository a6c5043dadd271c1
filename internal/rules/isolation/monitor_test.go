package isolation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"quorate/vrrp"
)

var director = netip.MustParseAddr("10.0.0.2")

// bench is a Monitor on a network that answers some of its requests.
type bench struct {
	Monitor
	now     time.Duration
	answers func(Ask) bool
	sent    []time.Duration
	listens map[string]time.Duration // until when, by interface
	gaps    int                      // requests that came after the driver had stopped listening
}

func newBench() *bench { return &bench{now: time.Minute, listens: map[string]time.Duration{}} }

func (b *bench) run(d time.Duration) {
	for end := b.now + d; b.now < end; b.now += 10 * time.Millisecond {
		if at, wanted := b.Deadline(); !wanted || at > b.now {
			continue
		}
		a, due := b.Next(b.now)
		if !due {
			continue
		}
		if until, was := b.listens[a.Interface]; was && until < b.now {
			b.gaps++
		}
		b.sent, b.listens[a.Interface] = append(b.sent, b.now), b.now+a.For
		if b.answers(a) {
			b.Heard(b.now, a.Interface)
		}
	}
}

func nobody(Ask) bool         { return false }
func everybody(Ask) bool      { return true }
func gateway(a Ask) bool      { return !a.Addr.IsValid() }
func onlyDirector(a Ask) bool { return a.Addr == director }

func TestStates(t *testing.T) {
	type phase struct {
		answers func(Ask) bool
		lasts   time.Duration
		want    State
	}
	for name, phases := range map[string][]phase{
		"a gateway is enough": {{gateway, 300 * time.Millisecond, Connected}},
		"a short gap":         {{nobody, time.Second, Doubted}, {onlyDirector, 500 * time.Millisecond, Connected}},
		"the port opens": {{nobody, 1500 * time.Millisecond, Silent}, {nobody, time.Minute, Silent},
			{gateway, MeetingTime, Meeting}, {nobody, 2 * time.Second, Connected}},
	} {
		b := newBench()
		b.Check("eth0", []netip.Addr{director})
		for k, p := range phases {
			b.answers = p.answers
			b.run(p.lasts)
			if got := b.State("eth0"); got != p.want {
				t.Errorf("%s: the state after phase %d is %d, want %d", name, k, got, p.want)
			}
		}
	}
}

// A packet ends the silence whenever it arrives, however many interfaces take turns.
func TestListensWithoutGaps(t *testing.T) {
	for links := range 30 {
		b := newBench()
		for k := range links {
			b.Check(fmt.Sprint("eth", k), nil)
		}
		b.answers = nobody
		if b.run(time.Minute); b.gaps > 0 || len(b.listens) != links {
			t.Errorf("%d interfaces: it listened on %d, with %d gaps", links, len(b.listens), b.gaps)
		}
	}
}

// However many interfaces fail, a switch sees at most five requests a second, and none once all hosts answer.
func TestRate(t *testing.T) {
	for seed := range uint64(50) {
		dice := rand.New(rand.NewPCG(seed, 0))
		b := newBench()
		b.answers = func(Ask) bool { return dice.IntN(20) == 0 }
		for range 30 {
			b.Check(fmt.Sprint("eth", dice.IntN(10)), []netip.Addr{director})
			if gone := fmt.Sprint("eth", dice.IntN(10)); dice.IntN(4) == 0 {
				b.Keep(func(name string) bool { return name != gone })
			}
			b.run(time.Duration(dice.IntN(2000)) * time.Millisecond)
		}
		b.answers = everybody
		b.run(MeetingTime + 10*time.Second)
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

func TestMistakable(t *testing.T) {
	track := func(kind vrrp.TrackKind, weights ...int) (list []vrrp.Tracked) {
		for _, w := range weights {
			list = append(list, vrrp.Tracked{Tracker: vrrp.NewTracker(vrrp.TrackerConfig{Kind: kind}), Weight: w})
		}
		return list
	}
	for _, tt := range []struct {
		priority uint8
		tracks   []vrrp.Tracked
		want     bool
	}{
		{100, nil, false},
		{3, nil, true},
		{100, track(vrrp.TrackScript, -100), false},
		{100, track(vrrp.TrackScript, -98), true},
		{100, track(vrrp.TrackScript, -60, 5, -42), true},
		{100, track(vrrp.TrackFile, 0), false},
		{100, track(vrrp.TrackFile, 1), true},
	} {
		if got := Mistakable(tt.priority, tt.tracks); got != tt.want {
			t.Errorf("priority %d with %+v: got %v", tt.priority, tt.tracks, got)
		}
	}
}
